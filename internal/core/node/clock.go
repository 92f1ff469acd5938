package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is how a node's clock stands to ours, and how far away the node is.

// learnFacts takes the facts of a connection check, sent at the given moment.
func (n *State) learnFacts(f *backend.Facts, sent, now clock.Instant) {
	n.facts, n.haveFacts = *f, true
	n.correctTime(f.Time, sent, now)
	if f.KillRefused != nil {
		n.killRefused = f.KillRefused
	}
	n.rtt.measure(now.Mono-sent.Mono, now.Mono)
	n.learnReplicas(f)
}

// notAfter is the not-after of an extend that is sent now: what the node's TIME
// will be when our patience ends. The estimate errs late by up to one round
// trip, so a healthy node does not find it stale.
func (n *State) notAfter(now clock.Instant) int64 {
	if !n.haveFacts {
		return 0
	}
	return n.timeAt(now) + n.Timeout.Microseconds()
}

// timeAt is what the node's TIME is at a moment, as far as its clock is known.
func (n *State) timeAt(at clock.Instant) int64 {
	return n.nodeTime + (at.Mono - n.factsAt.Mono).Microseconds()
}

// correctTime takes the node's TIME from the answer to something sent then. One that waited
// for us, since this process stood still, may be of any moment since: it counts as one of
// our patience ago at most. A stamp that is too early costs a round trip, one that is too
// late lets a hung node bring a key back.
func (n *State) correctTime(micros int64, sent, now clock.Instant) {
	sent.Mono = max(sent.Mono, now.Mono-n.Timeout)
	n.nodeTime, n.factsAt = micros, sent
	n.ahead.Store(micros - sent.Mono.Microseconds())
}

// roundTrip is what the link takes, without what load adds to it: the least of the latest round trips. They are
// counted in two windows, of which the older is forgotten when the newer is full, so it follows a link that changes.
type roundTrip struct {
	current, last time.Duration // 0 = none yet
	count         int           // of the round trips in current
	since         time.Duration // monotonic; of current
}

// A window is full after so many round trips, or so much time. Neither limits how long a round trip may be.
const (
	windowTrips = 8
	windowTime  = 10 * time.Second
)

// measure takes one more round trip into account.
func (r *roundTrip) measure(d, now time.Duration) {
	if r.count == windowTrips || now-r.since > windowTime {
		*r = roundTrip{last: r.current, since: now}
	}
	if r.count++; r.current == 0 || d < r.current {
		r.current = d
	}
}

// least is 0 while nothing was measured.
func (r *roundTrip) least() time.Duration {
	if r.last != 0 && r.last < r.current {
		return r.last
	}
	return r.current
}
