package redlock

import (
	"flag"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file visits every state that the library's leaseState can reach in the world of searchworld_test.go.

var searchSize = flag.String("search", "quick", "the scopes of TestSearch: quick, gate (make model) or long (make model-long)")

var searchScopes = map[string][]searchScope{
	"quick": {{ttls: []uint8{1}, forgetful: 1, refusals: true}},
	"gate":  {{ttls: []uint8{1, 2}, forgetful: 1}, {ttls: []uint8{2}, refusals: true}},
	"long":  {{ttls: []uint8{2}, forgetful: 3}, {ttls: []uint8{3}, forgetful: 1}, {ttls: []uint8{2}, forgetful: 1, refusals: true}},
}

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
	acquiring := s.phase == phaseAcquiring
	for i := range w.nodes {
		n, l := &w.nodes[i], &w.leases[i]
		k[i] = pack([]bool{
			n.forgetful, n.key == keyOfA, n.key == keyOfB, n.backsB, n.quarantined, n.answer != backend.None && n.seq == s.seq,
			acquiring && w.votes[i] == vote.Granted, acquiring && w.votes[i] == vote.Held, acquiring && w.votes[i] == vote.Failed,
			l.confirmed, l.readdedIn > 0, l.readdedIn > 0 && l.readdedIn == s.seq,
			s.inFlight && l.counted, s.inFlight && l.err != nil, s.inFlight && (l.code == backend.Readded || l.code == backend.Other || l.code == backend.Broken),
		}, uint8(n.answer), n.life, n.quarantine, ticks(l.backing.length-now.Since(l.backing.from)))
	}
	slices.Sort(k[:3])
	k[3] = pack([]bool{s.ttl > 0, acquiring, s.inFlight, s.seq > 0, s.renewErr != nil}, w.rivalLeft, w.roundLeft(), ticks(s.valid.left(now)))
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
			if next.copyFrom(&w); !steps[step].apply(&next) {
				continue
			}
			known := len(seen)
			if seen[next.key()] = struct{}{}; len(seen) > known {
				edges = append(edges, edge{int32(at), uint8(step)})
			}
		}
	}
	return len(edges), nil
}

func TestSearch(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	require.Contains(t, searchScopes, *searchSize)
	for _, scope := range searchScopes[*searchSize] {
		start := time.Now()
		states, counterexample := search(&scope)
		require.Nil(t, counterexample, "%v:\n%s", &scope, strings.Join(counterexample, "\n"))
		if *searchSize != "quick" {
			fmt.Printf("%-10s %-48v %10d states %6.1f s  holds\n", "leaseState", &scope, states, time.Since(start).Seconds())
		}
	}
}

// searchFinds is the control of the search: without a guard it has to find a counterexample.
func searchFinds(t *testing.T) {
	testmain.Long(t)
	_, counterexample := search(&searchScope{ttls: []uint8{2}, forgetful: 1})
	require.NotEmpty(t, counterexample)
	t.Logf("%d steps:\n%s", len(counterexample)-1, strings.Join(counterexample, "\n"))
}

// keyedFields has a change of each field that the key has to show. Each is applied to midRenewal.
var keyedFields = map[string]func(s *leaseState){
	"ttl":                  func(s *leaseState) { s.ttl = 0 },
	"phase":                func(s *leaseState) { s.phase = phaseAcquiring },
	"inFlight":             func(s *leaseState) { s.inFlight = false },
	"seq":                  func(s *leaseState) { s.seq = 0 },
	"from":                 func(s *leaseState) { s.from.Mono -= searchTick },
	"sentTTL":              func(s *leaseState) { s.sentTTL = searchTick },
	"renewErr":             func(s *leaseState) { s.renewErr = diag.ErrSilent },
	"valid.from":           func(s *leaseState) { s.valid.from.Mono -= searchTick },
	"valid.length":         func(s *leaseState) { s.valid.length -= searchTick },
	"nodes.backing.from":   func(s *leaseState) { s.nodes[0].backing.from.Mono -= searchTick },
	"nodes.backing.length": func(s *leaseState) { s.nodes[0].backing.length -= searchTick },
	"nodes.confirmed":      func(s *leaseState) { s.nodes[0].confirmed = false },
	"nodes.code":           func(s *leaseState) { s.nodes[0].code = backend.Readded },
	"nodes.counted":        func(s *leaseState) { s.nodes[0].counted = true },
	"nodes.readdedIn":      func(s *leaseState) { s.nodes[0].readdedIn = 1 },
	"nodes.err":            func(s *leaseState) { s.nodes[0].err = diag.ErrSilent },
}

// otherFields says of every other field why the key may leave it out.
var otherFields = map[string]string{
	"round.votes":   "in the key while acquiring, and not read after that",
	"round.counts":  "follows from round.votes",
	"round.outcome": "follows from round.votes",
	"round.need":    "constant",
	"drift.Rate":    "constant",
	"drift.Fixed":   "constant",
	"fails":         "decides when the next round begins, and the search begins one at any time",
	"since":         "read by hand-overs and hold times, which are not searched",
	"gen":           "hand-overs are not searched",
	"handed":        "hand-overs are not searched",
	"fence":         "fencing tokens are not searched",
	"place":         "queues are not searched",
	"quarantines":   "for error messages",
	"lost":          "set when the lease ends, where a path of the search ends",
	"nodes.owed":    "releases are not searched",
	"nodes.server":  "Clusters are not searched",
}

// tokenFields are those of the embedded node.Token. None changes in a search, but for Newest, which follows seq.
var tokenFields = []string{
	"Name", "Key", "Spot", "ID", "From", "Label", "LabelKey", "WakeKey", "QueueKey", "EndsKey", "MinHold", "KeptTo",
	"Several", "Shared", "Proposal", "InQueue", "Over", "Lasting", "Newest", "Pipeline", "Sent",
}

// fieldPaths lists the fields of a type, with those of embedded structs and of this package's structs inside it.
func fieldPaths(prefix string, of reflect.Type) (paths []string) {
	for f := range of.Fields() {
		inner := f.Type
		if inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		switch {
		case f.Anonymous:
			paths = append(paths, fieldPaths(prefix, inner)...)
		case inner.Kind() == reflect.Struct && inner.PkgPath() == reflect.TypeFor[leaseState]().PkgPath():
			paths = append(paths, fieldPaths(prefix+f.Name+".", inner)...)
		default:
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

// A field that the key ignores makes the search skip states without a word.
func TestSearchKeyKnowsEveryField(t *testing.T) {
	known := slices.Concat(slices.Collect(maps.Keys(keyedFields)), slices.Collect(maps.Keys(otherFields)), tokenFields)
	require.ElementsMatch(t, fieldPaths("", reflect.TypeFor[leaseState]()), known,
		"put a new field into searchWorld.key and keyedFields, or say in otherFields why no step reads it")

	midRenewal := newSearchWorld(&searchScope{ttls: []uint8{2}})
	midRenewal.begin(2)
	for i := range midRenewal.nodes {
		before := midRenewal.key()
		midRenewal.lease.round.cast(i, vote.Granted)
		require.NotEqual(t, before, midRenewal.key(), "round.votes")
		require.True(t, midRenewal.runCall(i, false) && midRenewal.hear(i))
	}
	require.True(t, midRenewal.win() && midRenewal.renew(2))
	for field, change := range keyedFields {
		var changed searchWorld
		changed.copyFrom(midRenewal)
		change(&changed.lease)
		require.NotEqual(t, midRenewal.key(), changed.key(), field)
	}
}
