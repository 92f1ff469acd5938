package sentinel

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks an old master whether it has stepped down, so that renewals may count on its successor.

// HasSteppedDown queries an old master directly, and reports whether it has stepped down or is the current master again. The
// voter asks after a failover: during the quarantine, a renewal counts only if no old master can still grant the lock.
func (w *Watch) HasSteppedDown(ctx context.Context, old trust.OldMaster, timeout time.Duration) bool {
	ask := func(ctx context.Context) (*backend.Reply, error) { return w.identify(ctx, old.Addr, timeout) }
	pace := &hedge.Pace{Patience: w.lookupPace.Patience}
	r, err := hedge.Do(ctx, hedge.Attempts[*backend.Reply]{Try: ask, Timeout: timeout, Pace: pace, Group: &w.wg})

	// Read the current master only now, since it may have changed during the query.
	current, open := w.currentMaster()
	return err == nil && open && isNoRival(r, old, current)
}

// isNoRival reports whether r, the reply to Identify at the address of old, shows that old has stepped down or is
// the current master again. current is the address of the current master.
func isNoRival(r *backend.Reply, old trust.OldMaster, current string) bool {
	if r.Code != backend.OK || r.Facts == nil {
		return false
	}

	if r.Master && old.Addr != current {
		return false
	}

	// A restarted server, or another machine at that address, is not the process that granted locks, and proves nothing
	// about it.
	return old.ID != "" && r.Facts.RunID == old.ID //mutant:AnyRetired true
}

// identify asks the server at addr what it is, over a new connection. That works even while the server loads its data.
func (w *Watch) identify(ctx context.Context, addr string, timeout time.Duration) (*backend.Reply, error) {
	conn, err := w.wire.Dial(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return identify(ctx, conn, timeout)
}

func identify(ctx context.Context, conn backend.Conn, timeout time.Duration) (*backend.Reply, error) {
	var r [1]backend.Reply
	return &r[0], hedge.Call(ctx, conn, timeout, []backend.Call{{Op: backend.Identify}}, r[:])
}
