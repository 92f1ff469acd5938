package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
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
	testmain.Long(t)
	testmain.NeedRedis(t)
	c, err := redisproc.StartCluster(context.Background(), masters, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c, "redis+cluster://" + c.Addrs()[0]
}

func TestUserDeploymentsAreCutOffAndCleanedUp(t *testing.T) {
	testmain.ReleaseOnly(t)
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
		require.NoError(t, sendCommand(t.Context(), g.Addrs()[0], "sentinel", "set", "m", "down-after-milliseconds", 60_000))
		requireCutOffAndCleanup(t, "redis+sentinel://"+g.Addrs()[0]+"/m", g.Servers()...)
	})

	t.Run("a Cluster", func(t *testing.T) {
		c, url := startUserCluster(t, 3)
		for _, addr := range c.Addrs() {
			require.NoError(t, sendCommand(t.Context(), addr, "config", "set", "cluster-node-timeout", 60_000))
		}
		requireCutOffAndCleanup(t, url, c.Servers()...)
	})
}

func TestAClusterOfOneMasterIsNotHarmed(t *testing.T) {
	_, url := startUserCluster(t, 1)
	_, err := Run(t.Context(), Config{URLs: []string{url}, NodeCommand: "true"})
	require.ErrorIs(t, err, ErrNoMinority)
}

func TestTheNodeCommandGetsTheMasterOfAShard(t *testing.T) {
	c, url := startUserCluster(t, 3)
	f, err := newTestbed(t.Context(), Config{URLs: []string{url}, NodeCommand: "true"}.withDefaults().testbedSpec())
	require.NoError(t, err)
	defer f.close()

	var masters []string
	for _, m := range f.members {
		require.NoError(t, m.withMaster(t.Context(), func(c *redis.Client) error { masters = append(masters, c.Options().Addr); return nil }))
	}
	require.ElementsMatch(t, c.Addrs(), masters)
}

func TestClusterNodesAreReachedAsTheLockReachesThem(t *testing.T) {
	var got []string
	for _, s := range parseClusterNodes(strings.Join([]string{
		"a :7000@17000 myself,master - 0 0 1 connected 0-99",
		"b 127.0.0.1:7001@17001 slave a 0 0 1 connected",
		"c 10.0.0.3:7002@17002,redis3,tls-port=0 master - 0 0 2 connected 100-16383",
		"d ::1:7003@17003, slave c 0 0 2 connected",
		"e :0@0 master,noaddr - 0 0 0 disconnected",
		"nonsense",
	}, "\n"), "seed:7000") {
		got = append(got, fmt.Sprintf("%s,%s,%s,%s,%v", s.id, s.follows, s.addr, s.announced, s.hasSlots))
	}
	require.Equal(t, []string{
		"a,-,seed:7000,seed:7000,true", "b,a,seed:7001,127.0.0.1:7001,false", "c,-,redis3:7002,10.0.0.3:7002,true", "d,c,seed:7003,[::1]:7003,false",
	}, got)
}

func TestAProgramGetsTheProxysAddressWithTheUsersSettings(t *testing.T) {
	for url, want := range map[string]string{
		"redis1":                           "127.0.0.1:9",
		"unix:///run/redis.sock?db=2":      "redis://127.0.0.1:9/2",
		"redis://app:p%2Fw@redis1":         "redis://app:p%2Fw@127.0.0.1:9",
		"rediss+endpoint://redis1:6380":    "rediss+endpoint://127.0.0.1:9?server_name=redis1",
		"rediss://redis1?skip_verify=true": "rediss://127.0.0.1:9?server_name=redis1&skip_verify=true",
		"redis+sentinel://s1,s2/m":         "redis+sentinel://s1,s2/m",
	} {
		got, err := route{URL: url, Proxies: map[string]string{"server": "127.0.0.1:9"}}.forProgram()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.Equal(t, "no redis://:(a password)@h, (a password)", Secrets{"", "p/w"}.Hide("no redis://:p%2Fw@h, p/w"))
}
