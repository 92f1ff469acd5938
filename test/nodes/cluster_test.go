package nodes_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestClusterLifeCycle(t *testing.T) {
	c := locktest.StartCluster(t, 3, 0)
	l := locktest.OverCluster(t, c, 3)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Init(t.Context()), "again, on buckets that are all sealed")
	for _, name := range []string{"x", "a{b}c", "{}", "{{q}}", "é", "two words", "zzz"} {
		lease, err := l.Acquire(t.Context(), name, redlock.WithLabel("me"))
		require.NoError(t, err, name)
		_, err = l.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrHeld)
		s, err := l.Inspect(t.Context(), name)
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
	}
	lease, err := l.Acquire(t.Context(), "broken")
	require.NoError(t, err)
	require.NoError(t, l.Break(t.Context(), "broken", lease.Token()))
	require.Error(t, lease.Release(t.Context()))
	for _, r := range l.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
}

// A Cluster that serves nothing without all of its slots, as is the default, loses
// all votes until a dead master is replaced. A lease that outlives that is renewed.
func TestClusterFullCoverageAndAMovingSlot(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.OverCluster(t, c, 3) // with its own lag: until the dead master is replaced nobody answers
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x") // 10 s
	require.NoError(t, err)
	k := cluster.BucketFor("lock:x", 1, 3)
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[1], c.Masters[2], func(step string) {
		// Its vote is missing while the slot is between two masters.
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second), step)
		require.NoError(t, lease.Err(), step)
	}))
	require.NoError(t, lease.Extend(t.Context(), 10*time.Second), "and after")
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[2], c.Masters[1], nil), "and back")
	require.NoError(t, replaced(t, c, 0))
	require.Eventually(t, func() bool {
		return lease.Extend(context.Background(), 10*time.Second) == nil
	}, 5*time.Second, 50*time.Millisecond)
	require.NoError(t, lease.Err())
	require.NoError(t, lease.Release(t.Context()))
}

// A member of a Cluster is no master of its own, and a master is no Cluster.
func TestClusterAndMasterAreToldApart(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 1, 0)
	l, err := redlock.New([]redlock.Node{redlock.Master(&redis.Options{Addr: c.Masters[0].Addr()})})
	require.NoError(t, err)
	defer l.Close()
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "redis+cluster://")

	s := redistest.Start(t, 1, redisproc.Options{})
	l2, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{s[0].Addr()}}, 1))
	require.NoError(t, err)
	defer l2.Close()
	_, err = l2.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "use Master")

	admin := redis.NewClient(&redis.Options{Addr: c.Masters[0].Addr()})
	defer admin.Close()
	require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	l3, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}, Password: "wrong"}, 1))
	require.NoError(t, err)
	defer l3.Close()
	_, err = l3.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
}
