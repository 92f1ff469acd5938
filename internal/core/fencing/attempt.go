package fencing

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// CounterLife is how long a counter lives at least after the last grant, and a quarantine
// if that is longer: then the nodes' clocks take over, of which two that vote may be
// half a quarantine apart.
const CounterLife = time.Hour

// usualNodes is up to how many nodes their clocks are compared without an allocation.
const usualNodes = 5

// Attempt is the fence of an attempt, and of the lease that it becomes.
type Attempt struct {
	node.Proposal
	left  leftover      // numbers that an earlier lease left, if its block's end still stands
	since clock.Instant // when this attempt began
	nodes []answer
	votes []vote.Vote // as they count
}

// answer is what one node said.
type answer struct {
	vote  vote.Vote // before its clock was looked at
	known bool      // …which it told:
	clock int64     // TIME − our monotonic clock, µs
	end   int64     // of the block that it gave; 0 for none
}

// NewAttempt begins an attempt that asks n nodes for a block of numbers. q is the quarantine.
func NewAttempt(n int, key string, block int64, ttl, q time.Duration) Attempt {
	return Attempt{
		Proposal: node.Proposal{Key: key, Keep: max(10*ttl, CounterLife, q), Block: block, Limit: q.Microseconds() / 4},
		nodes:    make([]answer, n), votes: make([]vote.Vote, n),
	}
}

// Propose is the number that an attempt at the given moment asks the nodes for, or
// zero where no node's clock is known: a little ahead of the highest clock that the
// nodes with a median clock will follow.
func Propose(clocks []int64, now time.Duration) int64 {
	if len(clocks) == 0 {
		return 0
	}
	most := median(clocks)
	for _, c := range clocks {
		if c > most && c-most <= (backend.FenceReach-node.FenceLead).Microseconds() {
			most = c
		}
	}
	return most + (now + node.FenceLead).Microseconds()
}

// ProposeAt is Propose by the clocks of the nodes that have the keys of a spot.
func ProposeAt(voters []*node.Voter, routingKey string, now time.Duration) int64 {
	clocks := make([]int64, 0, usualNodes)
	for _, v := range voters {
		if ahead := v.ForKey(routingKey).ClockAhead(); ahead != 0 {
			clocks = append(clocks, ahead)
		}
	}
	return Propose(clocks, now)
}

// RecordAnswer takes the first answer of node i.
func (f *Attempt) RecordAnswer(i int, v vote.Vote, a *node.Answer) {
	if n := &f.nodes[i]; n.vote == vote.Pending {
		n.vote = v
		if a.Reply != nil && a.Reply.Time > 0 {
			n.known, n.clock, n.end = true, a.Clock, a.Reply.Fence
		}
	}
}

// Reopen lets node i answer once more.
func (f *Attempt) Reopen(i int) { f.nodes[i].vote = vote.Pending }

// Votes are the votes as they count. One that is too far from the median waits until the last node has
// answered, or until the round is final: the median may move. doubt is told of each grant why it does not count, or nil.
func (f *Attempt) Votes(final bool, report func(i int, why error)) []vote.Vote {
	for i := range f.nodes {
		f.votes[i] = f.nodes[i].vote
	}
	open := !final && slices.Contains(f.votes, vote.Pending)
	clock, end := f.medians()
	for i := range f.nodes {
		n := &f.nodes[i]
		if n.vote != vote.Granted {
			continue
		}
		err := f.checkSpread(n, clock, end)
		report(i, err)
		switch {
		case err == nil:
		case open:
			f.votes[i] = vote.Pending
		default:
			f.votes[i] = vote.Failed
		}
	}
	return f.votes
}

// ChooseBlock finds the end of the block of a round that won, and says whether as many nodes as are needed gave
// it alike. Else it is the highest, and has to be written back.
func (f *Attempt) ChooseBlock(votes []vote.Vote, need int) bool {
	for i := range f.nodes {
		if votes[i] != vote.Granted || f.nodes[i].end == 0 {
			continue
		}
		end, alike := f.nodes[i].end, 0
		for j := range f.nodes {
			if votes[j] == vote.Granted && f.nodes[j].end == end {
				alike++
			}
		}
		if alike >= need {
			f.Value = end
			return true
		}
		if f.Value == 0 || end > f.Value {
			f.Value = end
		}
	}
	if f.left.end > 0 && f.Value > f.left.end {
		f.Value = max(f.Value, f.left.end+f.Block) // a node that showed the old end took no new block
	}
	return false
}

// Number is the fence of the lease: the first of the block, or of what is left of it, and one
// more for every hand-over.
func (f *Attempt) Number(handed int32) int64 {
	first := f.Value - f.Block + 1
	if f.IsReused() {
		first = f.left.next
	}
	return first + int64(handed)
}
