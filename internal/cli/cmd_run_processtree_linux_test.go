package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests check how run and elect treat the process tree of their command. redlock's child is the watchdog, a second
// redlock process. The watchdog starts the command, and all processes below it are the job. docs/design/supervision.md
// has the rules.

// watchdogOf returns the PID of the watchdog, which is the only child of a redlock process.
func watchdogOf(t *testing.T, redlock int) (watchdog int) {
	t.Helper()
	children := childrenOf(t, redlock)
	require.Len(t, children, 1)
	for pid := range children {
		watchdog = pid
	}
	return watchdog
}

// startAndReadPID starts redlock with a command whose first line of output is a PID. It returns that PID, and a
// function that reads the standard error.
func startAndReadPID(t *testing.T, cmd *exec.Cmd) (pid int, errs func() string) {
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

// detachedSleep starts a process with its own session and no environment, as su - does. It prints its PID.
const detachedSleep = "env -i setsid /bin/sh -c 'echo $$; exec sleep 100' &\n"

func TestRun_KillsTheJobIfRedlockOrTheWatchdogDies(t *testing.T) {
	t.Parallel()
	f := longFleet(t)

	// If redlock is killed, the watchdog kills the job.
	cmd := process(t, f.env, "run", "a", "--", script(t, detachedSleep+"wait"))
	pid, _ := startAndReadPID(t, cmd)
	require.NoError(t, cmd.Process.Kill())
	require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick)

	// If the watchdog is killed, redlock kills the job. It spares a child that it has inherited through exec.
	file := filepath.Join(t.TempDir(), "pid")
	cmd = process(t, f.env, "run", "b", "--", script(t, detachedSleep+"wait"))
	cmd.Path = script(t, "sleep 100 & echo $! >"+file+"\nexec "+os.Args[0]+` "$@"`)
	pid, errs := startAndReadPID(t, cmd)

	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var inheritedChild int
	_, err = fmt.Sscan(string(text), &inheritedChild)
	require.NoError(t, err)

	for child := range childrenOf(t, cmd.Process.Pid) {
		if child != inheritedChild {
			require.NoError(t, syscall.Kill(child, syscall.SIGKILL))
		}
	}
	_ = cmd.Wait()

	require.False(t, hasExited(inheritedChild))
	require.NoError(t, syscall.Kill(inheritedChild, syscall.SIGKILL))
	require.Equal(t, 137, cmd.ProcessState.ExitCode())
	require.True(t, hasExited(pid))
	require.Contains(t, errs(), "watchdog was killed")
}

// In a group leader, setsid(1) would fork and exit with 0, and the command's exit code would be lost.
func TestRun_CommandIsNotAProcessGroupLeader(t *testing.T) {
	t.Parallel()
	require.Equal(t, said{code: 3}, run(t, longFleet(t).env, "run", "job", "--", "setsid", "sh", "-c", "exit 3"))
}

// A start script without exec dies of TERM at once, while its service keeps running. redlock must not exit before the
// service has ended.
func TestStopTimeout_KillsALeftoverProcessThatIgnoresTERM(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	for _, verb := range []string{"run", "elect"} {
		cmd := process(t, f.env, verb, "--stop-timeout", "200ms", "job", "--", script(t, "(trap '' TERM; echo $BASHPID; exec sleep 100); :"))
		pid, errs := startAndReadPID(t, cmd)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait()
		require.True(t, hasExited(pid), verb)
		require.Contains(t, errs(), "--stop-timeout 200ms, so they are killed")
	}
}

func TestTermSparesADaemonOfRunButNotOfElect(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	for verb, spared := range map[string]bool{"run": true, "elect": false} {
		cmd := process(t, f.env, verb, "job", "--", script(t, "echo $(setsid sh -c 'echo $$; exec sleep 100 >&-' &); exec sleep 100"))
		pid, _ := startAndReadPID(t, cmd)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait()
		require.Equal(t, spared, !hasExited(pid), verb)
		if spared {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
}

func TestWatchdog_StartedByHandIsAUsageError(t *testing.T) {
	t.Parallel()
	require.Equal(t, exitUsage, run(t, nil, "--watchdog", "99").code)
}

func TestRun_NeedsNeitherPATHNorWritableFiles(t *testing.T) {
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "job", "--", "echo", "ran")
	cmd.Path = script(t, "unset PATH; ulimit -f 0; exec "+os.Args[0]+` "$@"`)
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "ran\n", string(out))
}

// A watchdog that stayed suspended would neither forward signals nor end the job.
func TestRun_ResumesASuspendedWatchdog(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	for name, wrapper := range map[string]string{"plain": "", "without /proc": withoutProc} {
		t.Run(name, func(t *testing.T) {
			if wrapper != "" {
				needNamespaces(t)
			}
			cmd := process(t, f.env, "run", name, "--", script(t, "kill -STOP $PPID; echo $$; exec sleep 100"))
			cmd.Path = script(t, "exec "+wrapper+" "+os.Args[0]+` "$@"`)
			pid, _ := startAndReadPID(t, cmd)
			require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
			require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick)
		})
	}
}

// A signal to all processes may kill a new watchdog before it has set up its handlers. That is an ordinary stop, and no
// failure to start the command.
func TestRun_ExitsWith143IfTERMKillsAStartingWatchdog(t *testing.T) {
	t.Parallel()
	cmd := process(t, append(longFleet(t).env, slowWatchdog+"=1h"), "run", "job", "--", "true")
	require.NoError(t, cmd.Start())

	require.Eventually(t, func() bool {
		for pid := range childrenOf(t, cmd.Process.Pid) {
			if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.HasPrefix(string(args), "watchdog") {
				return syscall.Kill(pid, syscall.SIGTERM) == nil
			}
		}
		return false
	}, waitFor, tick)

	_ = cmd.Wait()
	require.Equal(t, 143, cmd.ProcessState.ExitCode())
}

func TestRunAll_IgnoresCtrlZAfterTheCommandHasExited(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	cmd := process(t, longFleet(t).env, "run", "--all", "job", "--", script(t, "(while [ -e /proc/$$ ]; do sleep 0.01; done; echo 1; sleep 1) &"))
	startAndReadPID(t, cmd)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTSTP))
	require.Eventually(t, func() bool { return hasExited(cmd.Process.Pid) }, waitFor, tick)
}

// holdByDebugger stops every thread of a process as a debugger does, so that no CONT wakes it, until release is called.
func holdByDebugger(t *testing.T, pid int) (release func()) {
	t.Helper()
	held, released, gone := make(chan error), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		runtime.LockOSThread() // ptrace accepts requests only from the thread that has attached
		defer runtime.UnlockOSThread()

		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		var seized []int
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			if err = unix.PtraceSeize(id); err != nil {
				break
			}
			seized = append(seized, id)
			_ = unix.PtraceInterrupt(id)
			_, _ = unix.Wait4(id, nil, unix.WALL, nil)
		}

		held <- err
		<-released

		// The process may exit as soon as one thread runs. The tracer then has to reap those that it still holds, and could
		// not reap the main thread before the others.
		if i := slices.Index(seized, pid); i > 0 {
			seized[0], seized[i] = pid, seized[0]
		}
		for _, id := range seized {
			if unix.PtraceDetach(id) != nil && id != pid {
				_, _ = unix.Wait4(id, nil, unix.WALL, nil)
			}
		}
	}()

	release = sync.OnceFunc(func() {
		close(released)
		<-gone
	})
	t.Cleanup(release)
	if err := <-held; err != nil {
		testmain.Need(t, fmt.Errorf("needs the right to trace a process: %w", err))
	}
	return release
}

func TestTheJobEndsWithTheLeaseThoughADebuggerHoldsTheWatchdog(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	cmd := process(t, f.env, "run", "job", "--", script(t, detachedSleep+"wait"))
	pid, errs := startAndReadPID(t, cmd)

	watchdog := watchdogOf(t, cmd.Process.Pid)
	require.Eventually(t, func() bool {
		group, _ := syscall.Getpgid(watchdog)
		return group != watchdog
	}, waitFor, tick, "it never left the job's group")

	// The watchdog cannot act when the outage ends the lease, so redlock has to kill the job itself.
	release := holdByDebugger(t, watchdog)
	for _, s := range f.servers {
		require.NoError(t, s.Close())
	}
	require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick)

	release()
	_ = cmd.Wait()
	require.Equal(t, exitLost, cmd.ProcessState.ExitCode(), errs())
}

// withoutProc is the start of a command line that runs the rest of it without a /proc.
const withoutProc = `unshare -m sh -c 'mount -t tmpfs none /proc; exec "$0" "$@"'`

// needNamespaces skips the test if it lacks the permission to create a PID namespace and mount /proc.
func needNamespaces(t *testing.T) {
	t.Helper()
	if err := exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").Run(); err != nil {
		testmain.Need(t, fmt.Errorf("needs the right to make a PID namespace with unshare: %w", err))
	}
}

// The PIDs in the /proc of another PID namespace belong to unrelated processes, so redlock must not use them.
func TestRun_WarnsIfProcIsMissingOrOfAnotherNamespace(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	needNamespaces(t)
	f := longFleet(t)
	for _, wrapper := range []string{withoutProc, "unshare --pid --fork"} {
		cmd := process(t, f.env, "run", "job", "--", "echo", "ran")
		cmd.Path = script(t, "exec "+wrapper+" "+os.Args[0]+` "$@"`)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "/proc does not list the children", wrapper)
		require.Contains(t, string(out), "ran\n", wrapper)
	}
}

// With hidepid, as under systemd's ProtectProc, /proc hides even a user's own process if the user may not read its
// executable.
func TestRun_ALostLeaseEndsAProcessHiddenByHidepid(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	needNamespaces(t)
	dir := copyProgramsForAllUsers(t, "setpriv", "bash")
	require.NoError(t, os.Chmod(dir+"/bash", 0o711))

	f := midFleet(t)
	cmd := process(t, f.env, "run", "job", "--", "sh", "-c", "setsid "+dir+"/bash -c 'echo $$; while sleep 0.1; do :; done' & wait")
	cmd.Dir = "/"
	cmd.Path = script(t, `exec unshare -m sh -c 'mount -t proc -o hidepid=2 proc /proc && exec setpriv --reuid=65534 --regid=65534 --clear-groups "$0" "$@"' `+dir+`/redlock "$@"`)

	pid, _, errs := runAndBreakLease(t, f, cmd)
	if !hasExited(pid) {
		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		t.Fatal("the hidden process outlived the lease: ", errs)
	}
}

// The command exits with 0 and leaves a background process. That process is part of the work, so the run fails if TERM
// stops it.
func TestRun_FailsIfLeftoverProcessesAreStopped(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	for _, all := range []string{"--all=false", "--all"} {
		cmd := process(t, f.env, "run", all, "--once-per", "1h", "--rerun", "job", "--", script(t, "(while [ -e /proc/$$ ]; do sleep 0.01; done; echo 1; exec sleep 100) &"))
		startAndReadPID(t, cmd)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		_ = cmd.Wait()
		require.Equal(t, 143, cmd.ProcessState.ExitCode(), all)
		require.Equal(t, "failed (signal 15 (terminated))", f.history(t)[0].result(), all)
	}
}
