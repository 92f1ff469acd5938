package protocol

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// RecordVote takes the answer of node i to the acquire, and returns the verdict.
func (s *State) RecordVote(i int, a *node.Answer) vote.Verdict {
	if s.Phase == Acquiring {
		s.Nodes[i].Err, s.Nodes[i].Code = a.Err, a.Code
		if a.Left > 0 {
			s.Quarantines = append(s.Quarantines, a.Left)
		}
		if a.Vote == vote.Held && a.Reply != nil {
			s.recordRefusal(i, a.Reply)
		}
	}
	v := a.Vote
	if v == vote.Granted {
		s.Nodes[i].Confirmed = true
		if s.Seq == 0 { // after that RoundStart is that of a renewal, which this node may never get
			s.recordBacking(i, s.TTL)
		}
	}
	if s.Fence != nil {
		return s.castFenced(i, v, a)
	}
	return s.Round.Cast(i, v)
}

// recordRefusal keeps the reason that node i gave for its refusal.
func (s *State) recordRefusal(i int, r *backend.Reply) {
	s.Nodes[i].Queued = r.Queued
	if len(r.Seen) == 0 {
		return
	}
	if s.Refusals == nil {
		s.Refusals = inspect.NewSnapshot(s.LockKeys())
	}
	s.Refusals.Add(i, r.Seen)
}

// IsBeaten reports whether the refusals alone show that the vote was not split: they name a holder, or the queue
// leaves the attempt no quorum among the nodes that answer.
func (s *State) IsBeaten() bool {
	queued := 0
	for i := range s.Nodes {
		if s.Nodes[i].Queued {
			queued++
		}
	}
	return s.lacksQuorumWithout(queued) || s.Refusals != nil && s.Refusals.Held(s.Round.Need) > 0
}

// IsShutOut reports whether a read shows that the vote was not split: somebody holds the lock, or reservations leave no
// quorum to an attempt that cannot take them.
func (s *State) IsShutOut(snapshot *inspect.Snapshot) bool {
	return snapshot.Held(s.Round.Need) > 0 || s.Turn == nil && s.lacksQuorumWithout(snapshot.Reserved())
}

// lacksQuorumWithout reports whether the nodes that answer make no quorum because some of them are kept for waiters.
func (s *State) lacksQuorumWithout(kept int) bool {
	open := -kept
	for i := range s.Nodes {
		if s.Nodes[i].Err == nil {
			open++
		}
	}
	return kept > 0 && open < s.Round.Need
}

// ExpireAcquire decides an open round at the end of the node timeout. Silent nodes have no vote.
func (s *State) ExpireAcquire() {
	if s.Round.Verdict != vote.Undecided {
		return
	}
	for i, v := range s.Round.Votes {
		if v == vote.Pending {
			s.Nodes[i].Err = diag.ErrSilent
		}
	}
	if s.Fence != nil {
		s.recount(true)
	}
	s.Round.Expire()
}

// Win makes a lease of an attempt that has a quorum. It returns false if the validity has ended by now: the attempt
// is then undone like any other that failed.
func (s *State) Win(now clock.Moment) bool {
	s.Validity = s.validFrom(s.RoundStart, s.TTL)
	s.HeldSince = now.Instant
	if s.Validity.Left(now.Instant) <= 0 || s.isFenceStale(now.Instant) {
		s.Phase = Failed
		return false
	}
	s.Phase = Held
	if s.Redeems != nil {
		s.Redeems.Won.Store(true)
	}
	return true
}

// Fail ends an attempt that gives no lease. None of its acquires is sent from now on.
func (s *State) Fail() {
	s.Phase = Failed
	if s.Redeems != nil {
		s.Redeems.Won.Store(false)
	}
	s.KeepUntilExpiry.Store(false)
	s.Ended.Store(true)
}

// SplitVote returns the nodes that refused an attempt which has some votes but no quorum. With noWait, pending votes
// count as ours: a rival may already have seen our key on those nodes and given way. A reader always gives way.
func (s *State) SplitVote(noWait bool) (refused []int) {
	votes := s.Round.Granted
	if noWait {
		votes += s.Round.Pending
	}
	if s.Round.Verdict != vote.Refused || votes == 0 || s.IsBeaten() || s.Shared || s.Redeems != nil {
		return nil
	}
	return s.Round.Refusers()
}

// ShouldGoOn reports whether this attempt is the one that goes on after a split vote: it has a vote, it is not
// shut out, and no rival has a smaller token. dead are tokens whose owners are known not to go on.
func (s *State) ShouldGoOn(snapshot *inspect.Snapshot, dead []string) bool {
	return s.Round.Granted > 0 && !s.IsShutOut(snapshot) && len(snapshot.Rivals(s.ID, dead)) == 0
}

// Reopen lets a refused round go on, and returns the nodes to ask again.
func (s *State) Reopen() (refused []int) {
	refused, s.Refusals = s.Round.Reopen(), nil
	for _, i := range refused {
		if s.Nodes[i].Queued = false; s.Fence != nil {
			s.Fence.Reopen(i)
		}
	}
	return refused
}

// JoinNames makes the attempt one for several locks. The token's keys are those of all[0] already.
func (s *State) JoinNames(prefix string, all []string) {
	s.Several = &node.Several{Names: all}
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
