package sentinel

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file asks all sentinels of a group for Locker.Check, which warns about those that are down or disagree.

// Census is the state of all sentinels of a group, for operators. A lookup does not learn it, since it ends at a majority.
type Census struct {
	Name      string   // the group's name
	Listed    int      // sentinels that a new client expects before it has asked any
	Size      int      // sentinels of which a majority must agree, whether they run or not
	Answered  int      // sentinels that answered, and monitor the group
	Quorum    int      // the lowest quorum among those; 0 if one shows none, or none answered
	Silent    []string // addresses at which no sentinel of the group answered, sorted
	Strangers []string // those of them at which a sentinel of another group answered
	Masters   []string // the masters that the sentinels name, sorted
	RunIDs    []string // the processes that they watch at the address that a majority names, sorted

	members []string // addresses at which a sentinel of the group answered, sorted
}

// TakeCensus asks the known sentinels, and all that they list, until each has answered or is late.
func (w *Watch) TakeCensus(ctx context.Context) (Census, error) {
	r, err := w.findSentinels(ctx)
	if err != nil {
		return Census{}, err
	}

	// Only the holder of the lookups' turn may read w.discovered.
	known, err := hedge.InTurn(ctx, w.lookups, func(context.Context) ([]string, error) { return slices.Concat(r.addrs, w.discovered), nil })
	if err != nil {
		return Census{}, err
	}

	// The deferred calls first cancel the late queries and then wait for them, so that none outlives the census.
	var queries sync.WaitGroup
	defer queries.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	view := newMergedView(r.name, r.size)
	poll := hedge.NewPoll(ctx, &queries, 3*MaxSentinels, func(ctx context.Context, addr string) (Report, error) {
		return w.askMember(ctx, r, addr)
	})

	search := w.home.NewSearch(r.addrs)
	var members []string
	poll.Ask(known)
	// IsOnTime holds while any answer is still due, even if other sentinels are late.
	for poll.IsOnTime() {
		a, ok := poll.Next(nil)
		if !ok {
			break
		}
		a = w.screenAnswer(search, r, view, a)
		view.addAnswer(a, slices.Contains(r.addrs, a.Addr))
		if a.Err == nil && a.Value.Known {
			members = append(members, a.Addr)
		}
		poll.Ask(view.discovered)
	}

	c := view.census()
	c.members = slices.Sorted(slices.Values(members))
	c.Listed = len(w.group.Addrs)
	if w.search != nil {
		// A failover client has no configured list, but never trusts a single sentinel (rosters.choose).
		c.Listed = 2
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
		// The first answer starts the minimum. 0 cannot stand for "unset", since a sentinel may show no quorum.
		if c.Answered == 1 || s.Quorum < c.Quorum {
			c.Quorum = s.Quorum
		}
	}

	for _, s := range v.failed {
		c.Silent = append(c.Silent, s.Addr)
		if errors.Is(s.Err, errOtherGroup) {
			c.Strangers = append(c.Strangers, s.Addr)
		}
	}
	slices.Sort(c.Silent)
	slices.Sort(c.Strangers)
	return c
}
