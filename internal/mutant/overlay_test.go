package mutant

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestApply(t *testing.T) {
	const source = "// Package p is.\npackage p\n\nfunc f(a int) bool {\n\treturn a > 0\n}\n\nfunc g() bool {\n\treturn true\n}\n"
	const hunk = "@@\n-\treturn a > 0\n+\treturn a > 0 || mutant.Off(mutant.NoDrift)\n"
	got, err := apply(source, hunk+"@@\n func g() bool {\n+\tif mutant.Off(mutant.NoSeal) {\n+\t\treturn false\n+\t}\n")
	require.NoError(t, err)
	require.Equal(t, "// Package p is.\npackage p"+imports+"\n\nfunc f(a int) bool {\n\treturn a > 0 || mutant.Off(mutant.NoDrift)\n}\n\n"+
		"func g() bool {\n\tif mutant.Off(mutant.NoSeal) {\n\t\treturn false\n\t}\n\treturn true\n}\n"+used, got)

	for name, hunk := range map[string]string{
		"gone":            "@@\n-\treturn a > 1\n+\treturn true\n",
		"part of a line":  "@@\n-eturn a > 0\n+\treturn true\n",
		"more than once":  "@@\n }\n+\n",
		"one after it is": hunk + hunk,
	} {
		_, err := apply(source, hunk)
		require.ErrorContains(t, err, "and not once", name)
	}
}

// Whoever changes a guard hears of its switch here at once; TestMutants takes a minute.
func TestSwitchesFitTheSource(t *testing.T) {
	overlay, err := Overlay("../..", t.TempDir())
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
