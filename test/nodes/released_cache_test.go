package nodes_test

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// exitConfig is the exit code for a deployment with other settings.
const exitConfig = 78

// A released command without --cache-mode is refused by a deployment in cache mode, and works again after the switch back.
// With that flag it respects a lease whose key was evicted.
func TestCacheModeBesideReleases(t *testing.T) {
	testmain.Long(t)
	server, program := redistest.Start(t, 1, redisproc.Options{})[0], releases.Command(t)
	released := func(args string) (exitCode int) {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields("--max-ttl 1s --ttl 1s "+args)...)
		cmd.Env = append(cmd.Environ(), "REDLOCK_NODES="+server.Addr(), "REDLOCK_NODE_TIMEOUT=2s", "GORACE=atexit_sleep_ms=0")
		err := cmd.Run()
		if exit, ok := errtype.As[*exec.ExitError](err); ok {
			return exit.ExitCode()
		}
		require.NoError(t, err)
		return 0
	}
	locker := func(opts ...redlock.Option) *redlock.Locker {
		nodes, err := redlock.ParseNodes(server.Addr())
		require.NoError(t, err)
		return locktest.OverRealGroup(t, nodes, append(opts, redlock.WithMaxTTL(time.Second), locktest.NoLog)...)
	}
	require.Zero(t, released("init"))
	cached := locker(redlock.WithCacheMode())
	require.NoError(t, cached.Reseal(t.Context()))
	lease, err := cached.Acquire(t.Context(), "x")
	require.NoError(t, err)
	require.NoError(t, redistest.Admin(t, server).Del(t.Context(), "lock:x").Err()) // as an eviction does
	for _, args := range []string{"run --wait 0 x -- true", "run --wait 30s y -- true", "init"} {
		require.Equal(t, exitConfig, released(args), args)
	}
	_ = lease.Release(t.Context()) // a refused client may have cost the holder a renewal

	lease, err = cached.Acquire(t.Context(), "shared", redlock.WithTTL(longTTL))
	require.NoError(t, err)
	awaitLongKey(t, lease, server)
	require.NoError(t, redistest.Admin(t, server).Del(t.Context(), "lock:shared").Err())
	require.Equal(t, exitHeld, released("run --cache-mode --wait 1s shared -- true"))
	_ = lease.Release(t.Context()) // on a busy machine, a max TTL of a second may have ended the lease
	require.Zero(t, released("run --cache-mode --wait 30s shared -- true"))

	require.NoError(t, locker().Reseal(t.Context()))
	require.Zero(t, released("run --wait 30s x -- true"))
}
