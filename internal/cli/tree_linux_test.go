package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// watchdogOf returns the only child of a redlock.
func watchdogOf(t *testing.T, redlock int) (watchdog int) {
	t.Helper()
	children := childrenOf(t, redlock)
	require.Len(t, children, 1)
	for pid := range children {
		watchdog = pid
	}
	return watchdog
}

// launched starts an invocation whose command prints a process number first, and returns that.
func launched(t *testing.T, cmd *exec.Cmd) (pid int, errs func() string) {
	t.Helper()
	var out func() string
	cmd.Stdout, out = streamFile(t)
	cmd.Stderr, errs = streamFile(t)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	require.Eventually(t, func() bool { return strings.Contains(out(), "\n") }, waitFor, tick)
	_, err := fmt.Sscan(out(), &pid)
	require.NoError(t, err)
	return pid, errs
}

// hermit is a process with a session of its own and no environment, as su - makes one.
const hermit = "env -i setsid /bin/sh -c 'echo $$; exec sleep 100' &\n"

func TestWhicheverOfOurProcessesDiesTheOtherKillsTheJob(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	cmd := process(t, f.env, "run", "a", "--", script(t, hermit+"wait"))
	pid, _ := launched(t, cmd)
	require.NoError(t, cmd.Process.Kill())
	require.Eventually(t, func() bool { return zombie(pid) }, waitFor, tick)

	// redlock inherits a child through exec, which is not the job's.
	file := filepath.Join(t.TempDir(), "pid")
	cmd = process(t, f.env, "run", "b", "--", script(t, hermit+"wait"))
	cmd.Path = script(t, "sleep 100 & echo $! >"+file+"\nexec "+os.Args[0]+` "$@"`)
	pid, errs := launched(t, cmd)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var stranger int
	_, err = fmt.Sscan(string(text), &stranger)
	require.NoError(t, err)
	for child := range childrenOf(t, cmd.Process.Pid) {
		if child != stranger {
			require.NoError(t, syscall.Kill(child, syscall.SIGKILL))
		}
	}
	_ = cmd.Wait()
	require.False(t, zombie(stranger))
	require.NoError(t, syscall.Kill(stranger, syscall.SIGKILL))
	require.Equal(t, 137, cmd.ProcessState.ExitCode())
	require.True(t, zombie(pid))
	require.Contains(t, errs(), "watchdog was killed")
}

func TestTheCommandLeadsNoGroup(t *testing.T) {
	t.Parallel()
	require.Equal(t, said{code: 3}, run(t, longFleet(t).env, "run", "job", "--", "setsid", "sh", "-c", "exit 3"))
}

// A start script without exec dies of TERM at once, and its service does not.
func TestTheLockOutlastsAServiceThatIsToldToStop(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	for _, verb := range []string{"run", "elect"} {
		cmd := process(t, f.env, verb, "--stop-timeout", "200ms", "job", "--", script(t, "(trap '' TERM; echo $BASHPID; exec sleep 100); :"))
		pid, errs := launched(t, cmd)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait()
		require.True(t, zombie(pid), verb)
		require.Contains(t, errs(), "--stop-timeout 200ms, so it is killed")
	}
}

func TestTermSparesADaemonOfRunButNotOfElect(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	for verb, spared := range map[string]bool{"run": true, "elect": false} {
		cmd := process(t, f.env, verb, "job", "--", script(t, "echo $(setsid sh -c 'echo $$; exec sleep 100 >&-' &); exec sleep 100"))
		pid, _ := launched(t, cmd)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait()
		require.Equal(t, spared, !zombie(pid), verb)
		if spared {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
}

func TestTheWatchdogByHandIsAMistake(t *testing.T) {
	t.Parallel()
	require.Equal(t, exitUsage, run(t, nil, "--watchdog", "99").code)
}

func TestRunWithoutPathOrFiles(t *testing.T) {
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "job", "--", "echo", "ran")
	cmd.Path = script(t, "unset PATH; ulimit -f 0; exec "+os.Args[0]+` "$@"`)
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "ran\n", string(out))
}

// A watchdog that somebody has stopped would pass no signal on, and end nothing.
func TestAStoppedWatchdogIsWoken(t *testing.T) {
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "job", "--", script(t, "kill -STOP $PPID; echo $$; exec sleep 100"))
	pid, _ := launched(t, cmd)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.Eventually(t, func() bool { return zombie(pid) }, waitFor, tick)
}

func TestRunWithoutProc(t *testing.T) {
	t.Parallel()
	if exec.Command("unshare", "-m", "mount", "-t", "tmpfs", "none", "/proc").Run() != nil {
		t.Skip("needs the right to make a mount namespace")
	}
	cmd := process(t, longFleet(t).env, "run", "job", "--", "echo", "ran")
	cmd.Path = script(t, `exec unshare -m sh -c 'mount -t tmpfs none /proc; exec "$0" "$@"' `+os.Args[0]+` "$@"`)
	out, _ := cmd.CombinedOutput()
	require.Contains(t, string(out), "/proc does not list the children")
	require.Contains(t, string(out), "ran\n")
}

func TestAStoppedRestIsNoSuccess(t *testing.T) {
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "--all", "job", "--", script(t, "(while [ -e /proc/$$ ]; do sleep 0.01; done; echo 1; exec sleep 100) &"))
	launched(t, cmd)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	require.Equal(t, 143, cmd.ProcessState.ExitCode())
}
