package search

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
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var searchSize = flag.String("search", "quick", "the scopes of TestSearch: quick, gate (make model) or long (make model-long)")

var searchScopes = map[string][]searchScope{
	"quick": {{ttls: []uint8{1}, forgetful: 1, refusals: true}},
	"gate":  {{ttls: []uint8{1, 2}, forgetful: 1}, {ttls: []uint8{2}, refusals: true}},
	"long":  {{ttls: []uint8{2}, forgetful: 3}, {ttls: []uint8{3}, forgetful: 1}, {ttls: []uint8{2}, forgetful: 1, refusals: true}},
}

// No protocol.State that is reachable within the scopes chosen by -search has a violation.
func TestSearch(t *testing.T) {
	testmain.Long(t)
	require.Contains(t, searchScopes, *searchSize)
	for _, scope := range searchScopes[*searchSize] {
		start := time.Now()
		states, counterexample := search(&scope)
		require.Nil(t, counterexample, "%v:\n%s", &scope, strings.Join(counterexample, "\n"))
		if *searchSize != "quick" {
			fmt.Printf("%-14s %-48v %10d states %6.1f s  holds\n", "protocol.State", &scope, states, time.Since(start).Seconds())
		}
	}
}

// keyedFields has a change of each field that the key has to show. Each is applied to midRenewal.
var keyedFields = map[string]func(s *protocol.State){
	"TTL":                  func(s *protocol.State) { s.TTL = 0 },
	"Phase":                func(s *protocol.State) { s.Phase = protocol.Acquiring },
	"InFlight":             func(s *protocol.State) { s.InFlight = false },
	"Seq":                  func(s *protocol.State) { s.Seq = 0 },
	"RoundStart":           func(s *protocol.State) { s.RoundStart.Mono -= searchTick },
	"SentTTL":              func(s *protocol.State) { s.SentTTL = searchTick },
	"ExtendErr":            func(s *protocol.State) { s.ExtendErr = diag.ErrSilent },
	"Validity.From":        func(s *protocol.State) { s.Validity.From.Mono -= searchTick },
	"Validity.Length":      func(s *protocol.State) { s.Validity.Length -= searchTick },
	"Nodes.Backing.From":   func(s *protocol.State) { s.Nodes[0].Backing.From.Mono -= searchTick },
	"Nodes.Backing.Length": func(s *protocol.State) { s.Nodes[0].Backing.Length -= searchTick },
	"Nodes.Confirmed":      func(s *protocol.State) { s.Nodes[0].Confirmed = false },
	"Nodes.Code":           func(s *protocol.State) { s.Nodes[0].Code = backend.Readded },
	"Nodes.Counted":        func(s *protocol.State) { s.Nodes[0].Counted = true },
	"Nodes.ReaddedIn":      func(s *protocol.State) { s.Nodes[0].ReaddedIn = 1 },
	"Nodes.Err":            func(s *protocol.State) { s.Nodes[0].Err = diag.ErrSilent },
}

// otherFields says of every other field why the key may leave it out.
var otherFields = map[string]string{
	"AskedAt":                "the search may ask again at any time",
	"RepairAt":               "decides when the next round begins, and the search begins one at any time",
	"CalmUntil":              "read only for RepairAt",
	"Ending":                 "read only after the lease has ended",
	"ByValue":                "locks of package redsync are not searched",
	"Round.Votes":            "in the key while acquiring, and not read after that",
	"Round.Tally":            "follows from Round.Votes",
	"Round.Verdict":          "follows from Round.Votes",
	"Round.rules":            "constant",
	"Rules":                  "constant",
	"FailedExtends":          "decides when the next round begins, and the search begins one at any time",
	"HeldSince":              "read by hand-overs and hold times, which are not searched",
	"Generation":             "hand-overs are not searched",
	"HandOvers":              "hand-overs are not searched",
	"Fence":                  "fencing tokens are not searched",
	"Long":                   "long leases are not searched",
	"Nodes.Refills":          "refills of package redsync are not searched",
	"Nodes.amnesia.until":    "read only for those refills",
	"Nodes.amnesia.afterGap": "read only for those refills",
	"Nodes.amnesia.last":     "read only for those refills",
	"Nodes.amnesia.ruledOut": "read only for those refills",
	"Nodes.Refilled":         "read only for those refills",
	"Refusals":               "read after a split vote, which is not searched",
	"Nodes.Queued":           "read after a split vote, which is not searched",
	"Nodes.owed":             "releases are not searched",
	"Nodes.SharesKey":        "releases are not searched",
}

// tokenFields are those of the embedded node.Token. None changes in a search, but for Newest, which follows seq.
var tokenFields = []string{
	"Name", "Key", "RoutingKey", "ID", "Redeems", "CrashKey", "Label", "LabelKey", "QueueKey", "EndsKey", "MinHold", "KeepUntil",
	"Several", "Shared", "Recurs", "OnlyMine", "Proposal", "Turn", "Ended", "KeepUntilExpiry", "LongUntil", "Newest", "Sent",
}

// fieldPaths lists the fields of a type, with those of the Token, the Round and protocol's own structs inside it.
func fieldPaths(prefix string, of reflect.Type) (paths []string) {
	for i := range of.NumField() {
		f := of.Field(i)
		inner := f.Type
		if inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		switch {
		case inner == reflect.TypeFor[node.Token]():
			paths = append(paths, fieldPaths(prefix, inner)...)
		case inner == reflect.TypeFor[vote.Round](), inner.Kind() == reflect.Struct && inner.PkgPath() == reflect.TypeFor[protocol.State]().PkgPath():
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
	require.ElementsMatch(t, fieldPaths("", reflect.TypeFor[protocol.State]()), known,
		"put a new field into searchWorld.key and keyedFields, or say in otherFields why no step reads it")

	midRenewal := newSearchWorld(&searchScope{ttls: []uint8{2}})
	midRenewal.begin(2)
	for i := range midRenewal.nodes {
		before := midRenewal.key()
		midRenewal.lease.Round.Cast(i, vote.Granted)
		require.NotEqual(t, before, midRenewal.key(), "Round.Votes")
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
