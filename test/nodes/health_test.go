package nodes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestHealthFollowsTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.Init(t.Context()))
		h := l.Health(t.Context())
		require.NoError(t, h.Err(), "the first call of all connects")
		require.Equal(t, 3, h.Voting())

		mems[0].Kill()
		h = l.Health(t.Context())
		require.NoError(t, h.Err(), "a majority is left")
		require.Equal(t, 2, h.Voting())
		require.Equal(t, "mem0", h.Nodes[0].Node)
		require.Error(t, h.Nodes[0].Err)

		mems[1].Hang()
		began := time.Now()
		err := l.Health(t.Context()).Err()
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "redlock: no quorum (2 of 3 needed; 1 granted")
		require.ErrorContains(t, err, "mem0")
		require.ErrorContains(t, err, "mem1")
		require.NotContains(t, err.Error(), "mem2")
		require.LessOrEqual(t, time.Since(began), 2*locktest.NodeTimeoutOf(l))
		began = time.Now()
		require.Error(t, l.Health(t.Context()).Err())
		require.LessOrEqual(t, time.Since(began), locktest.NodeTimeoutOf(l), "who is known to be down is not waited for")

		mems[0].Start()
		mems[1].Resume()
		time.Sleep(time.Second)
		require.NoError(t, l.Health(t.Context()).Err())
		require.NoError(t, l.Close())
		require.Error(t, l.Health(t.Context()).Err())
	})
}

// A service that locks nothing before it is ready still brings nodes that forgot out of
// their quarantine.
func TestHealthAloneEndsTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3), locktest.NoLog)
		err := l.Health(t.Context()).Err()
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "quarantine")
		time.Sleep(time.Second)
		require.Error(t, l.Health(t.Context()).Err())
		time.Sleep(locktest.NodesOf(l).Deployment.Quarantine + time.Second)
		require.NoError(t, l.Health(t.Context()).Err())
	})
}

func TestHealthOfAnotherSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		require.NoError(t, locktest.OverMem(t, mems).Init(t.Context()))
		require.ErrorIs(t, locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Minute), locktest.NoLog).Health(t.Context()).Err(), redlock.ErrConfig)
	})
}

func TestHealthCountsLeasesAndWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(1))
		require.NoError(t, l.Init(t.Context()))
		count := func(leases, waiting int) {
			t.Helper()
			synctest.Wait()
			h := l.Health(t.Context())
			require.Equal(t, [2]int{leases, waiting}, [2]int{h.Leases, h.Waiting})
		}
		count(0, 0)
		lease, err := l.Acquire(t.Context(), "a", redlock.WithoutRenewal())
		require.NoError(t, err)
		many, err := l.AcquireAll(t.Context(), []string{"b", "c"})
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = l.Acquire(ctx, "b") }()
		go func() { _, _ = l.AcquireShared(ctx, "a") }()
		go func() { _, _ = l.Acquire(ctx, "b", redlock.WithFair()) }()
		count(2, 3)
		stop()
		count(2, 0)
		require.NoError(t, many.Release(t.Context()))
		count(1, 0)
		time.Sleep(11 * time.Second)
		require.Error(t, lease.Err())
		count(0, 0)
	})
}

func TestHealthOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		require.NoError(t, l.Init(t.Context()))
		require.Equal(t, 3, l.Health(t.Context()).Voting())
		f.Give(f.Those(1), 0, 9)
		f.Give([]int{63}, 1, 10)
		time.Sleep(time.Minute)
		_ = l.Health(t.Context())
		time.Sleep(time.Minute)
		h := l.Health(t.Context())
		require.Equal(t, 2, h.Voting(), "two votes on one master are one")
		f.Mems[2].Kill()
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrNoQuorum)
	})
}

// What a real server is asked is little, and on the connection that is there.
func TestHealthOfARealServer(t *testing.T) {
	l := locktest.OverServers(t, redistest.Start(t, 3, redisproc.Options{}))
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Health(t.Context()).Err())
}
