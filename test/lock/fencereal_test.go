package lock_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Fences rise while one real server after the other restarts empty, each after the
// quarantine of the one before.
func TestFenceRisesOverRestarts(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{})
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithFencing()}
	a, b := locktest.OverServers(t, servers, opts...), locktest.OverServers(t, servers, opts...)
	require.NoError(t, a.Init(t.Context()))
	last, grants := redlock.Fence(0), 0
	for _, s := range servers[:2] {
		require.NoError(t, s.Restart(t.Context(), true))
		for began := time.Now(); time.Since(began) < seal.Quarantine(time.Second)+500*time.Millisecond; {
			for _, l := range []*redlock.Locker{a, b} {
				f := locktest.GrantedFence(t, l)
				require.Greater(t, f, last)
				last = f
				grants++
			}
		}
	}
	t.Log(grants, "grants")
	require.Greater(t, grants, 20)
}

// The first grant of a name runs no script for its number. Who comes next, and has not
// seen the name, finds the counter.
func TestANewNamesFenceNeedsNoScript(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	a, b := locktest.OverServers(t, servers, redlock.WithFencing()), locktest.OverServers(t, servers, redlock.WithFencing())
	locktest.StopListWatch(a, b) // their look runs a script
	require.NoError(t, a.Init(t.Context()))
	locktest.GrantedFence(t, a, redlock.WithLabel("warm"))
	admin := redistest.Admin(t, servers[0])
	var last redlock.Fence
	for i, l := range []*redlock.Locker{a, b, a, b} {
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
		lease, err := l.Acquire(t.Context(), "new")
		require.NoError(t, err)
		stats := admin.Info(t.Context(), "commandstats").Val()
		require.Equal(t, i > 0, strings.Contains(stats, "cmdstat_eval"), "grant %d: %s", i, stats)
		require.Greater(t, lease.Fence(), last)
		last = lease.Fence()
		require.NoError(t, lease.Release(t.Context()))
	}
}

// Names that are used once leave nothing for good: whatever stands on a node after
// their leases has a TTL, but for the seal, and when the servers' clocks have passed it
// the node has its memory back. REDLOCK_TEST_NAMES sets how many names.
func TestFencedNamesLeaveNothingForGood(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	names := 1000
	if text := os.Getenv("REDLOCK_TEST_NAMES"); text != "" {
		n, err := strconv.Atoi(text)
		require.NoError(t, err)
		names = n
	}
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	require.NoError(t, err)
	clock, err := clocks.New()
	require.NoError(t, err)
	servers := redistest.Start(t, 3, redisproc.Options{Clock: clock})
	// A silent node is not the matter here, so it has time on a busy machine.
	l := locktest.OverServers(t, servers, redlock.WithFencing(), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, l.Init(t.Context()))
	var before []int64
	for _, s := range servers {
		before = append(before, datasetOf(t, s))
	}
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(names); i = next.Add(1) {
				if err := l.Do(t.Context(), fmt.Sprint("once", i), func(context.Context) error { return nil }); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.NoError(t, l.Close()) // nothing of it is under way any more
	counters, full := 0, make([]int64, len(servers))
	for i, s := range servers {
		counters += countersThatEnd(t, s)
		full[i] = datasetOf(t, s)
	}
	require.GreaterOrEqual(t, counters, 2*names, "a counter on a majority for each name")

	require.NoError(t, clock.Set(time.Hour+time.Minute, 1)) // a counter lives for an hour
	for i, s := range servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		require.Eventually(t, func() bool { return c.DBSize(t.Context()).Val() == 1 }, time.Minute, 50*time.Millisecond, "more than the seal stays")
		require.NoError(t, c.Close())
		after := datasetOf(t, s)
		t.Logf("%s: %d KiB of data before, %d with the counters, %d after", s.Addr(), before[i]>>10, full[i]>>10, after>>10)
		if names >= 10_000 { // below, what the server needs for itself hides the names
			require.Less(t, after-before[i], (full[i]-before[i])/5, "memory stays taken")
		}
	}
}

// countersThatEnd counts a server's fence counters. Whatever stands there must have a
// TTL of at most an hour, but for the seal.
func countersThatEnd(t *testing.T, s *redisproc.Server) (counters int) {
	c := redis.NewClient(&redis.Options{Addr: s.Addr()})
	iter := c.Scan(t.Context(), 0, "*", 10_000).Iterator()
	for iter.Next(t.Context()) {
		key := iter.Val()
		if strings.HasPrefix(key, "redlock:seal:") {
			continue
		}
		ttl, err := c.PTTL(t.Context(), key).Result()
		require.NoError(t, err)
		require.NotEqual(t, time.Duration(-1), ttl, "%s stays for good", key)
		require.LessOrEqual(t, ttl, time.Hour, key)
		if strings.HasPrefix(key, "redlock:f:") {
			counters++
		}
	}
	require.NoError(t, iter.Err())
	require.NoError(t, c.Close())
	return counters
}

// datasetOf is how much memory a server's data takes, in bytes.
func datasetOf(t *testing.T, s *redisproc.Server) int64 {
	c := redis.NewClient(&redis.Options{Addr: s.Addr()})
	info, err := c.Info(t.Context(), "memory").Result()
	require.NoError(t, err)
	require.NoError(t, c.Close())
	_, text, _ := strings.Cut(info, "used_memory_dataset:")
	text, _, _ = strings.Cut(text, "\r")
	n, err := strconv.ParseInt(text, 10, 64)
	require.NoError(t, err)
	return n
}

func BenchmarkFence(b *testing.B) {
	servers := redistest.Start(b, 3, redisproc.Options{})
	l := locktest.OverServers(b, servers)
	require.NoError(b, l.Init(b.Context()))
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fenced": {redlock.WithFencing()}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				lease, err := l.TryAcquire(b.Context(), name, opts...)
				if err == nil {
					err = lease.Release(b.Context())
				}
				require.NoError(b, err)
			}
		})
	}
}
