package lock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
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

// joinFair lets a fair caller with a label use x for a moment, and returns when it stands in the queue.
func (w *world) joinFair(who int, l *redlock.Locker) {
	w.start(who, l, named("x"), 3*time.Millisecond, redlock.WithFair(), redlock.WithLabel(fmt.Sprint("caller ", who)))
	time.Sleep(20 * time.Millisecond)
	synctest.Wait()
}

func TestWithFair_GrantsInOrder(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		inCase(t, fmt.Sprintf("%d nodes", nodes), setup{nodes: nodes, delay: time.Millisecond}, func(t *testing.T, w *world) {
			all := w.processes(4)
			held := acquire(t, all[0], "x", redlock.WithFair())
			const callers = 24
			for i := range callers {
				w.joinFair(i, all[i%4])
			}

			s := statusOf(t, all[1], "x")
			require.Equal(t, callers, fairCallers(s))
			require.Len(t, s.Waiting, len(all))
			for i, process := range s.Waiting {
				require.Equal(t, callers/len(all), process.Callers)
				require.Equal(t, fmt.Sprint("caller ", i), process.Label, "the label of its first caller")
			}

			start := time.Now()
			require.NoError(t, held.Release(t.Context()))
			require.Equal(t, upTo(callers), w.order())
			require.Less(t, time.Since(start), callers*20*time.Millisecond, "each was woken")

			// Of the queue only its counter may remain, and that expires.
			time.Sleep(time.Second)
			require.Empty(t, leftOf(w.mems))
			for _, n := range w.mems {
				for _, key := range n.Keys() {
					if _, ttl, ok := n.Get(key); ok && strings.HasPrefix(key, backend.QueueCounterPrefix) {
						require.Greater(t, ttl, time.Duration(0), key)
					}
				}
			}
		})
	}
}

// A release reserves the lock for the first waiter, also a plain caller's release. A waiter that leaves passes it on.
func TestWithFair_LetsNobodyInBetween(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(3)
		held := acquire(t, all[0], "x")
		locktest.EnqueueDeadWaiter(t, all[1], "silent.1f", 1)
		w.joinFair(1, all[1])

		// The first waiter never acquires, so the lock stays reserved for it. No other caller gets in.
		require.NoError(t, held.Release(t.Context()))
		s := statusOf(t, all[2], "x")
		require.False(t, s.Held, "it is nobody's yet: %+v", s)
		require.Empty(t, s.Token)
		require.Equal(t, 2, fairCallers(s))
		for _, n := range s.Nodes {
			require.Equal(t, "silent.1", n.Reserved)
			require.Empty(t, n.Token)
		}
		require.ErrorIs(t, errOf(all[2].TryAcquire(t.Context(), "x")), redlock.ErrHeld)
		require.ErrorIs(t, errOf(all[0].TryAcquire(t.Context(), "x", redlock.WithFair())), redlock.ErrHeld)
		require.Empty(t, w.granted())

		// When that waiter leaves the queue, the next one gets the lock.
		_, err := locktest.NodesOf(all[0]).Ask(t.Context(), nil, func(int) backend.Call {
			return backend.Call{
				Op: backend.Leave, Key: "lock:x",
				Queue: backend.Queue{QueueKey: backend.QueuePrefix + "lock:x", EndsKey: backend.EndsPrefix + "lock:x", Who: backend.ChannelPrefix + "silent.1f"},
			}
		})
		require.NoError(t, err)
		require.Equal(t, []int{1}, w.order())
		time.Sleep(time.Second)
		require.Empty(t, leftOf(w.mems))
	})
}

// The holder asks again at once, in a loop.
func TestWithFair_GivesNobodyTwoTurnsInARow(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		for i, l := range w.processes(2) {
			w.callers.Go(func() {
				for range 50 {
					assert.NoError(t, w.use(w.ctx, i, l, fairKind, 5*time.Millisecond))
				}
			})
		}
		turns := w.order()
		for i := 2; i < len(turns)-1; i++ {
			require.NotEqual(t, turns[i-1], turns[i], "turn %d of %v", i, turns)
		}
	})
}

func TestWithFair_LeavesNoEntryWhenTheWaitEnds(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		held := acquire(t, all[0], "x", redlock.WithFair())

		// The wait ends by WithWait, by its context, or at once.
		start := time.Now()
		_, err := all[1].Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithWait(300*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		q := requireAs[*redlock.QuorumError](t, err)
		require.Greater(t, q.RetryAfter, 5*time.Second, "what is left of the holder's lease")
		require.InDelta(t, 300, time.Since(start).Milliseconds(), 50)

		ctx := expiring(t, 5*time.Second) // several refreshes
		_, err = all[1].Acquire(ctx, "x", redlock.WithFair())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, errOf(all[1].TryAcquire(t.Context(), "x", redlock.WithFair())), redlock.ErrHeld)

		time.Sleep(100 * time.Millisecond)
		for _, key := range leftOf(w.mems) {
			require.NotContains(t, key, "redlock:", "an entry was left")
		}

		require.NoError(t, held.Release(t.Context()))
		tryAcquire(t, all[1], "x", redlock.WithFair())

		// Close ends a wait, too.
		closed := make(chan error)
		go func() { time.Sleep(time.Second); closed <- all[0].Close() }()
		require.ErrorIs(t, errOf(all[0].Acquire(t.Context(), "x", redlock.WithFair())), redlock.ErrClosed)
		require.NoError(t, <-closed)
	})
}

func TestWithFair_IsDelayedOnceByDeadWaiters(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		held := acquire(t, all[0], "x", redlock.WithFair())
		for i := range 10 {
			locktest.EnqueueDeadWaiter(t, all[0], fmt.Sprint("dead.", i, "f"), int64(1+i))
		}
		died := time.Now()
		w.joinFair(0, all[1])
		require.NoError(t, held.Release(t.Context()))
		require.Equal(t, []int{0}, w.order())
		require.Less(t, time.Since(died), waiters.EntryLife+40*time.Millisecond)
		require.Greater(t, time.Since(died), waiters.EntryLife-50*time.Millisecond)
	})
}

func TestWithFair_FailsWithErrQueueFull(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		held := acquire(t, all[0], "x", redlock.WithFair())
		locktest.SetQueueCapacity(all[1], 2)
		w.joinFair(0, all[1])
		w.joinFair(1, all[1])

		start := time.Now()
		_, err := all[1].Acquire(t.Context(), "x", redlock.WithFair())
		require.ErrorIs(t, err, redlock.ErrQueueFull)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, `the queue for "x" is full (2 places`)
		require.Less(t, time.Since(start), 50*time.Millisecond)

		require.NoError(t, held.Release(t.Context()))
		require.Equal(t, upTo(2), w.order())
	})
}

func TestWithFair_CombinesWithFencingAndReentry(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		l := all[0]
		requireError(t, errOf(l.AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithFair())), redlock.ErrConfig, "is not for AcquireAll with several names")
		one := acquireAll(t, l, []string{"x"}, redlock.WithFair(), redlock.WithFencing())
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
		require.Empty(t, leftOf(w.mems))
		require.False(t, isQueued(l, "x"))
	})
}

func TestWithFair_KeepsItsOrderAfterBreak(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(3)
		held := acquire(t, all[0], "x", redlock.WithFair())
		w.joinFair(0, all[1])
		w.joinFair(1, all[2])
		require.NoError(t, all[2].Break(t.Context(), "x", held.Token()))
		require.Equal(t, upTo(2), w.order())
		require.ErrorIs(t, held.Release(t.Context()), redlock.ErrLost)
	})
}

// A release that comes to one node before, and to the
// others after, the entry of the only waiter tells it nothing where it listens. It is
// not left to its poll.
func TestWithFair_IsWokenByAReleaseThatMeetsItsEntry(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		require.NoError(t, all[1].Do(t.Context(), "x", nothing, redlock.WithFair()))
		for range testmain.Share(t, 1000) {
			held := acquire(t, all[0], "x")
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

func TestWithFair_KeepsItsEntryAtADistance(t *testing.T) {
	const roundTrip = time.Second
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.distant(roundTrip)
		w.mems.Put("lock:x", "holder", 30*roundTrip)
		got := wants(t, l, redlock.WithFair())
		time.Sleep(5 * roundTrip)
		for range 200 {
			require.Contains(t, w.mems[0].Keys(), backend.QueuePrefix+"lock:x")
			time.Sleep(roundTrip / 10)
		}
		require.NotNil(t, <-got)
	})
}

func TestWithFair_KeepsItsOrderWhenAKeyOfTheQueueIsLost(t *testing.T) {
	for _, key := range []string{"redlock:q:lock:x", "redlock:e:lock:x", "redlock:t:lock:x"} {
		inCase(t, key, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
			holder, l := w.process(), w.process()
			for node, n := range w.mems {
				held := acquire(t, holder, "x", redlock.WithFair())
				for i := range 3 {
					w.joinFair(3*node+i, l)
				}
				n.Delete(key)
				time.Sleep(time.Second) // each waiter has refreshed its entry
				s := statusOf(t, holder, "x")
				require.NoError(t, errors.Join(s.Nodes[0].Err, s.Nodes[1].Err, s.Nodes[2].Err))
				require.Equal(t, 3, fairCallers(s))
				w.release(held)
				require.Equal(t, upTo(3*node+3), w.order())
			}
		})
	}
}

// Two callers reach the nodes in opposite orders. A tie is decided by the ticket, and then by the entry's name.
func TestWithFair_ServesCallersThatTheNodesOrderDifferently(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		holder, one, other := w.spy(), w.spy(), w.spy()
		w.warm(one)
		w.warm(other)
		for i, slow := range []time.Duration{time.Millisecond, 6 * time.Millisecond, 12 * time.Millisecond} {
			one.fault(i, fault{slow: slow})
			other.fault(2-i, fault{slow: slow})
		}

		for range 20 {
			held := acquire(t, holder, "x", redlock.WithFair())
			w.start(0, one.Locker, named("x"), 0, redlock.WithFair())
			w.start(1, other.Locker, named("x"), 0, redlock.WithFair())
			time.Sleep(50 * time.Millisecond)
			start := w.release(held)
			w.callers.Wait()
			require.Less(t, time.Since(start), time.Second)
		}
	})
}

func TestWithFair_SendsACallerThatCannotAcquireToTheBack(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		lease, q := w.hold(hot), w.process()
		w.wait(w.cutOff(func(b batch) bool { return b.has(backend.Acquire) }), fairKind)
		time.Sleep(3 * time.Second)
		w.release(lease)
		w.served(8*time.Second, q, fairKind)
	})
}

// awaitJoined waits until so many callers of a Locker have their places in the queue of x. Inspect cannot tell that: it
// counts a caller from the poll that asks for its number, and the next caller could still get a lower one.
func awaitJoined(t *testing.T, l *redlock.Locker, callers int) {
	t.Helper()
	require.Eventually(t, func() bool {
		joined, waiting := locktest.LinesOf(l).Entries("x")
		return len(joined) == 1 && waiting == callers
	}, 20*time.Second, time.Millisecond, "caller %d", callers)
}

func TestWithFair_GrantsInOrder_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	inOrder := func(name string, all []*redlock.Locker, callers int, before map[int]func(), opts ...redlock.LockOption) time.Duration {
		w, held := callersOnly(t), acquire(t, all[0], "x", redlock.WithFair())
		for i := range callers {
			if trouble, ok := before[i]; ok {
				trouble()
			}
			w.start(i, all[i%len(all)], named("x"), 0, append(opts, redlock.WithFair())...)
			awaitJoined(t, all[i%len(all)], i/len(all)+1)
		}
		w.release(held)
		require.Equal(t, upTo(callers), w.order(), name)
		return p50(t, name, w.gaps())
	}

	servers := startServers(t, 3)
	all := servers.processes(t, 4, patient)
	gap := inOrder("three masters", all, 40, nil, redlock.WithFencing(), redlock.WithLabel("a label"))
	require.Less(t, gap, waiters.PollEvery/2, "that is no wake-up, but the poll")
	inOrder("a minority fails", all, 16, map[int]func(){4: servers[0].Stop, 8: servers[0].Cont, 12: servers[0].Kill})
	inOrder("a Cluster", clusterProcesses(t, locktest.StartCluster(t, 3, 0), 3, 3), 12, nil, redlock.WithFencing())
}

// fairCallers returns the number of callers that s shows as waiting with WithFair.
func fairCallers(s redlock.Status) (n int) {
	for _, w := range s.Waiting {
		if w.Fair {
			n += w.Callers
		}
	}
	return n
}

// queued waits until n callers stand in the queue of x, and 5 ms.
func queued(t *testing.T, l *redlock.Locker, n int) {
	t.Helper()
	var last error
	deadline := time.Now().Add(20 * time.Second)
	for tick := time.NewTicker(5 * time.Millisecond); ; <-tick.C {
		s, err := l.Inspect(t.Context(), "x")
		if last = err; err == nil && fairCallers(s) == n {
			tick.Stop()
			return
		}
		require.True(t, time.Now().Before(deadline), "%d of %d queue: %v %v", fairCallers(s), n, s.Waiting, last)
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

func sayJoined(t *testing.T, l *redlock.Locker, callers int) {
	awaitJoined(t, l, callers)
	fmt.Println("joined", callers)
}

// One node is paused, and later killed, while the callers come.
func TestWithFair_OrdersManyProcesses_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, callers = 4, 64
	if addrs, isChild := childAddrs(); isChild {
		queueAsTold(t, overAddrs(t, addrs), sayJoined)
		return
	}

	servers, l := onServers(t)
	held := acquire(t, l, "x", redlock.WithFair(), redlock.WithFencing())
	var children []*child
	for range processes {
		children = append(children, startChild(t, servers.addrs()))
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
		require.NoError(t, errOf(fmt.Fprintln(children[i%processes].tell, i)))
		_, joined := children[i%processes].next("joined")
		require.True(t, joined)
		queued(t, l, i+1)
	}

	// The fencing tokens that the children print show the order of the grants.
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
	order := upTo(callers)
	slices.SortFunc(order, func(a, b int) int { return int(fences[a]) - int(fences[b]) }) // #nosec G115 -- below 2^53
	require.Equal(t, upTo(callers), order)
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

	servers, l := onServers(t)
	held := acquire(t, l, "x", redlock.WithFair())
	var children []*child
	for i := range 3 {
		children = append(children, startChild(t, servers.addrs()))
		require.NoError(t, errOf(fmt.Fprintln(children[i].tell, i)))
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
	require.Regexp(t, `^2 \d+$`, text, "the number of the third caller, and its fencing token")
	t.Logf("after %v", took)
	require.Less(t, took, 2*time.Second+500*time.Millisecond, "the lease, and a slow machine")
}
