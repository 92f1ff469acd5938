package redsync_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
)

// test/interop plays the plain key on real servers, beside go-redsync. These tests are about time.

// overStalledCluster returns a Redsync on a Cluster of three masters, whose first has the plain key of "lock:job". That
// master takes stall for each request for the key.
func overStalledCluster(t *testing.T, stall *atomic.Int64) *redsync.Redsync {
	t.Helper()
	f := locktest.NewFakeCluster(3, 3)
	f.Before = func(calls []backend.Call) {
		if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Key == "lock:job" }) {
			select {
			case <-time.After(time.Duration(stall.Load()) + 1):
			case <-t.Context().Done():
			}
		}
	}

	l := locktest.OverFake(t, f.Votes(3, 0, 1, 2), redlock.WithMaxTTL(10*time.Second), redlock.WithNodeTimeout(5*time.Second), locktest.NoLog)
	require.NoError(t, l.InitForce(t.Context()))
	return redsync.Over(l)
}

func timeOf(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began).Round(time.Millisecond)
}

func TestPlainKey_AMasterThatHangsCostsOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Int64
		m := overStalledCluster(t, &stall).NewMutex("job")
		lock := func() { require.NoError(t, m.Lock()) }
		unlock := func() {
			_, err := m.Unlock()
			require.NoError(t, err)
		}

		stall.Store(int64(3 * time.Second))
		require.Equal(t, 2*time.Second, timeOf(lock), "a quarter of the expiry")
		stall.Store(0)
		require.Equal(t, 100*time.Millisecond, timeOf(unlock))

		// Once it has answered, a master that is only slow is waited for again.
		time.Sleep(2 * time.Second)
		stall.Store(int64(time.Second))
		require.Equal(t, time.Second, timeOf(lock))
	})
}

func TestPlainKey_ACancelledLockIsNotGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Int64
		rs := overStalledCluster(t, &stall)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()

		stall.Store(int64(time.Second))
		took := timeOf(func() { require.ErrorIs(t, rs.NewMutex("job").LockContext(ctx), redsync.ErrFailed) })
		require.Equal(t, 250*time.Millisecond, took, "a brief wait each for the write and its undoing")

		stall.Store(0)
		time.Sleep(3 * time.Second)
		require.NoError(t, rs.NewMutex("job").TryLock())
	})
}

func TestPlainKey_AnUnlockThatFindsAnotherHolderEndsUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		l := locktest.OverFake(t, f.Votes(3, 0, 1, 2), redlock.WithMaxTTL(10*time.Second), locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		m := redsync.Over(l).NewMutex("job")
		require.NoError(t, m.Lock())

		f.Mems[0].Put("lock:job", "foreign", time.Minute)
		_, err := m.Unlock()

		require.ErrorIs(t, err, redsync.ErrLockAlreadyExpired)
		require.False(t, m.Until().After(time.Now()))
	})
}
