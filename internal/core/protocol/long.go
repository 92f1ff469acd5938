package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file has the rules for a TTL above the max TTL. The TTL says how long the keys stay. The max TTL says how long
// a holder trusts one round, because a node that forgets the keys stays in quarantine only for that long.

// Refresh is the TTL that an extend round asks for if it is to confirm the keys without lengthening them.
const Refresh time.Duration = 0

// Long is the additional state of a lease that has asked for more than the max TTL.
type Long struct {
	MaxTTL time.Duration
	// TrustsExpiry makes the lease valid for the whole TTL, as in redsync. It is then exclusive only while its rounds
	// have no gap.
	TrustsExpiry bool

	expiry      Validity      // how long a quorum has confirmed that the keys stay
	refreshedAt clock.Instant // the start of the last successful round
	asked       time.Duration // the TTL that the latest round was asked for, or Refresh
}

// Expiry returns for how long a quorum has confirmed that the keys stay.
func (l *Long) Expiry() Validity { return l.expiry }

// NeedsRefresh reports whether the keys outlast the last successful round by more than the max TTL.
func (s *State) NeedsRefresh() bool {
	return s.Long != nil && s.Long.expiry.Left(s.Long.refreshedAt).Truncate(time.Millisecond) > s.Long.MaxTTL
}

// IsLengthened reports whether the keys got their whole TTL at about the time when the current holder got the lease.
// s.Long must be set.
func (s *State) IsLengthened() bool {
	return s.Long.expiry.Length > 0 && s.HeldSince.Mono-s.Long.expiry.From.Mono < s.maxUnchecked()
}

// IsRefresh reports whether the latest extend round is a refresh.
func (s *State) IsRefresh() bool { return s.Long != nil && s.Long.asked == Refresh }

// TrustsExpiry reports whether the lease is long, and valid for its whole TTL.
func (s *State) TrustsExpiry() bool { return s.Long != nil && s.Long.TrustsExpiry }

// Period returns the time within which one successful round must follow another.
func (s *State) Period() time.Duration {
	if s.NeedsRefresh() {
		return s.Long.MaxTTL
	}
	return s.TTL
}

// KeyTTL returns the TTL to send for a round that asks for ttl at now. A key that is put back must last as long as the
// others.
func (s *State) KeyTTL(ttl time.Duration, now clock.Instant) time.Duration {
	if s.Long == nil || s.Long.expiry.Length == 0 {
		return ttl
	}
	//mutant:RefreshLengthens ttl = max(ttl, s.Long.expiry.Length)
	return max(ttl, s.Long.expiry.Left(now).Truncate(time.Millisecond), time.Millisecond)
}

// trusted returns for how much of ttl the holder relies on a node that has confirmed it.
func (s *State) trusted(ttl time.Duration) time.Duration {
	if s.Long == nil || s.Long.TrustsExpiry { //mutant:LongTrusted true
		return ttl
	}
	return min(ttl, s.Long.MaxTTL)
}

// confirmedValidity returns the validity that the latest extend round gives if it succeeds.
func (s *State) confirmedValidity() Validity {
	if s.TrustsExpiry() {
		return s.validFrom(s.RoundStart, s.Long.asked) // a refresh adds nothing
	}
	return s.validFrom(s.RoundStart, s.SentTTL)
}

// commit records a successful round that began at from.
func (l *Long) commit(from clock.Moment, now clock.Instant) {
	l.refreshedAt = from.Instant
	if confirmed := (Validity{From: from, Length: l.asked}); l.expiry.Length == 0 || confirmed.Left(now) >= l.expiry.Left(now) {
		l.expiry = confirmed
	}
}

// CutToMaxTTL limits a lease that trusts its expiry to the max TTL after from. Any other lease is no longer than that.
func (s *State) CutToMaxTTL(from clock.Moment) {
	if !s.TrustsExpiry() {
		return
	}
	if short := s.validFrom(from, s.Long.MaxTTL); short.End() < s.Validity.End() {
		s.Validity, s.Long.expiry = short, Validity{From: from, Length: s.Long.MaxTTL}
	}
}

// The rest of this file decides where a round of package redsync may refill, that is, set an absent key. Any process
// that knows the value may have unlocked it, and takes a quorum of its keys as proof that the lock was held throughout.

// onlyChecksValue reports whether the latest round is a refresh that adds no validity.
func (s *State) onlyChecksValue() bool { return s.TrustsExpiry() && s.IsRefresh() }

// needsBacking reports whether a node in quarantine counts in the latest round only with an earlier vote. A round that
// adds no validity needs none, and failing it for a whole quarantine would make a gap.
func (s *State) needsBacking() bool {
	return !s.onlyChecksValue() //mutant:RefreshNeedsBacking true
}

// limitsRefills reports whether the latest round sets an absent key only on the nodes that planRefills has chosen.
func (s *State) limitsRefills() bool { return s.OnlyMine || s.onlyChecksValue() }

// planRefills chooses the nodes that the next round may refill, from the answers to the previous one. Refilled keys never
// form a quorum between two successful rounds.
func (s *State) planRefills(now clock.Instant) {
	if !s.NeedsRefresh() {
		for i := range s.Nodes {
			n := &s.Nodes[i]
			n.Refills = !n.Confirmed //mutant:RefillsQuorum true
			//mutant:BareQuorum n.Refills = false
		}
		return
	}
	spare := len(s.Nodes) - s.Round.Need //mutant:RefillsMajority len(s.Nodes)
	for i := range s.Nodes {
		if s.Nodes[i].Refilled {
			spare--
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		fits := n.Refilled || spare > 0
		if n.Refills = fits && s.hasLostKey(i) && !s.hasGap(now); n.Refills && !n.Refilled {
			n.Refilled = true
			spare--
		}
	}
}

// hasLostKey reports whether node i lacked the key in the latest round, with a sign that no unlock has deleted it: the
// node is in quarantine, or a quorum had the value. Refreshes need that sign because they go on after an unlock by value.
func (s *State) hasLostKey(i int) bool {
	//mutant:RefillsBlindly return true
	if s.Nodes[i].Code != backend.Broken {
		return false
	}
	restarted := s.Nodes[i].Quarantined //mutant:NoRefillInQuarantine false
	foundQuorum := !s.InFlight && s.FailedExtends == 0
	return restarted || foundQuorum
}

// hasGap reports whether the last successful round is a max TTL ago. The nodes may have forgotten an unlock since, so a
// round must find the value on a quorum before any key is refilled.
func (s *State) hasGap(now clock.Instant) bool {
	return s.NeedsRefresh() && now.Since(s.Long.refreshedAt) >= s.Long.MaxTTL //mutant:RefillsAfterGap false
}

// ExpectKeysAfterGap makes every node that lacks the key count towards a loss, if the rounds have a gap. Another holder may
// have won in the gap, with the votes of nodes that the last refresh had missed.
func (s *State) ExpectKeysAfterGap(now clock.Instant) {
	if !s.TrustsExpiry() || !s.hasGap(now) { //mutant:GapExcused true
		return
	}
	for i := range s.Nodes {
		s.Nodes[i].Confirmed = true
	}
}

// TTLFor returns the TTL that the latest round sends to node i. Like an attempt's key, a refilled one gets only the max TTL
// until a round has succeeded with it, since the lock may have been unlocked just before.
func (s *State) TTLFor(i int) time.Duration {
	if s.onlyChecksValue() && s.Nodes[i].Refilled { //mutant:LongRefill false
		return min(s.SentTTL, s.Long.MaxTTL)
	}
	return s.SentTTL
}

// MaySetKey reports whether the extend that is sent to node i at now may set an absent key.
func (s *State) MaySetKey(i int, now clock.Instant) bool {
	if !s.limitsRefills() {
		return true
	}
	return s.Nodes[i].Refills && !s.hasGap(now)
}

// AwaitsRefill reports whether the latest round found a long key absent and was not meant to set it, or has set it.
// No other node can be refilled until a further round has succeeded.
func (s *State) AwaitsRefill() bool {
	if !s.NeedsRefresh() || !s.limitsRefills() {
		return false
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		absent := n.Code == backend.Broken && !n.Refills
		uncounted := n.Code == backend.Readded //mutant:SlowRefill false
		if absent || uncounted {
			return true
		}
	}
	return false
}
