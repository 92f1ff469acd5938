package search

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var pipelineScopes = map[string][]pipelineScope{
	"quick": {
		{attempts: 1, renewals: 2, ttlTicks: 1, faults: 1},
		{attempts: 1, ticks: 1, ttlTicks: 1, faults: 1},
	},
	"gate": {
		{attempts: 1, renewals: 1, ticks: 2, ttlTicks: 2, faults: 1},
		{attempts: 1, renewals: 2, ttlTicks: 1, faults: 2},
		{attempts: 2, renewals: 2, ttlTicks: 1, faults: 1},
		{attempts: 1, renewals: 1, ttlTicks: 1, faults: 2, noKill: true},
	},
	"long": {
		{attempts: 1, renewals: 1, ticks: 1, ttlTicks: 1, faults: 2},
		{attempts: 1, renewals: 2, ticks: 2, ttlTicks: 2, faults: 1},
		{attempts: 2, renewals: 1, ticks: 1, ttlTicks: 1, faults: 1},
		{attempts: 2, renewals: 1, ttlTicks: 1, faults: 2},
		{attempts: 1, renewals: 2, ttlTicks: 1, faults: 3},
		{attempts: 1, renewals: 1, ticks: 1, ttlTicks: 1, faults: 2, noKill: true},
	},
}

// No state of node.Pipeline that is reachable within the scopes chosen by -search has a violation.
func TestSearchPipeline(t *testing.T) {
	testmain.Long(t)
	require.Contains(t, pipelineScopes, *searchSize)
	for _, scope := range pipelineScopes[*searchSize] {
		start := time.Now()
		states, counterexample := newPipelineSearch(scope).run()
		require.Nil(t, counterexample, "%v:\n%s", scope, strings.Join(counterexample, "\n"))
		if *searchSize != "quick" {
			fmt.Printf("%-14s %-48v %10d states %6.1f s  holds\n", "node.Pipeline", scope, states, time.Since(start).Seconds())
		}
	}
}

// A search that holds says nothing of what it never reaches.
func TestPipelineSearchReachesItsSubject(t *testing.T) {
	p := newPipelineSearch(pipelineScope{attempts: 1, renewals: 2, ttlTicks: 1, faults: 1})
	_, counterexample := p.run()
	require.Nil(t, counterexample)

	reached := map[string]bool{}
	note := func(what string, is bool) { reached[what] = reached[what] || is }
	for _, a := range p.holders.views {
		note("three batches in flight", a.inFlight >= 3)
		note("a backing of A", a.backed)
		note("a settled pipeline", a.settled && a.token == "")
	}
	for _, n := range p.servers.views {
		note("a backing of B", n.backsRival)
	}
	for _, c := range p.calls.values {
		for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Release} {
			note(fmt.Sprint("a resumed ", op), c.Op == op && c.Resumed)
		}
		note("a repeated acquire", c.Repeated)
		note("a kill", c.Op == backend.Kill)
		note("a seal by A", c.Op == backend.Seal)
	}
	for what, is := range reached {
		require.True(t, is, what)
	}

	// A field that was renamed would leave its reason behind, for the next field of that name.
	var met []string
	for _, w := range []*walker{&p.holders.walker, &p.servers.walker} {
		for of := range w.fields {
			for i := range of.NumField() {
				f := of.Field(i)
				met = append(met, of.String()+"."+f.Name)
			}
		}
	}
	require.Subset(t, met, slices.Collect(maps.Keys(unreadFields)))
}

func TestFingerprintsTellStatesApart(t *testing.T) {
	type state struct {
		a, b  *int
		texts []string
		table map[string]int
		err   error
		flag  bool
	}
	states := func() []*state {
		shared, one := new(int), 1
		return []*state{
			{}, {flag: true}, {err: errNoKill},
			{a: new(int)}, {b: new(int)}, {a: &one},
			{a: new(int), b: new(int)}, {a: shared, b: shared},
			{texts: []string{"ab", ""}}, {texts: []string{"a", "b"}},
			{table: map[string]int{"a": 1, "b": 2, "c": 3}}, {table: map[string]int{"a": 2, "b": 1, "c": 3}},
		}
	}

	var w walker
	for i, a := range states() {
		for j, b := range states() {
			require.Equal(t, i == j, w.fingerprint(a) == w.fingerprint(b), "%+v and %+v", a, b)
		}
	}

	require.Panics(t, func() { w.fingerprint(&struct{ f func() }{func() {}}) }, "a closure may hide state")
}
