package lock_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// later releases a lease after d, and says when it did.
func later(t *testing.T, lease *redlock.Lease, d time.Duration) {
	time.AfterFunc(d, func() { require.NoError(t, lease.Release(context.Background())) })
}

func TestWake_ReleaseWakesAWaiterInAnotherProcess(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		for range 20 {
			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			start := time.Now()
			later(t, held, 4321*time.Millisecond)
			got, err := b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.Less(t, time.Since(start), 4321*time.Millisecond+5*time.Millisecond, "it was not woken")
			require.NoError(t, got.Release(t.Context()))
		}
	})
}

// A waiter moves to the next node of the ranking when the one where it is
// registered goes, and is woken there.
func TestWake_MovesWhenTheDesignatedNodeDies(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(100 * time.Millisecond)
		first := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, first, 0)
		mems[first].Kill()
		time.Sleep(100 * time.Millisecond)
		second := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, second, 0)
		require.NotEqual(t, first, second)
		start := time.Now()
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, <-done)
		require.Less(t, time.Since(start), 10*time.Millisecond)
	})
}

// A release that has been at the designated node wakes nobody who registers there
// later: while it is on its way to the others, whoever finds the name held there must
// not rely on being woken.
func TestWake_DoesNotWaitForAReleaseThatPassed(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		there := locktest.SubscriptionsOf(b).Designated("x", "")
		mems[there].Delete("lock:x")
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(5 * time.Millisecond)
		for i, n := range mems {
			if i != there {
				n.Delete("lock:x")
			}
		}
		start := time.Now()
		require.NoError(t, <-done)
		require.Less(t, time.Since(start), 510*time.Millisecond, "it waited for the poll")
		require.Error(t, held.Release(t.Context()))
	})
}

// The connection that wakes exists only while somebody waits, and a little longer.
func TestWake_EarsCloseWhenNobodyWaits(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		open := func() (n int) {
			for i := range locktest.NodesOf(b).Voters {
				if locktest.SubscriptionsOf(b).Hears(i) {
					n++
				}
			}
			return n
		}
		require.Zero(t, open())
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(20 * time.Second)
		require.Equal(t, 1, open())
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, <-done)
		time.Sleep(3 * waiters.Linger)
		require.Zero(t, open())
	})
}

// Two processes take a name again and again. The node that wakes who waits may be the
// last to answer the release: who released has the name again by then, and leaves it to
// the other after that.
func TestWhoIsWokenHasATurn(t *testing.T) {
	for slow := range 3 {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			mems[slow].Delay(5 * time.Millisecond)
			require.NoError(t, locktest.OverMem(t, mems).Init(t.Context()))
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			var turns [2]int
			var wg sync.WaitGroup
			for i := range turns {
				l := locktest.OverMem(t, mems)
				wg.Go(func() {
					for ctx.Err() == nil {
						_ = l.Do(ctx, "x", func(context.Context) error {
							turns[i]++
							time.Sleep(100 * time.Millisecond)
							return nil
						})
					}
				})
			}
			wg.Wait()
			require.Greater(t, min(turns[0], turns[1]), (turns[0]+turns[1])/4, "%v", turns)
		})
	}
}
