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
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// exitConfig is the exit code for a deployment with other settings.
const exitConfig = 78

func TestCacheModeBesideReleases(t *testing.T) { forReleasedCommands(t, playCacheMode) }

// playCacheMode moves the deployment of a released command to cache mode and back.
func playCacheMode(t *testing.T, program string) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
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

	require.NoError(t, locker().Reseal(t.Context()))
	require.Zero(t, released("run --wait 30s x -- true"))
}

// forReleasedCommands runs play with the command of a release. Only a soak run builds every release.
func forReleasedCommands(t *testing.T, play func(t *testing.T, program string)) {
	testmain.Long(t)
	t.Run(releasedCommit, func(t *testing.T) { play(t, buildReleased(t, "redlock")) })
	if !testmain.Soak(t) {
		return
	}
	for _, commit := range []string{"d214fc2", "fcbf479"} {
		t.Run(commit, func(t *testing.T) {
			testmain.NeedCommit(t, commit)
			play(t, buildService(t, unpackWith(t, commit, "service"), "-gcflags=github.com/redlock-go/...=-N -l -dwarf=false", "./cmd/redlock"))
		})
	}
}
