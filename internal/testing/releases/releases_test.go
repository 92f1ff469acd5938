package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestThePreviousReleaseHasTheLastChecksum(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, archive), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(root, sumsFile), []byte("1  v0.9.0/data/a.txt\n2  v0.10.0/data/a.txt\n"), 0o600))
	t.Chdir(filepath.Join(root, "test"))

	require.Equal(t, "v0.10.0", previous(t))
}

// A build that took the library from this checkout would compare the checkout with itself.
func TestBuild_TakesTheLibraryFromTheTree(t *testing.T) {
	testmain.Long(t)
	tree := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(tree, "program"), 0o700))
	for file, text := range map[string]string{
		"go.mod":          "module github.com/redlock-go/redlock\n",
		"library.go":      `package redlock; const Origin = "the tree"`,
		"program/main.go": `package main; import "github.com/redlock-go/redlock"; func main() { print(redlock.Origin) }`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(tree, file), []byte(text), 0o600))
	}

	out, err := exec.CommandContext(t.Context(), build(t, tree, "./program")).CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "the tree", string(out))
}
