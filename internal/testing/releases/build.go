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

// Command builds the release's command redlock, and returns the executable.
func (r Release) Command(tb testing.TB) string {
	tb.Helper()
	return r.build(tb, r.unpack(tb), "./cmd/redlock")
}

// Program builds the main package in dir, a folder of this checkout, against the release's library. The build tag
// "released" is set. Program returns the executable.
func (r Release) Program(tb testing.TB, dir string) string {
	tb.Helper()
	tree, pkg := r.unpack(tb), "./programs/"+filepath.Base(dir)
	require.NoError(tb, os.CopyFS(filepath.Join(tree, pkg), os.DirFS(dir)))
	return r.build(tb, tree, pkg)
}

// unpack returns a temporary folder with the release's files.
func (r Release) unpack(tb testing.TB) (tree string) {
	tb.Helper()
	testmain.NeedCommit(tb, string(r.Name))
	tree, packed := tb.TempDir(), filepath.Join(tb.TempDir(), "tree.tar")
	run(tb, r.root, "git", "archive", "-o", packed, string(r.Name))
	run(tb, tree, "tar", "-xf", packed)
	return tree
}

// build compiles a package of tree, without the race detector: a release's races can no longer be fixed.
//
// The build cache knows a package by its directory, so an overlay shows the temporary tree in place of the release's
// frozen folder. -trimpath would serve as well, but compiles the standard library and go-redis once more.
func (r Release) build(tb testing.TB, tree, pkg string) (program string) {
	tb.Helper()
	folder, out := filepath.Join(r.root, archive, string(r.Name)), tb.TempDir()
	files := make(map[string]string)
	for _, file := range filesIn(tb, folder) {
		files[filepath.Join(folder, file)] = "" // hidden
	}
	for _, file := range filesIn(tb, tree) {
		files[filepath.Join(folder, file)] = filepath.Join(tree, file)
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": files})
	require.NoError(tb, err)
	overlay, program := filepath.Join(out, "overlay.json"), filepath.Join(out, "released")
	require.NoError(tb, os.WriteFile(overlay, text, 0o600))
	run(tb, folder, "go", "build", "-overlay", overlay, "-tags=released", "-race=false", "-buildvcs=false", "-ldflags=-s -w",
		"-gcflags=github.com/redlock-go/...=-N -l -dwarf=false", "-o", program, pkg)
	return program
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
