package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Validity is how long a holder may rely on its lease. It is measured from before the first byte of the round that
// confirmed the lease was sent, never from an answer (hazard H25).
type Validity struct {
	From   clock.Moment
	Length time.Duration
}

// Left returns the time that remains; zero or less when the validity has ended.
func (v Validity) Left(now clock.Instant) time.Duration {
	return v.Length - now.LongestSince(v.From.Instant)
}

// End returns the end on the monotonic clock.
func (v Validity) End() time.Duration { return v.From.Mono + v.Length }

// Until returns the end on the clock that callers see.
func (v Validity) Until() time.Time { return v.From.At.Add(v.Length) }

// Later returns whichever of v and other lasts longer, since an extension never shortens a lease (promise P9). It
// compares the time left at now, not at the start of the round, because a step of the wall clock shortens only a
// validity that began before the step.
func (v Validity) Later(other Validity, now clock.Instant) Validity {
	if v.Left(now) > other.Left(now) {
		return v
	}
	return other
}

// validFrom returns the validity that a quorum gives by confirming ttl in a round that began at from. Of a long ttl
// only the max TTL counts, except for a lock of package redsync.
func (s *State) validFrom(from clock.Moment, ttl time.Duration) Validity {
	return Validity{From: from, Length: s.Rules.ValidFor(s.trusted(ttl))}
}

// Backing is the period in which a token may rely on one node. The node's answer to a round gives it, and it lasts for as
// long as that round's validity, counted from the round's start. Mutual exclusion rests on one lemma: no node backs two
// conflicting tokens at once (docs/design/safety.md).
type Backing struct {
	From   clock.Instant
	Length time.Duration
}

// Lasts reports whether the node still backs the token.
func (b Backing) Lasts(now clock.Instant) bool { return now.LongestSince(b.From) < b.Length }

// outlasts reports whether the token's key stays on a replaced master for as long as any client counts that master's
// votes. The old master can then give no vote to another token, so renewals may count on its successor.
func (b Backing) outlasts(old vote.OldMaster, now clock.Instant) bool {
	//mutant:ShortBacking old.CountsFor = 0
	return old.IsBounded && now.LongestSince(b.From)+old.CountsFor < b.Length
}

// End returns the end on the monotonic clock.
func (b Backing) End() time.Duration { return b.From.Mono + b.Length }

// recordBacking records that node i backs the token from s.RoundStart on: its answer counted, or it has set the key
// again while its earlier backing lasted. A shorter ttl never shortens the backing, just as it never shortens the key's
// TTL on the node.
func (s *State) recordBacking(i int, ttl time.Duration) {
	v := s.validFrom(s.RoundStart, ttl)
	if n := &s.Nodes[i]; n.Backing.Length == 0 || v.End() > n.Backing.End() {
		n.Backing = Backing{v.From.Instant, v.Length}
	}
}

// trusted returns for how much of ttl the holder relies on a node that has confirmed it.
func (s *State) trusted(ttl time.Duration) time.Duration {
	// A node that loses the key votes for others after a quarantine, which covers only the max TTL.
	if s.Long == nil || s.Long.TrustsExpiry { //mutant:LongTrusted true
		return ttl
	}
	return min(ttl, s.Long.MaxTTL)
}
