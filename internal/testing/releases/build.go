package releases

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Command builds the previous release's command redlock, and returns the executable.
func Command(tb testing.TB) string {
	tb.Helper()
	return build(tb, Unpack(tb), "./cmd/redlock")
}

// Program builds the main package in dir, a folder of this checkout, against the previous release's library, and returns
// the executable.
func Program(tb testing.TB, dir string) string {
	tb.Helper()
	tree, pkg := Unpack(tb), "./programs/"+filepath.Base(dir)
	require.NoError(tb, os.CopyFS(filepath.Join(tree, pkg), os.DirFS(dir)))
	return build(tb, tree, pkg)
}

// Unpack returns a temporary folder with the previous release's files.
func Unpack(tb testing.TB) (tree string) {
	tb.Helper()
	release := previous(tb)
	testmain.NeedCommit(tb, release)

	tree, packed := tb.TempDir(), filepath.Join(tb.TempDir(), "tree.tar")
	run(tb, findRoot(tb), "git", "archive", "-o", packed, release)
	run(tb, tree, "tar", "-xf", packed)
	return tree
}

// build compiles a package of tree, without the race detector: a release's races can no longer be fixed.
//
// The build cache knows a package by its directory, so an overlay shows the temporary tree in place of the release's
// frozen folder. -trimpath would serve as well, but compiles the standard library and go-redis once more.
func build(tb testing.TB, tree, pkg string) (program string) {
	tb.Helper()
	folder := filepath.Join(findRoot(tb), archive, previous(tb))
	overlay := writeOverlay(tb, replacements(tb, folder, tree))
	program = filepath.Join(tb.TempDir(), "released")
	run(tb, folder, "go", "build", "-overlay", overlay, "-race=false", "-buildvcs=false", "-ldflags=-s -w",
		"-gcflags=github.com/redlock-go/...=-N -l -dwarf=false", "-o", program, pkg)
	return program
}

// replacements returns the entries of an overlay that shows the files of tree in place of those of folder.
func replacements(tb testing.TB, folder, tree string) map[string]string {
	tb.Helper()
	files := make(map[string]string)
	for _, file := range filesIn(tb, folder) {
		files[filepath.Join(folder, file)] = "" // hidden
	}
	for _, file := range filesIn(tb, tree) {
		files[filepath.Join(folder, file)] = filepath.Join(tree, file)
	}
	return files
}

func writeOverlay(tb testing.TB, files map[string]string) (overlay string) {
	tb.Helper()
	text, err := json.Marshal(map[string]map[string]string{"Replace": files})
	require.NoError(tb, err)
	overlay = filepath.Join(tb.TempDir(), "overlay.json")
	require.NoError(tb, os.WriteFile(overlay, text, 0o600))
	return overlay
}

// filesIn returns the paths of all files below dir, relative to dir.
func filesIn(tb testing.TB, dir string) (files []string) {
	tb.Helper()
	require.NoError(tb, fs.WalkDir(os.DirFS(dir), ".", func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, file)
		}
		return err
	}))
	return files
}

func run(tb testing.TB, dir, program string, args ...string) {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s %v: %s", program, args, out)
}
