package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// signalUntilExit runs redlock with a job that ends with the given lines, and keeps sending it a signal. The job ignores
// the signal, so it does not matter which of them is the first after the job's end.
func signalUntilExit(t *testing.T, f *fleet, sig syscall.Signal, args, lines string) said {
	t.Helper()
	began := filepath.Join(t.TempDir(), "began")
	job := script(t, fmt.Sprintf("trap '' TERM HUP; : >'%s'; %s", began, lines))
	cmd := process(t, f.env, append(strings.Fields(args), "job", "--", job)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	require.Eventually(t, func() bool { _, err := os.Stat(began); return err == nil }, waitFor, tick)

	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for limit := time.Now().Add(waitFor); time.Now().Before(limit); {
		_ = cmd.Process.Signal(sig) // it may just have exited
		select {
		case <-exited:
			return said{code: cmd.ProcessState.ExitCode(), err: stderr.String()}
		case <-time.After(700 * time.Millisecond):
		}
	}
	require.FailNow(t, "redlock has ignored the signals")
	return said{}
}

func TestASignalDuringTheExitLeavesTheCommandsExitCode(t *testing.T) {
	t.Parallel()
	f := fleetOf(t, "30s", "1s")
	f.env = append(f.env, termAtExit+"=1")

	for _, subcommand := range []string{"run", "elect"} {
		t.Run(subcommand, func(t *testing.T) {
			r := run(t, f.env, subcommand, "job", "--", "sh", "-c", "exit 3")

			require.Equal(t, 3, r.code, r.err)
		})
	}
}

func TestASignalEndsTheWaitOfARelease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		args string
		code int
		says string
	}{
		"run":                  {"run --ttl=1h", 3, "stays locked"},
		"a short TTL":          {"run", 3, "could not be released"},
		"an outcome to record": {"run --ttl=1h --once-per=1h --rerun", 0, "could not be released"},
		"elect":                {"elect --ttl=1h", 3, "stays locked"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := longFleet(t)
			r := signalUntilExit(t, f, syscall.SIGTERM, c.args+" --quorum-wait=1h --node-timeout=500ms", fmt.Sprint(killServers(f), "; exit ", c.code))
			require.Equal(t, c.code, r.code, r.err)
			require.Contains(t, r.err, c.says)
		})
	}
}

func TestASignalEndsTheWaitForAWithdrawal(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := fleetOf(t, "30s", "1s")

	began := time.Now()
	r := signalUntilExit(t, f, syscall.SIGTERM, "run --crash-pause=1h", killServers(f))
	require.Less(t, time.Since(began), 12*time.Second)
	require.Equal(t, exitOK, r.code, r.err)
	require.Contains(t, r.err, "missed the withdrawal")
}

// The server goes away at the write of the crash marker. The wait for its withdrawal would take twelve minutes.
func TestTheSignalThatEndsAnAcquireEndsTheWaitForAWithdrawal(t *testing.T) {
	t.Parallel()
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(t.Context(), 1, redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = servers[0].Close() })
	proxy, err := faultproxy.New(servers[0].Addr())
	require.NoError(t, err)
	t.Cleanup(proxy.Close)
	env := []string{"REDLOCK_NODES=" + proxy.Addr(), "REDLOCK_TTL=1h", "REDLOCK_MAX_TTL=1h", "REDLOCK_NODE_TIMEOUT=1m"}
	sealed := call(t, env, "init", "--force")
	require.Equal(t, exitOK, sealed.code, sealed.err)

	var isWriting atomic.Bool
	proxy.AddGate(faultproxy.Gate{Request: func(ctx context.Context, chunk []byte) {
		if bytes.Contains(chunk, []byte(backend.CrashPrefix)) {
			isWriting.Store(true)
			<-ctx.Done()
		}
	}})
	cmd := process(t, env, "run", "--crash-pause=1h", "job", "--", "true")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	require.Eventually(t, isWriting.Load, 5*waitFor, tick)
	proxy.Set(faultproxy.Fault{RefuseNew: true})
	proxy.Reset()

	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	defer time.AfterFunc(5*waitFor, func() { _ = cmd.Process.Kill() }).Stop()
	_ = cmd.Wait() // the exit code tells
	require.Equal(t, 143, cmd.ProcessState.ExitCode(), stderr.String())
	require.Contains(t, stderr.String(), "missed the withdrawal")
}

// The lease is still valid at the release, since the command is stopped ahead of its end.
func TestACommandThatAnOutageStopsWithdrawsNoCrashMarker(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)

	r := f.job(t, killServers(f)+"; exec sleep 100", "--crash-pause=1h")
	require.Equal(t, exitLost, r.code, r.err)
	require.NotContains(t, r.err, "missed the withdrawal")
}

func TestASignalLeavesSlowServersTimeForTheRelease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	stall := fmt.Sprintf("kill -STOP %[1]d %[2]d; setsid -f sh -c 'sleep 1; kill -CONT %[1]d %[2]d' >/dev/null 2>&1", f.servers[0].PID(), f.servers[1].PID())

	r := signalUntilExit(t, f, syscall.SIGHUP, "run --once-per=1h --quorum-wait=1h --node-timeout=5s", stall)
	require.Equal(t, exitOK, r.code, r.err)
	f.free(t)
}

// The lease has expired in the outage by the time of the only signal.
func TestALateSignalEndsTheWaitOfARelease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		args, rest, awaited string
		codes               []int
	}{
		"a lost term":          {"elect", "exec sleep 100", "campaigning again", []int{exitLost, 143}}, // 143 once the next campaign has begun
		"an outcome to record": {"run --once-per=1h --rerun", "true", "too few nodes recorded", []int{exitOK}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := prefixedFleet(t, "lock:", "lock:")
			job := script(t, killServers(f)+"; "+c.rest)
			cmd := process(t, f.env, append(strings.Fields(c.args), "--ttl=1h", "--quorum-wait=1h", "job", "--", job)...)
			stderr, err := cmd.StderrPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			defer time.AfterFunc(5*waitFor, func() { _ = cmd.Process.Kill() }).Stop()

			var printed []string
			for lines := bufio.NewScanner(stderr); lines.Scan(); {
				printed = append(printed, lines.Text())
				if strings.Contains(lines.Text(), c.awaited) {
					require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
				}
			}
			_ = cmd.Wait() // the exit code tells
			require.Contains(t, c.codes, cmd.ProcessState.ExitCode(), printed)
		})
	}
}

func TestRun_ReportsThatTheLeaseExpiredOnlyAfterTheCommand(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)

	r := f.job(t, killServers(f), "--once-per=1h", "--rerun")
	require.Equal(t, exitLost, r.code, r.err)
	require.Contains(t, r.err, `ended with exit code 0 while it held "job"`)
	require.Equal(t, 1, strings.Count(r.err, "may run again"), r.err)
}

// killServers returns a line for a job that kills the servers of f, once they have lengthened its keys.
func killServers(f *fleet) string {
	line := []string{"sleep 0.2; kill -9"}
	for _, s := range f.servers {
		line = append(line, fmt.Sprint(s.PID()))
	}
	return strings.Join(line, " ")
}
