package mutant

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	repository   = "../../.."
	twoFunctions = "// Package p is.\npackage p\n\nfunc f(a int) bool {\n\treturn a > 0\n}\n\nfunc g() bool {\n\treturn true\n}\n"
)

func TestApply(t *testing.T) {
	switched := func(hunks string) (string, error) {
		return apply(twoFunctions, parseDiff("\n--- p.go\n" + hunks)[0].hunks, hunk.switched)
	}
	const first = "@@\n-\treturn a > 0\n+\treturn a > 0 || mutant.Off(mutant.NoDrift)\n"
	got, err := switched(first + "@@\n func g() bool {\n+\tif mutant.Off(mutant.NoSeal) {\n+\t\treturn false\n+\t}\n")
	require.NoError(t, err)
	require.Equal(t, "// Package p is.\npackage p\n\nfunc f(a int) bool {\n\treturn a > 0 || mutant.Off(mutant.NoDrift)\n}\n\n"+
		"func g() bool {\n\tif mutant.Off(mutant.NoSeal) {\n\t\treturn false\n\t}\n\treturn true\n}\n", got)

	for name, hunks := range map[string]string{
		"gone":           "@@\n-\treturn a > 1\n+\treturn true\n",
		"part of a line": "@@\n-eturn a > 0\n+\treturn true\n",
		"more than once": "@@\n }\n+\n",
	} {
		_, err := switched(hunks)
		require.ErrorContains(t, err, "and not once", name)
	}
	_, err = switched(first + first)
	require.ErrorContains(t, err, "two hunks share")
}

// Whoever changes a guard hears of its switch here at once; TestMutants takes a minute.
func TestSwitchesFitTheSource(t *testing.T) {
	overlay, err := Overlay(repository, t.TempDir())
	require.NoError(t, err)
	require.FileExists(t, overlay)
}

func TestASwitchIsReachedOnlyWhileItsGuardIsOff(t *testing.T) {
	numbered, sites := numberSwitches("--- a.go\n@@\n+\tif mutant.Off(mutant.NoDrift) || mutant.Off(mutant.NoSeal) {\n")
	require.Contains(t, numbered, "if mutant.OffAt(mutant.NoDrift, 0) || mutant.OffAt(mutant.NoSeal, 1) {")
	require.Contains(t, sites[1], "NoSeal in a.go")

	reached.Clear()
	all := Unreached()
	require.False(t, OffAt(NoDrift, 0))
	require.Equal(t, all, Unreached())
	Turn(NoDrift)
	defer Turn(0)
	require.True(t, OffAt(NoDrift, 0))
	require.Equal(t, all[1:], Unreached())
}
