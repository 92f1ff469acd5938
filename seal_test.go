package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// memNodes makes n in-memory nodes.
func memNodes(n int) []*memnode.Node {
	var nodes []*memnode.Node
	for i := range n {
		nodes = append(nodes, memnode.New(fmt.Sprint("mem", i), nil))
	}
	return nodes
}

// overMem makes a Locker over in-memory nodes, which ends with the test.
func overMem(t *testing.T, mems []*memnode.Node, opts ...Option) *Locker {
	t.Helper()
	var nodes []Node
	for _, m := range mems {
		nodes = append(nodes, NodeOver(m.Dialer()))
	}
	l, err := New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// bareMajority is the story of a node that restarts empty under a lease that
// stands on a bare majority, and says what a second client got meanwhile.
func bareMajority(t *testing.T) (second error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		opts := []Option{WithMaxTTL(time.Second), WithTTL(time.Second)}
		a, b := overMem(t, mems, opts...), overMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		warm, err := b.TryAcquire(t.Context(), "other") // b's pipelines are open before anything happens
		require.NoError(t, err)
		require.NoError(t, warm.Release(t.Context()))

		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Forget()

		stolen, err := b.TryAcquire(t.Context(), "x")
		if second = err; err == nil {
			_ = stolen.Release(t.Context())
			return
		}
		time.Sleep(900 * time.Millisecond) // renewals put the key back, also on the node that was never asked
		synctest.Wait()
		v, _, ok := mems[1].Get("lock:x")
		require.True(t, ok)
		require.Equal(t, lease.Token(), v)
		require.NoError(t, lease.Err())
		_, err = b.TryAcquire(t.Context(), "y")
		require.NoError(t, err, "two of three still vote")

		time.Sleep(1900 * time.Millisecond) // Q is 3.01 s
		require.True(t, nodesOf(b).Voters[1].Quarantined())
		time.Sleep(time.Second)
		require.False(t, nodesOf(b).Voters[1].Quarantined())
		require.NoError(t, lease.Err(), "the lease was carried through")
		require.NoError(t, lease.Release(t.Context()))
	})
	return second
}

func TestRestartUnderABareMajority(t *testing.T) {
	require.ErrorIs(t, bareMajority(t), ErrHeld)
}

// lagging is the recipe of design section 5 on real servers: REPLICAOF a copy
// that lacks the lock, and back, under live connections. It keeps the
// connection, its CLIENT ID, and an unchanged seal in the copied data; only the
// replid tells. What a second client got is returned.
func lagging(t *testing.T) error {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	opts := []Option{WithMaxTTL(time.Second), WithTTL(time.Second)}
	a, b := overServers(t, servers[:1], opts...), overServers(t, servers[:1], opts...)
	one := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	two := redis.NewClient(&redis.Options{Addr: servers[1].Addr()})
	defer one.Close()
	defer two.Close()
	follow(t, two, servers[0]) // before the seal: the first replica ever gives a master a new replid
	require.NoError(t, a.Init(t.Context()))
	require.Eventually(t, func() bool { // the copy has the seal…
		return two.Exists(context.Background(), nodesOf(a).Deployment.SealKey).Val() == 1
	}, 5*time.Second, time.Millisecond)
	alone(t, two)
	warm, err := b.TryAcquire(t.Context(), "other")
	require.NoError(t, err)
	require.NoError(t, warm.Release(t.Context()))
	lease, err := a.Acquire(t.Context(), "x", WithoutRenewal())
	require.NoError(t, err)
	follow(t, one, servers[1]) // …and lacks the lock
	alone(t, one)
	require.NoError(t, lease.Err(), "the machine was too slow for this TTL")
	stolen, err := b.TryAcquire(t.Context(), "x")
	if err == nil {
		require.NoError(t, lease.Err(), "two holders at once")
		require.NoError(t, stolen.Release(t.Context()))
	}
	return err
}

// follow makes a server a replica of another and waits until it has its data.
func follow(t *testing.T, c *redis.Client, of *redisproc.Server) {
	t.Helper()
	host, port, _ := strings.Cut(of.Addr(), ":")
	require.NoError(t, c.ReplicaOf(t.Context(), host, port).Err())
	require.Eventually(t, func() bool {
		info, err := c.Info(context.Background(), "replication").Result()
		return err == nil && redistest.Info(info, "master_link_status") == "up"
	}, 10*time.Second, time.Millisecond)
}

func alone(t *testing.T, c *redis.Client) {
	t.Helper()
	require.NoError(t, c.ReplicaOf(t.Context(), "NO", "ONE").Err())
}

func TestReplicaOfALaggingCopyAndBack(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	err := lagging(t)
	require.ErrorIs(t, err, ErrQuarantined)
	require.ErrorIs(t, err, ErrNoQuorum)
}
