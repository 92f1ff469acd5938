package locktest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// StartCluster starts a real Cluster.
func StartCluster(tb testing.TB, masters, replicas int, args ...string) *redisproc.Cluster {
	tb.Helper()
	_, err := redisproc.Find()
	testmain.Need(tb, err)
	c, err := redisproc.StartCluster(context.Background(), masters, replicas, args...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, c.Close()) })
	return c
}

// clusterTimeout is the node timeout of a real Cluster. Init needs an answer for every bucket, so one member that a
// busy machine holds up fails it. A test of a member that hangs sets its own timeout.
const clusterTimeout = 2 * time.Second

// OverCluster makes a Locker with votes on a Cluster, known by one of its nodes.
func OverCluster(tb testing.TB, c *redisproc.Cluster, votes int, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	opts = append([]redlock.Option{redlock.WithNodeTimeout(clusterTimeout)}, opts...)
	l, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr(), c.Masters[1].Addr()}}, votes), opts...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, l.Close()) })
	return l
}

// ShortLag stands for the 12 s that a Cluster's quarantine is longer: with
// WithMaxTTL(1 s) it is then 3.31 s.
const ShortLag = 300 * time.Millisecond

// ShortenLag shortens the lag of a Locker that was not used yet to ShortLag.
func ShortenLag(l *redlock.Locker) *redlock.Locker {
	for _, v := range append(NodesOf(l).Voters, NodesOf(l).SealSites...) {
		SetLag(v, min(v.Config().Lag, ShortLag))
	}
	return l
}

// MakeReplica makes a server a replica of another and waits until it has its data.
func MakeReplica(t *testing.T, c *redis.Client, of *redisproc.Server) {
	t.Helper()
	host, port, _ := strings.Cut(of.Addr(), ":")
	require.NoError(t, c.Do(t.Context(), "replicaof", host, port).Err())
	require.Eventually(t, func() bool {
		info, err := c.Info(context.Background(), "replication").Result()
		return err == nil && redistest.Info(info, "master_link_status") == "up"
	}, 10*time.Second, time.Millisecond)
}

// StartGroup starts a real Sentinel group.
func StartGroup(tb testing.TB, args ...string) *redisproc.Group {
	tb.Helper()
	_, err := redisproc.Find()
	testmain.Need(tb, err)
	g, err := redisproc.StartGroup(context.Background(), "main", 1, 3, args...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, g.Close()) })
	return g
}

// GroupNode returns the node that is a real Sentinel group.
func GroupNode(g *redisproc.Group) redlock.Node {
	return redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()})
}

// OverRealGroup makes a Locker over real nodes, without Init.
func OverRealGroup(tb testing.TB, nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	l, err := redlock.New(nodes, unhurried(opts)...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, l.Close()) })
	return l
}

// OverServers makes a Locker over real servers, initialised.
func OverServers(tb testing.TB, servers []*redisproc.Server, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	var nodes []redlock.Node
	for _, s := range servers {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}
	l, err := redlock.New(nodes, unhurried(opts)...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, l.Close()) })
	return l
}

// RealTimeout is the node timeout of real servers. The short TTLs of tests would make it 100 ms,
// and a busy machine stands still for longer.
const RealTimeout = 500 * time.Millisecond

// unhurried adds it to options that have none.
func unhurried(opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithNodeTimeout(RealTimeout)}, opts...)
}
