package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// unknownHost is longer than a label of the DNS may be, so the resolver says "no such host" and asks no name server.
const unknownHost = "no-such-host-since-no-label-may-have-more-than-sixty-three-characters"

// whole is the life of a lease, by a new client.
func whole(t *testing.T, l *redlock.Locker) {
	t.Helper()
	lease := acquire(t, l, "x", redlock.WithWait(5*time.Second))
	require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
	require.NoError(t, lease.Err())
	require.NoError(t, lease.Release(t.Context()))
}

// loading restarts a server that takes long to load what it had saved.
func loading(t *testing.T, s *realServer) {
	t.Helper()
	for i := range 4000 {
		require.NoError(t, s.admin.Set(t.Context(), "filler"+strings.Repeat("x", i%10)+time.Duration(i).String(), "v", 0).Err())
	}
	require.NoError(t, s.admin.ConfigSet(t.Context(), "key-load-delay", "1000").Err(), "the server cannot load slowly")
	require.NoError(t, s.admin.ConfigSet(t.Context(), "loading-process-events-interval-bytes", "1024").Err())
	var wg sync.WaitGroup // DEBUG RELOAD saves, empties, loads
	wg.Go(func() {
		own := redis.NewClient(&redis.Options{Addr: s.Addr(), ReadTimeout: time.Minute, MaxRetries: -1})
		_ = own.Do(context.Background(), "DEBUG", "RELOAD").Err()
		_ = own.Close()
	})
	t.Cleanup(wg.Wait)
	require.Eventually(t, func() bool {
		err := s.admin.Ping(context.Background()).Err()
		return err != nil && strings.HasPrefix(err.Error(), "LOADING")
	}, 10*time.Second, time.Millisecond)
}

// A node in trouble of any kind costs its vote and nothing else, and Check says
// what the trouble is.
func TestAcquire_SucceedsWithAMinorityInTrouble_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	set := func(name, value string) func(t *testing.T, s *realServer) string {
		return func(t *testing.T, s *realServer) string {
			t.Helper()
			require.NoError(t, s.admin.ConfigSet(t.Context(), name, value).Err())
			return s.Addr()
		}
	}

	for name, c := range map[string]struct {
		fault func(t *testing.T, s *realServer) (addr string)
		word  string // of the finding
	}{
		"refused":        {func(_ *testing.T, s *realServer) string { s.Kill(); return s.Addr() }, "connection refused"},
		"no such host":   {func(*testing.T, *realServer) string { return unknownHost + ":6379" }, "no-such-host"},
		"hung":           {func(_ *testing.T, s *realServer) string { s.Stop(); return s.Addr() }, ""},
		"OOM":            {set("maxmemory", "1"), ""},
		"MISCONF":        {func(t *testing.T, s *realServer) string { t.Helper(); failToSave(t, s); return s.Addr() }, ""},
		"NOREPLICAS":     {set("min-replicas-to-write", "1"), ""},
		"wrong password": {set("requirepass", "another"), "NOAUTH"},
		"replica": {func(t *testing.T, s *realServer) string {
			t.Helper()
			require.NoError(t, s.admin.Do(t.Context(), "replicaof", "127.0.0.1", "1").Err())
			return s.Addr()
		}, "replica"},
		"busy": {func(t *testing.T, s *realServer) string {
			t.Helper()
			require.NoError(t, s.admin.ConfigSet(t.Context(), "busy-reply-threshold", "1").Err())
			busy(t, s)
			return s.Addr()
		}, "SCRIPT KILL or FUNCTION KILL"},
		"loading": {func(t *testing.T, s *realServer) string { t.Helper(); loading(t, s); return s.Addr() }, "in memory wait: the server is loading its data"},
	} {
		t.Run(name, func(t *testing.T) {
			servers, l := onServers(t, "--save", "3600 1")
			warm := l // a client from before, and a new one
			require.NoError(t, warm.Do(t.Context(), "warm", nothing))
			addrs := []string{servers[0].Addr(), c.fault(t, servers[1]), servers[2].Addr()}
			fresh := overAddrs(t, addrs)

			whole(t, fresh)
			if addrs[1] == servers[1].Addr() {
				whole(t, warm)
			}

			reports := fresh.Check(t.Context())
			require.True(t, reports[0].OK && reports[2].OK, "%+v", reports)
			if c.word != "" {
				require.False(t, reports[1].OK)
				all := ""
				for _, f := range reports[1].Findings {
					all += f.What + " " + f.Do + "\n"
				}
				require.Contains(t, all, c.word)
			}
		})
	}
}

// A node that restarts empty again and again never has a vote, and takes none.
func TestAcquire_SucceedsBesideANodeThatKeepsRestarting(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		for range testmain.Share(t, 100) {
			w.mems[1].Forget()
			whole(t, a)
			whole(t, w.locker())
			time.Sleep(300 * time.Millisecond)
		}
		w.gone("lock:x")
	})
}

// The new server is empty. It is found at once, and votes after its quarantine.
func TestAcquire_QuarantinesAnotherServerBehindAnAddress(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		newcomer := memnode.New("newcomer", nil)
		var address locktest.MovingAddress
		address.Lead(w.mems[0])
		l := newLocker(t, append([]redlock.Node{redlock.NodeOver(&address)}, w.list()[1:]...))
		held := acquire(t, l, "held")
		time.Sleep(time.Second)

		address.Lead(newcomer)
		w.mems[0].Demote() // it answers READONLY on the connections that are open
		for range 10 {     // every 200 ms, for 2 s
			require.NoError(t, l.Do(t.Context(), "x", nothing))
			time.Sleep(200 * time.Millisecond)
		}
		require.Contains(t, newcomer.Keys(), "redlock:seal:lock:", "it is not used after 2 s")

		w.mems[1].Kill()
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrQuarantined, "an empty machine has no vote yet")
		w.mems[1].Start()

		time.Sleep(13 * time.Second) // max TTL 10 s: the quarantine is 12.1 s
		w.mems[1].Kill()
		require.NoError(t, l.Do(t.Context(), "x", nothing, redlock.WithWait(time.Second)), "and now it has one")

		require.NoError(t, held.Err())
		value, _, _ := newcomer.Get("lock:held")
		require.Equal(t, held.Token(), value, "the lease was brought along")
		require.NoError(t, held.Release(t.Context()))
		w.mems[1].Start()
	})
}

func TestTryAcquire_AdvisesOnAnUnreachableMajority_OnRedis(t *testing.T) {
	t.Parallel()
	for addr, do := range map[string]string{
		"127.0.0.1:%d": "no server listens there: start it, or correct the address", unknownHost + "%d:6379": "correct the host name",
	} {
		l := overAddrs(t, []string{fmt.Sprintf(addr, 1), fmt.Sprintf(addr, 2), fmt.Sprintf(addr, 3)}, redlock.WithNodeTimeout(5*time.Second))
		requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrNoQuorum, do)
	}

	servers, l := onServers(t)
	for _, s := range servers[:2] {
		s.Stop()
		defer s.Cont()
	}
	requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrNoQuorum, "see whether it hangs or is cut off")
}

// The node timeout neither grows with a huge TTL nor shrinks below what a
// network needs.
func TestAcquire_BoundsTheDefaultNodeTimeout(t *testing.T) {
	const huge = 10 * time.Hour
	inWorld(t, setup{maxTTL: huge}, func(t *testing.T, w *world) {
		w.mems[2].Hang()
		long := w.locker(redlock.WithTTL(huge))
		var lease *redlock.Lease
		require.LessOrEqual(t, took(func() { lease = acquire(t, long, "x") }), time.Second)
		require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), time.Second)

		w.mems[1].Hang() // and now nobody can decide
		require.LessOrEqual(t, took(func() {
			require.ErrorIs(t, errOf(long.TryAcquire(t.Context(), "x")), redlock.ErrNoQuorum)
		}), time.Second)
		w.mems.Resume()
		time.Sleep(time.Second)

		w.mems.Delay(8 * time.Millisecond)
		for _, ttl := range []time.Duration{200 * time.Millisecond, 100 * time.Millisecond} {
			short := w.locker(redlock.WithTTL(ttl))
			lease, err := short.TryAcquire(t.Context(), "x") // its first call: three trips, each within the node timeout
			require.NoError(t, err, "TTL %v", ttl)
			require.NoError(t, lease.Release(t.Context()))
		}

		tiny := w.locker(redlock.WithTTL(20 * time.Millisecond)) // node timeout 5 ms: the floor
		_, err := tiny.Acquire(t.Context(), "x", redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		w.mems.Delay(0)
	})
}

// Nodes that are too slow are not dialled again and again, and serve again as
// soon as they are fast.
func TestTryAcquire_DialsSlowNodesSparingly(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.spy(redlock.WithNodeTimeout(30 * time.Millisecond))
		require.NoError(t, acquire(t, a, "warm").Release(t.Context()))
		w.mems.Delay(40 * time.Millisecond)

		before := a.dials.Load()
		for i := range 2000 { // 200 a second
			w.callers.Go(func() { _, _ = a.TryAcquire(t.Context(), fmt.Sprint("name", i)) })
			time.Sleep(5 * time.Millisecond)
		}
		dials := float64(a.dials.Load()-before) / 3 / 10
		t.Logf("%.1f dials a second and node", dials)
		require.LessOrEqual(t, dials, 34.0, "one at a time, each for a node timeout")

		w.mems.Delay(0)
		require.LessOrEqual(t, took(func() { acquire(t, a, "x") }), 600*time.Millisecond, "one dial, at most 500 ms away")

		w.callers.Wait()
		time.Sleep(time.Second)
		for i := range 2000 {
			w.gone(fmt.Sprint("lock:name", i))
		}
	})
}

// The script cache is lost before every step, and all the time: nobody notices.
func TestAcquire_SurvivesTheLossOfTheScriptCache_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers, l := onServers(t)
	flush := func() { servers.do(t, "script", "flush") }
	// The cache is flushed before each step of a lease.
	for range 20 {
		flush()
		lease := acquire(t, l, "x", redlock.WithLabel("me"))
		flush()
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		flush()
		s := statusOf(t, l, "x")
		require.True(t, s.Held)
		flush()
		require.NoError(t, lease.Release(t.Context()))
	}

	// The cache is flushed without a pause, until the first of the callers is done.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range servers {
		wg.Go(func() {
			for ctx.Err() == nil {
				_ = s.admin.ScriptFlush(context.Background()).Err()
			}
		})
	}

	for range 8 {
		wg.Go(func() {
			for range 50 {
				whole(t, l)
			}
			cancel()
		})
	}
	wg.Wait()
}

// A full server renews every kind of lease, also where the key's time needs no change. It lets no new reader in.
func TestTryAcquire_FailsOnFullServersWhileLeasesGoOn_OnRedis(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) {
			servers, label := startServers(t, n), redlock.WithLabel("me")
			l := servers.connected(t)
			leases := []*redlock.Lease{
				acquire(t, l, "plain"),
				acquire(t, l, "labelled", label),
				acquire(t, l, "fenced", redlock.WithFencing()),
				acquire(t, l, "fair", redlock.WithFair()),
				acquire(t, l, "job", redlock.WithOncePer(time.Hour), redlock.WithCrashPause(time.Minute)),
				acquireShared(t, l, "shared"),
				acquireAll(t, l, []string{"several", "several too"}, label),
			}
			for _, lease := range leases {
				servers.await(t, "lock:"+lease.Names()[0], true)
			}

			servers.do(t, "config", "set", "maxmemory", "1")
			for _, err := range []error{
				errOf(l.TryAcquire(t.Context(), "new")), errOf(l.AcquireShared(t.Context(), "shared", redlock.WithWait(0))),
			} {
				requireError(t, err, redlock.ErrNoQuorum, "OOM")
				require.NotErrorIs(t, err, redlock.ErrHeld)
			}

			for _, lease := range leases {
				key := "lock:" + lease.Names()[0]
				require.NoError(t, lease.Extend(t.Context(), 10*time.Second), key)
				require.NoError(t, lease.Extend(t.Context(), 5*time.Second), key)
				require.Greater(t, servers[0].admin.PTTL(t.Context(), key).Val(), 5*time.Second, key)
				require.NoError(t, lease.Release(t.Context()), key)
				servers.await(t, key, false)
			}
		})
	}
}

// called is how often a server ran a command since its statistics were reset.
func called(t *testing.T, s *realServer, command string) (n int) {
	t.Helper()
	for line := range strings.Lines(s.admin.Info(t.Context(), "commandstats").Val()) {
		if rest, ok := strings.CutPrefix(line, "cmdstat_"+command+":calls="); ok {
			require.NoError(t, errOf(fmt.Sscanf(rest, "%d,", &n)))
		}
	}
	return n
}

// Nodes that are new have no seal, and refuse the one that is written: they are out
// of memory, or the user may not write it. They are asked again, and not at full
// speed; the error says what they said, and once they take it, locks are given out.
func TestTryAcquire_RetriesARefusedSealWithBackoff_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		refuse, allow []any
		says          []string
		is            error
	}{
		"out of memory": {
			[]any{"config", "set", "maxmemory", "1"}, []any{"config", "set", "maxmemory", "0"},
			[]string{"quarantined", "could not be written", "OOM", "raise maxmemory"}, redlock.ErrQuarantined,
		},
		"no right": {
			[]any{"acl", "setuser", "u", "-set"}, []any{"acl", "setuser", "u", "+set"},
			[]string{"quarantined", "and its seal was refused", "executing the script", "redlock acl"}, redlock.ErrConfig,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startServers(t, 3)
			nodes := servers.restricted(t, "+@all")
			servers.do(t, c.refuse...)
			var log bytes.Buffer
			l := newLocker(t, nodes, unhurried, logTo(&log), redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			start := time.Now()
			require.Eventually(t, func() bool {
				_, err := l.TryAcquire(t.Context(), "x")
				if !errors.Is(err, c.is) {
					require.ErrorIs(t, err, redlock.ErrNoQuorum, "until a majority has refused the seal")
				}
				for _, says := range c.says {
					if !strings.Contains(err.Error(), says) {
						return false
					}
				}
				return errors.Is(err, c.is) // a majority said it
			}, 10*time.Second, 10*time.Millisecond)

			time.Sleep(time.Second) // what the pipelines do meanwhile is what is looked at
			require.ErrorContains(t, errOf(l.TryAcquire(t.Context(), "x")), c.says[1])
			// A second has room for 10, 20, … 640 ms between two seals, and a connection check
			// per connection runs two scripts more.
			most := 13 + 2*int(time.Since(start)/time.Second)
			for _, s := range servers {
				n := called(t, s, "eval")
				require.Greater(t, n, 3, "asked again")
				require.LessOrEqual(t, n, most, "in %v", time.Since(start))
			}

			servers.do(t, c.allow...)
			require.Eventually(t, func() bool {
				sealed := int64(0)
				for _, s := range servers {
					sealed += s.admin.Exists(t.Context(), "redlock:seal:lock:").Val()
				}
				return sealed == 3
			}, 10*time.Second, 10*time.Millisecond, "asked again, although nobody wants a lock")
			ctx := expiring(t, 30*time.Second) // of which Q is 3 s
			require.NoError(t, l.Do(ctx, "x", nothing))
			servers.do(t, c.refuse...)
			begin := time.Now()
			require.NoError(t, l.Close())
			require.Less(t, time.Since(begin), 5*time.Second)
			told := strings.Count(log.String(), "a node refuses its seal")
			require.GreaterOrEqual(t, told, 3)
			require.LessOrEqual(t, told, 3*(1+int(time.Since(start)/(10*time.Second))), "once per node and ten seconds: %s", &log)
		})
	}
}

func TestAcquire_SucceedsBeforeAnyEviction_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3)
	for _, s := range servers[:2] {
		require.NoError(t, s.admin.ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
		require.NoError(t, s.admin.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	}
	l := servers.connected(t)
	require.NoError(t, l.Do(t.Context(), "x", nothing), "nothing was evicted yet")
}

func TestTryAcquire_FailsWithErrQuarantinedAfterAnEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(1)
		nodes.At(0).SetMaxMemory(1<<20, "volatile-lru")
		a, b := nodes.NewLocker(t), nodes.NewLocker(t)
		require.NoError(t, a.InitForce(t.Context()))

		for round := range 3 { // each eviction is one more
			lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
			require.NoError(t, err, "round %d", round)
			nodes.At(0).Evict("lock:x")
			require.Contains(t, fmt.Sprint(nodes.NewLocker(t).Check(t.Context())), "it evicted keys, and locks may be among them")
			requireError(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrQuarantined, "it evicted keys")
			require.ErrorContains(t, errOf(nodes.NewLocker(t).TryAcquire(t.Context(), "y")), "it evicted keys", "who was not there hears of it, too")
			acquire(t, b, "x")
			requireLost(t, lease.Err(), redlock.LostExpired) // it had ended before b acquired the lock
			nodes.At(0).Delete("lock:x")
		}

		// With a policy that evicts nothing any more the seal stands.
		nodes.At(0).SetMaxMemory(1<<20, "noeviction")
		tryAcquire(t, nodes.NewLocker(t), "x")
	})
}

// A server that deletes keys under pressure, those of locks first, gives a name to nobody
// else, and votes again when the pressure is over.
func TestTryAcquire_FailsWithErrQuarantinedAfterAnEviction_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := startServers(t, 1, "--maxmemory", "4mb", "--maxmemory-policy", "volatile-ttl", "--maxmemory-samples", "64")
	short := withTTLs(2 * time.Second)
	a, b := servers.connected(t, short...), servers.locker(t, short...)
	require.NoError(t, b.Do(t.Context(), "warm", nothing))
	admin, ballast := servers[0].admin, strings.Repeat("x", 10_000)
	first := acquire(t, a, "x", redlock.WithoutRenewal())

	// The server evicts the key of a lease that is still valid.
	flood := admin.Pipeline() // in one round trip, so that the key is evicted long before it expires
	for i := range 600 {
		flood.Set(t.Context(), fmt.Sprint("ballast", i), ballast, time.Hour)
	}
	require.NoError(t, errOf(flood.Exec(t.Context())))
	require.Zero(t, admin.Exists(t.Context(), "lock:x").Val())
	require.NoError(t, first.Err())
	require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrQuarantined)

	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	lease, err := b.Acquire(t.Context(), "x", redlock.WithWait(20*time.Second))
	require.NoError(t, err, "locking goes on")
	require.NoError(t, lease.Release(t.Context()))
}

func TestTryAcquire_BlamesNoEvictionForAnOldSeal(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		const seal = "redlock:seal:lock:"
		old, _, _ := w.mems[2].Get(seal)
		require.NoError(t, w.locker(redlock.WithListVersion(1)).Reconfigure(t.Context(), w.list()))
		l := w.locker(redlock.WithListVersion(1))
		require.NoError(t, l.Do(t.Context(), "x", nothing))

		w.mems[2].Put(seal, old, 0) // of the list before
		w.mems[0].Kill()

		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NotContains(t, err.Error(), "evicted keys")
	})
}

func TestCheck_PromisesNoQuarantineWithBestEffort(t *testing.T) {
	inWorld(t, setup{nodes: 1, opts: []redlock.Option{redlock.WithBestEffort()}}, func(t *testing.T, w *world) {
		l := w.connected()
		w.mems[0].SetMaxMemory(1<<20, "volatile-lru")
		require.NotContains(t, fmt.Sprint(l.Check(t.Context())), "does not vote for")
		require.Contains(t, fmt.Sprint(l.Check(t.Context())), "two clients may then hold the same lock")
	})
}

// A semaphore's polls pass on a full server, and must not replace the error of its attempts.
func TestSemaphore_BlamesNoHolderOnAFullServer_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	server := startServers(t, 1)
	l := server.locker(t, unhurried)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, server[0].admin.Set(t.Context(), "lock:taken#0", "another", time.Hour).Err())
	require.NoError(t, server[0].admin.ConfigSet(t.Context(), "maxmemory", "1").Err())

	_, refusal := redlock.NewSemaphore(l, "taken", 1).Acquire(t.Context(), redlock.WithWait(2*time.Second))
	require.ErrorIs(t, refusal, redlock.ErrHeld, "a real holder is still the answer")

	var callers sync.WaitGroup
	errs := make([]error, 80) // the first seconds of an outage do not show it
	for i := range errs {
		callers.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_, errs[i] = redlock.NewSemaphore(l, "s", 1).Acquire(ctx)
		})
		time.Sleep(100 * time.Millisecond)
	}
	callers.Wait()

	for _, err := range errs {
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	}
}
