package cli

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// slowWatchdog is a variable that says how long a watchdog takes to start.
const slowWatchdog = "TEST_SLOW_WATCHDOG"

func TestMain(m *testing.M) {
	if delay, err := time.ParseDuration(os.Getenv(slowWatchdog)); err == nil && os.Args[0] == "watchdog" {
		time.Sleep(delay)
	}
	if builtin.Main() { // the test binary as a client of chaos
		os.Exit(0)
	}
	if os.Getenv("REDLOCK_TEST_MAIN") != "" { // the test binary as the command itself
		os.Exit(runAsCommand())
	}
	diag.AdviseCommand() // or the texts would depend on whether an earlier test has called Run
	silenceRedis()       // before any test has a client that reads the logger
	testmain.Run(m)
}

// termAtExit is a variable that makes the command get SIGTERM in the last moment before it exits. No other process can aim at that.
const termAtExit = "TEST_TERM_AT_EXIT"

// runAsCommand does what the command's main does, and returns the exit code.
func runAsCommand() int {
	code := Run(context.Background(), os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr)

	if os.Getenv(termAtExit) != "" {
		_ = posix.Kill(os.Getpid(), syscall.SIGTERM)
		time.Sleep(100 * time.Millisecond) // another thread may be the one that gets the signal
	}
	return code
}

// said is what an invocation printed, and its exit code.
type said struct {
	code     int
	out, err string
}

// call runs the command line in this process, unless it has a command to run. A supervisor reaps all children of its
// process, and would take those of other tests.
func call(t *testing.T, env []string, args ...string) said {
	t.Helper()
	if slices.Contains(args, "--") {
		return run(t, env, args...)
	}
	var out, errs bytes.Buffer
	code := Run(t.Context(), args, env, strings.NewReader(""), &out, &errs)
	return said{code, out.String(), errs.String()}
}

// asCommand makes the test binary the command itself. With the race detector it would
// sleep for a second whenever it ends.
var asCommand = []string{"REDLOCK_TEST_MAIN=1", "GORACE=atexit_sleep_ms=0"}

// process prepares an invocation as a process in its own group, so that the terminal of the tests does not affect it.
func process(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(append(os.Environ(), asCommand...), env...)
	cmd.SysProcAttr = posix.OwnGroup()
	return cmd
}

// run runs an invocation as a process and waits.
func run(t *testing.T, env []string, args ...string) said {
	t.Helper()
	cmd := process(t, env, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if _, ok := err.(*exec.ExitError); err != nil && !ok { //nolint:errorlint // what Run documents
		t.Fatal(err)
	}
	return said{cmd.ProcessState.ExitCode(), out.String(), errs.String()}
}

// fleet is three real servers, sealed for the max TTL of its environment.
type fleet struct {
	servers []*redisproc.Server
	env     []string
}

// newFleet has a TTL of one second, for tests that wait for a lease or a quarantine to end.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	return fleetOf(t, "1s", "250ms")
}

// midFleet is for a test in which one lease has to run out, and others have to last while processes start.
func midFleet(t *testing.T) *fleet {
	t.Helper()
	return fleetOf(t, "3s", "750ms")
}

// longFleet has a TTL above the timeout of free, so a lock that becomes free was released and has not expired.
func longFleet(t *testing.T) *fleet {
	t.Helper()
	return fleetOf(t, "10s", "1s")
}

func fleetOf(t *testing.T, ttl, nodeTimeout string) *fleet {
	t.Helper()
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(context.Background(), 3, redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, s := range servers {
			_ = s.Close()
		}
	})
	f := &fleet{servers: servers}
	f.env = []string{"REDLOCK_NODES=" + strings.Join(f.addrs(), ","), "REDLOCK_TTL=" + ttl, "REDLOCK_MAX_TTL=" + ttl, "REDLOCK_NODE_TIMEOUT=" + nodeTimeout}
	got := call(t, f.env, "init", "--force") // which may warn of a node that is slow on a busy machine
	require.Equal(t, "initialized: the nodes are sealed\n", got.out, got.err)
	return f
}

// hold acquires a lock in this process.
func (f *fleet) hold(t *testing.T, name string) (release func()) {
	t.Helper()
	nodes, err := redlock.ParseNodes(f.addrs()...)
	require.NoError(t, err)
	ttl, err := time.ParseDuration(strings.TrimPrefix(f.env[1], "REDLOCK_TTL="))
	require.NoError(t, err)
	l, err := redlock.New(nodes, redlock.WithTTL(ttl), redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	lease, err := l.Acquire(t.Context(), name, redlock.WithLabel("somebody"))
	require.NoError(t, err)
	return func() {
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, l.Close())
	}
}

// addrs are where the servers listen.
func (f *fleet) addrs() (addrs []string) {
	for _, s := range f.servers {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}

// keys are the lock keys on a server.
func (f *fleet) keys(t *testing.T, i int) []string {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: f.servers[i].Addr()})
	defer c.Close()
	keys, err := c.Keys(t.Context(), "lock:*").Result()
	require.NoError(t, err)
	return keys
}

// seal returns the value of a server's seal.
func (f *fleet) seal(t *testing.T, i int) string {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: f.servers[i].Addr()})
	defer c.Close()
	return c.Get(t.Context(), "redlock:seal:lock:").Val()
}

// waitedFor reports whether any server has a queue of waiters.
func (f *fleet) waitedFor(t *testing.T) bool {
	t.Helper()
	for _, s := range f.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		keys, err := c.Keys(t.Context(), "redlock:q:*").Result()
		require.NoError(t, err)
		require.NoError(t, c.Close())
		if len(keys) > 0 {
			return true
		}
	}
	return false
}

// free waits until no server has a lock key.
func (f *fleet) free(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		for i := range f.servers {
			if len(f.keys(t, i)) > 0 {
				return false
			}
		}
		return true
	}, waitFor, tick)
}

// script writes a bash script that the tests run under the lock. sh may be dash, which loses a signal that arrives just
// as it starts a program.
func script(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "script.sh")
	testmain.WriteProgram(t, path, "#!/bin/bash\n"+text+"\n")
	return path
}

// requireUsageError requires that an invocation was refused as a usage error, and for the given reason.
func requireUsageError(t *testing.T, r said, reason string) {
	t.Helper()
	require.Equal(t, exitUsage, r.code, "want a refusal with %q, got: %s", reason, r.err)
	require.Contains(t, r.err, reason)
}

// deadNodes returns a list of three sockets in the test's directory, on which nothing listens.
func deadNodes(t *testing.T) string {
	t.Helper()
	socket := "unix://" + t.TempDir() + "/"
	return socket + "a," + socket + "b," + socket + "c"
}
