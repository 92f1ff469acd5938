package lock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Fences rise from grant to grant while one node after the other restarts empty,
// hangs or is out of reach.
func TestFence_RisesAcrossNodeFailures(t *testing.T) {
	const clients, grants = 5, 500
	opts := withTTLs(time.Second, redlock.WithFencing())
	inWorld(t, setup{nodes: 5, opts: opts}, func(t *testing.T, w *world) {
		rnd := rand.New(rand.NewPCG(1, 1))
		w.mems.Delay(time.Millisecond)

		var mu sync.Mutex
		var fences []redlock.Fence // in the order of the grants: who appends holds the name
		done := make(chan struct{})
		for range clients {
			c := w.locker()
			w.callers.Go(func() {
				for {
					lease, err := c.Acquire(t.Context(), "x")
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					fences = append(fences, lease.Fence())
					enough := len(fences) >= grants
					mu.Unlock()
					time.Sleep(20 * time.Millisecond)
					_ = lease.Release(t.Context())
					if enough {
						return
					}
				}
			})
		}

		go func() { w.callers.Wait(); close(done) }()
		trouble(w, rnd, done)
		require.GreaterOrEqual(t, len(fences), grants)
		for i, f := range fences[1:] {
			require.Greater(t, f, fences[i], "grant %d", i+1)
		}

		last := fences[len(fences)-1]
		w.mems.Forget() // and now all of them at once
		lease := acquire(t, w.locker(), "x")
		require.Greater(t, lease.Fence(), last)

		f := lease.Fence()
		require.NoError(t, lease.Extend(t.Context(), time.Second))
		time.Sleep(5 * time.Second)
		require.Equal(t, f, lease.Fence(), "neither extending nor renewal changes it")
		require.NoError(t, lease.Release(t.Context()))
	})
}

// Fences rise while one real server after the other restarts empty, each after the
// quarantine of the one before.
func TestFence_RisesAcrossRestarts_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := startServers(t, 3)
	opts := withTTLs(time.Second, redlock.WithFencing())
	a, b := servers.connected(t, opts...), servers.locker(t, opts...)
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

// proxied are n servers whose clocks are 150 ms apart, each behind a proxy.
func proxied(t *testing.T, n int) (servers realServers, proxies []*faultproxy.Proxy, addrs []string) {
	t.Helper()
	testmain.Need(t, errOf(redisproc.Find()))
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	require.NoError(t, err)
	for i := range n {
		clock, err := clocks.New()
		require.NoError(t, err)
		require.NoError(t, clock.Set(time.Duration(i)*150*time.Millisecond, 1))
		servers = append(servers, startServersWith(t, 1, redisproc.Options{Clock: clock})...)
		p, err := faultproxy.New(servers[i].Addr())
		require.NoError(t, err)
		t.Cleanup(p.Close)
		proxies, addrs = append(proxies, p), append(addrs, p.Addr())
	}
	return servers, proxies, addrs
}

// oneFault breaks one server and mends it. One that forgot is the only one in trouble for
// its quarantine, 3.01 s with a max TTL of 1 s.
func oneFault(t *testing.T, kind, i int, servers realServers, proxies []*faultproxy.Proxy) {
	t.Helper()
	switch kind {
	case 0:
		require.NoError(t, servers[i].Restart(t.Context(), true))
		time.Sleep(3100 * time.Millisecond)
	case 1:
		servers[i].Stop()
		time.Sleep(300 * time.Millisecond)
		servers[i].Cont()
	case 2:
		proxies[i].Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
		time.Sleep(300 * time.Millisecond)
		proxies[i].Heal()
	}
	time.Sleep(100 * time.Millisecond)
}

// writeFences writes the number of each lease into the file that it is told, while it has
// the name. Where that took longer than the lease it says so: the place in the file is
// nobody's then.
func writeFences(t *testing.T, l *redlock.Locker) {
	t.Helper()
	var path string
	require.NoError(t, errOf(fmt.Scanln(&path)))
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	require.NoError(t, err)
	for {
		lease := acquire(t, l, "x")
		require.NoError(t, errOf(fmt.Fprintf(file, "%d\n", uint64(lease.Fence()))))
		if lease.Err() != nil {
			require.NoError(t, errOf(fmt.Fprintf(file, "void %d\n", uint64(lease.Fence()))))
		} else {
			fmt.Println("wrote", uint64(lease.Fence()))
		}
		time.Sleep(3 * time.Millisecond)
		_ = lease.Release(context.Background()) // it may be lost: the number counts
	}
}

// Five processes share five servers with different clocks, of which one at a time restarts empty, is stopped or
// cut off. Each holder writes its number into one file, so the file has the order of the
// grants.
func TestFence_RisesAcrossProcessesAndFailures_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, grants = 5, 500
	opts := withTTLs(time.Second, redlock.WithFencing())
	if addrs, isChild := childAddrs(); isChild {
		writeFences(t, overAddrs(t, addrs, opts...))
		return
	}

	servers, proxies, addrs := proxied(t, 5)
	require.NoError(t, overAddrs(t, addrs, opts...).InitForce(t.Context()))
	path := filepath.Join(t.TempDir(), "fences")

	var granted atomic.Int64
	for range processes {
		c := startChild(t, addrs)
		require.NoError(t, errOf(fmt.Fprintln(c.tell, path)))
		go func() {
			for _, ok := c.next("wrote"); ok; _, ok = c.next("wrote") {
				granted.Add(1)
			}
		}()
	}

	faults := 0
	for before := int64(-1); granted.Load() < grants || faults < 6; faults++ {
		if faults%12 == 0 { // how fast it goes is up to the machine, but it does not stand still
			require.Greater(t, granted.Load(), before, "after %d faults", faults)
			before = granted.Load()
		}
		oneFault(t, faults%3, rand.IntN(len(servers)), servers, proxies)
	}

	text, err := os.ReadFile(path)
	require.NoError(t, err)
	last, count, void := uint64(0), 0, strings.Count(string(text), "void")
	for line := range strings.Lines(string(text)) {
		fence, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
		if err != nil || strings.Contains(string(text), "void "+strings.TrimSpace(line)+"\n") {
			continue
		}
		require.Greater(t, fence, last, "grant %d", count)
		last = fence
		count++
	}
	require.GreaterOrEqual(t, count, grants)
	t.Logf("%d grants in order, %d faults; %d were too late to tell", count, faults, void)
}

// The next fencing token is higher all the same.
func TestWithFencing_LeavesOnlyCountersThatExpire(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker(redlock.WithFencing())
		w.warm(a)
		last := acquire(t, a, "x")
		require.NoError(t, last.Release(t.Context()))
		for i := range 1000 {
			require.NoError(t, acquire(t, a, "once"+time.Duration(i).String()).Release(t.Context()))
		}

		synctest.Wait()
		for _, n := range w.mems {
			require.GreaterOrEqual(t, len(n.Keys()), 1001, "a counter per name")
			for _, key := range n.Keys() {
				if _, ttl, _ := n.Get(key); !strings.HasPrefix(key, "redlock:seal:") && !strings.HasPrefix(key, "redlock:o:") {
					require.Positive(t, ttl, "%s has no TTL", key)
					require.LessOrEqual(t, ttl, time.Hour, key)
				}
			}
		}

		// The counters expire after an hour.
		time.Sleep(time.Hour + time.Minute)
		for _, n := range w.mems {
			require.Len(t, n.Keys(), 2, "%v: the seal and its origin are all that stays", n.Keys())
		}

		next := acquire(t, a, "x")
		require.Greater(t, next.Fence(), last.Fence())
		require.NoError(t, next.Release(t.Context()))
	})
}

// countersThatEnd counts a server's fence counters. Whatever stands there must have a
// TTL of at most an hour, but for the seal.
func countersThatEnd(t *testing.T, s *realServer) (counters int) {
	iter := s.admin.Scan(t.Context(), 0, "*", 10_000).Iterator()
	for iter.Next(t.Context()) {
		key := iter.Val()
		if strings.HasPrefix(key, "redlock:seal:") || strings.HasPrefix(key, "redlock:o:") {
			continue
		}
		ttl, err := s.admin.PTTL(t.Context(), key).Result()
		require.NoError(t, err)
		require.NotEqual(t, time.Duration(-1), ttl, "%s stays for good", key)
		require.LessOrEqual(t, ttl, time.Hour, key)
		if strings.HasPrefix(key, "redlock:f:") {
			counters++
		}
	}
	require.NoError(t, iter.Err())
	return counters
}

// datasetOf returns how many bytes a server's data takes.
func datasetOf(t *testing.T, s *realServer) int64 {
	n, err := strconv.ParseInt(redistest.Info(s.admin.Info(t.Context(), "memory").Val(), "used_memory_dataset"), 10, 64)
	require.NoError(t, err)
	return n
}

// Names that are used once leave nothing for good: whatever stands on a node after
// their leases has a TTL, but for the seal, and when the servers' clocks have passed it
// the node has its memory back.
func TestWithFencing_LeavesOnlyCountersThatExpire_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	names := namesToUse(t, 1000)
	testmain.Need(t, errOf(redisproc.Find()))
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	require.NoError(t, err)
	clock, err := clocks.New()
	require.NoError(t, err)
	servers := startServersWith(t, 3, redisproc.Options{Clock: clock})
	// A silent node is not the matter here, so it has time on a busy machine.
	l := servers.connected(t, redlock.WithFencing(), redlock.WithNodeTimeout(2*time.Second))

	var before []int64
	for _, s := range servers {
		before = append(before, datasetOf(t, s))
	}

	var next atomic.Int64
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(names); i = next.Add(1) {
				assert.NoError(t, l.Do(t.Context(), fmt.Sprint("once", i), nothing))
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
		require.Eventually(t, func() bool { return s.admin.DBSize(t.Context()).Val() == 2 }, time.Minute, 50*time.Millisecond, "more than the seal and its origin stay")
		after := datasetOf(t, s)
		t.Logf("%s: %d KiB of data before, %d with the counters, %d after", s.Addr(), before[i]>>10, full[i]>>10, after>>10)
		if names >= 10_000 { // below, what the server needs for itself hides the names
			require.Less(t, after-before[i], (full[i]-before[i])/5, "memory stays taken")
		}
	}
}
