package lock_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestHandOver_PassesInOrderWithoutANode(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ctx := held.Context()
		var mu sync.Mutex
		var order []int
		var wg sync.WaitGroup
		for i := range protocol.MaxHandOvers {
			wg.Go(func() {
				lease, err := a.Acquire(t.Context(), "x")
				require.NoError(t, err)
				require.Error(t, ctx.Err())
				require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				require.NoError(t, lease.Release(t.Context()))
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
			})
			synctest.Wait()
		}
		before := mems[0].Commands()
		require.NoError(t, held.Release(t.Context()))
		wg.Wait()
		require.True(t, slices.IsSorted(order), "%v", order)
		require.LessOrEqual(t, mems[0].Commands()-before, 3, "one real release, at the end")
		synctest.Wait()
		_, _, stands := mems[0].Get("lock:x")
		require.False(t, stands)
	})
}

func TestHandOver_PassesInOrderAmongHundreds_OnRedis(t *testing.T) {
	testmain.Long(t)
	const nodes, waiters = 3, 300
	_, a, _ := realPair(t, nodes)
	held, err := a.Acquire(t.Context(), "x")
	require.NoError(t, err)
	before := runtime.NumGoroutine()
	var mu sync.Mutex
	var order []int
	var times []time.Time
	var wg sync.WaitGroup
	for i := range waiters {
		wg.Go(func() {
			lease, err := a.Acquire(t.Context(), "x")
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			order, times = append(order, i), append(times, time.Now())
			mu.Unlock()
			if err := lease.Release(t.Context()); err != nil {
				t.Error(err)
			}
		})
		require.Eventually(t, func() bool {
			_, in := locktest.LinesOf(a).Entries("x")
			return in == i+1
		}, 10*time.Second, 50*time.Microsecond)
	}
	// The first poll opens a subscription at each node. A poll's own goroutines end, and one more runs this condition.
	require.Eventually(t, func() bool { return runtime.NumGoroutine()-before <= waiters+nodes+1 }, 10*time.Second, time.Millisecond,
		"the waiters' own, and one for each node")
	require.NoError(t, held.Release(t.Context()))
	wg.Wait()
	require.True(t, slices.IsSorted(order), "%v", order)
	var gaps []time.Duration
	for i := 1; i < len(times); i++ {
		gaps = append(gaps, times[i].Sub(times[i-1]))
	}
	slices.Sort(gaps)
	t.Logf("gap p50 %v p90 %v p99 %v", gaps[len(gaps)/2], gaps[len(gaps)*9/10], gaps[len(gaps)*99/100])
}

// A hand-over depends on what is asked of the nodes, and on no other option.
func TestHandOver_NeedsTheSameLeaseOptions(t *testing.T) {
	for name, c := range map[string]struct {
		option     redlock.LockOption
		handedOver bool
	}{
		"the default TTL, spelt out": {redlock.WithTTL(locktest.DefaultTTL), true},
		"reentry":                    {redlock.WithReentry(), true},
		"backoff":                    {redlock.WithBackoff(redlock.FullJitter(time.Millisecond, time.Second)), true},
		"min hold":                   {redlock.WithMinHold(time.Millisecond), true},
		"TTL":                        {redlock.WithTTL(time.Second), false},
		"label":                      {redlock.WithLabel("other"), false},
		"renewal":                    {redlock.WithoutRenewal(), false},
		"fencing":                    {redlock.WithFencing(), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := locktest.OverMem(t, locktest.MemNodes(3))
				require.NoError(t, l.Init(t.Context()))
				first, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)
				second := locktest.NextHolder(t, l, first, func() {}, c.option)
				require.Equal(t, c.handedOver, first.Token() == second.Token())
			})
		})
	}
}

// A lease passes on only to who asked for just that.
func TestHandOver_OnlyToWhoWantsTheSame(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{
		"TTL":     {redlock.WithTTL(5 * time.Second)},
		"label":   {redlock.WithLabel("other")},
		"renewal": {redlock.WithoutRenewal()},
		"same":    {redlock.WithMaxHold(time.Hour), redlock.WithMinHold(time.Millisecond)},
	} {
		locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) {
			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			got := make(chan *redlock.Lease)
			go func() {
				lease, err := a.Acquire(context.Background(), "x", opts...)
				assert.NoError(t, err)
				got <- lease
			}()
			synctest.Wait()
			until := held.Until()
			require.NoError(t, held.Release(t.Context()))
			lease := <-got
			require.Equal(t, name == "same", held.Token() == lease.Token(), name)
			require.Equal(t, until, held.Until(), "it stays what it was")
			time.Sleep(2 * time.Millisecond)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// Whoever is handed a lease does not wait for the hook of the one who gave it.
func TestHandOver_DoesNotWaitForTheReleasedHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithHooks(redlock.Hooks{Released: func(context.Context, redlock.ReleaseEvent) {
			if told.Add(1) == 1 {
				time.Sleep(time.Minute)
			}
		}}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		go func() {
			time.Sleep(time.Millisecond)
			_ = lease.Release(context.Background())
		}()
		start := time.Now()
		heir, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, lease.Token(), heir.Token())
		require.Less(t, time.Since(start), 100*time.Millisecond)
		require.NoError(t, heir.Release(t.Context()))
		time.Sleep(time.Minute)
	})
}

// The max hold of who is handed a lease counts from then on.
func TestHandOver_RestartsTheMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3))
		require.NoError(t, l.Init(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Second)
		heir := locktest.NextHolder(t, l, first, func() {}, redlock.WithMaxHold(100*time.Millisecond))
		start := time.Now()
		<-heir.Context().Done()
		require.Equal(t, 100*time.Millisecond, time.Since(start))
		lost, ok := errors.AsType[*redlock.LostError](context.Cause(heir.Context()))
		require.True(t, ok)
		require.Equal(t, redlock.LostMaxHold, lost.Reason)
	})
}

// A broken lease that was handed on all the same ends soon after.
func TestHandOver_OfABrokenLeaseEndsSoon(t *testing.T) {
	_ = locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		first, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		heir := locktest.NextHolder(t, a, first, func() { require.NoError(t, b.Break(t.Context(), "x", first.Token())) })
		require.Equal(t, first.Token(), heir.Token(), "nobody has looked at the nodes since")
		time.Sleep(3 * locktest.DefaultTTL / 100)
		require.ErrorIs(t, heir.Err(), redlock.ErrLost)
		return ""
	})
}

// A caller whose context ends in the moment in which it is handed the lease leaks
// nothing: the next gets it, or it is freed.
func TestHandOver_LeaksNothingToACallerThatGivesUp(t *testing.T) {
	for round := range 200 {
		locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			ctx, cancel := context.WithCancel(t.Context())
			quits := locktest.WaitInBackground(ctx, a, "x")
			synctest.Wait()
			var next <-chan error
			if round%2 == 0 {
				next = locktest.WaitInBackground(t.Context(), a, "x")
				synctest.Wait()
			}
			go cancel()
			require.NoError(t, held.Release(t.Context()))
			if err := <-quits; err != nil {
				require.ErrorIs(t, err, context.Canceled)
			}
			if next != nil {
				require.NoError(t, <-next)
			}
			time.Sleep(10 * time.Millisecond)
			for _, n := range mems {
				_, _, stands := n.Get("lock:x")
				require.False(t, stands, "the lease leaked")
			}
			lease, err := b.TryAcquire(t.Context(), "x")
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// While the process holds a lock itself, its waiters do not try for it. Only a long wait is shown on the nodes.
func TestAcquire_DoesNotContendWithItsOwnProcess(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x", redlock.WithTTL(10*time.Second), redlock.WithoutRenewal())
		require.NoError(t, err)
		before := mems[0].Commands()
		_, err = a.Acquire(t.Context(), "x", redlock.WithWait(500*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, before, mems[0].Commands())
		_, err = a.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.LessOrEqual(t, mems[0].Commands()-before, 10, "a poll every 667 ms, and the entry's removal")
		require.NoError(t, held.Release(t.Context()))
	})
}

// What is left of a lease that is handed over late is filled up first.
func TestHandOver_ExtendsAShortLease(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		got := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(context.Background(), "x", redlock.WithoutRenewal())
			got <- lease
		}()
		time.Sleep(6 * time.Second)
		require.NoError(t, held.Release(t.Context()))
		lease := <-got
		require.Equal(t, held.Token(), lease.Token())
		require.Greater(t, time.Until(lease.Until()), 9*time.Second)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// An old handle may be in the middle of anything while the lease passes on: its Extend
// either counts for the lease that it had, or is told that it was released.
func TestHandOver_EndsAnExtendWithErrReleased(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) {
		held, err := a.Acquire(t.Context(), "x", redlock.WithMinHold(0))
		require.NoError(t, err)
		var wg sync.WaitGroup
		wg.Go(func() {
			lease, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
		})
		synctest.Wait()
		wg.Go(func() {
			for {
				if err := held.Extend(t.Context(), time.Second); err != nil {
					require.ErrorIs(t, err, redlock.ErrReleased)
					return
				}
			}
		})
		require.NoError(t, held.Release(t.Context()))
		wg.Wait()
	})
}
