package chaos

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// requireCutOffAndCleanup cuts the clients off from a user's nodes. That must cost a lease, and leave no key behind.
func requireCutOffAndCleanup(t *testing.T, url string, servers ...*redisproc.Server) {
	t.Helper()
	out, err := Run(t.Context(), Config{URLs: []string{url}, Scenarios: []string{"cut-off"}, TTL: 2 * time.Second, NodeTimeout: nodeTimeout,
		For: 3 * time.Second, Faults: []fault.Kind{fault.Delay, fault.Reset}, Dir: t.TempDir()})
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "%s %+v", out.Reason, out.Violations)

	holds := Holds(out.Scenarios[0].run.History)
	require.Less(t, holds[0].To-holds[0].From, 3*time.Second, "the holder reached its nodes by some other way")

	for _, s := range servers {
		admin := redistest.Admin(t, s)
		require.Eventually(t, func() bool { return admin.DBSize(t.Context()).Val() == 0 }, time.Minute, 10*time.Millisecond, s.Addr())
	}
}

func startUserCluster(t *testing.T, masters int) (*redisproc.Cluster, string) {
	t.Helper()
	testmain.NeedRedis(t)
	c, err := redisproc.StartCluster(context.Background(), masters, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c, "redis+cluster://" + c.Addrs()[0]
}

func TestUserDeploymentsAreCutOffAndCleanedUp(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	t.Run("a socket and an endpoint", func(t *testing.T) {
		dir, err := os.MkdirTemp("", "s") //nolint:usetesting // the path of a socket must be short
		require.NoError(t, err)
		defer os.RemoveAll(dir)
		socket := filepath.Join(dir, "redis.sock")
		s := redistest.Start(t, 1, redisproc.Options{Args: []string{"--unixsocket", socket}})[0]
		requireCutOffAndCleanup(t, "unix://"+socket, s)
		requireCutOffAndCleanup(t, "redis+endpoint://"+s.Addr(), s)
	})

	t.Run("a Sentinel group", func(t *testing.T) {
		g, err := redisproc.StartGroup(context.Background(), "m", 1, 1)
		require.NoError(t, err)
		defer g.Close()
		require.NoError(t, redistest.Admin(t, g.Sentinels[0]).Do(t.Context(), "sentinel", "set", "m", "down-after-milliseconds", 60_000).Err())
		requireCutOffAndCleanup(t, "redis+sentinel://"+g.Addrs()[0]+"/m", g.Servers()...)
	})

	t.Run("a Cluster", func(t *testing.T) {
		c, url := startUserCluster(t, 3)
		for _, s := range c.Servers() {
			require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "cluster-node-timeout", "60000").Err())
		}
		requireCutOffAndCleanup(t, url, c.Servers()...)
	})
}

func TestAClusterOfOneMasterIsNotHarmed(t *testing.T) {
	testmain.Long(t)
	_, url := startUserCluster(t, 1)
	_, err := Run(t.Context(), Config{URLs: []string{url}, NodeCommand: "true"})
	require.ErrorIs(t, err, testbed.ErrNoMinority)
}
