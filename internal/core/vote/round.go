package vote

import (
	"slices"
	"time"
)

// Verdict is the result of a round, or Undecided.
type Verdict uint8

// The verdicts.
const (
	Undecided Verdict = iota
	Won               // a quorum granted the lock
	Refused           // a quorum voted, but too few nodes granted the lock
	NoQuorum          // too few nodes can still vote to form a quorum
	BadConfig         // a quorum needs nodes that are misconfigured, or one node has a foreign seal
)

func (v Verdict) String() string {
	return [...]string{"undecided", "granted", "held", "no quorum", "configuration"}[v]
}

// Rules decides the verdict of a round.
type Rules interface {
	Majority(n int) int       // how many of n nodes make a quorum
	Judge(Tally) Verdict      // while pending votes may still come
	JudgeFinal(Tally) Verdict // when no more votes will come
}

// Tally has the number of nodes for each kind of [Vote].
type Tally struct {
	Need int // how many nodes make a quorum

	Pending, Granted, Held, Failed, Misconfigured, Foreign int
}

// Nodes returns the number of all nodes.
func (t Tally) Nodes() int {
	return t.Pending + t.Granted + t.Held + t.Failed + t.Misconfigured + t.Foreign
}

// Counts returns four numbers that add up to Nodes. failed includes the Misconfigured and Foreign votes.
func (t Tally) Counts() (granted, held, failed, pending int) {
	return t.Granted, t.Held, t.Failed + t.Misconfigured + t.Foreign, t.Pending
}

// RetryAfter returns how long it will be before a retry of a lost round can win. left lists how long the nodes that did
// not grant the lock remain blocked, and is sorted in place. The result is zero if too few of these times are known, or
// if a quorum did grant the lock.
func (t Tally) RetryAfter(left []time.Duration) time.Duration {
	missing := t.Need - t.Granted
	if missing <= 0 || len(left) < missing {
		return 0
	}

	// A retry can win as soon as the missing number of nodes is free, and the soonest ones will do.
	slices.Sort(left)
	return left[missing-1]
}

// add adds n to the count of the vote v.
func (t *Tally) add(v Vote, n int) {
	counts := [...]*int{
		Pending: &t.Pending, Granted: &t.Granted, Held: &t.Held, Failed: &t.Failed, Misconfigured: &t.Misconfigured, Foreign: &t.Foreign,
	}
	*counts[v] += n
}

// Round records the votes of one round, and asks its rules for the verdict.
type Round struct {
	Tally
	Votes   []Vote // by node; nil in the zero Round
	Verdict Verdict
	rules   Rules
}

// NewRound returns a round of n nodes with no vote yet. buf, which may be nil, saves an allocation for the votes.
func NewRound(rules Rules, n int, buf []Vote) Round {
	return Round{Tally: Tally{Need: rules.Majority(n), Pending: n}, Votes: append(buf[:0], make([]Vote, n)...), rules: rules}
}

// Cast records the vote of node i and returns the verdict. A node's second vote is ignored. A vote that comes
// after the verdict is recorded, and does not change the verdict.
func (r *Round) Cast(i int, v Vote) Verdict {
	if r.Votes[i] != Pending || v == Pending {
		return r.Verdict
	}

	r.set(i, v)
	if r.Verdict == Undecided {
		r.Verdict = r.rules.Judge(r.Tally)
	}
	return r.Verdict
}

// Recast replaces all votes. A round with fencing needs that: each answer moves the medians of the nodes' clocks and
// counters, and so may change whether the others count. Recast does nothing once the round is decided.
func (r *Round) Recast(votes []Vote) Verdict {
	if r.Verdict != Undecided {
		return r.Verdict
	}

	for i, v := range votes {
		r.set(i, v)
	}
	r.Verdict = r.rules.Judge(r.Tally)
	return r.Verdict
}

// Refusers returns the nodes that voted Held.
func (r *Round) Refusers() (nodes []int) {
	for i, v := range r.Votes {
		if v == Held {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// Voters returns the nodes that voted Granted or Held.
func (r *Round) Voters() (nodes []int) {
	for i, v := range r.Votes {
		if v == Granted || v == Held {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// Reopen resets the Held votes to Pending and the verdict to Undecided, and returns the nodes that may vote again.
// It is for the attempt that goes on after a split vote, when its rivals give their votes back.
func (r *Round) Reopen() (nodes []int) {
	nodes = r.Refusers()
	for _, i := range nodes {
		r.set(i, Pending)
	}
	r.Verdict = Undecided
	return nodes
}

// Expire decides the round at the end of the node timeout, without the votes that are still pending.
func (r *Round) Expire() Verdict {
	if r.Verdict == Undecided {
		r.Verdict = r.rules.JudgeFinal(r.Tally)
	}
	return r.Verdict
}

// set replaces the vote of node i, and keeps the tally in step.
func (r *Round) set(i int, v Vote) {
	r.add(r.Votes[i], -1)
	r.add(v, 1)
	r.Votes[i] = v
}
