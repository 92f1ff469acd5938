package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// console is a pseudo-terminal, on which a test types and reads as a user would.
type console struct {
	t    *testing.T
	cmd  *exec.Cmd // the program that runs in the terminal
	keys *os.File
	mu   sync.Mutex
	seen string // the output that sees has not consumed yet
}

// newShell opens a terminal with a shell that has job control. $redlock is the command
// line there.
func newShell(t *testing.T, f *fleet) *console {
	t.Helper()
	shell := exec.Command("bash", "--norc", "--noprofile", "--noediting", "-i")
	shell.Env = append(append(append(os.Environ(), asCommand...), "PS1=> ", "HISTFILE=", "redlock="+os.Args[0]), f.env...)
	c := newConsole(t, shell)
	c.sees("> ")
	return c
}

// newConsole opens a terminal that runs a command.
func newConsole(t *testing.T, cmd *exec.Cmd) *console {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	raw, err := keys.SyscallConn() // Fd would let a Read block that Close cannot end
	require.NoError(t, err)
	var number int
	require.NoError(t, raw.Control(func(fd uintptr) {
		number, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		if err == nil {
			err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0)
		}
	}))
	require.NoError(t, err)

	// The command leads a new session, with the other end as its controlling terminal.
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, tty.Close())

	c := &console{t: t, cmd: cmd, keys: keys}
	read := make(chan struct{})
	go func() {
		defer close(read)
		for buf := make([]byte, 4096); ; {
			n, err := keys.Read(buf)
			c.mu.Lock()
			c.seen += string(buf[:n])
			c.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()

	t.Cleanup(func() {
		_ = cmd.Process.Kill() // its jobs get a hangup from the terminal
		_ = cmd.Wait()
		_ = keys.Close()
		<-read
	})
	return c
}

// types presses keys.
func (c *console) types(keys string) {
	c.t.Helper()
	_, err := io.WriteString(c.keys, keys)
	require.NoError(c.t, err)
}

// sees waits for a text, and returns what came before it.
func (c *console) sees(text string) (before string) {
	c.t.Helper()
	if !assert.Eventually(c.t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		head, tail, ok := strings.Cut(c.seen, text)
		if ok {
			before, c.seen = head, tail
		}
		return ok
	}, 2*waitFor, tick) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.t.Fatalf("no %q on the screen: %q", text, c.seen)
	}
	return before
}

// foreground waits until a job has the terminal: a shell names it just before.
func (c *console) foreground() {
	c.t.Helper()
	raw, err := c.keys.SyscallConn()
	require.NoError(c.t, err)
	require.Eventually(c.t, func() bool {
		var group int
		err := raw.Control(func(fd uintptr) { group, _ = unix.IoctlGetInt(int(fd), unix.TIOCGPGRP) })
		return err == nil && group > 0 && group != c.cmd.Process.Pid
	}, waitFor, tick)
}

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"
)

func TestTerminal_SuspendsAndResumesTheCommand(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	c := newShell(t, f)
	c.types("$redlock run job -- sh -c 'echo rea''dy; read x; echo got-$x'\n")
	c.sees("ready")
	c.types(ctrlZ)
	c.sees("notice: stopped")
	c.sees("> ")
	c.types("echo shell-$((1+1))\n")
	c.sees("shell-2")
	c.types("fg\n")
	c.sees("redlock run")
	c.types("it\n")
	c.sees("got-it")
	c.sees("> ")

	// A run that starts in the background is suspended when its command reads the terminal.
	c.types("stty tostop\n") // the notice must appear although background writes now suspend a process
	c.types("$redlock run job -- sh -c 'read x; echo got-$x' &\n")
	c.sees("notice: stopped")
	c.types("until jobs | grep -q Stop; do sleep 0.01; done; echo has''-stopped\n") // the notice comes just before the stop
	c.sees("has-stopped")
	c.types("fg\n")
	c.sees("redlock run")
	c.types("this\n")
	c.sees("got-this")
	c.types("echo status-$?\n")
	c.sees("status-0")
}

// The lease of a job stopped with Ctrl-Z expires. After fg, run reports the loss and exits with 70, and the command does not go
// on.
func TestTerminalLeaseEndsWhileStopped(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := midFleet(t)
	c := newShell(t, f)
	c.types("$redlock run job -- sh -c 'echo rea''dy; read x; echo got-$x'\n")
	c.sees("ready")
	c.types(ctrlZ)
	c.sees("notice: stopped")
	require.Equal(t, 0, run(t, f.env, "run", "job", "--", "true").code, "the lease has ended")
	c.types("fg\n")
	c.sees("lost")
	c.types("echo status-$?\n")
	require.NotContains(t, c.sees("status-70"), "got-")
}

func TestTerminalInterruptEndsTheLoop(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	c := newShell(t, f)

	loop := "for i in 1 2 3; do $redlock run job -- sh -c 'echo turn-$0; exec sleep 100' $i; done"
	piped := "for i in 1 2 3; do echo | $redlock run job -- sh -c 'echo turn-$0; exec sleep 100' $i; done"
	elected := strings.Replace(loop, "run", "elect", 1)
	lines := []string{loop, "bash " + script(t, piped), elected, "sh " + script(t, loop), "bash " + script(t, loop)}
	if testmain.Short(t) {
		lines = lines[:2]
	}

	// Ctrl-C during the command ends the whole loop, so that no second turn begins.
	for _, line := range lines {
		c.types(line + "\n")
		c.sees("turn-1")
		c.types(ctrlC)
		c.sees("> ")
		c.types("echo end-$?\n")
		require.NotContains(t, c.sees("end-130"), "turn-2", line)
	}

	// Ctrl-Z and Ctrl-C also work during the wait for the lock.
	release := f.hold(t, "job")
	c.types("$redlock run job -- true\n")
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
	c.types(ctrlZ)
	c.sees("Stopped")
	c.types("fg\n")
	c.sees("redlock run")
	c.foreground()
	c.types(ctrlC)
	c.sees("> ")
	require.Eventually(t, func() bool { return !f.waitedFor(t) }, waitFor, tick)

	// Ctrl-C during the wait ends a loop too.
	c.types("for i in 1 2 3; do echo turn-$i; $redlock run job -- true; done\n")
	c.sees("turn-1")
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick)
	c.types(ctrlC)
	c.sees("> ")
	c.types("echo end-$?\n")
	require.NotContains(t, c.sees("end-130"), "turn-2")
	release()
}

// A shell aborts its script if a command dies of SIGINT, but not if it exits with 130 by itself, as fzf does on Escape.
// If redlock is killed, the script gets the terminal back.
func TestTerminal_AScriptContinuesAfterExit130OrAKilledRedlock(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	c := newShell(t, f)
	c.types("bash " + script(t, `$redlock run job -- sh -c 'exit 130'; echo on-$?
$redlock run job -- sh -c 'kill -9 $(ps -o ppid= $PPID); exec sleep 100' 2>/dev/null; echo on-$?
until [ $(ps -o tpgid= $$) = $(ps -o pgid= $$) ]; do sleep 0.01; done
read -p again a; echo "answer-$a"`) + "\n")
	c.sees("on-130")
	c.sees("on-137")
	c.sees("again")
	c.types("sure\n")
	c.sees("answer-sure")
}

// Without a shell there is no loop to abort, so an interrupt gives the usual exit code 130.
func TestTerminalWithoutAShell(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	c := newConsole(t, process(t, f.env, "run", "job", "--", "sh", "-c", "echo ready; read x; echo got-$x; exec sleep 100"))
	c.sees("ready")
	c.types(ctrlZ) // ignored, since no shell could resume the job
	c.types("it\n")
	c.sees("got-it")
	c.types(ctrlC)
	_ = c.cmd.Wait()
	require.Equal(t, 130, c.cmd.ProcessState.ExitCode())
}

// A command that run starts in a pipeline can read from the terminal, and so can the other end of the pipe.
func TestTerminalInAPipe(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	c := newShell(t, f)
	c.types("echo a | $redlock run job -- sh -c 'read a; read b </dev/tty; echo got-$a-$b'\n")
	c.types("b\n")
	c.sees("got-a-b")
	c.sees("> ")

	// Both ends of a pipe want the terminal, one after the other.
	c.types("$redlock run job -- sh -c 'read a </dev/tty; echo $a; exec sleep 100' | sh -c 'read a; read b </dev/tty; echo got-$a-$b'\n")
	c.types("c\n")
	c.types("d\n")
	c.sees("got-c-d")
	c.types(ctrlC)
	c.sees("> ")
}

// In a pipeline the terminal signals redlock instead of the command. bash outlasts Ctrl-C unless its child gets it too.
func TestTerminal_CtrlCInAPipeReachesTheCommandsGroup(t *testing.T) {
	t.Parallel()
	c := newShell(t, longFleet(t))
	job := script(t, "sh -c 'echo ready >&2; exec sleep 100'; echo went on >&2")

	for _, line := range []string{
		"echo | $redlock run job -- " + job,
		"echo | $redlock run job -- $redlock run nested -- " + job,
	} {
		c.types(line + "\n")
		c.sees("ready")
		c.types(ctrlC)
		require.NotContains(t, c.sees("> "), "went on", line)
	}

	// The calling script dies at once, so the shell may have the terminal again before redlock sees the signal.
	c.types("sh " + script(t, "echo | $redlock run job -- "+job) + "\n")
	c.sees("ready")
	c.types(ctrlC)
	c.sees("> ")
	c.types("$redlock run job -- echo fr''ee\n")
	c.sees("free")
}

func TestTerminal_CtrlCStopsWhatTheCommandHasLeft(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := newShell(t, longFleet(t))
	c.types("$redlock run job -- sh -c 'sleep 100 &'\n")
	c.sees("start it with setsid")

	c.types(ctrlC)
	c.sees("> ")
	c.types("echo status-$?\n")
	c.sees("status-130")
}

// A suspended redlock does not renew its lease, so no process of its command may keep running.
func TestRun_CommandDoesNotOutliveTheLeaseOfASuspendedRedlock(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := midFleet(t)
	for _, s := range []syscall.Signal{syscall.SIGTSTP, syscall.SIGSTOP} {
		cmd := process(t, f.env, "run", "job", "--", script(t, "(trap '' TSTP; while :; do sleep 0.01; done) & echo $$ $!; while :; do sleep 0.01; done"))
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		var child, behind int
		_, err = fmt.Fscan(out, &child, &behind)
		require.NoError(t, err)
		require.NoError(t, cmd.Process.Signal(s))
		r := run(t, f.env, "run", "--wait", "15s", "job", "--", script(t, fmt.Sprintf("! grep '^State:.[RSD]' /proc/%d/status /proc/%d/status", child, behind)))
		require.Equal(t, 0, r.code, "%v: the command goes on: %s%s", s, r.out, r.err)
		require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
		_ = cmd.Wait()
		require.Equal(t, 70, cmd.ProcessState.ExitCode(), "%v", s)
	}
}

// The lease of a suspended redlock expires, but its command still gets the grace period to clean up.
func TestRun_CommandOfASuspendedRedlockGetsOneTERM(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	cmd := process(t, f.env, "run", "--grace", "1500ms", "job", "--", script(t, "trap 'n=$((n+1)); echo told-$n' TERM; trap 'echo $$' WINCH; echo; while :; do sleep 0.01; done"))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	kill := func() { _ = cmd.Process.Kill() } // its watchdog ends the command, and with it every read below
	defer kill()
	defer time.AfterFunc(time.Minute, kill).Stop()

	_, err = fmt.Fscanln(out)
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(syscall.SIGWINCH)) // passed on once the watchdog knows the command
	var pid int
	_, err = fmt.Fscanln(out, &pid)
	require.NoError(t, err)

	// The command ends while redlock is suspended.
	require.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick)
	require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))

	told, err := io.ReadAll(out)
	require.NoError(t, err)
	_ = cmd.Wait()
	require.Equal(t, "told-1\n", string(told))
	require.Equal(t, 70, cmd.ProcessState.ExitCode())
}

// In a command substitution, a shell with job control ignores SIGTTIN. A read from the background then fails instead of
// suspending the command, so redlock could not notice that the command needs the terminal.
func TestTerminalInASubstitution(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	c := newShell(t, f)
	c.types("x=$($redlock run job -- sh -c 'read a; echo val-$a'); echo got-$x\n")
	c.types("it\n")
	c.sees("got-val-it")
	c.sees("> ")
	c.types("read b; echo then-$b\n") // the shell has the terminal again
	c.types("more\n")
	c.sees("then-more")
	c.sees("> ")
	c.types("x=$($redlock run job -- sh -c 'echo rea''dy >/dev/tty; read a; echo never'); echo got-$x\n")
	c.sees("ready")
	c.types(ctrlC)
	c.sees("> ")
	c.types("echo on-$((1+1))\n")
	require.NotContains(t, c.sees("on-2"), "never")
}

// The lease is renewed while the watchdog starts, however long a busy machine takes for that.
func TestAWatchdogThatStartsSlowlyEndsNoCommand(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := midFleet(t)
	r := run(t, append(f.env, slowWatchdog+"=4s"), "run", "job", "--", "sh", "-c", "sleep 0.2; echo done")
	require.Equal(t, 0, r.code, r.err)
	require.Equal(t, "done\n", r.out)
}

// timeout(1) and an interactive shell create a process group, and the shell gives the terminal back before an exec.
func TestTerminalFollowsTheCommandsGroup(t *testing.T) {
	t.Parallel()
	c := newShell(t, longFleet(t))
	for _, line := range []string{"timeout 1h sed 's/^/got-/;q'", `bash --norc -ic 'sleep 0.3; exec sed "s/^/got-/;q"'`} {
		c.types("$redlock run job -- " + line + "\n")
		c.types("it\n")
		c.sees("got-it")
		c.sees("> ")
	}
}

// A command that handles TTIN goes on. A child that it has suspended earlier is no sign that the signal was to stop the job.
func TestRun_GoesOnIfTheCommandHandlesAStopSignalBesideASuspendedChild(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	text := "sleep 100 & child=$!; kill -STOP $child; trap 'sleep 1; kill -KILL $child; exit 7' TTIN; echo $$; while :; do sleep 0.01; done"
	cmd := process(t, longFleet(t).env, "run", "job", "--", script(t, text))
	startAndReadPID(t, cmd)

	require.NoError(t, cmd.Process.Signal(syscall.SIGTTIN))
	require.Eventually(t, func() bool { return hasExited(cmd.Process.Pid) }, waitFor, tick)
	_ = cmd.Wait()
	require.Equal(t, 7, cmd.ProcessState.ExitCode())
}

// A child that the command has just forked still has the command's handler, and is about to drop it. If the signal
// stopped that child, the command would wait for it forever, and keep the lock.
func TestRun_AStopSignalThatTheCommandHandlesLeavesNoStartingChildStopped(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	text := `trap : TTIN; echo $$; until [ -e "$1" ]; do sleep 0; done; exit 7`

	for _, shell := range []string{"bash", "sh"} { // one forks, the other may vfork
		done := filepath.Join(t.TempDir(), "done")
		cmd := process(t, f.env, "run", signalAllFlag, shell, "--", shell, "-c", text, shell, done)
		startAndReadPID(t, cmd)

		// Only some of the signals meet a child between its fork and its exec.
		for range 300 {
			require.NoError(t, cmd.Process.Signal(syscall.SIGTTIN))
			time.Sleep(tick)
		}

		require.NoError(t, os.WriteFile(done, nil, 0o600))
		require.Eventually(t, func() bool { return hasExited(cmd.Process.Pid) }, waitFor, tick, shell)
		_ = cmd.Wait()
		require.Equal(t, 7, cmd.ProcessState.ExitCode(), shell)
	}
}

// Only its age tells a worker that suspends itself from a starting child that the signal has stopped by mistake.
func TestRun_AWorkerThatSuspendsItselfOnAStopSignalIsNotResumed(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	worker := "trap 'kill -STOP $BASHPID' TTIN; sleep 1.1; echo $BASHPID; while :; do sleep 0.01; done"
	cmd := process(t, longFleet(t).env, "run", signalAllFlag, "job", "--", script(t, "trap : TTIN; ("+worker+") & while :; do sleep 0.01; done"))
	pid, _ := startAndReadPID(t, cmd)

	require.NoError(t, cmd.Process.Signal(syscall.SIGTTIN))
	require.Eventually(t, func() bool { return isSuspended(pid) }, waitFor, tick)
	require.Never(t, func() bool { return isAwake(pid) }, 500*time.Millisecond, tick)
}

// A job that is suspended does not renew its lease, so none of its processes may be resumed.
func TestRun_AStartingChildStaysSuspendedWithItsCommand(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	worker := "trap : TSTP; echo $BASHPID; while :; do sleep 0.01; done"
	cmd := process(t, longFleet(t).env, "run", signalAllFlag, "job", "--", script(t, "trap 'trap - TSTP; kill -TSTP $$' TSTP; ("+worker+") & while :; do wait; done"))
	pid, _ := startAndReadPID(t, cmd)

	require.NoError(t, cmd.Process.Signal(syscall.SIGTSTP))
	require.Eventually(t, func() bool { return isSuspended(cmd.Process.Pid) && isSuspended(pid) }, waitFor, tick)
	require.Never(t, func() bool { return isAwake(pid) }, 500*time.Millisecond, tick)
}
