//go:build unix

package config

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFileThatHangsLeavesItsLastValue(t *testing.T) {
	dir := t.TempDir()
	path, pipe := filepath.Join(dir, "password"), filepath.Join(dir, "pipe")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	s, err := newSecret(func(texts [][]byte) (string, error) { return string(texts[0]), nil }, func(text []byte) bool { return len(text) > 0 }, path)
	require.NoError(t, err)

	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	silent, err := os.OpenFile(pipe, os.O_RDWR, 0)
	require.NoError(t, err)
	defer silent.Close()
	require.NoError(t, os.Rename(pipe, path))
	require.Equal(t, "old", s.current())

	require.NoError(t, os.Remove(path))
	require.NoError(t, os.WriteFile(path, []byte("new"), 0o600))
	require.Eventually(t, func() bool { return s.current() == "new" }, time.Minute, time.Millisecond)
}
