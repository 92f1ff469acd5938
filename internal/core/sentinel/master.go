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
// voter, and tells the voter if it has replaced another.
//
// The result of a lookup that ended less than maxAge ago is reused, with two exceptions for a successful one. An
// endpoint's lookup is repeated, because it also opens the connection that the caller needs. A lookup is also repeated
// if its confirmation has expired, as after a suspend.
func (w *Watch) Master(maxAge time.Duration) (trust.MasterInfo, error) {
	return w.master(w.ctx, maxAge)
}

// master is Master as a request of ctx. A lookup that is late goes on even if ctx has no overtime.
func (w *Watch) master(ctx context.Context, maxAge time.Duration) (trust.MasterInfo, error) {
	calledAt := time.Now()
	return hedge.InTurn(ctx, w.lookups, func(ctx context.Context) (trust.MasterInfo, error) { return w.refresh(ctx, maxAge, calledAt) })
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
	return w.group.Endpoint == nil && !w.voter.IsUnconfirmed()
}

// refresh does the work of Master, in a turn of w.lookups.
func (w *Watch) refresh(ctx context.Context, maxAge time.Duration, calledAt time.Time) (trust.MasterInfo, error) {
	if w.canReuseLookup(maxAge, calledAt) {
		return w.follower.Now, w.lookupErr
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
		return trust.MasterInfo{}, err
	}

	if w.hasConfiguredSentinels() {
		w.confirmGroup(found.witnesses)
	}

	// Keep the known sentinels if none was listed, as just after SENTINEL RESET.
	if len(found.discovered) > 0 {
		w.discovered = found.discovered
	}

	was := w.follower.Now
	moved := w.follower.learn(found.master)
	m := w.follower.Now
	w.mu.Lock()
	w.current = m.Addr
	w.mu.Unlock()

	// For an endpoint, Addr is the server's ID. For a group, the voter fills in the run_id of its own server.
	if moved {
		old := trust.OldMaster{Addr: was.Addr}
		newID := ""
		if w.group.Endpoint != nil {
			old.ID = was.Addr
			newID = m.Addr
		}
		w.voter.RecordReplaced(old, newID)
	}
	w.voter.ConfirmMaster(m, moved, found.asked)

	// A voter that still dials the silent old master must not sit out its pause. An endpoint's voter waits for this lookup.
	if moved && w.group.Endpoint == nil {
		w.lookupPace.Patience.Hurry()
	}

	// An endpoint needs no subscription, since it announces no failovers. It needs no polling, since it has no
	// sentinels that could forget how long they have known the master.
	if w.group.Endpoint == nil {
		w.subscribe(slices.Concat(w.roster.Load().addrs, w.discovered))
		w.startPolling(node.SentinelEvery)
	}
	return m, nil
}

// followedMaster tracks which master a voter follows. It does no I/O and reads no clock.
type followedMaster struct {
	Name string           // the group's name
	Now  trust.MasterInfo // the master that a majority last reported
}

// learn records the master that a majority has reported. moved reports whether it replaces another master, whose
// connections must then be dropped. It accepts a lower config epoch, which means that the sentinels were recreated,
// or restored from before a failover. The master's term then decides whether it may vote (trust/term.go).
func (f *followedMaster) learn(m trust.MasterInfo) (moved bool) {
	was := f.Now
	isSameNaming := m.Addr == was.Addr && m.Epoch <= was.Epoch
	// SENTINEL RESET clears the run_id. The last one is kept, so that a later change of the process still shows.
	if m.RunID == "" && isSameNaming {
		m.RunID = was.RunID
	}
	f.Now = m

	// A replaced master may run on, and would keep granting locks over a connection that stayed open.
	hasNewAddr := was.Addr != "" && was.Addr != m.Addr
	return hasNewAddr || m.TakesAddressOf(was) //mutant:KeptPipelines false
}
