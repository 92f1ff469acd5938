package cli

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// fullPipe returns a pipe whose buffer is full, as behind a pager that has stopped reading.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	fds := make([]int, 2)
	require.NoError(t, unix.Pipe2(fds, unix.O_CLOEXEC|unix.O_NONBLOCK))
	for size := 4096; size > 0; size /= 2 {
		for err := error(nil); err == nil; {
			_, err = unix.Write(fds[1], make([]byte, size))
		}
	}
	require.NoError(t, unix.SetNonblock(fds[1], false))
	r, w = os.NewFile(uintptr(fds[0]), "reader"), os.NewFile(uintptr(fds[1]), "writer")
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	return r, w
}

// The notice "elected" must neither block on a full pipe nor kill redlock on a closed one.
func TestElect_SurvivesAFullOrClosedStderrPipe(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	for _, gone := range []bool{false, true} {
		r, w := fullPipe(t)
		if gone {
			require.NoError(t, r.Close())
		}
		cmd := process(t, f.env, "elect", "boss", "--", "sh", "-c", "sleep 0.1; exit 7")
		cmd.Stderr = w
		_ = cmd.Run()
		require.Equal(t, 7, cmd.ProcessState.ExitCode(), "the reader is gone: %v", gone)
	}
	f.free(t)
}

// flock(1) and a shell also start a script that has no #! line.
func TestAScriptWithoutAnInterpreterInTheWorkingDirectory(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	cmd := process(t, f.env, "run", "job", "--", "plain", "a b")
	cmd.Dir = t.TempDir()
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH")+":")
	testmain.WriteProgram(t, filepath.Join(cmd.Dir, "plain"), "echo \"ran $1\"\n")
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "ran a b\n", string(out))
}

// runAndBreakLease starts a command that prints a number when it is ready, and then breaks its lock. It returns that
// number, the later output, and the standard error.
func runAndBreakLease(t *testing.T, f *fleet, cmd *exec.Cmd) (number int, out, errs string) {
	t.Helper()
	var printed, said func() string
	cmd.Stdout, printed = streamFile(t)
	cmd.Stderr, said = streamFile(t)
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() bool { return strings.Contains(printed(), "\n") }, waitFor, tick)
	_, err := fmt.Sscan(printed(), &number)
	require.NoError(t, err)
	var status struct{ Token string }
	inspected := call(t, f.env, "--json", "inspect", "job")
	require.NoError(t, json.Unmarshal([]byte(inspected.out), &status), inspected.err)
	broken := call(t, f.env, "break", "job", "--token", status.Token, "--yes")
	require.Zero(t, broken.code, "%s\n%s", broken.err, said())
	_ = cmd.Wait()
	require.Equal(t, 70, cmd.ProcessState.ExitCode(), said())
	_, out, _ = strings.Cut(printed(), "\n")
	return number, out, said()
}

// streamFile returns a file for a command's output. A pipe would stay open as long as an unkillable process lives.
func streamFile(t *testing.T) (file *os.File, text func() string) {
	t.Helper()
	file, err := os.CreateTemp(t.TempDir(), "stream")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	return file, func() string {
		all, _ := os.ReadFile(file.Name())
		return string(all)
	}
}

// A lost lease also ends processes that left the process group. A suspended command is resumed, so it can clean up.
func TestRun_ALostLeaseEndsDetachedAndSuspendedProcesses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	sleep, err := exec.LookPath("sleep")
	require.NoError(t, err)
	ssh := filepath.Join(t.TempDir(), "ssh")
	require.NoError(t, os.Symlink(sleep, ssh))
	pid, out, errs := runAndBreakLease(t, f, process(t, f.env, "run", "--grace", "1s", "job", "--", script(t, "trap 'echo cleaned; exit' TERM\n"+ssh+" 100 &\n"+
		"setsid sh -c 'trap \"\" TERM; echo $$; while :; do sleep 0.01; done' &\nkill -STOP $$; while :; do sleep 0.01; done")))
	require.Equal(t, "cleaned\n", out, errs)
	require.True(t, hasExited(pid), "it goes on without the lock")
	require.Contains(t, errs, "ssh was stopped with the lease, but work that it started elsewhere may continue")
}

// copyProgramsForAllUsers copies redlock and some other programs into a directory that the user nobody may enter.
func copyProgramsForAllUsers(t *testing.T, programs ...string) (dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		testmain.Need(t, errors.New("needs root"))
	}
	dir, err := os.MkdirTemp("", "redlock") //nolint:usetesting // the user nobody cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	paths := map[string]string{"redlock": os.Args[0]}
	for _, name := range programs {
		paths[name] = testmain.NeedProgram(t, name)
	}
	for name, from := range paths {
		text, err := os.ReadFile(from)
		require.NoError(t, err)
		testmain.WriteProgram(t, filepath.Join(dir, name), string(text))
	}
	return dir
}

// redlock cannot kill a process of another user, and has to say so.
func TestRun_ReportsProcessesThatItCannotKill(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	dir := copyProgramsForAllUsers(t, "setpriv")
	f := midFleet(t)
	require.NoError(t, os.Chmod(filepath.Join(dir, "setpriv"), 0o755|os.ModeSetuid)) // in place of sudo
	cmd := process(t, f.env, "run", "job", "--", filepath.Join(dir, "setpriv"), "--reuid=0", "sh", "-c", "echo $$; exec sleep 100")
	cmd.Path, cmd.Dir = filepath.Join(dir, "redlock"), "/"
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
	pid, _, errs := runAndBreakLease(t, f, cmd)
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	require.Contains(t, errs, fmt.Sprintf("STILL RUNNING WITHOUT THE LOCK: sleep (pid %d, owned by root)", pid))
}

func TestRun_HoldsTheLockForBackgroundProcesses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	for name, line := range map[string]string{
		"plain": "WORK &", "nohup": "nohup WORK &", "double fork": "(WORK &) &", "own group": "set -m; WORK &",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			end := filepath.Join(t.TempDir(), "end")
			work := script(t, "echo $$; for _ in {1..600}; do [ -e "+end+" ] && break; sleep 0.1; done")
			cmd := process(t, f.env, "run", name, "--", script(t, strings.Replace(line, "WORK", work, 1)+" exit 3"))
			pid, errs := startAndReadPID(t, cmd)

			require.Eventually(t, func() bool { return strings.Contains(errs(), "setsid") }, 2*waitFor, tick)
			require.Contains(t, errs(), fmt.Sprintf("(pid %d)", pid))
			require.Equal(t, exitHeld, run(t, f.env, "run", "--nonblock", name, "--", "true").code)

			require.NoError(t, os.WriteFile(end, nil, 0o600))
			_ = cmd.Wait()
			require.Equal(t, 3, cmd.ProcessState.ExitCode())
		})
	}
}

// The daemon leaves the job's session only after the command has exited, and keeps the standard output.
func TestRun_HoldsTheLockForADaemonOnlyWithAll(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	cmd := process(t, f.env, "run", "job", "--", script(t, "(echo $BASHPID; sleep 0.3; exec setsid sleep 100) &"))
	pid, _ := startAndReadPID(t, cmd)
	require.NoError(t, cmd.Wait())
	require.False(t, hasExited(pid))
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))

	mark := filepath.Join(t.TempDir(), "mark")
	r := run(t, f.env, "run", "--all", "job", "--", script(t, "setsid sh -c 'sleep 0.5; touch "+mark+"' >/dev/null 2>&1 & exit 3"))
	require.Equal(t, said{code: 3}, r)
	require.FileExists(t, mark, "the lock was kept for it")
}

func TestRun_ReportsAtOnceANodeThatFailsWhileASilentJobRuns(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	_, errs := startAndReadPID(t, process(t, f.env, "run", "--wait", "1m", "--exit-held", "0", "job", "--", "sh", "-c", "echo $$; exec sleep 100"))

	f.servers[0].Kill()

	require.Eventually(t, func() bool { return strings.Contains(errs(), noVoteWarning) }, 2*waitFor, tick)
}

// The daemon must not inherit the pipe to tee, which would keep the lock for as long as the daemon runs.
func TestRun_ItsAdviceOnDaemonsWorksInAScriptThatCopiesItsOutput(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	_, errs := startAndReadPID(t, process(t, f.env, "run", "waits", "--", "sh", "-c", "sleep 100 & echo $!"))
	require.Eventually(t, func() bool { return strings.Contains(errs(), "setsid") }, 2*waitFor, tick)
	_, advice, _ := strings.Cut(errs(), "start it with ")

	file, printed := streamFile(t)
	daemon := script(t, "echo $$ >"+file.Name()+"; exec sleep 100")
	cmd := process(t, f.env, "run", "--max-hold", "10s", "job", "--", script(t, "exec > >(tee /dev/null) 2>&1\n"+strings.Replace(advice, "PROGRAM", daemon, 1)))
	require.NoError(t, cmd.Run())

	var pid int
	require.Eventually(t, func() bool {
		_, err := fmt.Sscanln(printed(), &pid)
		return err == nil
	}, waitFor, tick)
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL), "the daemon runs on")
}

func TestRun_SaysOnceThatALostLeaseHasStoppedTheJob(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)

	pid, _, errs := runAndBreakLease(t, f, process(t, f.env, "run", "job", "--", script(t, "sleep 100 & echo $!")))
	require.True(t, hasExited(pid))
	require.Equal(t, 1, strings.Count(errs, "the command was stopped"), errs)
}

// systemd sends TERM to every process of a unit. Many programs take a second TERM as an order to exit at once.
func TestRun_DoesNotForwardATERMThatAllProcessesGot(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	cmd := process(t, f.env, "run", "job", "--", script(t, "n=0; trap 'n=$((n+1)); echo' TERM; trap 'echo $n; exit 0' WINCH\necho $$; while :; do sleep 0.01; done"))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	lines := bufio.NewReader(out)
	var command int
	_, err = fmt.Fscanln(lines, &command)
	require.NoError(t, err)
	children := childrenOf(t, cmd.Process.Pid)
	require.Len(t, children, 1, "the watchdog")

	// The command, redlock and the watchdog each get a TERM.
	require.NoError(t, syscall.Kill(command, syscall.SIGTERM))
	_, err = lines.ReadString('\n') // the command has handled this TERM, so a second cannot merge with it
	require.NoError(t, err)
	for watchdog := range children {
		// redlock is suspended meanwhile, so that it sees both signals as one stop even if the test is slow.
		require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, syscall.Kill(watchdog, syscall.SIGTERM))
		require.NoError(t, syscall.Kill(watchdog, syscall.SIGCONT))
		require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
	}

	// At WINCH the command prints how many TERMs it got.
	require.NoError(t, cmd.Process.Signal(syscall.SIGWINCH)) // bash would handle a pending TERM first, since its number is lower
	times, err := io.ReadAll(lines)
	require.NoError(t, err)
	require.NoError(t, cmd.Wait())
	require.Equal(t, "1\n", string(times))
}

// childrenOf returns the PIDs of a process's children. The value is true for a zombie.
func childrenOf(t *testing.T, parent int) map[int]bool {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	require.NoError(t, err)
	children := map[int]bool{}
	for _, file := range stats {
		text, _ := os.ReadFile(file) // the process may have exited
		var state string
		var pid, of int
		if _, rest, ok := strings.Cut(string(text), ") "); ok {
			_, _ = fmt.Sscan(rest, &state, &of)
			_, _ = fmt.Sscan(string(text), &pid)
		}
		if of == parent {
			children[pid] = state == "Z"
		}
	}
	return children
}

// The watchdog adopts the command's orphans, so it has to reap them, like process 1 of a container.
func TestNoZombiesPileUp(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	cmd := process(t, f.env, "run", "job", "--", script(t, "for i in 1 2 3 4 5; do (true & ); done; echo; read x"))
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	_, err = out.Read(make([]byte, 1))
	require.NoError(t, err)
	watchdog := watchdogOf(t, cmd.Process.Pid)
	require.Eventually(t, func() bool { return len(childrenOf(t, watchdog)) == 1 }, waitFor, tick, "the command")
	require.NoError(t, in.Close())
	_ = cmd.Wait()
}

func TestExplainWait_NamesTheHolderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		lease, err := l.Acquire(t.Context(), "web", redlock.WithLabel("deploy@host1 pid 42"))
		require.NoError(t, err)
		a := &app{ctx: t.Context()}
		var told []string
		begin := time.Now()
		stop := a.explainWait(l, "web", "me", func(s redlock.Status) {
			told = append(told, time.Since(begin).String()+" "+(&runCmd{Name: "web"}).waitingFor(s))
		})
		time.Sleep(time.Hour)
		stop()
		require.Len(t, told, 1)
		require.True(t, strings.HasPrefix(told[0], "3") && strings.HasSuffix(told[0], `s waiting for "web", held by deploy@host1 pid 42`), told[0])
		require.NoError(t, lease.Release(t.Context()))
		a.explainWait(l, "web", "me", func(redlock.Status) { t.Error("it has not waited for long") })()
	})
}
