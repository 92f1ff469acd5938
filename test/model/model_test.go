package main

import (
	"io"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// guardNames returns the names of a model's guards, each of which must state its rule.
func guardNames(t *testing.T, source []byte) (names []string) {
	t.Helper()
	for _, g := range guardsOf(source) {
		require.NotEmpty(t, g.rule, "say in a comment what %s demands", g.name)
		names = append(names, g.name)
	}
	return names
}

func TestEveryGuardOfAModelIsTakenAway(t *testing.T) {
	for _, model := range models {
		source, err := sources.ReadFile(model + ".pml")
		require.NoError(t, err)
		var used []string
		for _, m := range regexp.MustCompile(`has\((\w+)\)`).FindAllSubmatch(source, -1) {
			used = append(used, string(m[1]))
		}
		require.NotEmpty(t, used, model)
		require.ElementsMatch(t, slices.Compact(slices.Sorted(slices.Values(used))), guardNames(t, source), model)
	}
}

func TestEveryGuardHasItsScope(t *testing.T) {
	for model, scopes := range guardScopes {
		source, err := sources.ReadFile(model + ".pml")
		require.NoError(t, err)
		require.ElementsMatch(t, guardNames(t, source), slices.Collect(maps.Keys(scopes)), model)
	}
}

func TestAnUnfinishedSearchIsNoProof(t *testing.T) {
	const summary = "State-vector 36 byte, depth reached 25, errors: 0\n  5.84392e+06 states, stored\n"
	states, violated, err := readReport(summary)
	require.NoError(t, err)
	require.False(t, violated)
	require.Equal(t, 5843920, states)

	_, violated, err = readReport("pan:1: assertion violated  !(fell) (at depth 11)\nWarning: Search not completed\nerrors: 1\n 12 states, stored\n")
	require.NoError(t, err)
	require.True(t, violated)

	for _, report := range []string{
		"",
		"pan: reached -DMEMLIM bound\n" + summary,
		"Warning: Search not completed\n" + summary,
		"pan:1: assertion violated - invalid array index (at depth 2)\nerrors: 1\n 12 states, stored\n",
	} {
		_, _, err = readReport(report)
		require.Error(t, err, report)
	}
}

func TestAnUnexpectedOutcomeFails(t *testing.T) {
	model, withoutGuard := check{}, check{breaks: true}
	holds, breaks := result{}, result{counterexample: readTrail("a tick passes\nspin: trail ends after 2 steps\n")}
	require.Equal(t, []string{"a tick passes"}, breaks.counterexample)
	require.NoError(t, model.report(io.Discard, holds, false))
	require.Error(t, model.report(io.Discard, breaks, false))
	require.NoError(t, withoutGuard.report(io.Discard, breaks, false))
	require.Error(t, withoutGuard.report(io.Discard, holds, false))
}
