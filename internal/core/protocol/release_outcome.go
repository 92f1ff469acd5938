package protocol

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file judges the answers to a release round. Besides freeing the lock, a release tells the holder whether its
// keys were still there, and so whether its work may have overlapped with another holder's. A node has confirmed the
// lease if the key is expected there, usually because the node counted in the last successful round.

// ReleaseOutcome is the result of a release round, or ReleaseOpen while it is undecided.
type ReleaseOutcome uint8

// The outcomes of a release round.
const (
	ReleaseOpen     ReleaseOutcome = iota
	ReleaseDone                    // a quorum no longer has the key, and there is no sign that the lease was lost
	ReleaseLost                    // a majority of the nodes that had confirmed the lease had lost its key, or no quorum shows it
	ReleaseNoQuorum                // too few nodes answered to show either of these
)

var errGone = errors.New("the key was gone before the release")

// RecordRelease records the answer of node i to release round seq, and returns the round's outcome. Gone means
// that no delete of ours has removed the key: a node's pipeline answers Deleted if an earlier one may have.
func (s *State) RecordRelease(i int, seq uint32, a *trust.Answer) ReleaseOutcome {
	n := &s.Nodes[i]
	if s.Phase != Releasing || seq != s.Seq {
		return ReleaseOpen
	}

	n.Code = a.Code
	n.Err = a.Err
	mayLackKey := !n.Confirmed || n.SharesKey || a.Quarantined
	switch {
	case a.Code == backend.Gone && mayLackKey:
		// This is no sign of a loss: the node never had the key, the lease has deleted it, or the node has lost its data and
		// grants nothing for now.
		n.Code = backend.Deleted
	case a.Code == backend.Gone:
		n.Err = errGone
	case a.Code != backend.Deleted && n.Err == nil:
		n.Err = vote.ErrNoReply
	}

	return s.judgeRelease(false)
}

// judgeRelease decides whether the lock is free, too few nodes answered, or the lease was lost, in which case work may
// have overlapped (promise P7). final means that no more answers will arrive.
func (s *State) judgeRelease(final bool) ReleaseOutcome {
	need := s.Round.Need
	deleted := 0
	gone := 0
	failed := 0
	failedAgain := 0
	confirmed := 0
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Confirmed {
			confirmed++
		}
		switch {
		case n.Code == backend.Deleted:
			deleted++
		case n.Code == backend.Gone:
			gone++
		case n.Err != nil || final:
			failed++
			if n.owed {
				failedAgain++
			}
		}
	}

	switch {
	case gone > 0 && gone >= s.Rules.Majority(confirmed):
		// Only nodes that had confirmed the lease count as gone, so the majority is taken of those.
		return ReleaseLost
	case deleted >= need:
		// Nodes that had lost the key are not added, or the round could end before further answers show a lost lease.
		return ReleaseDone
	case deleted+gone >= need && deleted+gone+failedAgain == len(s.Nodes): //mutant:BareLossWaits false
		// A quorum answers, so there is no outage to wait for, but too few of its nodes have kept the key. The others
		// have had a second chance to show theirs.
		return ReleaseLost
	case deleted+gone+failed == len(s.Nodes), failed > len(s.Nodes)-need:
		return ReleaseNoQuorum
	}
	return ReleaseOpen
}

// ExpireRelease decides a release round at the end of the node timeout.
func (s *State) ExpireRelease() ReleaseOutcome {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Code == backend.None && n.Err == nil {
			n.Err = diag.ErrSilent
		}
	}
	return s.judgeRelease(true)
}

// EndRelease ends a release round that had the given outcome, and returns the result of the release. left is the validity
// that remained when the holder first released. Whatever the nodes have answered, the result is ReleaseLost if the
// lease was over by then: its validity had passed, it had run out with long keys (Outlived), or its Locker was closed.
func (s *State) EndRelease(outcome ReleaseOutcome, left time.Duration) ReleaseOutcome {
	wasOver := left <= 0 || s.Ending == Outlived || s.Ending == Closed
	switch {
	case wasOver, outcome == ReleaseLost:
		s.Phase = Lost
		return ReleaseLost
	case outcome == ReleaseNoQuorum:
		s.Phase = ReleaseOwed
		return ReleaseNoQuorum
	}

	s.Phase = Released
	return ReleaseDone
}

// DeletedCount returns how many nodes count towards the quorum of a release round, for the error of one that has none.
func (s *State) DeletedCount() (n int) {
	for i := range s.Nodes {
		if s.Nodes[i].Code == backend.Deleted {
			n++
		}
	}
	return n
}
