package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const (
	waitFor = 8 * time.Second
	tick    = 5 * time.Millisecond
)

// started runs a script under the lock in a new process, and returns once the script has printed its PID.
func started(t *testing.T, f *fleet, text string, flags ...string) (wait func() int, pid, child int) {
	t.Helper()
	first := "" // traps must be set before the PID is printed
	if trap, rest, ok := strings.Cut(text, "; while"); ok && strings.HasPrefix(trap, "trap ") {
		first, text = trap+"\n", "while"+rest
	}

	args := append(append([]string{"run"}, flags...), "job", "--", script(t, first+"echo $$\n"+text))
	cmd := process(t, f.env, args...)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	child, err = strconv.Atoi(strings.TrimSpace(line))
	require.NoError(t, err)

	return func() int {
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait()
		return cmd.ProcessState.ExitCode()
	}, cmd.Process.Pid, child
}

// The command gets the signals that are sent to redlock, and decides whether to exit.
func TestRun_SignalsAreForwarded(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	heard := []syscall.Signal{
		syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, posix.SIGUSR1, syscall.SIGALRM, syscall.SIGTERM,
	}
	var traps strings.Builder
	for _, sig := range heard {
		fmt.Fprintf(&traps, "trap 'echo %d' %d\n", sig, sig)
	}
	cmd := process(t, f.env, "run", "job", "--", script(t, traps.String()+"trap 'exit 7' USR2\necho 0; while :; do sleep 0.01; done"))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	lines := bufio.NewScanner(out)
	for i, sig := range append(heard, posix.SIGUSR2) {
		require.True(t, lines.Scan(), "before %v", sig)
		if i > 0 {
			require.Equal(t, strconv.Itoa(int(heard[i-1])), lines.Text())
		}
		require.NoError(t, cmd.Process.Signal(sig))
	}
	_ = cmd.Wait()
	require.Equal(t, 7, cmd.ProcessState.ExitCode())
	f.free(t)

	wait, pid, _ := started(t, f, "exec sleep 100")
	require.NoError(t, posix.Kill(pid, syscall.SIGTERM))
	require.Equal(t, 143, wait())
}

// hasExited reports whether a process is gone or is a zombie.
func hasExited(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func TestRun_AWaitEndsWithASignal(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	release := f.hold(t, "job")
	never := filepath.Join(t.TempDir(), "never")
	cmd := process(t, f.env, "run", "job", "--", "touch", never)
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick, "it never waited")
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	require.Equal(t, 143, cmd.ProcessState.ExitCode())
	require.NoFileExists(t, never)
	require.False(t, f.waitedFor(t), "it has ended, and still stands in the queue")
	release()
	f.free(t)
}

func TestRun_ExitCodesPassThrough(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	for text, code := range map[string]int{"exit 75": 75, "kill -SEGV $$": 139} {
		require.Equal(t, code, run(t, f.env, "run", "job", "--", script(t, text)).code, text)
	}
	orphan := filepath.Join(t.TempDir(), "orphan")
	testmain.WriteProgram(t, orphan, "#!/no/such/interpreter\n")
	require.Equal(t, 127, run(t, f.env, "run", "--hold-at-least", "10s", "job", "--", orphan).code, "and another host may run it")
	f.free(t)
	plain := filepath.Join(t.TempDir(), "plain")
	require.NoError(t, os.WriteFile(plain, []byte("x"), 0o600))
	require.Equal(t, 126, run(t, f.env, "run", "job", "--", plain).code)
	f.free(t)
}

// If no quorum answers the release, redlock keeps the command's exit code, and says that the lock is not free yet.
func TestRun_AFailedReleaseIsANotice(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	defer func() {
		for _, s := range f.servers[:2] {
			s.Cont()
		}
	}()
	r := run(t, f.env, "run", "job", "--", script(t, fmt.Sprintf("kill -STOP %d %d", f.servers[0].PID(), f.servers[1].PID())))
	require.Equal(t, 0, r.code)
	require.Contains(t, r.err, "notice: the command is done, but the lock could not be released and expires with its TTL")
}

func TestRun_ExitFlagsChangeTheExitCodes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	defer f.hold(t, "job")()
	r := call(t, f.env, "run", "--wait", "0s", "job", "--", "true")
	require.Equal(t, 75, r.code)
	require.Contains(t, r.err, `held by another: "somebody"`)
	require.Equal(t, 1, strings.Count(r.err, "somebody"))
	require.Contains(t, call(t, f.env, "--json", "run", "--wait", "0s", "job", "--", "true").err, `"holder": "somebody"`)
	require.Equal(t, 3, call(t, f.env, "run", "--wait", "0s", "--exit-held", "3", "job", "--", "true").code)
	requireUsageError(t, call(t, f.env, "run", "--exit-held", "256", "job", "--", "true"), "--exit-held 256 must be from 0 to 255")
	// Any output would make cron send mail from every host but one.
	require.Equal(t, said{}, call(t, f.env, "run", "--wait", "0s", "--exit-held", "0", "job", "--", "true"))
	require.Equal(t, said{code: 75}, call(t, f.env, "run", "--wait", "0s", "--quiet", "job", "--", "true"))
	require.Contains(t, call(t, f.env, "--json", "run", "--wait", "0s", "--exit-held", "0", "job", "--", "true").err, `"kind": "held"`)
	dead := []string{"REDLOCK_NODES=" + deadNodes(t)}
	require.Equal(t, 69, call(t, dead, "run", "--wait", "10ms", "job", "--", "true").code)
	require.Equal(t, 4, call(t, dead, "run", "--wait", "10ms", "--exit-no-quorum", "4", "job", "--", "true").code)
	require.Equal(t, 78, call(t, append(f.env, "REDLOCK_TTL=5s", "REDLOCK_MAX_TTL=5s"), "run", "job", "--", "true").code, "another max TTL than the seal's")
}

func TestRun_ArgumentsAndStreams(t *testing.T) {
	t.Parallel()
	f := longFleet(t) // its long node timeout keeps warnings about slow nodes off the standard error
	args := []string{"a b", "-v", "--help", "", "*", "$HOME", "--"}
	r := run(t, f.env, append([]string{"run", "job", "--", "printf", "%s|"}, args...)...)
	require.Equal(t, said{0, strings.Join(args, "|") + "|", ""}, r)

	cmd := process(t, f.env, "run", "job", "--", script(t, "cat; echo aside >&2"))
	cmd.Stdin = strings.NewReader("through")
	var aside strings.Builder
	cmd.Stderr = &aside
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "through", string(out))
	require.Equal(t, "aside\n", aside.String())

	for _, bad := range []struct {
		args []string
		says string
	}{
		{[]string{"run", "job"}, "no command; put it after --"},
		{[]string{"run", "job", "--"}, "no command; put it after --"},
		{[]string{"run", "job", "--", ""}, "no command; put it after --"},
		{[]string{"run", "--", "true"}, `expected "<name>"`},
		{[]string{"run", "job", "true"}, "unexpected argument true; the command to run goes after --"},
	} {
		r := call(t, f.env, bad.args...)
		require.Equal(t, exitUsage, r.code, "%q", bad.args)
		require.Contains(t, r.err, bad.says, "%q", bad.args)
	}
}

func TestRun_WaitLimits(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	release := f.hold(t, "job")
	for _, limit := range []time.Duration{0, 100 * time.Millisecond} {
		begin := time.Now()
		require.Equal(t, 75, call(t, f.env, "run", "--wait", limit.String(), "job", "--", "true").code)
		require.GreaterOrEqual(t, time.Since(begin), limit)
	}
	patient := process(t, f.env, "run", "job", "--", "true")
	require.NoError(t, patient.Start())
	require.Eventually(t, func() bool { return f.waitedFor(t) }, waitFor, tick, "without a limit it waits")
	release()
	require.NoError(t, patient.Wait(), "until it has the name")
}

// Killing redlock ends the command, its process group, and descendants that have left the group.
func TestRun_KillingRedlockEndsTheJobAndLetsTheLockExpire(t *testing.T) {
	t.Parallel()
	f := midFleet(t)
	cmd := process(t, f.env, "run", "job", "--", script(t, "sleep 100 & echo $$ $!\nsetsid sh -c 'echo $$; exec sleep 100'"))
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	pids := make([]int, 3)
	_, err = fmt.Fscan(out, &pids[0], &pids[1], &pids[2])
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait()
	for i, pid := range pids {
		require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick, "process %d", i)
	}
	if !testmain.Short(t) {
		f.free(t) // by the TTL
	}
}

func TestRunStopsTheCommandWhenTheLeaseIsLost(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := midFleet(t)
	wait, _, child := started(t, f, "exec sleep 100")
	for _, s := range f.servers[:2] {
		s.Stop()
	}
	require.Equal(t, 70, wait())
	require.True(t, hasExited(child))
	for _, s := range f.servers[:2] {
		s.Cont()
	}
}

// Two runs with --shared hold the lock at once and keep an exclusive run out. A shared command gets an empty REDLOCK_FENCE.
func TestRunShared(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	wait, pid, _ := started(t, f, "exec sleep 100", "--shared")
	r := run(t, append(slices.Clone(f.env), "REDLOCK_FENCE=7"), "run", "--shared", "--wait", "0s", "job", "--", "env")
	require.Equal(t, 0, r.code, r.err)
	require.Contains(t, r.out, "REDLOCK_FENCE=\n", "not the one of a lease around it")
	require.Equal(t, 75, run(t, f.env, "run", "--wait", "0s", "job", "--", "true").code)
	r = run(t, f.env, "inspect", "job")
	require.Equal(t, 0, r.code, r.err)
	require.Contains(t, r.out, "job: shared by ")
	r = run(t, f.env, "run", "--shared", "--fair", "job", "--", "true")
	requireUsageError(t, r, "--shared and --fair cannot be used together")
	require.NoError(t, posix.Kill(pid, syscall.SIGTERM))
	wait()
	require.Equal(t, 0, run(t, f.env, "run", "--wait", "0s", "job", "--", "true").code)
}

// run stops a command that outlasts --max-hold, and exits with 70, as for a lost lease.
func TestRunMaxHold(t *testing.T) {
	t.Parallel()
	require.Equal(t, 70, run(t, longFleet(t).env, "run", "--max-hold", "100ms", "job", "--", "sleep", "100").code)
}

func TestRunChildSeesNoSecrets(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	env := append(slices.Clone(f.env), "REDLOCK_PASSWORD_FILE=/dev/null", "REDLOCK_SENTINEL_PASSWORD=S3CRET", "PLAIN=kept")
	r := run(t, env, "run", "job", "--", "env")
	require.Equal(t, 0, r.code, r.err)
	require.NotContains(t, r.out, "S3CRET")
	require.NotContains(t, r.out, "REDLOCK_PASSWORD_FILE")
	require.Contains(t, r.out, "PLAIN=kept")
	require.Contains(t, r.out, "REDLOCK_NAME=job")
	require.Contains(t, r.out, "REDLOCK_UNTIL=2")
	require.Contains(t, r.out, "REDLOCK_FENCE=1")
}

// Four hosts whose clocks differ start a job that takes no time.
func TestRun_HoldAtLeastKeepsShortJobsFromRunningTwice(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	var wg sync.WaitGroup
	codes := make(chan int, 4)
	for _, late := range []time.Duration{0, 20 * time.Millisecond, 50 * time.Millisecond, 90 * time.Millisecond} {
		wg.Go(func() {
			time.Sleep(late)
			codes <- run(t, f.env, "run", "--wait", "1s", "--hold-at-least", "10s", "job", "--", "true").code
		})
	}
	wg.Wait()
	close(codes)

	var all []int
	for c := range codes {
		all = append(all, c)
	}
	slices.Sort(all)
	require.Equal(t, []int{0, 75, 75, 75}, all)
}

func TestANameMayBeginWithADash(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	r := run(t, f.env, "run", "--", "-x", "--", script(t, `echo "$REDLOCK_NAME $*"`), "--", "y")
	require.Equal(t, "-x -- y\n", r.out, r.err)
	r = call(t, f.env, "inspect", "--", "-x")
	require.Equal(t, 1, r.code, r.err)
	require.Contains(t, r.out, "-x: free")
	for _, nameless := range [][]string{{"run", "--", "echo", "--", "x"}, {"run", "--", "--", "x"}, {"run", "--", "-x"}} {
		r = call(t, f.env, nameless...)
		require.Equal(t, said{code: exitUsage, err: "redlock: expected \"<name>\"; see redlock --help\n"}, r, "%q", nameless)
	}
}

func TestNestedRunOnTheSameLockReportsADeadlock(t *testing.T) {
	t.Parallel()
	testmain.Long(t)
	f := longFleet(t)
	r := run(t, f.env, "run", "job", "--", os.Args[0], "run", "--wait", "1500ms", "job", "--", "true")
	require.Equal(t, 75, r.code)
	require.Contains(t, r.err, "this is a deadlock")
	r = run(t, f.env, "run", "other", "--", os.Args[0], "run", "job", "--", "true")
	require.Equal(t, 0, r.code, r.err)
	require.NotContains(t, r.err, "this is a deadlock")
}

// A missing command must be reported at once, and not only when the lock is acquired.
func TestACommandThatCannotStartIsRefusedBeforeTheWait(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	defer f.hold(t, "job")()
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	require.NoError(t, os.WriteFile(plain, nil, 0o600))
	for _, verb := range []string{"run", "elect"} {
		for command, want := range map[string]said{
			"no-such":  {127, "", `exec: "no-such": executable file not found in $PATH`},
			"/no/such": {127, "", "fork/exec /no/such: no such file or directory"},
			plain:      {126, "", "fork/exec " + plain + ": permission denied"},
			dir:        {126, "", "fork/exec " + dir + ": permission denied"},
		} {
			want.err = "redlock: cannot run " + command + ": " + want.err + "\n"
			require.Equal(t, want, run(t, f.env, verb, "job", "--", command), "%s %s", verb, command)
		}
	}
}

// When a command is stopped for lack of a renewal, its lease may still be valid, or may have been renewed since.
func TestLossOf_OmitsAnExpiryThatIsStillAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease, err := locktest.OverMem(t, locktest.InitialisedNodes(t, 3)).Acquire(t.Context(), "job")
		require.NoError(t, err)
		err = newRenewals(0).lossOf(lease, &supervise.End{Outcome: supervise.Outcome{Cut: true}})
		require.NoError(t, lease.Release(t.Context()))

		f := failureOf(err)
		require.Contains(t, f.Text, `the command was stopped, since the lease of "job" was about to expire (no quorum to renew it in time)`)
		require.NotContains(t, f.Text, "valid until")
		require.Equal(t, "lost", f.Kind)
		require.Equal(t, exitLost, f.Status)
		require.ErrorAs(t, err, new(*redlock.LostError), "by which elect campaigns again")
	})
}
