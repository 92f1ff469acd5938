package protocol

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file renews a held lease. The driver calls BeginExtend at RenewAt (pacing.go), or for Lease.Extend, and passes
// each answer to RecordExtend. An extend also sets the key where it is absent, so most rules here decide when such a
// node counts again.
//
// The period is the lease's TTL, or the max TTL for a long lease. A repair is an early round that wins a missing vote.
// A refill sets an absent key of a lock of package redsync (byvalue.go).

// ExtendOutcome is the result of an extend round, or ExtendOpen while it is undecided.
type ExtendOutcome uint8

// The outcomes of an extend round.
const (
	ExtendOpen   ExtendOutcome = iota
	ExtendKept                 // a quorum answered Mine before the old validity ended
	ExtendFailed               // the round can no longer succeed; the old validity remains
	ExtendLost                 // a quorum that had the key no longer has it: the lease is lost
)

// Why a node's answer to an extend does not count.
var (
	ErrUnbacked       = errors.New("it is in quarantine, and no earlier vote of it for this lease is still valid; its renewals count again when the quarantine ends")
	errReadded        = errors.New("the key was gone; it was set again, and counts in a later renewal")
	errReaddedEarlier = errors.New("the key had been set again and does not count yet")
	errOther          = errors.New("another holder has the key")
	errBroken         = errors.New("somebody broke the lock")
	errAbsent         = errors.New("the key is gone")
	errStale          = errors.New("the extend reached the node too late, so it wrote nothing")
)

// BeginExtend begins an extend round for ttl, which may be Refresh, and returns its number. The caller sends an extend
// with that number and SentTTL to every node.
func (s *State) BeginExtend(ttl time.Duration, now clock.Moment) uint32 {
	// These two judge the previous round, so they come before its answers are cleared.
	s.ExpectKeysAfterGap(now.Instant)
	s.planRefills(now.Instant)

	// A round before RepairAt, such as the one that lengthens a long lease, is too early to count as the repair. The
	// tolerance is for the rounding in RenewAt.
	if now.Mono >= s.RepairAt-s.Period()/200 {
		s.RepairAt = 0
	}

	s.Seq++
	s.Newest.Store(s.Seq)
	s.InFlight = true
	s.RoundStart = now
	s.AskedAt = now.Mono
	s.SentTTL = s.KeyTTL(ttl, now.Instant)
	if s.Long != nil {
		s.Long.asked = ttl
	}

	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Code = backend.None
		n.Counted = false
		n.Err = nil
	}
	return s.Seq
}

// RecordExtend records the answer of node i to extend round seq. It returns ExtendOpen unless this answer decides the
// round. For a long lock of package redsync, an answer after the decision may still return ExtendLost. After
// ExtendFailed the caller must set ExtendErr, or late answers would count as those of a successful round.
func (s *State) RecordExtend(i int, seq uint32, a *trust.Answer, now clock.Moment) ExtendOutcome {
	n := &s.Nodes[i]
	if s.Phase != Held {
		return ExtendOpen
	}

	// Outside a quarantine, a key is absent because it was deleted, has expired or was never set. Another client may
	// have had the node's vote meanwhile. That matters even if the answer belongs to an earlier round.
	if a.Code == backend.Readded && !a.Quarantined {
		// A node that loses the key again and again must not speed up every round.
		if now.Mono >= s.CalmUntil {
			s.planRepair()
			s.CalmUntil = now.Mono + s.Period()
		}
		n.ReaddedIn = s.Seq
	}

	// A backing is dated by RoundStart, which is too late for the answer to an earlier round.
	if seq != s.Seq {
		return ExtendOpen
	}

	n.Code = a.Code
	n.Err = s.whyUncounted(i, a, now.Instant)
	n.Counted = n.Err == nil
	s.recordAmnesia(i, a, now.Instant)

	// A restarted node continues to back the token, starting with the renewal that sets the key again.
	restored := a.Code == backend.Readded && a.Err == nil && n.Backing.Lasts(now.Instant)
	backs := n.Counted && !n.isUnbacked(a, now.Instant)
	if backs || restored {
		s.recordBacking(i, s.SentTTL)
	}

	// The round may have been decided without this node. Its answer still shows whether the node has the key.
	if !s.InFlight {
		if s.ExtendErr == nil && n.Counted {
			n.Confirmed = true
		}

		// A lease that is valid for its whole long TTL would otherwise be refreshed in vain until it expires.
		if s.TrustsExpiry() && s.isGone() {
			return ExtendLost
		}
		return ExtendOpen
	}

	return s.decideExtend(now)
}

// isUnbacked reports whether the node answered in quarantine, and no earlier vote of it is still valid.
func (n *Node) isUnbacked(a *trust.Answer, now clock.Instant) bool {
	return a.Quarantined && !n.Backing.Lasts(now) //mutant:UnbackedRenewal false
}

// whyUncounted returns why the answer of node i to an extend does not count, and nil if it does.
func (s *State) whyUncounted(i int, a *trust.Answer, now clock.Instant) error {
	switch n := &s.Nodes[i]; {
	case a.Err != nil && !n.Backing.outlasts(a.OldMaster, now):
		// The only error that is forgiven is that of a replaced master whose votes end before our key there does.
		return a.Err
	case a.Code == backend.Broken && s.limitsRefills():
		return errAbsent
	case a.Code != backend.Mine:
		// Readded does not count either, since another client may have held the lock while the key was absent.
		//mutant:ReaddedCounts if a.Code == backend.Readded { n.ReaddedIn = 0; return nil }
		return extendError(a.Code)
	case n.isUnbacked(a, now) && s.needsBacking():
		// The node, or the master that it replaced, may have voted for another token since and forgotten that. Mine
		// proves nothing, because a renewal whose answer was lost may have set the key afterwards.
		return ErrUnbacked
	case n.ReaddedIn > 0: //mutant:ReaddedTrusted false
		// Somebody deleted the key, so another client may have held the lock meanwhile (hazard H29). A round
		// has to succeed without this node first.
		return errReaddedEarlier
	}
	return nil
}

// extendError returns the error for an answer other than Mine.
func extendError(c backend.Code) error {
	switch c {
	case backend.Readded:
		return errReadded
	case backend.Other:
		return errOther
	case backend.Broken:
		return errBroken
	case backend.Stale:
		return errStale
	}
	return vote.ErrNoReply
}

// decideExtend decides the round as early as the answers allow.
func (s *State) decideExtend(now clock.Moment) ExtendOutcome {
	need := s.Round.Need
	counted := 0
	uncounted := 0
	for i := range s.Nodes {
		n := &s.Nodes[i]
		switch {
		case n.Counted:
			counted++
		case n.Code != backend.None || n.Err != nil:
			uncounted++
		}
	}

	switch {
	case s.isGone():
		return ExtendLost
	case counted >= need:
		// Another client may have held the lock since the validity ended, so a late quorum cannot revive the lease.
		if s.Validity.Left(now.Instant) <= 0 { //mutant:LateExtend false
			return s.failExtend()
		}
		s.commitExtend(now)
		return ExtendKept
	case s.isMissingOnQuorum() && s.AwaitsAny():
		// The nodes have only forgotten the key. Whether they may be refilled depends on the answers of all others.
		return ExtendOpen
	case uncounted > len(s.Nodes)-need:
		return s.failExtend()
	}
	return ExtendOpen
}

// isGone reports whether the latest round has found the lease lost.
func (s *State) isGone() bool { return s.isMissingOnQuorum() && !s.isOnlyForgotten() }

// isMissingOnQuorum reports whether the latest round has found the key gone from a quorum.
func (s *State) isMissingOnQuorum() bool {
	gone := 0
	for i := range s.Nodes {
		// Only a node that had the key can have lost it. The others are no sign that the lease was taken.
		n := &s.Nodes[i]
		hadKey := n.Confirmed //mutant:LostByStrangers true
		if hadKey && lacksKey(n.Code) {
			gone++
		}
	}
	return gone >= s.Round.Need
}

// commitExtend extends the validity after a successful round.
func (s *State) commitExtend(now clock.Moment) {
	s.Validity = s.Validity.Later(s.confirmedValidity(), now.Instant)
	if s.Long != nil {
		s.Long.commit(s.RoundStart, now.Instant)
	}

	s.InFlight = false
	s.FailedExtends = 0
	s.ExtendErr = nil

	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Confirmed = n.Counted
		n.Refilled = n.Refilled && n.Refills

		// A node whose key was set again counts once a round that began later has succeeded without it.
		if n.ReaddedIn < s.Seq {
			n.ReaddedIn = 0
		}
	}
}

// failExtend ends a round that reached no quorum in time. The old validity remains.
func (s *State) failExtend() ExtendOutcome {
	s.InFlight = false
	s.FailedExtends++
	return ExtendFailed
}

// ExpireExtend fails the extend round in flight, if any. It is called when the round has timed out.
func (s *State) ExpireExtend() ExtendOutcome {
	if !s.InFlight {
		return ExtendOpen
	}

	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Code == backend.None && n.Err == nil {
			n.Err = diag.ErrSilent
		}
	}
	return s.failExtend()
}

// ExtendCounts returns how the nodes answered the latest extend round. The four add up to all nodes.
func (s *State) ExtendCounts() (granted, held, failed, pending int) {
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.Counted:
			granted++
		case n.Code == backend.Other:
			held++
		case n.Code == backend.None && n.Err == nil:
			pending++
		default:
			failed++
		}
	}
	return granted, held, failed, pending
}

// needsBacking reports whether a node in quarantine counts in the latest round only with an earlier vote. Every round does,
// except a refresh of a mutex of package redsync, which adds no validity. Otherwise those
// refreshes could fail for a whole quarantine (see hasGap).
func (s *State) needsBacking() bool {
	return !s.onlyChecksValue() //mutant:RefreshNeedsBacking true
}
