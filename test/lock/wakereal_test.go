package lock_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Two Lockers in one process act as two processes: nothing but the nodes connects
// them.
func realPair(t *testing.T, n int) (servers []*redisproc.Server, a, b *redlock.Locker) {
	t.Helper()
	servers = redistest.Start(t, n, redisproc.Options{})
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	a, b = locktest.OverServers(t, servers, quiet), locktest.OverServers(t, servers, quiet)
	require.NoError(t, a.Init(t.Context()))
	return servers, a, b
}

// asleep waits until a Locker is registered for x, and says where.
func asleep(t *testing.T, l *redlock.Locker) (node int) {
	t.Helper()
	require.Eventually(t, func() bool {
		node = locktest.RegisteredAt(l, "x")
		return node >= 0
	}, 10*time.Second, 100*time.Microsecond)
	return node
}

// pass lets b wait for what a holds, releases it, and says how long that took.
func pass(t *testing.T, a, b *redlock.Locker, trouble func(node int)) time.Duration {
	t.Helper()
	held, err := a.Acquire(t.Context(), "x")
	require.NoError(t, err)
	var got time.Time
	done := make(chan *redlock.Lease)
	go func() {
		lease, err := b.Acquire(context.Background(), "x")
		got = time.Now()
		if err != nil {
			t.Error(err)
		}
		done <- lease
	}()
	node := asleep(t, b)
	trouble(node)
	released := time.Now()
	require.NoError(t, held.Release(t.Context()))
	lease := <-done
	require.NotNil(t, lease)
	took := got.Sub(released)
	require.NoError(t, lease.Release(t.Context()))
	return took
}

func TestRealWake_TheOtherProcessHasItAtOnce(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, n := range []int{1, 3, 5} {
		_, a, b := realPair(t, n)
		var all []time.Duration
		for range 100 {
			all = append(all, pass(t, a, b, func(int) {}))
			a, b = b, a
		}
		slices.Sort(all)
		t.Logf("N=%d: p50 %v p90 %v p99 %v", n, all[50], all[90], all[99])
		require.Less(t, all[50], 100*time.Millisecond, "that is no wake-up, but the poll")
	}
}

func TestRealWake_TheDesignatedNodeFails(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		trouble, mend func(*redisproc.Server)
	}{
		"killed":  {(*redisproc.Server).Kill, func(s *redisproc.Server) { _ = s.Restart(context.Background(), false) }},
		"stopped": {(*redisproc.Server).Stop, (*redisproc.Server).Cont},
	} {
		t.Run(name, func(t *testing.T) {
			servers, a, b := realPair(t, 3)
			pass(t, a, b, func(int) {})
			var broken int
			took := pass(t, a, b, func(node int) {
				broken = node
				c.trouble(servers[node])
			})
			t.Logf("%v", took)
			require.Less(t, took, time.Second+3*locktest.RealTimeout, "the poll, and a timeout each for the release, the look and the attempt")
			// The next waiter is registered at the next node.
			took = pass(t, a, b, func(node int) { require.NotEqual(t, broken, node) })
			require.Less(t, took, 500*time.Millisecond)
			c.mend(servers[broken])
		})
	}
}

// Four processes of eight callers, who hold for a moment and think for a moment:
// none of them starves.
func TestRealWake_ProcessesTakeTurns(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, callers = 4, 8
	servers, a, b := realPair(t, 3)
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	all := []*redlock.Locker{a, b, locktest.OverServers(t, servers, quiet), locktest.OverServers(t, servers, quiet)}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	var counts [processes]atomic.Int64
	var inside atomic.Int64
	var wg sync.WaitGroup
	for i, l := range all {
		for range callers {
			wg.Go(func() {
				for ctx.Err() == nil {
					lease, err := l.Acquire(ctx, "x")
					if err != nil {
						continue
					}
					if inside.Add(1) != 1 {
						t.Error("two at once")
					}
					counts[i].Add(1)
					inside.Add(-1)
					if err := lease.Release(ctx); err != nil {
						t.Error(err)
					}
					pause := time.NewTimer(5 * time.Millisecond)
					<-pause.C
				}
			})
		}
	}
	wg.Wait()
	least, most := counts[0].Load(), counts[0].Load()
	for i := range counts {
		least, most = min(least, counts[i].Load()), max(most, counts[i].Load())
	}
	t.Logf("least %d, most %d: %.2f", least, most, float64(least)/float64(most))
	require.Greater(t, float64(least)/float64(most), 0.5)
}

// A Cluster wakes too, also where a name's bucket is with another master than the one at
// which the waiters of its vote listen.
func TestRealWake_ThroughACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	last := "bucket"
	for cluster.BucketFor(last, 0, 1) < 48 {
		last += "x"
	}
	for votes, opts := range map[int][]redlock.Option{3: {redlock.WithKeyPrefix("three:")}, 1: {redlock.WithKeyPrefix("one:"), redlock.WithBucket(last)}} {
		opts = append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithNodeTimeout(time.Second))
		a, b := locktest.OverCluster(t, c, votes, opts...), locktest.OverCluster(t, c, votes, opts...)
		require.NoError(t, a.Init(t.Context()))
		var all []time.Duration
		for range 10 {
			all = append(all, pass(t, a, b, func(int) {}))
			a, b = b, a
		}
		slices.Sort(all)
		t.Logf("%d votes: p50 %v, most %v", votes, all[5], all[9])
		require.Less(t, all[5], 100*time.Millisecond, "that is no wake-up, but the poll")
	}
}
