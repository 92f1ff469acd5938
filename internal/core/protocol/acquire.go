package protocol

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file has the steps of an attempt, from the nodes' votes to Win or Fail. Simultaneous callers may split the vote,
// so that none has a quorum. One of them then goes on, and asks again for the votes that the others give back.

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

// recordRefusal records the reason that node i gave for its refusal.
func (s *State) recordRefusal(i int, r *backend.Reply) {
	s.Nodes[i].Queued = r.Queued
	if len(r.Seen) == 0 {
		return
	}

	if s.Refusals == nil {
		s.Refusals = holders.NewSnapshot(s.LockKeys())
	}
	s.Refusals.Add(i, r.Seen)
}

// IsBeaten reports whether the refusals alone show that the vote was not split: either they show a holder, or so many
// nodes refused in favor of a queued waiter that the rest cannot form a quorum.
func (s *State) IsBeaten() bool {
	queued := 0
	for i := range s.Nodes {
		if s.Nodes[i].Queued {
			queued++
		}
	}

	if s.lacksQuorumWithout(queued) {
		return true
	}
	return s.Refusals != nil && s.Refusals.Held(s.Round.Need) > 0
}

// IsShutOut reports whether snapshot, a read of the nodes after a refusal, shows that the vote was not split: either
// the lock is held, or the attempt ignores the queue (it has no Turn) and so many nodes are reserved for waiters that
// the rest cannot form a quorum.
func (s *State) IsShutOut(snapshot *holders.Snapshot) bool {
	if snapshot.Held(s.Round.Need) > 0 {
		return true
	}
	return s.Turn == nil && s.lacksQuorumWithout(snapshot.Reserved())
}

// lacksQuorumWithout reports whether the nodes without an error fall short of a quorum once kept of them are set aside
// for waiters. It returns false if kept is 0.
func (s *State) lacksQuorumWithout(kept int) bool {
	open := -kept
	for i := range s.Nodes {
		if s.Nodes[i].Err == nil {
			open++
		}
	}

	// Unlike the votes of a split, these nodes are not given back, so going on would only delay the waiter.
	return kept > 0 && open < s.Round.Need //mutant:FightsReservations false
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

// SplitVote returns the nodes that refused the attempt if the vote may be split: the attempt has some votes but no
// quorum. Otherwise it returns nil. With noWait, for a call that does not wait for a holder, pending votes count as
// ours: a rival may already have seen our key on those nodes and backed off. A reader or a Redeem always backs off, so
// the result for them is nil.
func (s *State) SplitVote(noWait bool) (refused []int) {
	votes := s.Round.Granted
	if noWait {
		votes += s.Round.Pending
	}

	// If every caller backed off from a split vote, the free lock would go to none of them.
	maybeSplit := s.Round.Verdict == vote.Refused && votes > 0 && !s.IsBeaten()
	alwaysBacksOff := s.Shared || s.Redeems != nil
	if !maybeSplit || alwaysBacksOff { //mutant:NobodyGoesOn true
		return nil
	}
	return s.Round.Refusers()
}

// ShouldGoOn reports whether this attempt is the one to continue after a split vote: it has a vote, it is not shut out,
// and no rival's token takes precedence (token.ComesFirst). dead lists the tokens whose keys have lingered for so long
// that their callers are presumed dead.
func (s *State) ShouldGoOn(snapshot *holders.Snapshot, dead []string) bool {
	if s.Round.Granted == 0 || s.IsShutOut(snapshot) {
		return false
	}

	// If every caller went on, none would give back the votes that the winner needs.
	return len(snapshot.Rivals(s.ID, dead)) == 0 //mutant:AllGoOn true
}

// Reopen makes a refused round undecided again, for the attempt that goes on after a split vote. It returns the nodes
// to ask again.
func (s *State) Reopen() (refused []int) {
	refused = s.Round.Reopen()
	s.Refusals = nil

	for _, i := range refused {
		s.Nodes[i].Queued = false
		if s.Fence != nil {
			s.Fence.Reopen(i)
		}
	}
	return refused
}

// JoinNames turns the attempt into one for all the named locks. The token must already have its ID, its label and the
// keys of all[0], and AskForFence must not follow.
func (s *State) JoinNames(prefix string, all []string) {
	s.Several = &token.Several{Names: all}
	if s.Fence != nil {
		s.Fence.Block = 1 // a multi-lock is never handed over
	}

	for _, name := range all[1:] {
		key := prefix + name
		n := backend.Names{
			Key: key, MarkKey: backend.MarkKey(key, s.ID), FenceKey: backend.FencePrefix + key,
			WakeKey: backend.WakePrefix + key, QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key,
		}
		if s.Label != "" {
			n.LabelKey = backend.LabelKey(key)
		}
		s.Several.Also = append(s.Several.Also, n)
	}

	s.Name = strings.Join(all, ", ")
}
