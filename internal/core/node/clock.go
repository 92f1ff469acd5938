package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is how a node's clock stands to ours.

// Learn takes the facts of a connection check, sent at the given moment.
func (n *State) Learn(f *backend.Facts, sent, now clock.Instant) {
	n.Facts, n.haveFact = *f, true
	n.correct(f.Time, sent, now)
	if f.KillRefused != nil {
		n.killRefused = f.KillRefused
	}
	n.RTT.Measure(now.Mono-sent.Mono, now.Mono)
	n.replaceable(f)
}

// Stamp is the not-after of an extend that is sent now: what the node's TIME
// will be when our patience ends. The estimate errs late by up to one round
// trip, so a healthy node does not find it stale.
func (n *State) Stamp(now clock.Instant) int64 {
	if !n.haveFact {
		return 0
	}
	return n.timeAt(now) + n.Timeout.Microseconds()
}

// timeAt is what the node's TIME is at a moment, as far as its clock is known.
func (n *State) timeAt(at clock.Instant) int64 {
	return n.nodeTime + (at.Mono - n.factsAt.Mono).Microseconds()
}

// correct takes the node's TIME from the answer to something sent then. One that waited
// for us, since this process stood still, may be of any moment since: it counts as one of
// our patience ago at most. A stamp that is too early costs a round trip, one that is too
// late lets a hung node bring a key back.
func (n *State) correct(micros int64, sent, now clock.Instant) {
	sent.Mono = max(sent.Mono, now.Mono-n.Timeout)
	n.nodeTime, n.factsAt = micros, sent
	n.Ahead.Store(micros - sent.Mono.Microseconds())
}
