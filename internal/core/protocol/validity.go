package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Validity is how long a holder may rely on its lease. It counts from before the first byte of the round that
// confirmed the lease was sent, and never from an answer (hazard H25).
type Validity struct {
	From   clock.Moment
	Length time.Duration
}

// Left returns the time that remains; zero or less when the validity has ended.
func (v Validity) Left(now clock.Instant) time.Duration { return v.Length - now.Since(v.From.Instant) }

// End returns the end on the monotonic clock.
func (v Validity) End() time.Duration { return v.From.Mono + v.Length }

// Until returns the end on the clock that callers see.
func (v Validity) Until() time.Time { return v.From.At.Add(v.Length) }

// Later returns the validity that lasts longer, since an extension never shortens a lease (promise P9). The two
// are compared now, not when the round began: a step of the wall clock counts against each from its own start.
func (v Validity) Later(other Validity, now clock.Instant) Validity {
	if v.Left(now) > other.Left(now) {
		return v
	}
	return other
}

// validFrom returns the validity that a quorum gives by confirming ttl in a round that began at from.
func (s *State) validFrom(from clock.Moment, ttl time.Duration) Validity {
	return Validity{From: from, Length: s.Rules.ValidFor(ttl)}
}

// Shorten lets the validity end no later than that of a round for ttl which began at from.
func (s *State) Shorten(from clock.Moment, ttl time.Duration) {
	if short := s.validFrom(from, ttl); short.End() < s.Validity.End() {
		s.Validity = short
	}
}

// Backing is the time for which a token may rely on one node: from the start of a round in which the
// node's answer counted, for that round's TTL less the drift. Exclusion rests on one lemma: no node
// backs two conflicting tokens at once (docs/safety.md).
type Backing struct {
	From   clock.Instant
	Length time.Duration
}

// Lasts reports whether the node still backs the token.
func (b Backing) Lasts(now clock.Instant) bool { return now.Since(b.From) < b.Length }

// End returns the end on the monotonic clock.
func (b Backing) End() time.Duration { return b.From.Mono + b.Length }

// recordBacking notes that the answer of node i counted in the round that began at s.RoundStart. A shorter TTL
// shortens nothing, as on the node.
func (s *State) recordBacking(i int, ttl time.Duration) {
	v := s.validFrom(s.RoundStart, ttl)
	if n := &s.Nodes[i]; n.Backing.Length == 0 || v.End() > n.Backing.End() {
		n.Backing = Backing{v.From.Instant, v.Length}
	}
}
