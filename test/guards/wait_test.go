package guards_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// scenarioOldHandle: who has handed its lease over releases once more.
func scenarioOldHandle(t *testing.T) (violation string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		old, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)

		// A second caller of the same Locker waits, and takes over the lease with its token.
		got := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(context.Background(), "x")
			got <- lease
		}()
		synctest.Wait()
		require.NoError(t, old.Release(t.Context()))
		lease := <-got
		require.Equal(t, old.Token(), lease.Token(), "it was handed over")

		// The keys still have the old handle's token, but belong to the new holder.
		err = old.Release(t.Context())
		synctest.Wait()
		for _, n := range mems {
			if token, _, _ := n.Get("lock:x"); token != lease.Token() {
				violation = "a late Release of the old handle freed the lock"
				return
			}
		}

		require.ErrorIs(t, err, redlock.ErrReleased)
		require.ErrorIs(t, old.Extend(t.Context(), time.Second), redlock.ErrReleased)
		require.ErrorIs(t, old.Err(), redlock.ErrReleased)
		require.NoError(t, lease.Release(t.Context()))
	})
	return violation
}

// scenarioStaleGift: the process stood still between the hand-over and its other end.
func scenarioStaleGift(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		clock := &suspendingClock{SuspendedClock: locktest.SuspendedClock{Start: time.Now()}}
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithClock(clock))
		require.NoError(t, l.InitForce(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)

		var second *redlock.Lease
		var waiter sync.WaitGroup
		waiter.Go(func() { second, err = l.Acquire(t.Context(), "x") })
		synctest.Wait()

		clock.afterNextReading.Store(int64(time.Minute))
		require.NoError(t, first.Release(t.Context()))
		waiter.Wait()
		require.NoError(t, err)

		if second.Token() == first.Token() {
			violation = "a lease that had ended was handed over as new"
		}
	})
	return violation
}

// suspendingClock is that of a machine which is suspended right after a reading.
type suspendingClock struct {
	locktest.SuspendedClock
	afterNextReading atomic.Int64 // for how long
}

func (c *suspendingClock) Instant() (mono, boot, wall time.Duration) {
	defer c.Suspended.Add(c.afterNextReading.Swap(0))
	return c.SuspendedClock.Instant()
}

// scenarioNoStandBack: eight callers of one process keep a name busy, and one of
// another wants it.
func scenarioNoStandBack(t *testing.T) (violation string) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if lease, err := a.Acquire(ctx, "x"); err == nil {
						time.Sleep(time.Millisecond)
						_ = lease.Release(ctx)
					}
				}
			})
		}
		time.Sleep(100 * time.Millisecond)

		// The other process acquires the lock again and again, and records each wait.
		var waited []time.Duration
		for ctx.Err() == nil {
			start := time.Now()
			lease, err := b.Acquire(ctx, "x")
			if waited = append(waited, time.Since(start)); err == nil {
				require.NoError(t, lease.Release(ctx))
			}
		}
		wg.Wait()

		slices.Sort(waited)
		if longest := waited[len(waited)-1]; longest > 250*time.Millisecond {
			violation = fmt.Sprintf("a caller in another process starved for %v", longest)
		}
	})
	return violation
}

// scenarioSeenToken: an operator reads the token of a slow holder, which finishes before the Break.
func scenarioSeenToken(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, operator *redlock.Locker) string {
		slow, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		next := locktest.NextHolder(t, a, slow, func() { time.Sleep(2 * time.Second) })

		err = operator.Break(t.Context(), "x", slow.Token())
		if err == nil {
			return "Break took the lock from a later holder"
		}
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, next.Release(t.Context()))
		return ""
	})
}
