package nodes_test

import (
	"context"
	"strings"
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

// Names with and without braces have all their keys in one slot of a Cluster: whatever
// a call does, no server says CROSSSLOT. Names that lie apart are refused before any I/O.
func TestSYS04_SeveralKeysInACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.OverCluster(t, c, 3, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, l.Init(t.Context()))
	names := []string{"a", "x{b}y", "{}", "{{q}}", "é"}
	for _, name := range names {
		lease, err := l.Acquire(t.Context(), name, redlock.WithFencing(), redlock.WithLabel("me"))
		require.NoError(t, err, name)
		require.NotZero(t, lease.Fence(), name)
		waits := make(chan error, 1)
		go func() { waits <- l.Do(context.Background(), name, func(context.Context) error { return nil }) }()
		_, err = l.Inspect(t.Context(), name)
		require.NoError(t, err, name)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second), name)
		require.NoError(t, lease.Release(t.Context()), name)
		require.NoError(t, <-waits, name)
	}
	all, err := l.AcquireAll(t.Context(), names, redlock.WithBucket("all"), redlock.WithFencing())
	require.NoError(t, err)
	require.NoError(t, all.Release(t.Context()))

	_, err = l.AcquireAll(t.Context(), names)
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "WithBucket")
	_, err = l.Acquire(t.Context(), strings.Repeat("x", 64<<10))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "at most 512 bytes")

	for _, s := range c.Masters {
		stats := redistest.Admin(t, s).Info(t.Context(), "errorstats").Val()
		require.NotContains(t, stats, "CROSSSLOT")
	}
}

// A Cluster's masters, a master and its replica, one address twice, one server under
// two names: none of these are independent nodes, and none is taken for a held lock.
func TestSYS05_OneClusterIsNotNIndependentNodes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	plain := func(servers ...string) (*redlock.Locker, error) {
		var nodes []redlock.Node
		for _, addr := range servers {
			nodes = append(nodes, redlock.Master(&redis.Options{Addr: addr}))
		}
		l, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))
		if err == nil {
			t.Cleanup(func() { require.NoError(t, l.Close()) })
		}
		return l, err
	}
	l, err := plain(c.Masters[0].Addr(), c.Masters[1].Addr(), c.Masters[2].Addr())
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.NotErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "member of a Redis Cluster")

	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	one, two := servers[0].Addr(), servers[1].Addr()
	_, err = plain(one, two, one)
	require.ErrorIs(t, err, redlock.ErrConfig)
	_, port, _ := strings.Cut(one, ":")
	l, err = plain(one, "localhost:"+port)
	require.NoError(t, err, "two names, which only the server can tell")
	err = l.Init(t.Context())
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "same server")

	locktest.MakeReplica(t, redistest.Admin(t, servers[1]), servers[0])
	l, err = plain(one, two)
	require.NoError(t, err)
	require.ErrorContains(t, l.Init(t.Context()), "it is a replica")
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

// The slot of a lock that is held is moved, and then its master is killed. The holder
// renews: it keeps its lease through the move, and through the failover, or is told
// that it is lost before anybody else can have it.
func TestSYS06_TheSlotMovesAndItsMasterDies(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.ShortenLag(locktest.OverCluster(t, c, 1, redlock.WithNodeTimeout(2*time.Second))) // TTL 10 s, the Cluster's node timeout is 1 s
	require.NoError(t, l.Init(t.Context()))
	const k = 5
	name := locktest.NameInBucket(t, k)
	lease, err := l.Acquire(t.Context(), name)
	require.NoError(t, err)
	from := c.Owner(t.Context(), cluster.BucketSlot(k))
	to := c.Masters[2]
	require.NotSame(t, from, to)
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), from, to, func(step string) { require.NoError(t, lease.Err(), step) }))
	until := lease.Until()
	require.Eventually(t, func() bool { return lease.Until().After(until) }, 10*time.Second, 10*time.Millisecond, "renewed at its new place")
	require.NoError(t, lease.Err())

	to.Kill()
	killed := time.Now()
	<-renewedPast(t, lease, killed.Add(10*time.Second)) // which only its successor can have confirmed
	if err := lease.Err(); err != nil {
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Less(t, time.Since(killed), 11*time.Second, "told by the end of its TTL")
		return
	}
	require.NoError(t, lease.Release(t.Context()))
}

// renewedPast is closed when a lease is valid for longer than the given time, or lost.
func renewedPast(t *testing.T, lease *redlock.Lease, until time.Time) <-chan struct{} {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for !lease.Until().After(until) {
			select {
			case <-tick.C:
			case <-lease.Context().Done():
				return
			case <-t.Context().Done():
				return
			}
		}
	}()
	return done
}
