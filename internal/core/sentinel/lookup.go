package sentinel

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks the sentinels which server is the master, for Watch.Master. For Shutdown it also asks whether a
// failover is under way, which could undo the last releases (FindFailover).

// majority is the result of a successful lookup.
type majority struct {
	master     trust.MasterInfo
	asked      clock.Moment // when the lookup began
	discovered []string     // the sentinels that others have listed
	witnesses  witnesses    // the sentinels that name the master
}

// errOutvoted is why a lookup no longer needs its late queries, if the other sentinels were a majority.
var errOutvoted = errors.New("a majority has answered")

// lookUp queries the roster concurrently, and the sentinels that others have listed, until a majority reports the same
// master. A single sentinel may be on the wrong side of a partition. Several lookups run at once if one is late.
func (w *Watch) lookUp(ctx context.Context, discovered []string) (majority, error) {
	r, err := w.findSentinels(ctx)
	if err != nil {
		return majority{}, err
	}

	// A confirmation is dated before the first query, so that slow answers cannot prolong it.
	asked := clock.Quick(w.clock)
	began := time.Now()
	if r.doubleMaster != "" {
		return majority{master: trust.MasterInfo{Addr: r.doubleMaster, Age: clock.Longest}, asked: asked}, nil
	}

	// A mode without a quarantine goes on at once after the master's restart, so it does not wait until the sentinels
	// see the new process.
	view := newMergedView(r.name, r.size)
	view.ignoresRunIDs = !w.voter.Config().Deployment.HasQuarantine()

	// Without witnesses nothing would refute a stranger at an address from earlier lookups, so the seeds must answer first.
	// That is so when the client has left its group, or has listened for its sentinels again.
	search := w.home.NewSearch(r.addrs)
	if len(w.witnessesOf(r)) == 0 {
		discovered = nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	needed, giveUp := context.WithCancelCause(w.ctx)
	// The limit has room for the roster, and for the sentinels that the last lookup and this one have discovered.
	poll := hedge.NewPoll(ctx, &w.wg, 3*MaxSentinels, func(ctx context.Context, addr string) (Report, error) {
		if err := w.overdue.await(ctx, addr); err != nil {
			return Report{}, err
		}
		return w.ask(ctx, needed, r, addr)
	})
	poll.Ask(slices.Concat(r.addrs, discovered))

	m, err := w.awaitMajority(ctx, poll, view, r, search, locate.Miss{Began: asked.Instant, Learned: discovered})
	if errors.Is(err, errLeft) {
		giveUp(err)
		return w.lookUp(ctx, nil)
	}
	if err == nil {
		// Sentinels that get no INFO from the master cannot show its run_id, so a probe may have to.
		m, err = w.probeForBlind(ctx, view, m)
	}
	if err != nil {
		giveUp(err)
		return majority{}, err
	}

	// Late queries get as much time again as the lookup took. Where all sentinels are slow, the next lookup would
	// otherwise hold back its query to the last one.
	clock.AfterFunc(time.Since(began), func() { giveUp(errOutvoted) })

	found := majority{m, asked, view.discovered, view.witnesses().naming(m.Addr)}
	switch {
	case view.hasDouble(): // minisentinel has answered, in test mode
		w.keepDouble(m.Addr)
	case w.search != nil: // a failover client
		w.keepRoster(*r, view, found.witnesses)
	}
	return found, nil
}

// awaitMajority adds the answers of poll to view, until a majority reports the same master or none can. In the
// latter case it reports miss to search, and returns errLeft if that makes the client leave its group.
func (w *Watch) awaitMajority(ctx context.Context, poll *hedge.Poll[Report], view *mergedView, r *roster, search *locate.Search, miss locate.Miss) (trust.MasterInfo, error) {
	var grace <-chan time.Time
	for {
		a, answered := poll.Next(grace)
		if answered {
			view.addAnswer(w.screenAnswer(search, r, view, a), slices.Contains(r.addrs, a.Addr))
		}

		m, ok := view.master()
		// Further answers help only if a majority has known the master for less than a quarantine (Age), or too few
		// sentinels show its run_id (Unseen).
		isSettled := m.Age >= w.quarantine && !m.Unseen
		switch {
		case ctx.Err() != nil:
			return m, diag.ErrClosed
		case ok && (!answered || isSettled):
			return m, nil
		case ok && grace == nil:
			// Another sentinel may have known the master for longer, or show its run_id, and the master may then vote
			// sooner. But a sentinel that hangs delays the lookup by this whole wait, so it is only a part of the
			// timeout.
			grace = time.After(w.timeout / 4)
		}

		poll.Ask(view.discovered)
		if poll.IsOnTime() {
			continue // more answers are due
		}
		if ok {
			return m, nil
		}

		miss.IsLate = !poll.IsOver()
		switch hasLeft := search.LeaveIfReplaced(miss); {
		case hasLeft:
			return m, errLeft
		case poll.IsOver():
			return m, w.handleNoMaster(view, true)
		default:
			// Only late sentinels are left. The callers get an error now, but a late answer may still complete the
			// majority.
			hedge.ReportLate(ctx, w.handleNoMaster(view, false))
		}
	}
}

// ask queries one sentinel for a lookup. It first waits until any earlier query has ended or is late. A query that has
// started outlasts its lookup, so that a distant sentinel gets a connection too. If it is late when the context needed
// ends, it is cancelled, unless it becomes the sentinel's overdue query (overdue.go).
func (w *Watch) ask(lookup, needed context.Context, r *roster, addr string) (Report, error) {
	// An endpoint's query changes the current server, so it must end with its lookup.
	if w.group.Endpoint != nil {
		return w.wire.Ask(lookup, addr, w.group.Name, w.timeout)
	}

	// Lookups end at a majority, so the last one may still be using the connection to this sentinel.
	sem := w.askSem(addr)
	select {
	case sem <- struct{}{}:
	case <-lookup.Done():
		return Report{}, diag.ErrClosed
	}
	admitNext := sync.OnceFunc(func() { <-sem })
	defer admitNext()

	began := time.Now()
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	settle := func() {
		isKept := errors.Is(context.Cause(needed), errOutvoted) && w.overdue.keep(ctx, addr, began)
		if !isKept {
			cancel()
		}
	}
	settleLater := sync.OnceFunc(func() { context.AfterFunc(needed, settle) })

	var wasLate atomic.Bool
	report, err := w.askMember(hedge.WithOvertime(ctx, func(err error) {
		// The late query's connection may have been dropped, so the next lookup must be free to try another.
		wasLate.Store(true)
		admitNext()
		settleLater()
		hedge.ReportLate(lookup, err)
	}), r, addr)

	if !wasLate.Load() {
		w.overdue.forget(addr)
	}
	return report, err
}

func (w *Watch) askSem(addr string) chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.askSems[addr] == nil {
		w.askSems[addr] = make(chan struct{}, 1)
	}
	return w.askSems[addr]
}

// handleNoMaster returns the error for a lookup that is over or late, and has found no master. A failover client's
// sentinels may have been replaced, so the Watch listens for them again.
func (w *Watch) handleNoMaster(view *mergedView, isOver bool) error {
	if w.search != nil {
		w.hearAgain()
		return w.clientError(view, isOver)
	}
	if w.group.Endpoint != nil && len(view.failed) > 0 {
		return view.failed[0].Err // an endpoint is its own only sentinel
	}
	return view.noMajorityError()
}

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
// is zero for an endpoint, and while no sentinels are known.
func (w *Watch) FindFailover(ctx context.Context, known Failover) Failover {
	r := w.roster.Load()
	if w.group.Endpoint != nil || r == nil || r.doubleMaster != "" {
		return Failover{}
	}
	if ctx.Err() != nil {
		return known // a sentinel that was not asked is not silent
	}

	// Only the holder of the lookups' turn may read these fields.
	last, err := hedge.InTurn(ctx, w.lookups, func(context.Context) (majority, error) {
		return majority{master: w.follower.Now, discovered: w.discovered}, nil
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
	patience := time.After(failoverPatience)
	for !poll.IsOver() {
		// Late sentinels are awaited only while a majority is missing.
		var until <-chan time.Time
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
