package sentinel

import (
	"context"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/hedge"
)

// Census is the state of all sentinels of a group, for operators. A lookup does not learn it, since it ends at a majority.
type Census struct {
	Name     string   // the group's name
	Listed   int      // sentinels that a new client expects before it has asked any
	Size     int      // sentinels of which a majority must agree, whether they run or not
	Answered int      // sentinels that answered, and monitor the group
	Quorum   int      // the lowest quorum among those; 0 if one shows none, or none answered
	Silent   []string // addresses at which no sentinel of the group answered, sorted
	Masters  []string // the masters that the sentinels name, sorted
	RunIDs   []string // the processes that they watch at the address that a majority names, sorted
}

// TakeCensus asks the known sentinels, and all that they list, until each has answered or is late.
func (w *Watch) TakeCensus(ctx context.Context) (Census, error) {
	r, err := w.findSentinels(ctx)
	if err != nil {
		return Census{}, err
	}
	known, err := hedge.InTurn(ctx, w.lookups, func(context.Context) ([]string, error) { return slices.Concat(r.addrs, w.discovered), nil })
	if err != nil {
		return Census{}, err
	}
	var queries sync.WaitGroup
	defer queries.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	view := newMergedView(r.name, r.size)
	poll := hedge.NewPoll(ctx, &queries, 3*MaxSentinels, func(ctx context.Context, addr string) (Report, error) {
		return w.askMember(ctx, r, addr)
	})
	poll.Ask(known)
	for poll.IsOnTime() {
		a, ok := poll.Next(nil)
		if !ok {
			break
		}
		view.addAnswer(a, slices.Contains(r.addrs, a.Addr))
		poll.Ask(view.discovered)
	}
	c := view.census()
	c.Listed = len(w.group.Addrs)
	if w.search != nil {
		c.Listed = 2 // see rosters.choose
	}
	return c, ctx.Err()
}

func (v *mergedView) census() Census {
	c := Census{Name: v.name, Size: v.size(), Masters: v.reportedMasters(), RunIDs: v.shownRunIDs()}
	for _, s := range v.reports {
		if !s.Known {
			continue
		}
		c.Answered++
		if c.Answered == 1 || s.Quorum < c.Quorum {
			c.Quorum = s.Quorum
		}
	}
	for _, s := range v.failed {
		c.Silent = append(c.Silent, s.Addr)
	}
	slices.Sort(c.Silent)
	return c
}
