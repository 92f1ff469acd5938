package fencing

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// CounterLife is the minimum time for which a counter lives after the last grant; the quarantine applies if it is longer.
// After that the nodes' clocks take over, and the clocks of two voting nodes may be half a quarantine apart.
const CounterLife = time.Hour

// usualNodes is the number of nodes whose clocks can be compared without an allocation.
const usualNodes = 5

// Attempt holds the fencing state of an attempt, and of the lease that results from it.
type Attempt struct {
	token.Proposal
	clockLimit int64 // how far a node's clock may be from the median, in µs
	nodes      []answer
	votes      []vote.Vote // the result of Votes
}

// answer is one node's answer to the attempt.
type answer struct {
	vote  vote.Vote // the vote before the node's clock was checked
	known bool      // the node reported its clock
	clock int64     // the node's TIME minus our monotonic clock, in µs
	end   int64     // the end of the block that the node granted; 0 for none
	floor int64     // the lowest token that may be drawn from the node (skip.go)
}

// NewAttempt begins an attempt that asks n nodes for a block of numbers. q is the quarantine.
func NewAttempt(n int, key string, block int64, ttl, q time.Duration) Attempt {
	// Renewals do not extend the counter. Its factor of ten is a choice: a longer life costs memory for each name, and
	// a shorter one leaves the order of the tokens to the clocks sooner. Two clocks within limit of the median are at
	// most half a quarantine apart.
	limit := q.Microseconds() / 4
	return Attempt{
		Proposal:   token.Proposal{Key: key, Keep: max(10*ttl, CounterLife, q), Block: block, Limit: limit},
		clockLimit: limit,
		nodes:      make([]answer, n), votes: make([]vote.Vote, n),
	}
}

// Propose returns the number that an attempt at now proposes to the nodes, or 0 if no node's clock is known. The number
// is slightly ahead of the fastest clock, so that all nodes grant the same block and no write-back is needed.
func Propose(clocks []int64, now time.Duration) int64 {
	if len(clocks) == 0 {
		return 0
	}

	// A node ignores a proposal that is more than FenceReach ahead of its clock. So the search goes up from the median,
	// through the clocks that median has sorted, and does not cross a gap of about that size. Several smaller gaps may
	// still add up to more, which can cost a write-back.
	fastest := median(clocks)
	for _, c := range clocks {
		if c > fastest && c-fastest <= (backend.FenceReach-token.FenceLead).Microseconds() {
			fastest = c
		}
	}

	// A clock is an offset from our monotonic clock, so adding now gives the node's time.
	return fastest + (now + token.FenceLead).Microseconds()
}

// RecordAnswer records the answer of node i, unless that node has already answered.
func (f *Attempt) RecordAnswer(i int, v vote.Vote, a *trust.Answer) {
	if n := &f.nodes[i]; n.vote == vote.Pending {
		n.vote = v
		if a.Reply != nil && a.Reply.Time > 0 {
			n.known = true
			n.clock = a.Clock
			n.end = a.Reply.Fence
			n.floor = floorOf(a)
		}
	}
}

// Reopen lets node i answer again. After a split vote, the nodes that refused are asked once more.
func (f *Attempt) Reopen(i int) { f.nodes[i].vote = vote.Pending }

// Votes returns the votes after checking clocks and counters. A grant that is too far from the median counts as failed,
// but stays pending until all nodes have answered or final is set, because the median may still move. For each grant,
// Votes calls report with the reason why it does not count, or with nil.
func (f *Attempt) Votes(final bool, report func(i int, why error)) []vote.Vote {
	for i := range f.nodes {
		f.votes[i] = f.nodes[i].vote
	}
	mediansMayMove := !final && slices.Contains(f.votes, vote.Pending)

	// A node whose clock or counter is far off could make tokens fall, since a node without a counter continues from
	// its clock.
	clock, end := f.medians()
	for i := range f.nodes {
		n := &f.nodes[i]
		if n.vote != vote.Granted { //mutant:NoSpread true
			continue
		}

		err := f.checkSpread(n, clock, end)
		report(i, err)
		switch {
		case err == nil: // the grant counts
		case mediansMayMove:
			f.votes[i] = vote.Pending
		default:
			f.votes[i] = vote.Failed
		}
	}
	return f.votes
}

// ChooseBlock sets f.Value to the end of the block of a successful round, and reports whether at least need nodes
// store that end. If not, it has to be written back.
func (f *Attempt) ChooseBlock(votes []vote.Vote, need int) (isStored bool) {
	isStored = f.chooseGranted(votes, need)

	// A master that one of these nodes has replaced may have given the numbers below its floor.
	for i := range f.nodes {
		if end := f.nodes[i].floor + f.Block - 1; votes[i] == vote.Granted && end > f.Value {
			f.Value = end
			isStored = false
		}
	}
	return isStored
}

// chooseGranted sets f.Value to the end that at least need nodes returned, and reports whether there is one. If not,
// f.Value is the highest end.
func (f *Attempt) chooseGranted(votes []vote.Vote, need int) bool {
	for i := range f.nodes {
		if votes[i] != vote.Granted || f.nodes[i].end == 0 {
			continue
		}

		end := f.nodes[i].end
		alike := 0
		for j := range f.nodes {
			if votes[j] == vote.Granted && f.nodes[j].end == end {
				alike++
			}
		}
		if alike >= need {
			f.Value = end
			return true
		}

		// A lower end may come from a node that missed the previous grant. Only the highest is sure to be above that.
		higher := end > f.Value //mutant:AnyFence false
		if f.Value == 0 || higher {
			f.Value = end
		}
	}
	return false
}

// Number returns the fencing token of the lease after handed hand-overs: the first number of the block, plus one for
// each hand-over.
func (f *Attempt) Number(handed int32) int64 {
	// The nodes store the end of the block, so counting up from there would run into the next lease's numbers.
	first := f.Value - f.Block + 1 //mutant:BlockStart f.Value
	return first + int64(handed)
}
