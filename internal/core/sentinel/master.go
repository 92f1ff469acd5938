package sentinel

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file passes the result of each lookup to the voter: which master is confirmed, as of when, and whether it has
// replaced another.

// Lag returns how long a replaced master may continue to grant locks.
func (w *Watch) Lag() time.Duration { return trust.DeposedFor }

// Dial looks up the master and connects to it.
func (w *Watch) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	m, err := w.master(ctx, locate.LookupTTL)
	if err != nil {
		return nil, err
	}

	explain := func(err error) error { return explainMaster(m.Addr, err) }
	conn, err := w.wire.Dial(hedge.Explained(ctx, explain), m.Addr, timeout)
	if err != nil {
		return nil, explain(err)
	}
	return conn, nil
}

// Confirm runs a new lookup, and confirms the master to the voter if that succeeds.
func (w *Watch) Confirm(ctx context.Context, _ time.Duration) error {
	_, err := w.master(ctx, 0)
	return err
}

// Master returns the server that a majority of the sentinels reports as the master. It confirms that server to the
// voter.
//
// The result of a lookup that ended less than maxAge ago is reused, unless its confirmation has expired, as after a suspend.
func (w *Watch) Master(maxAge time.Duration) (trust.Confirmation, error) {
	return w.master(w.ctx, maxAge)
}

// master is Master as a request of ctx. A lookup that is late goes on even if ctx has no overtime.
func (w *Watch) master(ctx context.Context, maxAge time.Duration) (trust.Confirmation, error) {
	calledAt := time.Now()
	return hedge.InTurn(ctx, w.lookups, func(ctx context.Context) (trust.Confirmation, error) { return w.refresh(ctx, maxAge, calledAt) })
}

// canReuseLookup reports whether the last lookup serves a call of Master that came at calledAt. It needs a turn of w.lookups.
func (w *Watch) canReuseLookup(maxAge time.Duration, calledAt time.Time) bool {
	if w.lookupEnded.IsZero() || time.Since(w.lookupEnded) >= maxAge {
		return false
	}
	if w.lookupErr != nil {
		return locate.IsFailureCurrent(w.lookupErr, w.lookupEnded, calledAt)
	}

	// time.Since misses a suspend. The voter's clock does not, and then shows that the confirmation has expired.
	return !w.voter.IsUnconfirmed()
}

// refresh does the work of Master, in a turn of w.lookups.
func (w *Watch) refresh(ctx context.Context, maxAge time.Duration, calledAt time.Time) (trust.Confirmation, error) {
	if w.canReuseLookup(maxAge, calledAt) {
		return w.followed, w.lookupErr
	}

	// The attempts get a copy, because they may outlast the turn that guards w.discovered.
	discovered := w.discovered
	found, err := hedge.Do(ctx, hedge.Attempts[majority]{
		Try:     func(ctx context.Context) (majority, error) { return w.lookUp(ctx, discovered) },
		Timeout: w.timeout, Pace: &w.lookupPace, Group: &w.wg,
	})
	w.lookupEnded = time.Now()
	w.lookupErr = err
	if err != nil {
		return trust.Confirmation{}, err
	}

	if w.hasConfiguredSentinels() {
		w.confirmGroup(found.witnesses)
	}

	// Keep the known sentinels if none was listed, as just after SENTINEL RESET.
	if len(found.discovered) > 0 {
		w.discovered = found.discovered
	}

	was := w.followed
	m := following(found.master, was)
	w.followed = m
	w.mu.Lock()
	w.current = m.Addr
	w.mu.Unlock()
	w.voter.Confirm(m)

	// A voter that still dials the silent old master must not sit out its pause.
	if m.Replaces(was) {
		w.lookupPace.Patience.Hurry()
	}

	w.subscribe(slices.Concat(w.roster.Load().addrs, w.discovered))
	w.startPolling(node.SentinelEvery)
	return m, nil
}

// following returns the master m that a majority has reported, as the one that comes after was. A lower config epoch is accepted:
// the sentinels were recreated, or restored from before a failover. The master's term then decides whether it may vote.
func following(m, was trust.Confirmation) trust.Confirmation {
	// SENTINEL RESET clears the run_id. The last one is kept, so that a later change of the process still shows.
	isSameNaming := m.Addr == was.Addr && m.Epoch <= was.Epoch
	if m.RunID == "" && isSameNaming {
		m.RunID = was.RunID
	}
	return m
}
