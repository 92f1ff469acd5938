package protocol

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file resolves a split vote. Simultaneous callers may split the vote, so that none has a quorum. One of them then
// goes on, and asks again for the votes that the others give back. It still has to win as in acquire.go.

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
