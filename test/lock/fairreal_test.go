package lock_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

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
			s, err := all[0].Inspect(t.Context(), "x")
			return err == nil && len(s.Queue) == i+1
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
	require.Less(t, gaps[len(gaps)/2], waiters.WaiterPoll/2, "that is no wake-up, but the poll")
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
		plain = append(plain, pass(t, a, b, func(int) {}))
		fair = append(fair, passFair(t, a, b))
		a, b = b, a
	}
	slices.Sort(plain)
	slices.Sort(fair)
	t.Logf("plain p50 %v p90 %v, fair p50 %v p90 %v: %.2f", plain[25], plain[45], fair[25], fair[45], float64(fair[25])/float64(plain[25]))
	require.Less(t, fair[25], waiters.WaiterPoll/2, "that is no wake-up, but the poll")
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
	for shown := 0; shown < 3; { // its entry stands; it has looked why it lost, too, and sleeps
		s, err := b.Inspect(t.Context(), "x")
		require.NoError(t, err)
		if len(s.Queue) == 1 {
			shown++
		}
	}
	released := time.Now()
	require.NoError(t, held.Release(t.Context()))
	lease := <-done
	require.NotNil(t, lease)
	require.NoError(t, lease.Release(t.Context()))
	return got.Sub(released)
}
