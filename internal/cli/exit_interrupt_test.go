package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/posix"
)

// full is a writer that fails like a full disk.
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

// Exit code 1 means that the lock is free, so a full disk must not cause it.
func TestInspect_ExitsAsUnknownIfItsOutputFails(t *testing.T) {
	f := longFleet(t)
	for _, args := range [][]string{{"inspect", "job"}, {"--json", "inspect", "job"}} {
		var said bytes.Buffer
		require.Equal(t, exitNoQuorum, Run(t.Context(), args, f.env, nil, full{}, &said), "%q", args)
		require.Equal(t, "redlock: the result could not be written: "+syscall.ENOSPC.Error()+"\n", said.String(), "%q", args)
	}
}

// An interrupted run has no verdict, and leaves no report.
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

func namedPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, posix.Mkfifo(path, 0o600))
	return path
}

// awaitReader returns the writing end of a named pipe, once a reader waits for it.
func awaitReader(t *testing.T, pipe string) (w *os.File) {
	t.Helper()
	require.Eventually(t, func() bool {
		w, _ = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return w != nil
	}, waitFor, tick)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// startOnPipe starts a command that may hang. wait kills it if it does, and returns the exit code that a shell would show.
func startOnPipe(t *testing.T, env []string, args ...string) (cmd *exec.Cmd, wait func() said) {
	t.Helper()
	var errs bytes.Buffer
	cmd = process(t, env, args...)
	cmd.Stderr = &errs
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return cmd, func() said {
		defer time.AfterFunc(waitFor, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait()
		if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
			return said{code: exitSignal + int(status.Signal()), err: errs.String()}
		}
		return said{code: cmd.ProcessState.ExitCode(), err: errs.String()}
	}
}

func TestASignalEndsTheWaitForAFile(t *testing.T) {
	for _, line := range []string{"run x -- true", "elect x -- true", "top", "bench", "demo", "chaos", "check", "init"} {
		t.Run(line, func(t *testing.T) {
			for s, byVariable := range map[syscall.Signal]bool{syscall.SIGINT: true, syscall.SIGTERM: false} {
				pipe := namedPipe(t)
				nodes, env := strings.ReplaceAll("@1,@2,@3", "@", "unix://"+pipe), []string{"REDLOCK_PASSWORD_FILE=" + pipe}
				if !byVariable {
					nodes, env = nodes+"?password_file="+pipe, nil
				}
				cmd, wait := startOnPipe(t, env, append([]string{"--nodes", nodes}, strings.Fields(line)...)...)
				awaitReader(t, pipe)
				require.NoError(t, cmd.Process.Signal(s))
				r := wait()
				require.Equal(t, exitSignal+int(s), r.code, r.err)
			}
		})
	}
}

// Nothing shows that a process waits for the reader of a pipe, so a cancelled context stands in for the signal.
func TestChaos_ASignalEndsABlockedOpenOfTheReport(t *testing.T) {
	pipe := namedPipe(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(&interrupted{syscall.SIGTERM})
	require.Equal(t, exitSignal+int(syscall.SIGTERM), Run(ctx, []string{"chaos", "--html", pipe}, nil, nil, io.Discard, io.Discard))
	r, err := os.Open(pipe) // ends the call that was left running
	require.NoError(t, err)
	require.NoError(t, r.Close())

	require.NoError(t, awaitOutput(ctx, pipe+".html", func() error { return nil }), "a regular file is waited for")
}

func TestOrInterrupted_ReplacesOnlyFailuresAfterASignal(t *testing.T) {
	ctx, stop := untilSignal(t.Context())
	defer stop()
	broken := errors.New("a server ended")
	require.Equal(t, broken, orInterrupted(ctx, broken), "no signal came")
	require.NoError(t, posix.Kill(os.Getpid(), syscall.SIGTERM))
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
