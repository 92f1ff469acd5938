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

func TestSwitchesFollowARenameAndAMove(t *testing.T) {
	const diff = "Preface.\n\n--- p.go\n@@\n-\treturn a > 0\n+\treturn a > 0 || mutant.Off(mutant.NoDrift)\n" +
		"@@\n func g() bool {\n+\tif mutant.Off(mutant.NoSeal) {\n+\t\treturn false\n+\t}\n"
	rename := strings.NewReplacer("a int", "left int", "\n\treturn a >", "\n\treturn left >", "g()", "isOpen()")
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "p.go"), []byte(twoFunctions), 0o600))
	_, err := Collapse(root, diff)
	require.ErrorContains(t, err, "has no switches")

	require.NoError(t, Expand(root, diff))
	require.ErrorContains(t, Expand(root, diff), "has its switches already")
	require.NoError(t, os.WriteFile(filepath.Join(root, "q.go"), []byte(rename.Replace(readFile(t, root, "p.go"))), 0o600))
	require.NoError(t, os.Remove(filepath.Join(root, "p.go")))

	saved, err := Collapse(root, diff)
	require.NoError(t, err)
	require.Equal(t, rename.Replace(twoFunctions), readFile(t, root, "q.go"))
	require.Equal(t, strings.NewReplacer("p.go", "q.go", "return a", "return left", "g()", "isOpen()").Replace(diff), saved)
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
