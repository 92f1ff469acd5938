package protocol

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the rules that serve only package redsync. Its locks are known by their value, so another process may
// extend or unlock them, and a long one is valid for its whole TTL. The other files consult these rules, which
// leave any other lease alone.

// TakeValue applies the terms of a lock of package redsync to the attempt.
func (s *State) TakeValue(terms *token.ByValue) {
	s.ByValue = true
	s.ID = cmp.Or(terms.Value, s.ID)
	s.Recurs = terms.MayRecur()
	s.OnlyMine = !terms.SetsAgain
}

// AdoptionVote converts an answer to an extend into a vote, for a caller that knows the key only by its value.
func AdoptionVote(a *trust.Answer) *trust.Answer { return a.AsAdoption(extendError(a.Code)) }

// TrustsExpiry reports whether the lease is long, and valid for its whole TTL.
func (s *State) TrustsExpiry() bool { return s.Long != nil && s.Long.TrustsExpiry }

// CutToMaxTTL limits a lease that trusts its expiry to the max TTL after from. Any other lease is no longer than that.
// It is called after a failed Lease.Ticket, since any caller may shorten the keys of a ticket that was never confirmed.
func (s *State) CutToMaxTTL(from clock.Moment) {
	if !s.TrustsExpiry() {
		return
	}

	if short := s.validFrom(from, s.Long.MaxTTL); short.End() < s.Validity.End() {
		s.Validity = short
		s.Long.expiry = Validity{From: from, Length: s.Long.MaxTTL}
	}
}

// The rest of this file decides where a round may refill, that is, set an absent key. A key may be absent because
// another process has unlocked it by its value. And any process takes a quorum of keys as proof that the lock was held
// throughout. So refills must never bring an unlocked lock back on a quorum.

// onlyChecksValue reports whether the latest round is a refresh that adds no validity.
func (s *State) onlyChecksValue() bool { return s.TrustsExpiry() && s.IsRefresh() }

// limitsRefills reports whether the latest round sets an absent key only on the nodes that planRefills has chosen. The
// other nodes answer Broken for an absent key, which then is no sign of a Break.
func (s *State) limitsRefills() bool { return s.OnlyMine || s.onlyChecksValue() }

// planRefills chooses the nodes that the next round may refill, from the answers to the previous one. Refilled keys never
// form a quorum between two successful rounds, unless no node can remember an unlock (forgotten.go).
func (s *State) planRefills(now clock.Instant) {
	if s.TrustsExpiry() {
		s.Long.refillsAll = s.mayRefillAll(now)
	}
	if s.refillsAll() {
		for i := range s.Nodes {
			n := &s.Nodes[i]
			n.Refills = n.hasForgotten() && n.Code != backend.Readded
			n.Refilled = n.Refilled || n.Refills
		}
		return
	}

	// The keys of this lock last for at most the max TTL. The nodes that missed the last successful round are a
	// minority, so their keys cannot revive the lock. Without those keys, the lock could stay on a bare quorum, and be
	// lost with one restart.
	if !s.NeedsRefresh() {
		for i := range s.Nodes {
			n := &s.Nodes[i]
			n.Refills = !n.Confirmed //mutant:RefillsQuorum true
			//mutant:BareQuorum n.Refills = false
		}
		return
	}

	// A long lock has to survive the restarts of all nodes, so any node may be refilled, but only a minority at a time.
	spare := len(s.Nodes) - s.Round.Need //mutant:RefillsMajority len(s.Nodes)
	for i := range s.Nodes {
		if s.Nodes[i].Refilled {
			spare--
		}
	}

	for i := range s.Nodes {
		n := &s.Nodes[i]
		fits := n.Refilled || spare > 0
		n.Refills = fits && s.hasLostKey(i) && !s.hasGap(now)
		if n.Refills && !n.Refilled {
			n.Refilled = true
			spare--
		}
	}
}

// refillsAll reports whether the latest round refills every node that has forgotten the key.
func (s *State) refillsAll() bool { return s.Long != nil && s.Long.refillsAll }

// hasLostKey reports whether node i lacked the key in the latest round, with a sign that no unlock has deleted it: the
// node has forgotten it, or a quorum had the value. Refreshes need that sign because they go on after an unlock by value.
func (s *State) hasLostKey(i int) bool {
	//mutant:RefillsBlindly return true
	if s.Nodes[i].Code != backend.Broken {
		return false
	}

	// A lock on a bare quorum finds no quorum after one restart, so the quarantine alone has to be enough.
	restarted := s.Nodes[i].hasForgotten() //mutant:NoRefillInQuarantine false
	foundQuorum := !s.InFlight && s.FailedExtends == 0
	return restarted || foundQuorum
}

// hasGap reports whether the lease has long keys, and its last successful round is a max TTL ago. The nodes may have
// forgotten an unlock since, so a round must find the value on a quorum, or hear from all nodes, before any key is refilled.
func (s *State) hasGap(now clock.Instant) bool {
	return s.NeedsRefresh() && now.LongestSince(s.Long.refreshedAt) >= s.Long.MaxTTL //mutant:RefillsAfterGap false
}

// IsPastQuarantine reports whether the lease is valid although a node may have lost its key, and served a whole
// quarantine, since the last successful round.
func (s *State) IsPastQuarantine(now clock.Instant) bool { return s.TrustsExpiry() && s.hasGap(now) }

// ExpectKeysAfterGap makes every node that lacks the key count towards a loss, if the rounds have a gap. Another holder may
// have won in the gap, with the votes of nodes that the last refresh had missed. It precedes an extend or a release.
func (s *State) ExpectKeysAfterGap(now clock.Instant) {
	if !s.IsPastQuarantine(now) { //mutant:GapExcused true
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

	// After its quarantine the node may have granted the lock to another, who has since released it.
	n := &s.Nodes[i]
	if s.refillsAll() {
		return n.Refills && now.Mono < n.amnesia.until //mutant:RefillsLate n.Refills
	}
	return n.Refills && !s.hasGap(now)
}

// AwaitsRefill reports whether the latest round found a long key absent and was not meant to set it, or has set it.
// No other node can be refilled until a further round has succeeded.
func (s *State) AwaitsRefill() bool {
	if !s.NeedsRefresh() || !s.limitsRefills() {
		return false
	}

	// Both cases bring the next round forward, since another node may restart before the regular refresh.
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
