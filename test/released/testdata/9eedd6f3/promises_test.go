package frozen

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

var withinAMinute = redlock.WithWait(time.Minute)

func (w world) eachNode(do func(*redlocktest.Node)) {
	for i := range w.nodes.Len() {
		do(w.nodes.At(i))
	}
}

func TestPromiseALongTTLIsTheWaitAfterACrash(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Minute)))
		time.Sleep(time.Second)
		value, ttl, _ := w.nodes.At(0).Get("lock:x")
		require.Equal(t, lease.Token(), value)
		require.InDelta(t, 59, ttl.Seconds(), 2)
		time.Sleep(2 * time.Minute)
		require.NoError(t, lease.Err())
		require.NoError(t, w.a.Close()) // releases nothing, like a crash
		time.Sleep(30 * time.Second)
		w.requireHeld(t, "x")
		time.Sleep(31 * time.Second)
		w.requireFree(t, "x")
	})
}

func TestPromiseEveryKindOfLockTakesALongTTL(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		long := redlock.WithTTL(time.Hour)
		leases := []*redlock.Lease{
			must(w.a.Acquire(ctx, "plain", long, redlock.WithFencing())),
			must(w.a.Acquire(ctx, "fair", long, redlock.WithFair())),
			must(w.a.AcquireShared(ctx, "read", long)),
			must(w.a.AcquireAll(ctx, []string{"a", "b"}, long)),
			must(redlock.NewSemaphore(w.a, "pool", 1).Acquire(ctx, long)),
		}
		time.Sleep(30 * time.Second)
		for _, lease := range leases {
			name := lease.Names()[0]
			w.requireHeld(t, name)
			require.NoError(t, lease.Release(ctx))
			w.requireFree(t, name)
		}
	})
}

func TestPromiseALongLeaseEndsInAnOutageAndIsStillReleased(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		time.Sleep(time.Second)
		require.LessOrEqual(t, time.Until(lease.Until()), 10*time.Second)
		w.eachNode((*redlocktest.Node).Kill)
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
		lease.Release(ctx) // reaches no node, so the Locker has to retry the deletes
		w.eachNode((*redlocktest.Node).Start)
		must(w.b.Acquire(ctx, "x", redlock.WithWait(5*time.Minute)))
	})
}

func TestPromiseALongLeaseSurvivesARollingRestart(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		time.Sleep(time.Second)
		w.eachNode(func(node *redlocktest.Node) {
			node.Forget()
			time.Sleep(time.Minute)
			value, _, _ := node.Get("lock:x")
			require.Equal(t, lease.Token(), value)
		})
		require.NoError(t, lease.Err())
		w.requireHeld(t, "x")
	})
}

func TestPromiseALongTTLWithoutRenewalExpires(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(30*time.Second), redlock.WithoutRenewal()))
		time.Sleep(25 * time.Second)
		require.NoError(t, lease.Err())
		w.requireHeld(t, "x")
		time.Sleep(6 * time.Second)
		requireLost(t, lease, redlock.LostExpired)
		w.requireFree(t, "x")
	})
}

// playOnCaches is play in cache mode, on nodes with a maxmemory-policy.
func playOnCaches(t *testing.T, policy string, test func(*testing.T, world)) {
	play(t, func(t *testing.T, _ world) {
		nodes := redlocktest.NewNodes(3)
		w := world{nodes: nodes}
		w.eachNode(func(node *redlocktest.Node) { node.SetMaxMemory(1<<30, policy) })
		w.a, w.b = must(redlock.New(nodes.Nodes(), redlock.WithCacheMode())), must(redlock.New(nodes.Nodes(), redlock.WithCacheMode()))
		defer w.a.Close()
		defer w.b.Close()
		require.NoError(t, w.a.Init(ctx))
		test(t, w)
	})
}

func (w world) evictAll() {
	settle()
	w.eachNode((*redlocktest.Node).EvictAll)
}

func TestPromiseCacheModePutsEvictedLocksBack(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		leases := []*redlock.Lease{
			must(w.a.Acquire(ctx, "plain")),
			must(w.a.Acquire(ctx, "long", redlock.WithTTL(time.Hour))),
			must(w.a.AcquireShared(ctx, "read")),
			must(w.a.AcquireAll(ctx, []string{"a", "b"})),
			must(redlock.NewSemaphore(w.a, "pool", 1).Acquire(ctx)),
		}
		for _, lease := range leases {
			name := lease.Names()[0]
			w.evictAll()
			w.requireHeld(t, name)
			w.requireFree(t, "other") // no quarantine has begun
			w.evictAll()
			time.Sleep(11 * time.Second)
			require.NoError(t, lease.Release(ctx))
			w.requireFree(t, name)
		}
	})
}

func TestPromiseCacheModeKeepsPeriodsAndFencingTokens(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		require.NoError(t, w.a.Do(ctx, "job", succeed, hourly))
		first := must(w.a.Acquire(ctx, "x", redlock.WithFencing()))
		require.NoError(t, first.Release(ctx))
		w.evictAll()
		require.ErrorIs(t, w.b.Do(ctx, "job", succeed, hourly), redlock.ErrDone)
		require.Greater(t, must(w.b.Acquire(ctx, "x", redlock.WithFencing())).Fence(), first.Fence())
	})
}

func TestPromiseCacheModeIsExclusiveWithoutItsLedger(t *testing.T) {
	playOnCaches(t, "allkeys-lru", func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithoutRenewal()))
		w.evictAll()
		must(w.b.Acquire(ctx, "x", withinAMinute))
		require.Error(t, lease.Err())
	})
}

func TestPromiseBreakFreesALockInCacheMode(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		w.evictAll()
		require.NoError(t, w.b.Break(ctx, "x", lease.Token()))
		must(w.b.Acquire(ctx, "x", withinAMinute))
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
	})
}

func TestPromiseResealSwitchesCacheMode(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		with := func(opts ...redlock.Option) *redlock.Locker {
			l := must(redlock.New(w.nodes.Nodes(), opts...))
			t.Cleanup(func() { l.Close() })
			return l
		}
		require.NoError(t, with(redlock.WithCacheMode()).Reseal(ctx))
		require.NoError(t, with(redlock.WithCacheMode()).Do(ctx, "x", succeed, withinAMinute))
		require.ErrorIs(t, with().Do(ctx, "x", succeed, withinAMinute), redlock.ErrConfig)
		require.NoError(t, with().Reseal(ctx))
		require.NoError(t, with().Do(ctx, "x", succeed, withinAMinute))
	})
}

// TestFailoverClients needs the Sentinel group of its scene, in which the command holds the lock "of-command".
func TestFailoverClients(t *testing.T) {
	hosts, master, _ := strings.Cut(strings.TrimPrefix(os.Getenv("REDLOCK_NODES"), "redis+sentinel://"), "/")
	sentinels := strings.Split(hosts, ",")
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: sentinels})
	universal := redis.NewUniversalClient(&redis.UniversalOptions{MasterName: master, Addrs: sentinels})
	for name, nodes := range map[string][]redlock.Node{
		"Client":    {redlock.Client(rdb)},
		"Universal": redlock.Universal(universal),
		"Sentinel":  {redlock.Sentinel(&redis.FailoverOptions{MasterName: master, SentinelAddrs: sentinels})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, byURL := must(redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))), connect()
			lease, err := l.Acquire(ctx, name, withinAMinute)
			require.NoError(t, err)
			require.ErrorIs(t, errOf(l.TryAcquire(ctx, "of-command")), redlock.ErrHeld)
			require.NoError(t, byURL.Do(ctx, name+"-free", succeed, withinAMinute))
			require.ErrorIs(t, errOf(byURL.TryAcquire(ctx, name)), redlock.ErrHeld)
			require.NoError(t, lease.Release(ctx))
			require.NoError(t, byURL.Do(ctx, name, succeed, withinAMinute))
			require.NoError(t, l.Close())
			require.NoError(t, rdb.Ping(ctx).Err(), "the client stays the caller's")
		})
	}
}
