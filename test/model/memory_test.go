package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestOnlyAnUnchangedSearchIsSkipped(t *testing.T) {
	testmain.Long(t)
	testmain.NeedProgram(t, "spin")
	earlier := memory(t.TempDir())
	search := func(included string, defines ...string) result {
		t.Helper()
		models := fstest.MapFS{
			"count.pml":  {Data: []byte("#include \"common.pml\"\nbyte n;\ninit { n = STEP; printf(\"counted\\n\"); assert(!(n > LIMIT)) }\n")},
			"common.pml": {Data: []byte(included + "\n")},
		}
		r, err := (&check{model: "count", defines: defines, breaks: true}).search(t.Context(), models, earlier)
		require.NoError(t, err)
		return r
	}
	first := search("#define LIMIT 1", "STEP=1")
	require.False(t, first.recalled)
	require.Empty(t, first.counterexample)

	again := search("#define LIMIT 1 /* a new comment */", "STEP=1")
	require.True(t, again.recalled)
	require.Equal(t, first.states, again.states)

	require.NotEmpty(t, search("#define LIMIT 0", "STEP=1").counterexample, "an included file has changed")
	require.NotEmpty(t, search("#define LIMIT 1", "STEP=2").counterexample, "the scope has changed")

	broken := search("#define LIMIT 0", "STEP=1")
	require.True(t, broken.recalled)
	require.Contains(t, broken.counterexample, "counted")
}

// A kept result whose file was truncated counts as not found.
func TestADamagedMemoryRecallsNothing(t *testing.T) {
	earlier := memory(t.TempDir())
	earlier.keep("key", output{Report: "errors: 0"})
	_, found := earlier.recall("key")
	require.True(t, found)

	require.NoError(t, os.Truncate(filepath.Join(string(earlier), "key"), 12))
	_, found = earlier.recall("key")
	require.False(t, found)
}
