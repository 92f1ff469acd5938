package sentinel

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks the sentinels for Shutdown whether a failover is under way, which could undo the last releases.

// Failover is a failover that a sentinel has shown, or that too few have ruled out. The zero value stands for none.
type Failover struct {
	from    string // the master that is being replaced
	witness string // the sentinel

	isPossible bool // none has shown one, but the silent sentinels could elect a leader among themselves
}

// IsShown reports whether a sentinel has shown the failover.
func (f Failover) IsShown() bool { return f.witness != "" }

// failoverPatience is for how long FindFailover waits for late sentinels. It is bounded so that the others are asked again.
const failoverPatience = 3 * time.Second

// FindFailover asks every sentinel once whether it is replacing the master that the Watch follows, or has replaced it. Only
// the leader of a failover knows of it at first, so one sentinel can show it, but it takes a majority to rule it out. known is
// the result of the last call, which stands while its sentinel does not answer and the master is the same. The result
// is zero while no sentinels are known.
func (w *Watch) FindFailover(ctx context.Context, known Failover) Failover {
	r := w.roster.Load()
	if r == nil || r.doubleMaster != "" {
		return Failover{}
	}
	if ctx.Err() != nil {
		return known // a sentinel that was not asked is not silent
	}

	// Only the holder of the lookups' turn may read these fields.
	last, err := hedge.InTurn(ctx, w.lookups, func(context.Context) (majority, error) {
		return majority{master: w.followed, discovered: w.discovered}, nil
	})
	if err != nil {
		return cmp.Or(known, Failover{isPossible: true})
	}
	if known.from != last.master.Addr {
		known = Failover{}
	}

	view := newMergedView(r.name, r.size)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	poll := hedge.NewPoll(ctx, &w.wg, 3*MaxSentinels, func(ctx context.Context, addr string) (Report, error) { return w.ask(ctx, ctx, r, addr) })
	poll.Ask(slices.Concat(r.addrs, last.discovered))

	search := w.home.NewSearch(r.addrs)
	patience := clock.After(failoverPatience)
	for !poll.IsOver() {
		// Late sentinels are awaited only while a majority is missing.
		var until <-chan struct{}
		if !poll.IsOnTime() {
			if view.hasHeardMajority() {
				break
			}
			until = patience
		}
		a, answered := poll.Next(until)
		if !answered {
			break
		}

		a = w.screenAnswer(search, r, view, a)
		switch {
		case a.Err != nil:
			continue
		case a.Value.showsFailoverFrom(last.master):
			return Failover{from: last.master.Addr, witness: a.Addr}
		case a.Addr == known.witness:
			known = Failover{}
		}
		view.learn(a.Addr, a.Value)
	}

	// A leader needs the votes of a majority. If no majority has answered, the silent sentinels may have elected one.
	isPossible := !view.hasHeardMajority() //mutant:SilentIsCalm false
	return cmp.Or(known, Failover{isPossible: isPossible})
}

// showsFailoverFrom reports whether the sentinel is replacing m, or knows a later master.
func (r Report) showsFailoverFrom(m trust.Confirmation) bool {
	knowsLater := r.Master != m.Addr && r.Epoch > m.Epoch
	return r.Known && (r.Replaces == m.Addr || knowsLater)
}

// hasHeardMajority reports whether a majority of the sentinels has replied about the group.
func (v *mergedView) hasHeardMajority() bool {
	heard := 0
	for _, s := range v.reports {
		if s.Known {
			heard++
		}
	}
	return 2*heard > v.size()
}
