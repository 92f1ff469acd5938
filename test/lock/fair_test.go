package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// wants acquires x in a goroutine of its own; nil is an error.
func wants(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) <-chan *redlock.Lease {
	t.Helper()
	got := make(chan *redlock.Lease, 1)
	go func() {
		lease, err := l.Acquire(t.Context(), "x", opts...)
		if err != nil {
			t.Error(err)
		}
		got <- lease
	}()
	return got
}

func upTo(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

// leftOf is what stands on the nodes of x, but for what outlives a lease.
func leftOf(mems []*memnode.Node) (keys []string) {
	for i, n := range mems {
		for _, key := range n.Keys() {
			if strings.HasSuffix(key, "lock:x") && !strings.HasPrefix(key, backend.QueueCounterPrefix) && !strings.HasPrefix(key, backend.FencePrefix) {
				keys = append(keys, fmt.Sprint(i, " ", key))
			}
		}
	}
	return keys
}

func TestFair_InTheOrderOfTheQueue(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		locktest.FairWorld(t, nodes, 4, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
			held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
			require.NoError(t, err)
			q := locktest.NewFairTurns(t)
			const callers = 24
			for i := range callers {
				q.Queue(t.Context(), all[i%4], i)
			}
			s, err := all[1].Inspect(t.Context(), "x")
			require.NoError(t, err)
			require.Len(t, s.Queue, callers)
			require.Len(t, s.Waiting, len(all))
			for _, process := range s.Waiting {
				require.Equal(t, callers/len(all), process.Callers)
			}
			for i, who := range s.Queue[:len(all)] { // a process shows the label of its first caller
				require.True(t, strings.HasSuffix(who, fmt.Sprint(" caller ", i)), "%s at %d", who, i)
			}
			start := time.Now()
			require.NoError(t, held.Release(t.Context()))
			require.Equal(t, upTo(callers), q.Took(callers))
			require.Less(t, time.Since(start), callers*20*time.Millisecond, "each was woken")
			time.Sleep(time.Second)
			require.Empty(t, leftOf(mems))
			for _, n := range mems {
				for _, key := range n.Keys() {
					if _, ttl, ok := n.Get(key); ok && strings.HasPrefix(key, backend.QueueCounterPrefix) {
						require.Greater(t, ttl, time.Duration(0), key)
					}
				}
			}
		})
	}
}

// A release keeps the name for the first of the queue, also a plain caller's, and a
// wait that ends passes it on.
func TestFair_NobodyGetsInBetween(t *testing.T) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x")
		require.NoError(t, err)
		locktest.EnqueueDeadWaiter(t, all[1], "silent.1", 1)
		q := locktest.NewFairTurns(t)
		q.Queue(t.Context(), all[1], 1)
		require.NoError(t, held.Release(t.Context()))
		s, err := all[2].Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.False(t, s.Held, "it is nobody's yet: %+v", s)
		require.Empty(t, s.Token)
		require.Len(t, s.Queue, 2)
		for _, n := range s.Nodes {
			require.Equal(t, "silent.1", n.Reserved)
			require.Empty(t, n.Token)
		}
		_, err = all[2].TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = all[0].TryAcquire(t.Context(), "x", redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Empty(t, q.Order)
		_, err = locktest.NodesOf(all[0]).Ask(t.Context(), nil, func(int) backend.Call {
			return backend.Call{
				Op: backend.Leave, Key: "lock:x", WakeKey: backend.WakePrefix + "lock:x",
				Queue: backend.Queue{QueueKey: backend.QueuePrefix + "lock:x", EndsKey: backend.EndsPrefix + "lock:x", Who: backend.ChannelPrefix + "silent.1"},
			}
		})
		require.NoError(t, err)
		require.Equal(t, []int{1}, q.Took(1))
		time.Sleep(time.Second)
		require.Empty(t, leftOf(mems))
	})
}

// What ends a wait leaves no entry behind.
func TestFair_GivesUp(t *testing.T) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		start := time.Now()
		_, err = all[1].Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithWait(300*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		q, ok := errors.AsType[*redlock.QuorumError](err)
		require.True(t, ok)
		require.Greater(t, q.RetryAfter, 5*time.Second, "what is left of the holder's lease")
		require.InDelta(t, 300, time.Since(start).Milliseconds(), 50)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // several refreshes
		defer cancel()
		_, err = all[1].Acquire(ctx, "x", redlock.WithFair())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = all[1].TryAcquire(t.Context(), "x", redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(100 * time.Millisecond)
		for _, key := range leftOf(mems) {
			require.NotContains(t, key, "redlock:", "an entry was left")
		}
		require.NoError(t, held.Release(t.Context()))
		_, err = all[1].TryAcquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		closed := make(chan error)
		go func() { time.Sleep(time.Second); closed <- all[0].Close() }()
		_, err = all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.NoError(t, <-closed)
	})
}

// Waiters that died hold the others up for one lease, however many they are.
func TestFair_TheDeadCostOneLease(t *testing.T) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		for i := range 10 {
			locktest.EnqueueDeadWaiter(t, all[0], fmt.Sprint("dead.", i), int64(1+i))
		}
		died := time.Now()
		q.Queue(t.Context(), all[1], 0)
		require.NoError(t, held.Release(t.Context()))
		require.Equal(t, []int{0}, q.Took(1))
		require.Less(t, time.Since(died), waiters.EntryLife+40*time.Millisecond)
		require.Greater(t, time.Since(died), waiters.EntryLife-50*time.Millisecond)
	})
}

func TestFair_AFullQueue(t *testing.T) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		locktest.SetQueueCapacity(all[1], 2)
		q.Queue(t.Context(), all[1], 0)
		q.Queue(t.Context(), all[1], 1)
		start := time.Now()
		_, err = all[1].Acquire(t.Context(), "x", redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrQueueFull)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, `the queue for "x" is full (2 places`)
		require.Less(t, time.Since(start), 50*time.Millisecond)
		require.NoError(t, held.Release(t.Context()))
		require.Equal(t, upTo(2), q.Took(2))
	})
}

func TestFair_WithTheOtherOptions(t *testing.T) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		l := all[0]
		_, err := l.AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "is not for AcquireAll with several names")
		one, err := l.AcquireAll(t.Context(), []string{"x"}, redlock.WithFair(), redlock.WithFencing())
		require.NoError(t, err)
		inner, err := l.Acquire(one.Context(), "x", redlock.WithFair(), redlock.WithReentry())
		require.NoError(t, err, "a nested lease does not queue")
		require.NoError(t, inner.Release(t.Context()))

		fences := make(chan redlock.Fence, 10)
		for i := range 4 {
			go func() {
				_ = all[i%2].Do(context.Background(), "x", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					fences <- lease.Fence()
					return nil
				}, redlock.WithFair(), redlock.WithFencing(), redlock.WithLabel("a label"))
			}()
			time.Sleep(20 * time.Millisecond)
		}
		last := one.Fence()
		require.NoError(t, one.Release(t.Context()))
		for range 4 {
			fence := <-fences
			require.Greater(t, fence, last)
			last = fence
		}
		time.Sleep(100 * time.Millisecond)
		require.Empty(t, leftOf(mems))
		require.False(t, locktest.IsQueued(l, "x"))
	})
}

// Break ends a fair lease, the queue stays, and the first of it is next.
func TestFair_Break(t *testing.T) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		q.Queue(t.Context(), all[1], 0)
		q.Queue(t.Context(), all[2], 1)
		require.NoError(t, all[2].Break(t.Context(), "x", held.Token()))
		require.Equal(t, upTo(2), q.Took(2))
		require.ErrorIs(t, held.Release(t.Context()), redlock.ErrLost)
	})
}

// TestFairAReleaseMeetsWhoEnters: a release that comes to one node before, and to the
// others after, the entry of the only waiter tells it nothing where it listens. It is
// not left to its poll.
func TestFairAReleaseMeetsWhoEnters(t *testing.T) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		require.NoError(t, all[1].Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithFair()))
		for range testmain.Share(t, 1000) {
			held, err := all[0].Acquire(t.Context(), "x")
			require.NoError(t, err)
			began := time.Now()
			got := wants(t, all[1], redlock.WithFair())
			time.Sleep(time.Millisecond) // the first round is answered, and the entry made, just now
			require.NoError(t, held.Release(t.Context()))
			lease := <-got
			require.Less(t, time.Since(began), waiters.PollEvery/2)
			require.NoError(t, lease.Release(t.Context()))
			time.Sleep(time.Second)
		}
	})
}

// realFair lets callers of all lockers queue for x one after another, and tells in
// which order they had it, and when. The next one comes when the last one stands on
// a majority; trouble may happen before it does.
func realFair(t *testing.T, all []*redlock.Locker, callers int, trouble func(i int), opts ...redlock.LockOption) (order []int, times []time.Time) {
	t.Helper()
	held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
	require.NoError(t, err)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range callers {
		trouble(i)
		wg.Go(func() {
			lease, err := all[i%len(all)].Acquire(t.Context(), "x", append(opts, redlock.WithFair())...)
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			order, times = append(order, i), append(times, time.Now())
			mu.Unlock()
			if err := lease.Release(context.Background()); err != nil {
				t.Error(err)
			}
		})
		require.Eventually(t, func() bool {
			joined, waiting := locktest.LinesOf(all[i%len(all)]).Entries("x")
			return len(joined) == 1 && waiting == i/len(all)+1
		}, 20*time.Second, time.Millisecond, "caller %d", i)
	}
	require.NoError(t, held.Release(context.Background()))
	wg.Wait()
	return order, times
}

func realLockers(t *testing.T, nodes, n int) (servers []*redisproc.Server, all []*redlock.Locker) {
	t.Helper()
	servers = redistest.Start(t, nodes, redisproc.Options{})
	for range n {
		all = append(all, locktest.OverServers(t, servers, redlock.WithNodeTimeout(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler))))
	}
	require.NoError(t, all[0].Init(t.Context()))
	return servers, all
}

func TestRealFair_InTheOrderOfTheQueue(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	_, all := realLockers(t, 3, 4)
	order, times := realFair(t, all, 40, func(int) {}, redlock.WithFencing(), redlock.WithLabel("a label"))
	require.Equal(t, upTo(40), order)
	var gaps []time.Duration
	for i := range times[1:] {
		gaps = append(gaps, times[i+1].Sub(times[i]))
	}
	slices.Sort(gaps)
	t.Logf("from grant to grant: p50 %v p90 %v most %v", gaps[len(gaps)/2], gaps[len(gaps)*9/10], gaps[len(gaps)-1])
	require.Less(t, gaps[len(gaps)/2], waiters.PollEvery/2, "that is no wake-up, but the poll")
}

func TestRealFair_OnACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	var all []*redlock.Locker
	for range 3 {
		all = append(all, locktest.OverCluster(t, c, 3, redlock.WithNodeTimeout(time.Second)))
	}
	require.NoError(t, all[0].Init(t.Context()))
	order, _ := realFair(t, all, 12, func(int) {}, redlock.WithFencing())
	require.Equal(t, upTo(12), order)
}

// A minority is paused, and then killed, while they come.
func TestRealFair_AMinorityFails(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers, all := realLockers(t, 3, 4)
	order, _ := realFair(t, all, 16, func(i int) {
		switch i {
		case 4:
			servers[0].Stop()
		case 8:
			servers[0].Cont()
		case 12:
			servers[0].Kill()
		}
	})
	require.Equal(t, upTo(16), order, fmt.Sprint(order))
}

// What the order costs: from a release to who waits in another process, with and
// without a queue, in turns.
func TestRealFair_HandOverCost(t *testing.T) {
	testmain.Long(t)
	_, a, b := realPair(t, 3)
	var plain, fair []time.Duration
	for range 50 {
		plain = append(plain, pass(t, a, b, func() {}))
		fair = append(fair, passFair(t, a, b))
		a, b = b, a
	}
	slices.Sort(plain)
	slices.Sort(fair)
	t.Logf("plain p50 %v p90 %v, fair p50 %v p90 %v: %.2f", plain[25], plain[45], fair[25], fair[45], float64(fair[25])/float64(plain[25]))
	require.Less(t, fair[25], waiters.PollEvery/2, "that is no wake-up, but the poll")
}

// passFair is pass with a queue.
func passFair(t *testing.T, a, b *redlock.Locker) time.Duration {
	t.Helper()
	held, err := a.Acquire(t.Context(), "x", redlock.WithFair())
	require.NoError(t, err)
	var got time.Time
	done := make(chan *redlock.Lease)
	go func() {
		lease, err := b.Acquire(context.Background(), "x", redlock.WithFair())
		got = time.Now()
		if err != nil {
			t.Error(err)
		}
		done <- lease
	}()
	asleep(t, b)
	released := time.Now()
	require.NoError(t, held.Release(t.Context()))
	lease := <-done
	require.NotNil(t, lease)
	require.NoError(t, lease.Release(t.Context()))
	return got.Sub(released)
}

// An entry outlives the round trips between two of its refreshes.
func TestFair_AnEntryLastsAtADistance(t *testing.T) {
	const roundTrip = time.Second
	locktest.FarWorld(t, []time.Duration{roundTrip}, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		for _, n := range mems {
			n.Put("lock:x", "holder", 30*roundTrip)
		}
		got := wants(t, all[0], redlock.WithFair())
		time.Sleep(5 * roundTrip)
		for range 200 {
			require.Contains(t, mems[0].Keys(), backend.QueuePrefix+"lock:x")
			time.Sleep(roundTrip / 10)
		}
		require.NotNil(t, <-got)
	})
}
