package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file decides when an extend round (extend.go) is sent, and when it asks a node again. A round at a bad time can
// lose the lease, but gives it no validity that a quorum has not confirmed.

// RenewAt returns when the next extend round is due, on the monotonic clock.
//
// Normally that is a third of the period after the previous round was sent, so that two rounds may fail, and sooner after
// a hand-over, or for a refill or a repair. The time is rounded down by up to 0.5 % of the period, so that leases that are due at
// about the same time share a batch. After a failure the pauses grow, but only to a twentieth of the period, since nothing
// signals the recovery of a server that was merely busy.
func (s *State) RenewAt() time.Duration {
	period := s.Period()
	if s.FailedExtends == 0 {
		at := s.beforeBackingEnds(s.RoundStart.Mono + period/3)
		if s.AwaitsRefill() {
			at = s.RoundStart.Mono + period/50
		}
		if s.isUnchecked() {
			// No round has run since the hand-over, and Break may have ended the lease on the nodes.
			at = s.HeldSince.Mono + s.maxUnchecked()
		}
		if s.RepairAt != 0 {
			at = min(at, s.RepairAt)
		}
		return at - at%(period/200)
	}

	// The last round has failed. The doublings are limited so that the shift cannot overflow.
	firstPause := max(period/50, time.Millisecond)
	doublings := min(s.FailedExtends-1, 8)
	pause := min(firstPause<<doublings, period/20)
	if s.isWaitingForOldMaster() {
		pause = min(pause, vote.OldMasterPoll) // the old master is polled at this rate, and may step down just in time
	}
	return s.RoundStart.Mono + pause
}

// planRepair brings the next round forward, for a lease that lacks a node's vote and would not survive the crash of another.
// A node that has refused the acquire mostly had the previous holder's key, whose release was on its way. The next round
// sets our key there, and one more has to succeed before that counts (hazard H29).
func (s *State) planRepair() {
	s.RepairAt = s.RoundStart.Mono + s.TTL/50 //mutant:SlowRepair 0
}

// backingLead returns how long before the end of a node's backing the last renewal for it is sent.
func (s *State) backingLead() time.Duration { return s.Period() / 20 }

// beforeBackingEnds returns at, or an earlier time if that is needed for a renewal to reach a node that missed the
// previous ones before its backing ends. A restarted node counts during its quarantine only while its backing lasts.
func (s *State) beforeBackingEnds(at time.Duration) time.Duration {
	for i := range s.Nodes {
		// A backing is skipped if the latest round was its last chance already. Otherwise a node that is down would
		// make every round due at once.
		if last := s.Nodes[i].Backing.End() - s.backingLead(); last > s.RoundStart.Mono+s.backingLead() {
			at = min(at, last)
		}
	}
	return at
}

// IsLastChance reports whether a renewal that is sent now is the last one before some node's backing ends. Such a
// renewal has a disconnected node dialled at once.
func (s *State) IsLastChance(now clock.Instant) bool {
	for i := range s.Nodes {
		if b := s.Nodes[i].Backing; b.Lasts(now) && b.End() <= now.Mono+2*s.backingLead() {
			return true
		}
	}
	return false
}

// isWaitingForOldMaster reports whether a node did not count in the last round because the master that it replaced may
// still grant locks.
func (s *State) isWaitingForOldMaster() bool {
	for i := range s.Nodes {
		if s.Nodes[i].Err == vote.ErrOldMaster { //nolint:errorlint // it is never wrapped here
			return true
		}
	}
	return false
}

// AskAgainAt returns when the round in flight should next call AskAgain, on the monotonic clock.
func (s *State) AskAgainAt() time.Duration { return s.AskedAt + min(s.Period()/20, vote.OldMasterPoll) }

// AskAgain returns the nodes that have failed the round in flight but may still count in it, and forgets their answers.
// The caller sends them the round's extend again. So a round can wait for a slow node, and still use one that has come
// back. Every answer is dated by the start of the round.
func (s *State) AskAgain(now clock.Moment) (nodes []int) {
	s.AskedAt = now.Mono
	for i := range s.Nodes {
		n := &s.Nodes[i]
		cannotCount := n.ReaddedIn != 0 || n.Code == backend.Other || n.Code == backend.Broken
		if n.Err != nil && !cannotCount {
			n.Code = backend.None
			n.Err = nil
			nodes = append(nodes, i)
		}
	}
	return nodes
}
