package sentinel

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is about a server that an address has left, and that runs on as a master. Its seal looks good, so if the
// address leads back, a client that never met the successor would take its vote at once (hazard H11).

// replacedID is a replication id that no server has. A seal that names it is stale to clients of every version.
const replacedID = "replaced"

// maxStaleWrites bounds the writes of one seal: clients for whom the address still leads there may write it in between.
const maxStaleWrites = 3

// makeSealStale makes the seal of the server with that id stale, over the connection that was kept to it. A client that
// only reads writes nothing, and best effort has no quarantine to begin.
func (w *Watch) makeSealStale(id string) {
	spec := w.voter.Spec()
	if !w.voter.Config().Deployment.IsSealingEnabled() || spec.Mode != seal.Strict {
		return
	}
	conn, ok := w.wire.(*endpoint).lend(id)
	if !ok {
		return
	}
	write := w.voter.SealCall(backend.Seal) // without a Value it reads
	for range 1 + maxStaleWrites {
		var r [2]backend.Reply
		if backend.Do(conn, []backend.Call{write, {Op: backend.Identify}}, r[:]) != nil {
			return
		}
		// A proxy may have moved the connection to the successor. A replica gets a new id if it is promoted.
		if server := &r[1]; server.Code != backend.OK || !server.Master || serverID(server) != id {
			return
		}
		got, ok := seal.Parse(r[0].Seal)
		if !ok || got.Spec != spec || got.Replid == replacedID {
			return
		}
		write.Expect, write.Value, write.Term = r[0].Seal, strings.TrimSuffix(r[0].Seal, got.Replid)+replacedID, ""
		if term, ok := strings.CutSuffix(r[0].Term, write.Expect); ok {
			write.Term = term + write.Value // so that the next sealer counts on from it
		}
	}
}
