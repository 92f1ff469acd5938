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
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// storyGatedPolls: somebody's key stands on the designated node alone, so the name
// is free.
func storyGatedPolls(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		d := locktest.SubscriptionsOf(a).Designated("x", "")
		mems[d].Put("lock:x", "stranger", 0)
		lease, err := a.TryAcquire(t.Context(), "x")
		if err != nil {
			sin = "a stale key on the designated node made a free name look held"
			return
		}
		require.NoError(t, lease.Release(t.Context()))
		lease, err = b.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
		require.NoError(t, err)
		// The poll asks all, too: the release wakes nobody, for it is no release.
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		done := locktest.WaitInBackground(ctx, a, "x")
		time.Sleep(500 * time.Millisecond)
		for i, n := range mems {
			if i != d {
				n.Delete("lock:x")
			}
		}
		_ = lease.Release(t.Context()) // its keys are gone, so it is reported as lost
		if <-done != nil {
			sin = "a stale key on the designated node made a free name look held"
		}
	})
	return sin
}

// storyOldHandle: who has handed its lease over releases once more.
func storyOldHandle(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		old, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		got := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(context.Background(), "x")
			got <- lease
		}()
		synctest.Wait()
		require.NoError(t, old.Release(t.Context()))
		lease := <-got
		require.Equal(t, old.Token(), lease.Token(), "it was handed over")
		err = old.Release(t.Context())
		synctest.Wait()
		for _, n := range mems {
			if token, _, _ := n.Get("lock:x"); token != lease.Token() {
				sin = "a late Release of the old handle freed the lock"
				return
			}
		}
		require.ErrorIs(t, err, redlock.ErrReleased)
		require.ErrorIs(t, old.Extend(t.Context(), time.Second), redlock.ErrReleased)
		require.ErrorIs(t, old.Err(), redlock.ErrReleased)
		require.NoError(t, lease.Release(t.Context()))
	})
	return sin
}

// storyUndoWakes: a failed attempt, which a minority granted, is undone while
// somebody waits there.
func storyUndoWakes(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		done := locktest.WaitInBackground(ctx, b, "x")
		time.Sleep(100 * time.Millisecond)
		before := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, before, 0)
		mems[before].Delete("lock:x")
		c := locktest.OverMem(t, mems)
		_, err = c.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(700 * time.Microsecond)
		if locktest.RegisteredAt(b, "x") != before {
			sin = "the undoing of an attempt woke a waiter"
		}
		cancel()
		<-done
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, c.Close())
	})
	return sin
}

// storyNoPassOn: a wake-up reaches a process whose caller has just given up, while
// another process waits.
func storyNoPassOn(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(100 * time.Millisecond)
		node := locktest.RegisteredAt(b, "x")
		require.GreaterOrEqual(t, node, 0)
		for _, n := range mems {
			n.Delete("lock:x") // as the release did that woke the one who gave up
		}
		start := time.Now()
		c := locktest.OverMem(t, mems)
		require.NoError(t, c.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		locktest.LinesOf(c).Heard("x", node, false)
		require.NoError(t, <-done)
		if took := time.Since(start); took > 20*time.Millisecond {
			sin = fmt.Sprintf("the next waiter slept %v beside a free name", took)
		}
		_ = held.Release(t.Context())
		require.NoError(t, c.Close())
	})
	return sin
}

// storyNoPoll: the name is free, and the wake-up that should tell is lost.
func storyNoPoll(t *testing.T) (sin string) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		_, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		done := locktest.WaitInBackground(ctx, b, "x")
		time.Sleep(500 * time.Millisecond)
		require.GreaterOrEqual(t, locktest.RegisteredAt(b, "x"), 0)
		for _, n := range mems {
			n.Delete("lock:x")
		}
		if <-done != nil {
			sin = "a waiter whose wake-up was lost slept beside a free name"
		}
	})
	return sin
}

// storyStaleGift: the process stood still between the hand-over and its other end.
func storyStaleGift(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		clock := &suspendingClock{SuspendedClock: locktest.SuspendedClock{Start: time.Now()}}
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithClock(clock))
		require.NoError(t, l.Init(t.Context()))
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
			sin = "a lease that had ended was handed over as new"
		}
	})
	return sin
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

// storyNoGap: a process that has woken another one asks again at once.
func storyNoGap(*testing.T) string {
	front := waiters.NewFront()
	front.Freed(true)
	if front.Next(&waiters.Situation{Designated: -1}).Wait != waiters.StandBack {
		return "the process did not leave the lock to the one that it woke"
	}
	return ""
}

// storyWokenInVain: one woken caller loses all its tries, and another gives up before its first.
func storyWokenInVain(*testing.T) string {
	loses, quits := waiters.NewFront(), waiters.NewFront()
	loses.Woken(0, false)
	quits.Woken(0, false)
	now, passed := &waiters.Situation{Designated: -1}, false
	for loses.Next(now); loses.Working; loses.Next(now) {
		passed = loses.Lost(now)
		loses.Slept()
	}
	if _, to := quits.Over(); !passed || to != 0 {
		return "a wake-up was not passed on"
	}
	return ""
}

// storyNoStandBack: eight callers of one process keep a name busy, and one of
// another wants it.
func storyNoStandBack(t *testing.T) (sin string) {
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
			sin = fmt.Sprintf("a caller in another process starved for %v", longest)
		}
	})
	return sin
}
