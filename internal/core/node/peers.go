package node

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file asks the servers of a group what inquiry.go judges.

// IdentifyCalls is the question to each of them.
func IdentifyCalls() []backend.Call { return []backend.Call{{Op: backend.Identify, Evictions: true}} }

// Asker sends [Describe] to one server, over one connection. It returns the zero reply if none came.
type Asker func() backend.Reply

// clockSamples is how often two clocks are compared at most. A busy client or server makes them look further apart.
const clockSamples = 4

// AskPeers asks the other servers at once, and then compares the clock of each that may have handed over with the
// master's. first is what the master has said already.
func AskPeers(master Asker, first backend.Reply, others []Asker) Peers {
	peers := Peers{Master: first, Others: make([]Peer, len(others))}
	var all sync.WaitGroup
	for i, ask := range others {
		all.Go(func() { peers.Others[i] = Peer{Reply: ask(), Behind: clock.Longest} })
	}
	all.Wait()
	for i, ask := range others {
		r := &peers.Others[i]
		for n := 0; n < clockSamples && r.Behind > MaxClockAhead && r.isReplica() && first.Code == backend.OK && r.sharesForkWith(&first); n++ {
			// The master's clock is read later, so the time in between counts against it.
			if old, newMaster := ask(), master(); old.Time > 0 && newMaster.Time > 0 && old.Replid == r.Replid && newMaster.Replid == first.Replid {
				r.Behind = min(r.Behind, time.Duration(newMaster.Time-old.Time)*time.Microsecond)
			}
		}
	}
	return peers
}
