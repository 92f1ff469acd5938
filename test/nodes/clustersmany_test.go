package nodes_test

import (
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// overClusters makes a Locker with one vote on each of several Clusters, each
// known by its first server.
func overClusters(tb testing.TB, clusters []*redisproc.Cluster, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	var nodes []redlock.Node
	for _, c := range clusters {
		nodes = append(nodes, redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs()}, 1)...)
	}
	return locktest.OverRealGroup(tb, nodes, opts...)
}

// TestOneVoteOfEachCluster is three real Clusters that are one vote each: a
// failover of one, and the end of another, cost one vote; a failover while a vote
// is missing stops new locks for that vote's quarantine, and never gives a name to
// two. Leases that stand go on.
func TestOneVoteOfEachCluster(t *testing.T) {
	testmain.Long(t)
	// Not parallel: a failover makes all buckets of both clients connect at once.
	var clusters []*redisproc.Cluster
	for range 3 {
		clusters = append(clusters, locktest.StartCluster(t, 1, 1))
	}
	const ttl = 6 * time.Second // a failover by hand may hold up all writes for 5 s
	opts := []redlock.Option{redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(time.Second)}
	a, b := locktest.ShortenLag(overClusters(t, clusters, opts...)), locktest.ShortenLag(overClusters(t, clusters, opts...))
	require.NoError(t, a.Init(t.Context()))
	for _, r := range a.Check(t.Context()) {
		require.NotContains(t, found(r, redlock.Problem), "same server", "%+v", r)
	}
	quarantine := locktest.NodesOf(a).Places[0].State.Quarantine()
	require.Less(t, quarantine, ttl+3*time.Second)
	s := stand(t, a, b, 3)
	load := newTraffic(t)
	load.drive("a", a, 2, 3)
	load.drive("b", b, 2, 3)

	load.standstill()
	require.NoError(t, clusters[0].Failover(t.Context(), clusters[0].Replicas[0][0]))
	sitOut(t, quarantine, a, b)
	s.alive(t, "failover of one Cluster")
	require.Less(t, load.standstill(), 3*time.Second, "the other two go on")

	for _, server := range clusters[2].Servers() {
		server.Kill()
	}
	pause(time.Second)
	s.alive(t, "the end of one Cluster")
	require.Less(t, load.standstill(), 3*time.Second, "the other two go on")

	for _, lease := range s.leases { // no renewal has a quorum during this failover
		require.NoError(t, lease.Extend(t.Context(), ttl))
	}
	require.NoError(t, clusters[0].Failover(t.Context(), clusters[0].Masters[0]))
	require.Eventually(t, func() bool { // a first answer may be late, and the quarantine begins with it
		_, err := b.TryAcquire(t.Context(), "fresh")
		require.ErrorIs(t, err, redlock.ErrNoQuorum, "one vote is dead and one in quarantine")
		return errors.Is(err, redlock.ErrQuarantined)
	}, 2*quarantine, 10*time.Millisecond)
	require.Eventually(t, func() bool {
		lease, err := b.TryAcquire(t.Context(), "fresh")
		return err == nil && lease.Release(t.Context()) == nil
	}, quarantine+5*time.Second, 50*time.Millisecond, "it votes again after its quarantine")
	require.GreaterOrEqual(t, load.standstill(), quarantine/2, "nothing new was locked meanwhile")
	load.stop()
	s.alive(t, "a failover by hand while a Cluster was gone")
	for _, lease := range s.leases {
		require.NoError(t, lease.Release(t.Context()))
	}
}
