package redlock

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// What the 64 buckets of a master do when it is replaced.

// failOver makes a node the master of all buckets, with the data of another, in the eyes of the given nodes or of all.
func (f *fakeCluster) failOver(from, to int, epoch int64, eyes ...int) {
	f.mems[to].Restore(f.mems[from].Snapshot())
	f.mems[to].Promote()
	f.give(f.those(from), to, epoch, eyes...)
}

// slowCluster takes its time for each new connection.
type slowCluster struct {
	*fakeCluster
	each time.Duration
}

func (s slowCluster) Nodes(addr string, timeout time.Duration) (string, error) {
	time.Sleep(s.each)
	return s.fakeCluster.Nodes(addr, timeout)
}

func (s slowCluster) Dial(addr string, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(s.each)
	return s.fakeCluster.Dial(addr, timeout)
}

// To connect all buckets takes longer than a lease lasts, and so would a question of each to the old master.
func TestALeaseWaitsForNoIdleBucket(t *testing.T) {
	const ttl = 3 * time.Second
	for _, k := range []int{0, 31, 63} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(2, 1)
			slow := slowCluster{f, ttl / (cluster.Buckets / cluster.AtOnce)}
			nodes := clusterVotes(&cluster.Cluster{Votes: 1, Wire: slow, Addrs: []string{fakeAddr(0), fakeAddr(1)}})
			l := overFake(t, nodes, WithMaxTTL(ttl), WithTTL(ttl), WithNodeTimeout(2*slow.each))
			require.NoError(t, l.Init(t.Context()))
			first, err := l.Acquire(t.Context(), nameInBucket(t, (k+1)%cluster.Buckets))
			require.NoError(t, err)
			lease, err := l.Acquire(t.Context(), nameInBucket(t, k))
			require.NoError(t, err)
			f.failOver(0, 1, 9)
			_ = first.Release(t.Context()) // it finds the failover, and all other buckets get in line
			time.Sleep(3 * ttl)
			require.NoError(t, lease.Err(), "bucket %d", k)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// storyEarlyWord is hazard H12: a master stands down and gets its buckets back. Then it is
// replaced once more, and does not hear of that.
func storyEarlyWord(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(2, 1)
		a, b := overFake(t, f.votes(1, 0, 1)), overFake(t, f.votes(1, 0))
		require.NoError(t, a.Init(t.Context()))
		nothing := func(context.Context) error { return nil }
		f.failOver(0, 1, 2)
		require.NoError(t, a.Do(t.Context(), "x", nothing, WithWait(2*clusterQ)))
		f.failOver(1, 0, 3)
		require.NoError(t, a.Do(t.Context(), "x", nothing, WithWait(2*clusterQ)))
		require.NoError(t, b.Do(t.Context(), "x", nothing, WithWait(2*clusterQ)))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2 * node.ViewFresh)

		f.failOver(0, 1, 4, 1)
		f.delay(0, 2*time.Millisecond) // the new master is heard first
		nodesOf(a).Voters[0].Of(usualPrefix + "x").Drop()
		second, err := b.Acquire(t.Context(), "x", WithWait(3*time.Second))
		require.NoError(t, err, "the old master gives the name away when its key has ended")
		if held.Err() == nil {
			sin = "an old master gave away what was extended on its copy, by its word of an earlier failover"
		}
		_ = second.Release(t.Context())
		_ = held.Release(t.Context()) // it may be lost
	})
	return sin
}

// The scripts are most of a connection check, and a server need not get them from each of its buckets.
func TestAClustersMasterGetsTheScriptsOnce(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := startCluster(t, 1, 0)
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
