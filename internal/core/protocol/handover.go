package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file passes a lock on without releasing it. A hand-over keeps the token and its keys, and so saves the round
// trips of a release and an acquire. Package waiters picks the receiver. GiveAway and Redeem are the two ends of a
// ticket.

// MaxHandOvers is the maximum number of consecutive hand-overs within a process. After that the lease is released even
// if local callers are waiting, so that other processes do not starve.
const MaxHandOvers = 8

// longestHandedHold is the longest hold that may end in a hand-over. An operator may have read the token of a slower holder
// in order to break its lock, so the next holder needs a token of its own.
const longestHandedHold = time.Second

// CanHandOver reports whether the state of the lease allows it to pass to another caller of this process. The driver
// has further conditions, such as that the lease is not fair and nobody has asked for the lock.
func (s *State) CanHandOver(now clock.Moment) bool {
	switch {
	case s.HandOvers >= s.handOverLimit():
		return false
	case now.LongestSince(s.HeldSince) > longestHandedHold: //mutant:SeenToken false
		return false
	case now.Mono-s.HeldSince.Mono < s.MinHold: // the release keeps the key for the rest of the min hold
		return false
	}
	return s.IsAlive(now.Instant)
}

// handOverLimit returns how often the lease may be handed over. With fencing, each holder needs a number of the block.
func (s *State) handOverLimit() int32 {
	if s.Fence != nil {
		return int32(s.Fence.Block) - 1 //mutant:PastBlock FenceBlock
	}
	return MaxHandOvers //mutant:NoStandBack int32(1 << 30)
}

// HandOver gives the lease to another caller, whose hold begins now.
func (s *State) HandOver(now clock.Moment, minHold time.Duration) {
	s.Generation++
	s.HandOvers++
	s.MinHold = minHold
	s.HeldSince = now.Instant
}

// CheckHandOver reports, for the receiver of a hand-over, whether the lease is still alive and whether it must be
// extended first. It must if the nodes last confirmed it too long ago, or if it would expire within the receiver's min
// hold.
func (s *State) CheckHandOver(now clock.Moment) (alive, extendFirst bool) {
	// CanHandOver has checked the validity already, but the receiver's goroutine may have been paused since.
	//mutant:StaleGift return true, false
	unchecked := now.LongestSince(s.Validity.From.Instant) >= s.maxUnchecked()
	//mutant:BlindGift unchecked = 3*s.Validity.Left(now.Instant) < 2*s.TTL
	tooShort := s.Validity.Left(now.Instant) < s.MinHold //mutant:BriefGift false
	return s.IsAlive(now.Instant), unchecked || tooShort
}

// maxUnchecked returns how long after its last confirmation a lease may be handed over without asking the nodes. The
// limit exists because Break may have ended the lease there.
func (s *State) maxUnchecked() time.Duration { return s.TTL / 100 }

// isUnchecked reports whether no round has begun since the lease was handed over.
func (s *State) isUnchecked() bool { return s.HandOvers > 0 && s.RoundStart.Mono <= s.HeldSince.Mono }

// GiveAway ends a lease whose keys now belong to a ticket.
func (s *State) GiveAway() {
	s.Generation++
	s.Phase = Left
	s.InFlight = false
	s.Ended.Store(true)
}

// Redeem makes the attempt take over the keys of a ticket.
func (s *State) Redeem(t *token.Ticket) {
	s.Redeems = &token.Redemption{From: t.Token, NeedsRecord: t.Recorded}
}
