package cli

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// full is a device without room.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestAResultThatCannotBeWrittenIsAFailure(t *testing.T) {
	for _, args := range [][]string{{"acl"}, {"--json", "acl"}, {"demo", "--buyers", "5", "--stock", "2", "--products", "1"}} {
		var said bytes.Buffer
		code := Run(t.Context(), args, nil, nil, full{}, &said)
		require.Equal(t, exitFailed, code, "%q: %s", args, said.String())
		require.Contains(t, said.String(), syscall.ENOSPC.Error(), "%q", args)
	}
}

// Nobody may take a full disk for a free name.
func TestInspectThatCannotBeWrittenIsUnknown(t *testing.T) {
	f := longFleet(t)
	for _, args := range [][]string{{"inspect", "job"}, {"--json", "inspect", "job"}} {
		var said bytes.Buffer
		require.Equal(t, exitNoQuorum, Run(t.Context(), args, f.env, nil, full{}, &said), "%q", args)
		require.Equal(t, "redlock: the result could not be written: "+syscall.ENOSPC.Error()+"\n", said.String(), "%q", args)
	}
}

// TestChaosEndsByASignal: an interrupt is no verdict.
func TestChaosEndsByASignal(t *testing.T) {
	newFleet(t) // only to fail or skip where there is no redis-server
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		page := filepath.Join(t.TempDir(), "page.html")
		cmd := process(t, nil, "chaos", "--for", "60s", "--html", page)
		var said bytes.Buffer
		cmd.Stderr = &said
		require.NoError(t, cmd.Start())
		require.Eventually(t, func() bool { _, err := os.Stat(page + ".part"); return err == nil }, waitFor, tick, "which is made once signals are heard")
		require.NoError(t, cmd.Process.Signal(s))
		_ = cmd.Wait()
		require.Equal(t, exitSignal+int(s), cmd.ProcessState.ExitCode(), said.String())
		require.Contains(t, said.String(), "before there was a result")
		left, err := os.ReadDir(filepath.Dir(page))
		require.NoError(t, err)
		require.Empty(t, left, "a page of nothing")
	}
}

func TestWhyACommandEnded(t *testing.T) {
	ctx, stop := untilSignal(t.Context())
	defer stop()
	broken := errors.New("a server ended")
	require.Equal(t, broken, orInterrupted(ctx, broken), "no signal came")
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
	select {
	case <-ctx.Done():
	case <-time.After(10 * time.Second):
		t.Fatal("the signal did not end the context")
	}
	err := orInterrupted(ctx, broken)
	require.ErrorContains(t, err, "terminated")
	require.Equal(t, failure{Kind: "interrupted", Text: err.Error(), Status: exitSignal + int(syscall.SIGTERM)}, failureOf(err))
	require.NoError(t, orInterrupted(ctx, nil), "a command that had its result just then")
	require.Equal(t, exitError(1), orInterrupted(ctx, exitError(1)), "or a verdict")
	require.ErrorIs(t, context.Cause(ctx), err)
}
