package locate

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file queries the servers of a group for an inquiry. Package trust evaluates the replies. The clocks matter because
// keys are replicated with absolute expiry times, and so expire early on a new master whose clock is ahead.

// IdentifyCalls returns the batch that an inquiry sends to each server.
func IdentifyCalls() []backend.Call { return []backend.Call{{Op: backend.Identify, Evictions: true}} }

// Asker sends [IdentifyCalls] to one server, always over the same connection. It returns the zero Reply on failure.
type Asker func() backend.Reply

// clockSamples is the most times that two clocks are compared. Load on the client or a server inflates the offset.
const clockSamples = 4

// AskPeers queries the other servers concurrently. It then compares the master's clock with that of each server that
// may be the fully replicated old master. first is the reply that the master has already given.
func AskPeers(master Asker, first backend.Reply, others []Asker) trust.Peers {
	peers := trust.Peers{Master: first, Others: make([]trust.Peer, len(others))}
	var all sync.WaitGroup
	for i, ask := range others {
		all.Go(func() { peers.Others[i] = trust.Peer{Reply: ask(), Behind: clock.Longest} })
	}
	all.Wait()

	// Each sample is an upper bound, so the least one counts, and the first that is small enough ends the sampling.
	for i, ask := range others {
		r := &peers.Others[i]
		for n := 0; n < clockSamples && r.Behind > trust.MaxClockAhead && r.MayBeReplicatedTo(&first); n++ {
			// The new master's clock is read second, so the delay between the reads can only overstate the offset.
			old := ask()
			newMaster := master()

			// After a restart or another failover, the sample would not belong to the replies above.
			unchanged := old.Replid == r.Replid && newMaster.Replid == first.Replid
			if old.Time > 0 && newMaster.Time > 0 && unchanged {
				r.Behind = min(r.Behind, clock.Of(newMaster.Time-old.Time, time.Microsecond))
			}
		}
	}
	return peers
}
