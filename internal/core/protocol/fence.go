package protocol

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file adds a fencing token to an attempt. Each node that grants the lock returns a block of numbers, and package
// fencing chooses one. Unless a quorum returned that block, a second round, the write-back, stores it on a quorum.

// FenceBlock is how many fencing tokens a grant reserves: its own, and one for each hand-over that may follow.
const FenceBlock = MaxHandOvers + 1

// Fence holds the fencing token of an attempt, and the write-back round that the token may need.
type Fence struct {
	fencing.Attempt
	AtLeast   int64      // the lowest end of the block that SettleFence may choose; for the parts of one lease
	WriteTo   []bool     // by node: send the write-back there, since the node granted the lock or still may
	WriteBack vote.Round // the zero Round if none is needed
}

// AskForFence makes an attempt on n nodes request a fencing token. A quarter of quarantine is how far a node's clock or
// counter may be from the median, and the counter lasts for at least one quarantine. It has to outlast the keys too, so
// s.TTL must not have been cut to the max TTL yet.
func (s *State) AskForFence(n int, quarantine time.Duration) {
	s.Fence = &Fence{Attempt: fencing.NewAttempt(n, backend.FencePrefix+s.Key, FenceBlock, s.TTL, quarantine)}
	s.Proposal = &s.Fence.Proposal
}

// castFenced records a vote in a round with a fencing token. Whether a vote counts depends on all the answers, because
// a node whose clock or counter is far from the others' does not vote.
func (s *State) castFenced(i int, v vote.Vote, a *trust.Answer) vote.Verdict {
	// A lost round needs the answer too, since it may be reopened after a split vote.
	if s.Round.Verdict != vote.Won {
		s.Fence.RecordAnswer(i, v, a)
	}

	if s.Round.Verdict != vote.Undecided {
		return s.Round.Cast(i, v)
	}
	return s.recount(false)
}

// recount recomputes all votes from the answers so far. final means that no more answers will arrive.
func (s *State) recount(final bool) vote.Verdict {
	return s.Round.Recast(s.Fence.Votes(final, func(i int, why error) { s.Nodes[i].Err = why }))
}

// SettleFence chooses the fencing token of an attempt that has a quorum. It returns true if none was asked for, or a
// quorum already stores that token. Otherwise it begins the write-back, which must succeed before the caller gets the
// lease, or the next holder could get a lower token from a different quorum (hazard H35).
func (s *State) SettleFence() bool {
	f := s.Fence
	if f == nil {
		return true
	}

	isStored := f.ChooseBlock(s.Round.Votes, s.Round.Need)
	if isStored && f.Value >= f.AtLeast {
		return true
	}
	f.Value = max(f.Value, f.AtLeast)

	// The write-back needs a quorum of its own, so that every later quorum has a node that knows the token.
	//mutant:NoWriteBack return true
	f.WriteBack = vote.NewRound(s.Rules, len(s.Nodes), nil)
	//mutant:LoneWriteBack f.WriteBack.Need = 1

	// A node that gets no write-back fails it at once, or the round would wait for its answer.
	f.WriteTo = make([]bool, len(s.Nodes))
	for i, v := range s.Round.Votes {
		f.WriteTo[i] = v == vote.Granted || v == vote.Pending
		if !f.WriteTo[i] {
			f.WriteBack.Cast(i, vote.Failed)
		}
	}
	return false
}

// RecordWriteBack records the answer of node i to the write-back, and returns the verdict of that round.
func (s *State) RecordWriteBack(i int, a *trust.Answer) vote.Verdict {
	f := s.Fence
	v := vote.Failed
	switch {
	case a.Code == backend.Mine:
		v = vote.Granted
	case s.Phase != Acquiring: // the attempt is over, and needs no more reasons for its error
	case a.Code == backend.Ahead:
		s.Nodes[i].Err = f.TooFarAheadError()
	case a.Err != nil:
		s.Nodes[i].Err = a.Err
	default:
		s.Nodes[i].Err = errGone
	}

	return f.WriteBack.Cast(i, v)
}

// IsFenced reports whether the attempt asked for no fencing token, or a quorum stores its token. It is valid only
// after SettleFence: before that it returns true, since no write-back has begun.
func (s *State) IsFenced() bool {
	f := s.Fence
	return f == nil || f.WriteBack.Votes == nil || f.WriteBack.Verdict == vote.Won
}

// FencingToken returns the current holder's fencing token, or 0 without WithFencing.
func (s *State) FencingToken() int64 {
	if s.Fence == nil {
		return 0
	}
	return s.Fence.Number(s.HandOvers)
}
