package guards_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// bareMajority is the story of a node that restarts empty under a lease that
// stands on a bare majority, and says what a second client got meanwhile.
func bareMajority(t *testing.T) (second error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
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
		require.True(t, locktest.NodesOf(b).Voters[1].Quarantined())
		time.Sleep(time.Second)
		require.False(t, locktest.NodesOf(b).Voters[1].Quarantined())
		require.NoError(t, lease.Err(), "the lease was carried through")
		require.NoError(t, lease.Release(t.Context()))
	})
	return second
}

func TestRestartUnderABareMajority(t *testing.T) {
	require.ErrorIs(t, bareMajority(t), redlock.ErrHeld)
}

// lagging is the recipe of design section 5 on real servers: REPLICAOF a copy
// that lacks the lock, and back, under live connections. It keeps the
// connection, its CLIENT ID, and an unchanged seal in the copied data; only the
// replid tells. What a second client got is returned.
func lagging(t *testing.T) error {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a, b := locktest.OverServers(t, servers[:1], opts...), locktest.OverServers(t, servers[:1], opts...)
	one := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	two := redis.NewClient(&redis.Options{Addr: servers[1].Addr()})
	defer one.Close()
	defer two.Close()
	locktest.MakeReplica(t, two, servers[0]) // before the seal: the first replica ever gives a master a new replid
	require.NoError(t, a.Init(t.Context()))
	require.Eventually(t, func() bool { // the copy has the seal…
		return two.Exists(context.Background(), locktest.NodesOf(a).Deployment.SealKey).Val() == 1
	}, 5*time.Second, time.Millisecond)
	alone(t, two)
	warm, err := b.TryAcquire(t.Context(), "other")
	require.NoError(t, err)
	require.NoError(t, warm.Release(t.Context()))
	lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	locktest.MakeReplica(t, one, servers[1]) // …and lacks the lock
	alone(t, one)
	require.NoError(t, lease.Err(), "the machine was too slow for this TTL")
	stolen, err := b.TryAcquire(t.Context(), "x")
	if err == nil {
		require.NoError(t, lease.Err(), "two holders at once")
		require.NoError(t, stolen.Release(t.Context()))
	}
	return err
}

func alone(t *testing.T, c *redis.Client) {
	t.Helper()
	require.NoError(t, c.ReplicaOf(t.Context(), "NO", "ONE").Err())
}

func TestReplicaOfALaggingCopyAndBack(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	err := lagging(t)
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}
