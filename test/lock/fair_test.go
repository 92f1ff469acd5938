package lock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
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

func TestWithFair_GrantsInOrder(t *testing.T) {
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
func TestWithFair_LetsNobodyInBetween(t *testing.T) {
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

// The holder asks again at once, in a loop: who waits has every second turn.
func TestWithFair_GivesNobodyTwoTurnsInARow(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		var mu sync.Mutex
		var turns []int
		var wg sync.WaitGroup
		clients := []*client{w.client(), w.client()}
		w.warm(clients[0])
		w.warm(clients[1])
		for i, c := range clients {
			wg.Go(func() {
				for range 50 {
					lease := c.held("x", redlock.WithFair())
					mu.Lock()
					turns = append(turns, i)
					mu.Unlock()
					w.pass(5 * time.Millisecond)
					if err := lease.Release(context.Background()); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		for i := 2; i < len(turns)-1; i++ {
			require.NotEqual(t, turns[i-1], turns[i], "turn %d of %v", i, turns)
		}
	})
}

// What ends a wait leaves no entry behind.
func TestWithFair_LeavesNoEntryWhenTheWaitEnds(t *testing.T) {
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
func TestWithFair_IsDelayedOnceByDeadWaiters(t *testing.T) {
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

func TestWithFair_FailsWithErrQueueFull(t *testing.T) {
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

func TestWithFair_CombinesWithFencingAndReentry(t *testing.T) {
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
func TestWithFair_KeepsItsOrderAfterBreak(t *testing.T) {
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

// TestWithFair_IsWokenByAReleaseThatMeetsItsEntry: a release that comes to one node before, and to the
// others after, the entry of the only waiter tells it nothing where it listens. It is
// not left to its poll.
func TestWithFair_IsWokenByAReleaseThatMeetsItsEntry(t *testing.T) {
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

// An entry outlives the round trips between two of its refreshes.
func TestWithFair_KeepsItsEntryAtADistance(t *testing.T) {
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

// A key of the queue vanishes, on each node in turn: no error, and the queue heals.
func TestWithFair_KeepsItsOrderWhenAKeyOfTheQueueIsLost(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		holder, waiters := w.client(), w.client()
		w.warm(waiters)
		for _, kind := range []string{"q", "e", "t"} {
			for _, node := range w.nodes {
				held := holder.held("x", redlock.WithFair())
				order := make(chan int, 3)
				var waits sync.WaitGroup
				for i := range 3 {
					waits.Go(func() {
						lease := waiters.held("x", redlock.WithFair())
						order <- i
						if err := lease.Release(context.Background()); err != nil {
							t.Error(err)
						}
					})
					w.pass(20 * time.Millisecond)
				}
				node.Delete("redlock:" + kind + ":lock:x")
				w.pass(time.Second) // each waiter has refreshed its entry
				for i := range w.nodes {
					s, err := holder.Inspect(t.Context(), "x")
					require.NoError(t, err)
					require.NoError(t, s.Nodes[i].Err)
					require.Len(t, s.Queue, 3)
				}
				require.NoError(t, held.Release(context.Background()))
				for i := range 3 {
					require.Equal(t, i, <-order, "%s on %v", kind, node)
				}
				waits.Wait()
			}
		}
	})
}

// Two callers reach the nodes in opposite orders, so that each is the first somewhere:
// both get the name. The tie rule is the ticket, and then the entry's name.
func TestWithFair_ServesCallersThatTheNodesOrderDifferently(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		holder, one, other := w.client(), w.client(), w.client()
		w.warm(one)
		w.warm(other)
		for i, slow := range []time.Duration{time.Millisecond, 6 * time.Millisecond, 12 * time.Millisecond} {
			one.fault(i, fault{slow: slow})
			other.fault(2-i, fault{slow: slow})
		}
		for range 20 {
			held := holder.held("x", redlock.WithFair())
			got := make(chan error, 2)
			for _, c := range []*client{one, other} {
				go func() {
					lease, err := c.Acquire(context.Background(), "x", redlock.WithFair())
					if err == nil {
						err = lease.Release(context.Background())
					}
					got <- err
				}()
			}
			w.pass(50 * time.Millisecond)
			start := time.Now()
			require.NoError(t, held.Release(context.Background()))
			for range 2 {
				require.NoError(t, <-got)
			}
			require.Less(t, time.Since(start), time.Second)
		}
	})
}

func TestWithFair_SendsACallerThatCannotAcquireToTheBack(t *testing.T) {
	inWorld(t, region, func(w *world) {
		lease, q := w.hold(hot), w.process()
		w.wait(w.cutOff(func(_ int, calls []backend.Call) bool { return has(calls, backend.Acquire) }), fairKind)
		w.sleep(3 * time.Second)
		w.release(lease)
		w.served(8*time.Second, q, fairKind)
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

func TestWithFair_GrantsInOrder_OnRedis(t *testing.T) {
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

func TestRealFair_OnACluster_OnRedis(t *testing.T) {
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
func TestRealFair_AMinorityFails_OnRedis(t *testing.T) {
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

// queued waits until n callers stand in the queue of x, and 5 ms.
func queued(t *testing.T, l *redlock.Locker, n int) {
	t.Helper()
	var last error
	deadline := time.Now().Add(20 * time.Second)
	for tick := time.NewTicker(5 * time.Millisecond); ; <-tick.C {
		s, err := l.Inspect(t.Context(), "x")
		if last = err; err == nil && len(s.Queue) == n {
			tick.Stop()
			return
		}
		require.True(t, time.Now().Before(deadline), "%d of %d queue: %v %v", len(s.Queue), n, s.Queue, last)
	}
}

// queueAsTold lets a caller queue for every number that is read, and then calls each of after.
func queueAsTold(t *testing.T, l *redlock.Locker, after ...func(t *testing.T, l *redlock.Locker, callers int)) {
	t.Helper()
	lines := bufio.NewScanner(os.Stdin)
	for callers := 1; lines.Scan(); callers++ {
		n := lines.Text()
		go func() {
			lease, err := l.Acquire(context.Background(), "x", redlock.WithFair(), redlock.WithFencing(), redlock.WithLabel(n))
			if err != nil {
				fmt.Println("failed", n, err)
				return
			}
			fmt.Println("got", n, uint64(lease.Fence()))
			_ = lease.Release(context.Background())
		}()
		for _, f := range after {
			f(t, l, callers)
		}
	}
}

// sayJoined prints a line once so many callers have their places in the queue of x. Inspect cannot tell that: it counts
// a caller from the poll that asks for its number, and the next caller could still get a lower one.
func sayJoined(t *testing.T, l *redlock.Locker, callers int) {
	t.Helper()
	require.Eventually(t, func() bool {
		joined, waiting := locktest.LinesOf(l).Entries("x")
		return len(joined) == 1 && waiting == callers
	}, 20*time.Second, time.Millisecond)
	fmt.Println("joined", callers)
}

// 64 callers in 4 processes queue one after another, while a node is paused, and later
// killed: they have the name in that order.
func TestWithFair_OrdersManyProcesses_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, callers = 4, 64
	if addrs, isChild := childAddrs(); isChild {
		queueAsTold(t, overAddrs(t, addrs), sayJoined)
		return
	}
	servers, l := overReal3(t)
	held, err := l.Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithFencing())
	require.NoError(t, err)
	var children []*child
	for range processes {
		children = append(children, startChild(t, servers))
	}
	for i := range callers {
		switch i {
		case callers / 4:
			servers[0].Stop()
		case callers / 2:
			servers[0].Cont()
		case callers * 3 / 4:
			servers[0].Kill()
		}
		_, err := fmt.Fprintln(children[i%processes].tell, i)
		require.NoError(t, err)
		_, joined := children[i%processes].next("joined")
		require.True(t, joined)
		queued(t, l, i+1)
	}
	start := time.Now()
	_ = held.Release(context.Background()) // a busy machine may be late: the order counts
	var mu sync.Mutex
	fences := make(map[int]redlock.Fence)
	var wg sync.WaitGroup
	for _, c := range children {
		wg.Go(func() {
			for range callers / processes {
				text, ok := c.next("got")
				if !ok {
					return
				}
				var i int
				var fence redlock.Fence
				_, _ = fmt.Sscan(text, &i, &fence)
				mu.Lock()
				fences[i] = fence
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	require.Len(t, fences, callers)
	var order, want []int
	for i := range callers {
		order, want = append(order, i), append(want, i)
	}
	slices.SortFunc(order, func(a, b int) int { return int(fences[a]) - int(fences[b]) }) // #nosec G115 -- below 2^53
	require.Equal(t, want, order)
	t.Logf("%d grants in %v", callers, time.Since(start).Round(time.Millisecond))
}

// The first of the queue is killed: the next one has its turn within a waiter's lease.
func TestWithFair_SkipsKilledProcesses_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if addrs, isChild := childAddrs(); isChild {
		queueAsTold(t, overAddrs(t, addrs))
		return
	}
	servers, l := overReal3(t)
	held, err := l.Acquire(t.Context(), "x", redlock.WithFair())
	require.NoError(t, err)
	var children []*child
	for i := range 3 {
		children = append(children, startChild(t, servers))
		_, err = fmt.Fprintln(children[i].tell, i)
		require.NoError(t, err)
		queued(t, l, i+1)
	}
	for _, c := range children[:2] { // the first, and the second with it
		c.end()
	}
	killed := time.Now()
	_ = held.Release(context.Background())
	text, ok := children[2].next("got")
	took := time.Since(killed)
	require.True(t, ok)
	require.Contains(t, text, "2 ")
	t.Logf("after %v", took)
	require.Less(t, took, 2*time.Second+500*time.Millisecond, "the lease, and a slow machine")
}
