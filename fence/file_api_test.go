//go:build unix

package fence_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fencetest"
)

// files are a resource in a folder.
type files struct{ dir string }

func (f files) path(key string) string { return filepath.Join(f.dir, key) }

func (f files) Write(_ context.Context, key string, n uint64, value string) error {
	return fence.WriteFile(f.path(key), n, []byte(value), 0o600)
}

func (f files) Read(_ context.Context, key string) (string, error) {
	text, err := os.ReadFile(f.path(key))
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return string(text), err
}

func (f files) Update(_ context.Context, key string, n uint64, decide func(string) (string, error)) error {
	old, err := fence.ReadFile(f.path(key), n)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	value, err := decide(string(old))
	if err != nil {
		return err
	}
	return fence.WriteFile(f.path(key), n, []byte(value), 0o600)
}

func (f files) Reopen(context.Context) (fencetest.Resource, error) { return f, nil }

// Files written with WriteFile pass the conformance tests of fencetest.
func TestFile(t *testing.T) {
	fencetest.Run(t, func(t *testing.T) fencetest.Resource { return files{t.TempDir()} })
}

// WriteFile sets the given mode, fails on a damaged .fence file or a bad path, and leaves no temporary file.
func TestFileDetails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	require.NoError(t, fence.WriteFile(path, 35, []byte("x"), 0o640))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o640), info.Mode().Perm())

	require.NoError(t, os.WriteFile(path+".fence", []byte("torn"), 0o600))
	require.ErrorContains(t, fence.WriteFile(path, 36, nil, 0o600), "20 digits", "what cannot be compared is not passed")

	require.ErrorIs(t, fence.WriteFile(filepath.Join(path, "no-folder"), 1, nil, 0o600), syscall.ENOTDIR)
	left, err := filepath.Glob(path + ".tmp*")
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestFileAll_PassesOnlyForAllFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	nothing := func() error { return nil }
	absolute, err := filepath.Abs("a")
	require.NoError(t, err)
	require.NoError(t, os.Symlink("a", "link"))

	require.NoError(t, fence.FileAll([]string{"b", "a", "./a", absolute, "link"}, 35, nothing), "a file with several names is locked once")
	for _, path := range []string{"a", "b"} {
		require.ErrorIs(t, fence.File(path, 34, nil), fence.ErrStale, path)
	}

	require.NoError(t, fence.File("b", 37, nothing))
	var stale *fence.StaleError
	require.ErrorAs(t, fence.FileAll([]string{"a", "b"}, 36, nil), &stale)
	require.Equal(t, fence.StaleError{Key: "b", Fence: 36, Highest: 37}, *stale)
	require.ErrorContains(t, fence.FileAll(nil, 38, nil), "no keys")
}

// What it costs that a number is on the disk before the write, and the file after it.
func BenchmarkFile(b *testing.B) {
	path := filepath.Join(b.TempDir(), "report")
	for b.Loop() {
		if err := fence.File(path, 36, func() error { return nil }); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkWriteFile(b *testing.B) {
	path := filepath.Join(b.TempDir(), "report")
	for b.Loop() {
		if err := fence.WriteFile(path, 36, []byte("text"), 0o600); err != nil {
			b.Fatal(err)
		}
	}
}
