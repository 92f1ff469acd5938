package mutant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

const twoSwitches = "Preface.\n\n--- p.go\n@@\n-\treturn a > 0\n+\treturn a > 0 || mutant.Off(mutant.NoDrift)\n" +
	"@@\n func g() bool {\n+\tif mutant.Off(mutant.NoSeal) {\n+\t\treturn false\n+\t}\n"

func TestSwitchesFollowARenameAndAMove(t *testing.T) {
	rename := strings.NewReplacer("a int", "left int", "\n\treturn a >", "\n\treturn left >", "g()", "isOpen()")
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "p.go"), []byte(twoFunctions), 0o600))
	_, err := Collapse(root, twoSwitches)
	require.ErrorContains(t, err, "has no switches")

	require.NoError(t, Expand(root, twoSwitches))
	require.ErrorContains(t, Expand(root, twoSwitches), "has its switches already")
	require.NoError(t, os.WriteFile(filepath.Join(root, "q.go"), []byte(rename.Replace(readFile(t, root, "p.go"))), 0o600))
	require.NoError(t, os.Remove(filepath.Join(root, "p.go")))

	saved, err := Collapse(root, twoSwitches)
	require.NoError(t, err)
	require.Equal(t, rename.Replace(twoFunctions), readFile(t, root, "q.go"))
	require.Equal(t, strings.NewReplacer("p.go", "q.go", "return a", "return left", "g()", "isOpen()").Replace(twoSwitches), saved)
}

func TestADamagedBlockIsRefused(t *testing.T) {
	for name, c := range map[string]struct{ from, to, want string }{
		"first end gone":     {endMark + "\n}", "}", `"// switch begin 0" has no`},
		"last end gone":      {endMark + "\n\treturn true", "\treturn true", `"// switch begin 1" has no`},
		"begin gone":         {beginMark + " 1\n", "", "outside a block"},
		"original gone":      {wasMark + "\treturn a > 0\n", "", "are gone"},
		"live line edited":   {"a > 0 ||", "a > 1 ||", "the live lines were edited"},
		"original edited":    {"a > 0\n", "a > 1\n", "the live ones were not"},
		"both sides edited":  {"a > 0", "a > 1", ""},
		"only a switch left": {"// switch ", "// ", "outside a block"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			path := filepath.Join(root, "p.go")
			require.NoError(t, os.WriteFile(path, []byte(twoFunctions), 0o600))
			require.NoError(t, Expand(root, twoSwitches))
			edited := strings.ReplaceAll(readFile(t, path), c.from, c.to)
			require.NoError(t, os.WriteFile(path, []byte(edited), 0o600))
			_, err := Collapse(root, twoSwitches)
			if c.want == "" {
				require.NoError(t, err)
				require.Equal(t, strings.ReplaceAll(twoFunctions, c.from, c.to), readFile(t, path))
				return
			}
			require.ErrorContains(t, err, c.want)
			require.Equal(t, edited, readFile(t, path))
		})
	}
}

func TestApplyAndSaveChangeNothing(t *testing.T) {
	root := t.TempDir()
	for _, file := range parseDiff(switches) {
		path := filepath.Join(root, file.name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(readFile(t, repository, file.name)), 0o600))
	}
	require.NoError(t, Expand(root, switches))
	saved, err := Collapse(root, switches)
	require.NoError(t, err)
	require.Len(t, switchCall.FindAllString(saved, -1), len(switchCall.FindAllString(switches, -1)))
	for _, file := range parseDiff(saved) {
		source := readFile(t, root, file.name)
		require.Equal(t, readFile(t, repository, file.name), source, file.name)
		_, err := apply(source, file.hunks, hunk.switched)
		require.NoError(t, err, file.name)
	}
}
