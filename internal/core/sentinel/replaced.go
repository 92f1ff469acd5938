package sentinel

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file handles a server that keeps running as a master after the endpoint has moved away from it. Its seal still
// looks valid, so if the endpoint moved back, a client that never saw the successor would count its vote at once
// (hazard H11).

// replacedID is a replication ID that no server has. Clients of every version consider a seal with this ID stale.
const replacedID = "replaced"

// maxStaleWrites limits the attempts to overwrite a seal. Clients that still reach the server may rewrite it in
// between.
const maxStaleWrites = 3

// isReplaced reports whether all clients must stop trusting old, now that a probe has reached current, a master that
// accepts writes. If so, makeSealStale runs in the background.
func (e *endpoint) isReplaced(old, current trust.Destination) bool {
	// A plain node counts as replaced only if current was promoted from a copy of old. Otherwise one client's stale
	// name server would stop all the other clients.
	if e.voter.Config().Kind == trust.Plain && !current.Succeeds(old) {
		return false
	}
	return old.ID != current.ID
}

// makeSealStale marks the seal of the replaced server id as stale, over the kept connection. It does nothing in a
// client that writes no seals, as before its first request for a lock, or in a mode that has no quarantine to trigger.
func (e *endpoint) makeSealStale(id string) {
	spec := e.voter.Spec()
	if !e.voter.Config().Deployment.IsSealingEnabled() || !seal.HasQuarantine(spec.Mode) { //mutant:SealLeft true
		return
	}

	conn, ok := e.lend(id)
	if !ok {
		return
	}

	// The first pass only reads the seal, since Value is empty. Each further pass is a compare-and-set against the seal
	// that the last one returned.
	write := e.voter.SealCall(backend.Seal)
	for range 1 + maxStaleWrites {
		var r [2]backend.Reply
		if backend.Do(conn, []backend.Call{write, {Op: backend.Identify}}, r[:]) != nil {
			return
		}

		// A proxy may have moved the connection to the successor. A replica needs no stale seal, since a promotion
		// changes its replication ID.
		if server := &r[1]; server.Code != backend.OK || !server.Master || serverID(server) != id {
			return
		}

		// Stop at a seal that is missing, has other settings than ours, or is already stale.
		got, ok := seal.Parse(r[0].Seal)
		if !ok || got.Spec != spec || got.Replid == replacedID {
			return
		}

		// The text of a seal ends with the replication ID, and the stored text of the term ends with the seal.
		write.Expect = r[0].Seal
		write.Value = strings.TrimSuffix(r[0].Seal, got.Replid) + replacedID
		write.Term = ""
		if term, ok := strings.CutSuffix(r[0].Term, write.Expect); ok {
			write.Term = term + write.Value // so that the next client to seal continues from this term
		}
	}
}
