package nodes_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is a sentinel that does not monitor the group, behind one address for all sentinels.

func monitor(t *testing.T, sentinel *redisproc.Server, name string, master *redisproc.Server) {
	t.Helper()
	tellServer(t, sentinel, "sentinel monitor "+name+" "+strings.Replace(master.Addr(), ":", " ", 1)+" 2")
}

func TestASentinelThatHasForgottenTheGroup(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	blank := g.Sentinels[0]
	clientOf := func(t *testing.T, addr string) *redlock.Locker {
		nodes, err := redlock.ParseNodes("redis+sentinel://" + addr + "/main")
		require.NoError(t, err)
		return locktest.OverRealGroup(t, nodes, silently)
	}
	try := func(l *redlock.Locker) error {
		_, err := l.TryAcquire(t.Context(), "x")
		return err
	}
	veteran := clientOf(t, blank.Addr())
	require.NoError(t, veteran.InitForce(t.Context()))
	tellServer(t, blank, "sentinel remove main")

	t.Run("it monitors nothing, so a call waits", func(t *testing.T) {
		service := proxyBefore(t, blank.Addr())
		l := clientOf(t, service.Addr())
		err := try(l)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "SENTINEL MONITOR")

		time.AfterFunc(time.Second, func() { service.MoveTo(g.Sentinels[1].Addr()) })
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(time.Minute)))
	})

	t.Run("it monitors another name", func(t *testing.T) {
		monitor(t, blank, "other", g.Master)
		require.ErrorIs(t, try(clientOf(t, blank.Addr())), redlock.ErrConfig)
		tellServer(t, blank, "sentinel remove other")
	})

	t.Run("it refuses to list its masters", func(t *testing.T) {
		tellServer(t, blank, "acl setuser default -sentinel|masters")
		err := try(clientOf(t, blank.Addr()))
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "is not monitored")
	})

	t.Run("a Locker that has found the master does not ask", func(t *testing.T) {
		tellServer(t, blank, "acl log reset")
		for _, s := range g.Sentinels[1:] {
			tellServer(t, s, "sentinel remove main")
			monitor(t, s, "other", g.Master)
		}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			_, err := locktest.NodesOf(veteran).Groups[0].Master(0)
			require.ErrorContains(c, err, "SENTINEL MONITOR")
			require.NotErrorIs(c, err, redlock.ErrConfig)
		}, redisproc.Patience, 100*time.Millisecond)
		require.Empty(t, redistest.Admin(t, blank).Do(t.Context(), "acl", "log").Val())
	})
}
