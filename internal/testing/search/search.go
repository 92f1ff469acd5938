package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file visits every state that the library's protocol.State can reach in the world of world.go.

// searchKey names a state: three nodes and the rest. Two states with one key have the same futures.
type searchKey [4]uint32

// pack puts flags and numbers below 8 into a word.
func pack(flags []bool, numbers ...uint8) (word uint32) {
	for _, f := range flags {
		word = word<<1 | uint32(bit(f))
	}
	for _, n := range numbers {
		word = word<<3 | uint32(n)
	}
	return word
}

// key turns instants into ticks that are left, and round numbers into "this round" or "an earlier one". It
// sorts the nodes, since their order does not matter.
func (w *searchWorld) key() (k searchKey) {
	s, now := &w.lease, w.moment().Instant
	acquiring := s.Phase == protocol.Acquiring
	for i := range w.nodes {
		n, l := &w.nodes[i], &w.leases[i]
		k[i] = pack([]bool{
			n.forgetful, n.key == keyOfA, n.key == keyOfB, n.backsB, n.quarantined, n.answer != backend.None && n.seq == s.Seq,
			acquiring && w.votes[i] == vote.Granted, acquiring && w.votes[i] == vote.Held, acquiring && w.votes[i] == vote.Failed,
			l.Confirmed, l.ReaddedIn > 0, l.ReaddedIn > 0 && l.ReaddedIn == s.Seq,
			s.InFlight && l.Counted, s.InFlight && l.Err != nil, s.InFlight && (l.Code == backend.Readded || l.Code == backend.Other || l.Code == backend.Broken),
		}, uint8(n.answer), n.life, n.quarantine, ticks(l.Backing.Length-now.LongestSince(l.Backing.From)))
	}
	slices.Sort(k[:3])
	k[3] = pack([]bool{s.TTL > 0, acquiring, s.InFlight, s.Seq > 0, s.ExtendErr != nil}, w.rivalLeft, w.roundLeft(), ticks(s.Validity.Left(now)))
	return k
}

// search visits the states of a scope, breadth first. It returns their number, and the shortest way to a
// violation with that as its last line; nil if there is none.
func search(scope *searchScope) (states int, counterexample []string) {
	// A state is stored as the step that led to it, and is built again when its turn comes.
	type edge struct {
		parent int32
		step   uint8
	}
	start, steps := newSearchWorld(scope), scope.steps()
	edges, seen := []edge{{}}, map[searchKey]struct{}{start.key(): {}}
	var path []uint8
	var w, next searchWorld
	for at := 0; at < len(edges); at++ {
		path = path[:0]
		for i := at; i > 0; i = int(edges[i].parent) {
			path = append(path, edges[i].step)
		}
		w.copyFrom(start)
		for _, step := range slices.Backward(path) {
			steps[step].apply(&w)
		}
		if v := w.violation(); v != "" {
			for _, step := range slices.Backward(path) {
				counterexample = append(counterexample, steps[step].name)
			}
			return len(edges), append(counterexample, v)
		}
		for step := range steps {
			next.copyFrom(&w)
			if !steps[step].apply(&next) {
				continue
			}
			known := len(seen)
			seen[next.key()] = struct{}{}
			if len(seen) > known {
				edges = append(edges, edge{int32(at), uint8(step)})
			}
		}
	}
	return len(edges), nil
}

// FindsCounterexample is the control of the search: without a guard it has to find a counterexample.
func FindsCounterexample(t *testing.T) {
	_, counterexample := search(&searchScope{ttls: []uint8{2}, forgetful: 1})
	require.NotEmpty(t, counterexample)
	t.Logf("%d steps:\n%s", len(counterexample)-1, strings.Join(counterexample, "\n"))
}
