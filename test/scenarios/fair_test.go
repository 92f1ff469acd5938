package scenarios

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// 64 callers in 4 processes queue one after another, while a node is paused, and later
// killed: they have the name in that order.
func TestFAIR01_ManyProcessesInOneOrder(t *testing.T) {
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

// The first of the queue is killed: the next one has its turn within a waiter's lease.
func TestFAIR01_TheFirstIsKilled(t *testing.T) {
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

// The holder asks again at once, in a loop: who waits has every second turn.
func TestFAIR02_NobodyHasTwoTurns(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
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

// A key of the queue vanishes, on each node in turn: no error, and the queue heals.
func TestFAIR03_AKeyOfTheQueueIsLost(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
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
func TestFAIR04_DifferentOrdersOnTheNodes(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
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
