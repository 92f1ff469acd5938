package scenarios

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// A server that deletes keys under pressure, those of locks first, gives a name to nobody
// else, and votes again when the pressure is over.
func TestAServerUnderPressureForgetsNoLease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := realServers(t, "--maxmemory", "4mb", "--maxmemory-policy", "volatile-ttl")[:1]
	short := []redlock.Option{redlock.WithMaxTTL(2 * time.Second), redlock.WithTTL(2 * time.Second)}
	a, b := overReal(t, servers, short...), overReal(t, servers, short...)
	require.NoError(t, a.Init(t.Context()))
	require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	admin, ballast := servers[0].admin, strings.Repeat("x", 10_000)
	for i := 0; ; i++ { // until it was evicted, and had not ended by itself
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		for admin.Exists(t.Context(), "lock:x").Val() == 1 {
			i++
			require.NoError(t, admin.Set(t.Context(), fmt.Sprint("ballast", i), ballast, time.Hour).Err())
		}
		if lease.Err() == nil {
			_, err = b.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			break
		}
	}
	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	lease, err := b.Acquire(t.Context(), "x", redlock.WithWait(20*time.Second))
	require.NoError(t, err, "locking goes on")
	require.NoError(t, lease.Release(t.Context()))
}

// A node that evicted nothing does not say so, whatever else is wrong with its seal.
func TestANodeThatEvictedNothingDoesNotSaySo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seal = "redlock:seal:lock:"
		nodes := redlocktest.NewNodes(3)
		locker := func(version int) *redlock.Locker { return nodes.NewLocker(t, redlock.WithListVersion(version)) }
		require.NoError(t, locker(0).Init(t.Context()))
		old, _, _ := nodes.At(2).Get(seal)
		require.NoError(t, locker(1).Reconfigure(t.Context(), nodes.Nodes()))
		l := locker(1)
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		nodes.At(2).Put(seal, old, 0) // of the list before
		nodes.At(0).Kill()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NotContains(t, err.Error(), "evicted keys")
	})
}

func TestANodeAbstainsAfterAnEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(1)
		nodes.At(0).SetMaxMemory(1<<20, "volatile-lru")
		a, b := nodes.NewLocker(t), nodes.NewLocker(t)
		require.NoError(t, a.Init(t.Context()))
		for round := range 3 { // each eviction is one more
			lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
			require.NoError(t, err, "round %d", round)
			nodes.At(0).Evict("lock:x")
			require.Contains(t, fmt.Sprint(nodes.NewLocker(t).Check(t.Context())), "it evicted keys, and locks may be among them")
			_, err = b.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			require.ErrorContains(t, err, "it evicted keys")
			_, err = nodes.NewLocker(t).TryAcquire(t.Context(), "y")
			require.ErrorContains(t, err, "it evicted keys", "who was not there hears of it, too")
			_, err = b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.Error(t, lease.Err(), "it had ended by then")
			nodes.At(0).Delete("lock:x")
		}
		// With a policy that evicts nothing any more the seal stands.
		nodes.At(0).SetMaxMemory(1<<20, "noeviction")
		_, err := nodes.NewLocker(t).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
	})
}
