package sentinel

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file handles a server that keeps running as a master after its address has moved away from it. Its seal still
// looks valid, so if the address moved back, a client that never saw the successor would count its vote at once
// (hazard H11). And clients that have not seen the move yet stop locking there.

// maxStaleWrites limits the attempts to overwrite a seal. Clients that still reach the server may rewrite it in
// between.
const maxStaleWrites = 3

// outrank finds out in the background whether old still grants locks, over its spare, and stops that if it is replaced.
func (a *Address) outrank(old trust.Outranked) {
	a.wg.Go(func() {
		defer a.voter.ResumeRenewals()
		ctx := hedge.WithOvertime(context.Background(), func(error) { a.voter.ResumeRenewals() })

		timeout := a.voter.Config().Timeout
		conn, err := a.spares.lend(ctx, old.ID, timeout)
		if err != nil {
			a.voter.EndOutranking(old.ID) // nothing tells this from a restart
			return
		}
		defer conn.Close()

		if old.IsReplaced {
			err = a.makeSealStale(ctx, conn, old.ID)
		} else {
			err = checkStopped(ctx, conn, old.ID, timeout)
		}

		if !errors.Is(err, errRunsOn) && !diag.IsTimeout(err) { // a silent server may still answer other clients
			a.voter.EndOutranking(old.ID)
		}
	})
}

var errRunsOn = errors.New("the old server may still grant locks")

// checkStopped returns errRunsOn if the server id may still be a master at the other end of conn.
func checkStopped(ctx context.Context, conn backend.Conn, id string, timeout time.Duration) error {
	r, err := identify(ctx, conn, timeout)
	if err == nil && (isBusy(r) || isMaster(r, id)) {
		return errRunsOn
	}
	return err
}

// isBusy reports whether r, a reply to Identify, is from a server that shows nothing, as while it runs a long script.
func isBusy(r *backend.Reply) bool {
	return !r.HasFacts() //mutant:BusyOriginal false
}

// isMaster reports whether r, a reply to Identify, is from the server id, and that is a master.
func isMaster(r *backend.Reply, id string) bool {
	return r.HasFacts() && r.Master && trust.ServerID(r.Facts) == id
}

// makeSealStale marks the seal of the replaced server id as stale, over conn, or returns errRunsOn. It does
// nothing in a client that writes no seals, as before its first request for a lock, or in a mode that has no quarantine to trigger.
func (a *Address) makeSealStale(ctx context.Context, conn backend.Conn, id string) error {
	spec := a.voter.Spec()
	if !a.voter.Config().Deployment.IsSealingEnabled() || !seal.HasQuarantine(spec.Mode) { //mutant:SealLeft true
		return nil
	}

	// The first pass only reads the seal, since Value is empty. Each further pass is a compare-and-set against the seal
	// that the last one returned.
	write := a.voter.SealCall(backend.Seal)
	for range 1 + maxStaleWrites {
		var r [2]backend.Reply
		err := hedge.Call(ctx, conn, a.voter.Config().Timeout, []backend.Call{write, {Op: backend.Identify}}, r[:])
		if err != nil {
			return err
		}

		if isBusy(&r[1]) {
			return errRunsOn
		}

		// A proxy may have moved the connection to the successor. A replica needs no stale seal, since a promotion
		// changes its replication ID.
		if !isMaster(&r[1], id) {
			return nil
		}

		// Stop at a seal that is missing, has other settings than ours, or is already stale.
		got, ok := seal.Parse(r[0].Seal)
		if !ok || got.Spec != spec || got.Replid == trust.ReplacedID {
			return nil
		}

		// The text of a seal ends with the replication ID.
		write.Expect = r[0].Seal
		write.Value = strings.TrimSuffix(r[0].Seal, got.Replid) + trust.ReplacedID
	}
	return errRunsOn
}
