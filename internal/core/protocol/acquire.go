package protocol

import (
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file has the steps of an attempt, from the nodes' votes to Win or Fail. splitvote.go decides whether an attempt
// goes on when simultaneous callers have split the vote.

// RecordVote records the answer of node i to the acquire, and returns the round's verdict.
func (s *State) RecordVote(i int, a *trust.Answer) vote.Verdict {
	// A vote may arrive after the win, and must not overwrite the node's answer to a later round.
	if s.Phase == Acquiring {
		s.Nodes[i].Err = a.Err
		s.Nodes[i].Code = a.Code
		if a.Vote() == vote.Held && a.Reply != nil {
			s.recordRefusal(i, a.Reply)
		}
	}

	// A refusal stays a refusal even if the attempt has the turn in the queue: a wake-up or a reservation is no vote.
	v := a.Vote()
	//mutant:ReservedVote if v == vote.Held && s.Turn != nil && s.Turn.Who != "" { v = vote.Granted }

	// A refusal that arrives after the win leaves the lease without this node, so an early extend tries to set the key
	// there.
	if v == vote.Held && s.Phase == Held {
		s.planRepair()
	}

	if v == vote.Granted {
		s.Nodes[i].Confirmed = true

		// Once an extend has begun, RoundStart is that of a round which this node may never get. A backing from then
		// would outlast the node's key.
		if s.Seq == 0 { //mutant:LateGrant true
			s.recordBacking(i, s.TTL)
		}
	}

	if s.Fence != nil {
		return s.castFenced(i, v, a)
	}
	return s.Round.Cast(i, v)
}

// ExpireAcquire decides a round that is still undecided at the node timeout. Nodes that have not answered do not vote.
func (s *State) ExpireAcquire() {
	if s.Round.Verdict != vote.Undecided {
		return
	}

	for i, v := range s.Round.Votes {
		if v == vote.Pending {
			s.Nodes[i].Err = diag.ErrSilent
		}
	}

	// With fencing, a grant whose node's clock or counter is far from the median has stayed pending, and has to fail
	// now.
	if s.Fence != nil {
		s.recount(true)
	}
	s.Round.Expire()
}

// Win turns an attempt that has a quorum into a lease. It returns false if the validity has already ended; the attempt
// must then be undone like any other that failed.
func (s *State) Win(now clock.Moment) bool {
	// The keys' TTLs may have been running since the round began. So the validity counts from then, and after a slow
	// round another caller may hold the lock already.
	s.Validity = s.validFrom(s.RoundStart, s.TTL)
	//mutant:ValidFromReply s.Validity.From = now
	s.HeldSince = now.Instant
	if s.Validity.Left(now.Instant) <= 0 { //mutant:WonLate false
		s.Phase = Failed
		return false
	}

	s.Phase = Held
	if s.Round.Held > 0 {
		s.planRepair()
	}
	if s.Redeems != nil {
		s.Redeems.Won.Store(true)
	}
	return true
}

// Fail ends an attempt without a lease. None of its acquires is sent after this.
func (s *State) Fail() {
	s.Phase = Failed

	// An attempt can still fail after Win, before its caller gets the lease. Its deletes must then restore the ticket.
	// They need not wait for the end of the validity, on which nobody has relied.
	if s.Redeems != nil {
		s.Redeems.Won.Store(false)
	}
	s.KeepUntilExpiry.Store(false)
	s.Ended.Store(true)
}
