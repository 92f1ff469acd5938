package testbed

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func startUserCluster(t *testing.T, masters int) (*redisproc.Cluster, string) {
	t.Helper()
	testmain.NeedRedis(t)
	c, err := redisproc.StartCluster(context.Background(), masters, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c, "redis+cluster://" + c.Addrs()[0]
}

func TestTheNodeCommandGetsTheMasterOfAShard(t *testing.T) {
	testmain.Long(t)
	c, url := startUserCluster(t, 3)
	tb, err := New(t.Context(), Spec{URLs: []string{url}, NodeCommand: "true", Settings: Settings{TTL: time.Second, MaxTTL: time.Second}})
	require.NoError(t, err)
	defer tb.Close()

	var masters []string
	for _, m := range tb.Members {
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
