package nodes_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// What the 64 buckets of a master do when it is replaced.

// slowCluster takes its time for each new connection.
type slowCluster struct {
	*locktest.FakeCluster
	each time.Duration
}

func (s slowCluster) Nodes(addr string, timeout time.Duration) (string, error) {
	time.Sleep(s.each)
	return s.FakeCluster.Nodes(addr, timeout)
}

func (s slowCluster) Dial(addr string, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(s.each)
	return s.FakeCluster.Dial(addr, timeout)
}

// To connect all buckets takes longer than a lease lasts, and so would a question of each to the old master.
func TestALeaseWaitsForNoIdleBucket(t *testing.T) {
	const ttl = 3 * time.Second
	for _, k := range []int{0, 31, 63} {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(2, 1)
			slow := slowCluster{f, ttl / (cluster.Buckets / cluster.AtOnce)}
			nodes := locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: slow, Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1)}})
			l := locktest.OverFake(t, nodes, redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(2*slow.each))
			require.NoError(t, l.Init(t.Context()))
			first, err := l.Acquire(t.Context(), locktest.NameInBucket(t, (k+1)%cluster.Buckets))
			require.NoError(t, err)
			lease, err := l.Acquire(t.Context(), locktest.NameInBucket(t, k))
			require.NoError(t, err)
			f.FailOver(0, 1, 9)
			_ = first.Release(t.Context()) // it finds the failover, and all other buckets get in line
			time.Sleep(3 * ttl)
			require.NoError(t, lease.Err(), "bucket %d", k)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// The scripts are most of a connection check, and a server need not get them from each of its buckets.
func TestAClustersMasterGetsTheScriptsOnce(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 1, 0)
	admin := redistest.Admin(t, c.Masters[0])
	l := overClusters(t, []*redisproc.Cluster{c})
	require.NoError(t, l.Init(t.Context()))
	var loads int
	_, err := fmt.Sscanf(redistest.Info(admin.Info(t.Context(), "commandstats").Val(), "cmdstat_script|load"), "calls=%d", &loads)
	require.NoError(t, err)
	scripts, err := strconv.Atoi(redistest.Info(admin.Info(t.Context(), "memory").Val(), "number_of_cached_scripts"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, loads, scripts/2, "they are loaded")
	require.LessOrEqual(t, loads, cluster.AtOnce*scripts, "by the buckets that connect first")
}
