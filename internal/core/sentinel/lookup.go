package sentinel

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks the sentinels which server is the master, until a majority agrees. master.go acts on the result.

// majority is the result of a successful lookup.
type majority struct {
	master     trust.Confirmation
	discovered []string  // the sentinels that others have listed
	witnesses  witnesses // the sentinels that name the master
}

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
		return majority{master: trust.Confirmation{Addr: r.doubleMaster, Age: clock.Longest, AsOf: asked.Instant}}, nil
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

	m.AsOf = asked.Instant
	found := majority{m, view.discovered, view.witnesses().naming(m.Addr)}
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
func (w *Watch) awaitMajority(ctx context.Context, poll *hedge.Poll[Report], view *mergedView, r *roster, search *locate.Search, miss locate.Miss) (trust.Confirmation, error) {
	var grace <-chan struct{}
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
			grace = clock.After(w.timeout / 4)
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

// handleNoMaster returns the error for a lookup that is over or late, and has found no master. A failover client's
// sentinels may have been replaced, so the Watch listens for them again.
func (w *Watch) handleNoMaster(view *mergedView, isOver bool) error {
	if w.search != nil {
		w.hearAgain()
		return w.clientError(view, isOver)
	}
	return view.noMajorityError()
}
