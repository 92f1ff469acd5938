package nodes_test

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// exitHeld is the exit code of redlock run for a lock that another holds.
const exitHeld = 75

// A released command and a long lease exclude each other, also after the lease's Locker has closed. The command can still
// inspect and break that lock.
func TestLongLeasesBesideReleases(t *testing.T) {
	testmain.Long(t)
	servers, program := redistest.Start(t, 3, redisproc.Options{}), releases.Command(t)
	released := func(args string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(args)...)
		cmd.Env = append(cmd.Environ(), "REDLOCK_NODES="+servers[0].Addr()+","+servers[1].Addr()+","+servers[2].Addr(),
			"REDLOCK_NODE_TIMEOUT=2s", "GORACE=atexit_sleep_ms=0")
		return cmd
	}
	isRefused := func(args string) {
		out, err := released(args).CombinedOutput()
		exit, ok := errtype.As[*exec.ExitError](err)
		require.True(t, ok, "%s: %v: %s", args, err, out)
		require.Equal(t, exitHeld, exit.ExitCode(), "%s: %s", args, out)
	}
	require.NoError(t, released("init").Run())
	l := locktest.OverServers(t, servers, redlock.WithTTL(longTTL), locktest.NoLog)

	holder := released("run --ttl " + longTTL.String() + " x -- cat")
	input, err := holder.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, holder.Start())
	require.Eventually(t, func() bool { s, _ := l.Inspect(t.Context(), "x"); return s.Held }, 30*time.Second, 20*time.Millisecond)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, errors.Join(input.Close(), holder.Wait()))

	lease, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
	require.NoError(t, err)
	isRefused("run --wait 0 x -- true")
	require.NoError(t, lease.Release(t.Context()))
	require.NoError(t, released("run --wait 30s x -- true").Run())

	// The Locker closes, so that no refresh hides what the released client does to a key that outlasts the max TTL.
	lease, err = l.Acquire(t.Context(), "left")
	require.NoError(t, err)
	awaitLongKey(t, lease, servers...)
	require.NoError(t, l.Close())
	isRefused("run --wait 0 left -- true")
	isRefused("run --wait 1s left -- true")
	awaitLongKey(t, lease, servers...)

	require.NoError(t, released("inspect left").Run())
	require.NoError(t, released("break left --yes --token "+lease.Token()).Run())
	require.NoError(t, released("run --wait 30s left -- true").Run())
}

// playLongTickets passes a lock from a long lease to a released client and back, and then lets both read.
func playLongTickets(t *testing.T, released, present string, servers []*redis.Client) {
	old, long := startClient(t, released, "long", servers), startClient(t, present, "long", servers)
	long.acquire("long-ttl", "fencing")
	old.redeem(long.ticket())
	long.gets("held", "acquire", "long-ttl")
	long.redeem(old.ticket(), "long-ttl")
	old.gets("held", "acquire")
	old.gets("held", "acquire", "reader")
	long.release()

	long.acquire("long-ttl", "reader")
	old.acquire("reader")
	old.release()
	old.gets("held", "acquire")
	long.release()
	old.acquire()
}
