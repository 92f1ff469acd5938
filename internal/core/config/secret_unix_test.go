//go:build unix

package config_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/config"
)

func TestAFileThatHangsLeavesItsLastValue(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "password")
	pipe := filepath.Join(dir, "pipe")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	credentials := parseWith(t, config.NodePassword, path, "h:1").Server.CredentialsProvider
	current := func() string {
		_, password := credentials()
		return password
	}

	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	silent, err := os.OpenFile(pipe, os.O_RDWR, 0)
	require.NoError(t, err)
	defer silent.Close()
	require.NoError(t, os.Rename(pipe, path))
	require.Equal(t, "old", current())

	require.NoError(t, os.Remove(path))
	require.NoError(t, os.WriteFile(path, []byte("new"), 0o600))
	require.Eventually(t, func() bool { return current() == "new" }, time.Minute, time.Millisecond)
}

func TestAFileWithoutAnEndIsRefused(t *testing.T) {
	_, err := config.Parse("redis://h?password_file=/dev/zero")
	require.ErrorContains(t, err, "larger than 16 MiB")
}
