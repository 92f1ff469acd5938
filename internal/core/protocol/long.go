package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file has the rules for a TTL above the max TTL. The TTL says how long the keys stay. The max TTL says how long a
// holder trusts one round, because a node that forgets the keys stays in quarantine only for that long.
//
// An attempt asks only for the max TTL, since it may fail and never reach the nodes again. After the win, an extend
// round lengthens the keys to the whole TTL.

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
	unawaited   Validity      // the first lengthening, if the holder got the lease without its answers
	refillsAll  bool          // the latest round may refill a quorum (forgotten.go)
}

// Expiry returns for how long a quorum has confirmed that the keys stay. Until one has, they may stay for as long as the
// lengthening that nobody waited for has asked.
func (l *Long) Expiry() Validity {
	if l.expiry.Length == 0 {
		return l.unawaited
	}
	return l.expiry
}

// LeaveLengthening records that the holder gets the lease without the answers to the extend round that has just begun.
func (s *State) LeaveLengthening() {
	s.Long.unawaited = Validity{From: s.RoundStart, Length: s.SentTTL}
}

// KeysLeft returns for how much longer the keys stay on a quorum, as far as the lease knows. A release that finds no
// quorum stops retrying after that time.
func (s *State) KeysLeft(now clock.Instant) time.Duration {
	if s.Long == nil || s.Long.Expiry().Length == 0 {
		return s.Validity.Left(now)
	}
	return max(s.Validity.Left(now), s.Long.Expiry().Left(now))
}

// NeedsRefresh reports whether the keys outlast the last successful round by more than the max TTL. It says that the
// lease depends on refreshes, not that one is due.
func (s *State) NeedsRefresh() bool {
	return s.Long != nil && s.Long.expiry.Left(s.Long.refreshedAt).Truncate(time.Millisecond) > s.Long.MaxTTL
}

// IsLengthened reports whether the keys got their whole TTL at about the time when the current holder got the lease.
// That holder then needs no round to lengthen them. s.Long must be set.
func (s *State) IsLengthened() bool {
	return s.Long.expiry.Length > 0 && s.HeldSince.Mono-s.Long.expiry.From.Mono < s.maxUnchecked()
}

// isBeingLengthened reports whether the keys may have a long TTL that no quorum has confirmed yet.
func (s *State) isBeingLengthened() bool {
	return s.Long != nil && s.Long.expiry.Length == 0 && s.Long.unawaited.Length > 0
}

// IsRefresh reports whether the latest extend round is a refresh.
func (s *State) IsRefresh() bool { return s.Long != nil && s.Long.asked == Refresh }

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

	// A refresh sends only the time that is left. With the whole TTL, a lease without renewal would never end.
	//mutant:RefreshLengthens ttl = max(ttl, s.Long.expiry.Length)
	return max(ttl, s.Long.expiry.Left(now).Truncate(time.Millisecond), time.Millisecond)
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

	// An extend never shortens a key, so a refresh or a shorter TTL leaves the expiry as it is.
	if confirmed := (Validity{From: from, Length: l.asked}); l.expiry.Length == 0 || confirmed.Left(now) >= l.expiry.Left(now) {
		l.expiry = confirmed
	}
}
