package lock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

const ledgerKey = backend.LedgerPrefix + locktest.DefaultPrefix

var cacheMode = redlock.WithCacheMode()

// onCaches runs a test in virtual time, over one server and over three. Two Lockers in cache mode share them.
func onCaches(t *testing.T, policy string, test func(t *testing.T, mems memNodes, a, b *redlock.Locker)) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := memNodes(locktest.MemNodes(n))
				mems.each(func(m *memnode.Node) { m.SetMaxMemory(1<<20, policy) })
				a, b := locktest.OverMem(t, mems, cacheMode, locktest.NoLog), locktest.OverMem(t, mems, cacheMode, locktest.NoLog)
				require.NoError(t, a.InitForce(t.Context()))
				test(t, mems, a, b)
			})
		})
	}
}

func (m memNodes) EvictAll() {
	synctest.Wait()
	m.each((*memnode.Node).EvictAll)
}

// cacheCall acquires something that excludes a writer of name.
type cacheCall struct {
	name    string
	acquire func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error)
}

func cacheCalls() map[string]cacheCall {
	with := func(opts ...redlock.LockOption) cacheCall {
		return cacheCall{"x", func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "x", opts...)
		}}
	}
	return map[string]cacheCall{
		"plain": with(), "label": with(redlock.WithLabel("me")), "fencing": with(redlock.WithFencing()), "long": with(redlock.WithTTL(time.Hour)),
		"crash pause": with(redlock.WithCrashPause(time.Hour)),
		"shared":      {"x", func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.AcquireShared(ctx, "x") }},
		"multi": {"y", func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"x", "y"}, redlock.WithFencing(), redlock.WithBucket("together"))
		}},
		"permit": {"pool#0", func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return redlock.NewSemaphore(l, "pool", 1).Acquire(ctx)
		}},
	}
}

// survivesEvictions requires that a lease outlives the eviction of its keys, whoever comes first, and that its release
// frees the lock.
func survivesEvictions(t *testing.T, call cacheCall, a, b *redlock.Locker, evict func()) {
	t.Helper()
	lease, err := call.acquire(t.Context(), a)
	require.NoError(t, err)
	var bucket []redlock.LockOption
	if len(lease.Names()) > 1 {
		bucket = append(bucket, redlock.WithBucket("together"))
	}

	evict()
	require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), call.name, bucket...)), redlock.ErrHeld)
	evict()
	require.NoError(t, b.Do(t.Context(), "other", nothing, redlock.WithWait(0)))
	require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
	evict()
	require.NoError(t, lease.Release(t.Context()))
	evict()
	require.NoError(t, b.Do(t.Context(), call.name, nothing, append(bucket, redlock.WithWait(7*time.Second))...), "before the lease would have expired")
}

func TestWithCacheMode_KeepsEveryKindOfLease(t *testing.T) {
	for kind, call := range cacheCalls() {
		t.Run(kind, func(t *testing.T) {
			onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
				survivesEvictions(t, call, a, b, mems.EvictAll)
			})
		})
	}
}

// evictVolatile makes real servers evict every key that has a TTL.
func evictVolatile(t *testing.T, servers ...*redis.Client) {
	t.Helper()
	for _, s := range servers {
		require.NoError(t, s.ConfigSet(t.Context(), "maxmemory", "1").Err())
		require.Eventually(t, func() bool {
			keys, err := s.Info(t.Context(), "keyspace").Result()
			return err == nil && strings.Contains(keys, ",expires=0,")
		}, time.Minute, time.Millisecond)
		require.NoError(t, s.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	}
}

var volatileServer = []string{"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"}

// The user has only the rights that redlock acl gives.
func TestWithCacheMode_KeepsEveryKindOfLease_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 1, volatileServer...)
	version := servers[0].admin.InfoMap(t.Context(), "server").Item("Server", "redis_version")
	rules, err := acl.Rules(acl.Need{Version: version, Prefix: locktest.DefaultPrefix})
	require.NoError(t, err)
	setUser := []any{"acl", "setuser", "u", "on", ">hunter2"}
	for rule := range strings.FieldsSeq(rules) {
		setUser = append(setUser, rule)
	}
	servers.do(t, setUser...)

	a := newLocker(t, servers.as("u", "hunter2"), cacheMode, patient, locktest.NoLog)
	b := newLocker(t, servers.as("u", "hunter2"), cacheMode, patient, locktest.NoLog)
	require.NoError(t, a.InitForce(t.Context()))

	evict := func() { evictVolatile(t, servers[0].admin) }
	for _, call := range cacheCalls() {
		survivesEvictions(t, call, a, b, evict)
	}

	daily := redlock.WithOncePer(24 * time.Hour)
	require.NoError(t, a.Do(t.Context(), "job", nothing, daily))
	evict()
	require.ErrorIs(t, b.Do(t.Context(), "job", nothing, daily), redlock.ErrDone)
}

// A server whose other keys have no TTL may stay full. It then refuses new locks, but not their renewal or release.
func TestWithCacheMode_KeepsALeaseOnAServerThatStaysFull_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 1, volatileServer...)
	l := servers.connected(t, cacheMode, patient, locktest.NoLog)
	lease := acquire(t, l, "x")
	servers.do(t, "config", "set", "maxmemory", "1")
	servers.await(t, "lock:x", false)
	require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
	require.NoError(t, lease.Release(t.Context()))
	require.Equal(t, []string{""}, servers[0].admin.ZRange(t.Context(), ledgerKey, 0, -1).Val())
}

func TestWithCacheMode_KeepsEveryKindOfLeaseOnSentinelAndCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	play := func(t *testing.T, a, b *redlock.Locker, masters ...*redisproc.Server) {
		var admins []*redis.Client
		for _, s := range masters {
			admins = append(admins, redistest.Admin(t, s))
		}

		require.NoError(t, b.Do(t.Context(), "warm", nothing))
		for _, call := range cacheCalls() {
			survivesEvictions(t, call, a, b, func() { evictVolatile(t, admins...) })
		}

		held := acquire(t, a, "listed")
		evictVolatile(t, admins...)
		require.Equal(t, []string{"listed"}, heldNames(t, b))
		require.NoError(t, held.Release(t.Context()))
	}

	t.Run("Sentinel", func(t *testing.T) {
		g := locktest.StartGroup(t, volatileServer...)
		a := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, cacheMode, patient, locktest.NoLog)
		b := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, cacheMode, patient, locktest.NoLog)
		require.NoError(t, a.InitForce(t.Context()))
		play(t, a, b, g.Master)
	})

	t.Run("Cluster", func(t *testing.T) {
		c := locktest.StartCluster(t, 3, 0, volatileServer...)
		both := clusterProcesses(t, c, 3, 2, cacheMode)
		play(t, both[0], both[1], c.Masters...)
	})
}

func heldNames(t *testing.T, l *redlock.Locker) (names []string) {
	t.Helper()
	require.NoError(t, inspect.Names(t.Context(), locktest.NodesOf(l), "*", func(name string, _ []node.Answer, _ []*node.Voter) {
		names = append(names, name)
	}))
	return names
}

func TestWithCacheMode_ListsEvictedLocks(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		const locks = 600 // more than a page of the ledger
		for i := range locks {
			acquire(t, a, fmt.Sprint(i), redlock.WithoutRenewal())
		}
		mems.EvictAll()
		require.Len(t, heldNames(t, b), locks)
	})
}

func TestWithCacheMode_KeepsEachReader(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		var readers []*redlock.Lease
		for range 3 {
			lease, err := a.AcquireShared(t.Context(), "x")
			require.NoError(t, err)
			readers = append(readers, lease)
		}

		for _, lease := range readers {
			mems.EvictAll()
			require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
			mems.EvictAll()
			require.NoError(t, lease.Release(t.Context()))
		}

		synctest.Wait()
		tryAcquire(t, b, "x")
	})
}

// Evicted permits must not look free, or the waiter would try those instead of the one that is released.
func TestWithCacheMode_ShowsAWaiterTheEvictedPermits(t *testing.T) {
	onCaches(t, "volatile-ttl", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		const permits = 20
		var held []*redlock.Lease
		for i := range permits {
			held = append(held, acquire(t, a, fmt.Sprint("s#", i)))
		}

		time.AfterFunc(time.Second, func() {
			for i := range permits {
				mems.each(func(m *memnode.Node) { m.Evict(fmt.Sprint(locktest.DefaultPrefix, "s#", i)) })
			}
			assert.NoError(t, held[permits-1].Release(t.Context()))
		})

		require.NoError(t, errOf(redlock.NewSemaphore(b, "s", permits).Acquire(t.Context(), redlock.WithWait(1100*time.Millisecond))))
	})
}

func TestWithCacheMode_KeepsAMinHoldAndAPause(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		require.NoError(t, a.Do(t.Context(), "x", nothing, redlock.WithMinHold(5*time.Second)))
		mems.EvictAll()
		require.InDelta(t, 5, locktest.TimeToAcquire(t, b, "x").Seconds(), 1)

		pause := redlock.WithCrashPause(time.Hour)
		acquire(t, a, "y", pause)
		require.NoError(t, a.Close())
		time.Sleep(time.Minute)
		for range 2 { // the crash marker, and then the pause
			mems.EvictAll()
			requireError(t, errOf(b.TryAcquire(t.Context(), "y", pause)), redlock.ErrHeld, "pause")
		}
	})
}

func TestWithCacheMode_RemembersATickAndEndsAPeriod(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		tick, hourly := redlock.WithTick(time.Now()), redlock.WithOncePer(time.Hour)
		require.NoError(t, a.Do(t.Context(), "ticks", nothing, tick))
		require.NoError(t, a.Do(t.Context(), "hourly", nothing, hourly))

		for range 5 {
			mems.EvictAll()
			time.Sleep(11 * time.Minute)
			require.ErrorIs(t, b.Do(t.Context(), "ticks", nothing, tick), redlock.ErrDone)
			require.ErrorIs(t, b.Do(t.Context(), "hourly", nothing, hourly), redlock.ErrDone)
		}

		mems.EvictAll()
		time.Sleep(5*time.Minute + time.Second)
		require.NoError(t, b.Do(t.Context(), "hourly", nothing, hourly))
	})
}

func TestWithCacheMode_KeepsALeader(t *testing.T) {
	onCaches(t, "volatile-ttl", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		ctx, stop := context.WithCancel(t.Context())
		var terms atomic.Int32
		var candidates sync.WaitGroup
		for _, l := range []*redlock.Locker{a, b} {
			candidates.Go(func() {
				_ = election.New(l, "leader").Run(ctx, func(ctx context.Context, _ election.Term) error {
					terms.Add(1)
					<-ctx.Done()
					return nil
				})
			})
		}

		for range 60 {
			time.Sleep(time.Second)
			mems.EvictAll()
		}
		require.EqualValues(t, 1, terms.Load())

		stop()
		candidates.Wait()
	})
}

func TestWithCacheMode_ShrinksTheLedgerAfterCrashes(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		for i := range 400 { // with their counters, more than one sweep removes
			acquire(t, a, fmt.Sprint(i), redlock.WithFencing())
			require.NoError(t, errOf(a.AcquireShared(t.Context(), fmt.Sprint("shared", i))))
		}
		require.NoError(t, a.Close())

		time.Sleep(11 * time.Second)
		require.NoError(t, b.Do(t.Context(), "x", nothing))
		synctest.Wait()
		for _, n := range mems {
			require.Equal(t, []string{"", "fence"}, n.Members(ledgerKey))
		}
	})
}

func TestWithCacheMode_SweepsAfterAScriptFlush(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		acquire(t, a, "x")
		require.NoError(t, b.Do(t.Context(), "y", nothing))
		synctest.Wait()
		require.NoError(t, a.Close())
		mems[0].FlushScripts(backend.Eval)
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Equal(t, []string{""}, mems[0].Members(ledgerKey))
	})
}

func TestWithCacheMode_SweepsTheBucketsThatNobodyUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := locktest.NewFakeCluster(1, 1)
		crashed := locktest.OverFake(t, c.Votes(1, 0), cacheMode, locktest.NoLog)
		require.NoError(t, crashed.InitForce(t.Context()))
		for i := range 20 {
			acquire(t, crashed, fmt.Sprint(i))
		}

		require.NoError(t, crashed.Close())
		require.NoError(t, locktest.OverFake(t, c.Votes(1, 0), cacheMode, locktest.NoLog).Do(t.Context(), "x", nothing))
		time.Sleep(time.Minute)
		synctest.Wait()

		for _, tag := range cluster.BucketTags() {
			require.Equal(t, []string{""}, c.Mems[0].Members(tag+ledgerKey), tag)
		}
	})
}

// The default mode would send these releases as one script.
func TestWithCacheMode_EndsTheEntriesOfSimultaneousReleases(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, _ *redlock.Locker) {
		var leases []*redlock.Lease
		for i := range 5 {
			leases = append(leases, acquire(t, a, fmt.Sprint(i)))
		}

		synctest.Wait()
		mems.Hang()
		var releases sync.WaitGroup
		for _, lease := range leases {
			releases.Go(func() { assert.NoError(t, lease.Release(t.Context())) })
		}
		time.Sleep(10 * time.Millisecond)
		mems.Resume()
		releases.Wait()

		synctest.Wait()
		require.Equal(t, []string{""}, mems[0].Members(ledgerKey))
	})
}

func TestWithCacheMode_AcquiresInOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 40 * time.Millisecond
		mems := locktest.MemNodes(3)
		require.NoError(t, locktest.OverMem(t, mems, cacheMode).InitForce(t.Context()))
		l := locktest.Far(t, mems, func(int) time.Duration { return roundTrip }, nil, cacheMode)
		for i := range 50 {
			memNodes(mems).EvictAll()
			began := time.Now()
			acquire(t, l, fmt.Sprint(i), redlock.WithFencing())
			require.Equal(t, roundTrip, time.Since(began), "acquire %d", i)
		}
	})
}

func TestWithCacheMode_RefusesWhatItCannotPromise(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		lease, began := acquire(t, a, "x"), time.Now()
		requireError(t, errOf(b.Acquire(t.Context(), "x", redlock.WithFair())), redlock.ErrConfig, "may evict the queue")
		requireError(t, errOf(lease.Ticket(t.Context(), time.Hour)), redlock.ErrConfig, "is not for cache mode")
		requireError(t, errOf(b.Redeem(t.Context(), "any")), redlock.ErrConfig, "is not for cache mode")
		for _, opt := range []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithTick(began), redlock.WithCrashPause(time.Hour)} {
			requireError(t, errOf(b.Acquire(t.Context(), "x", opt)), redlock.ErrConfig, "set maxmemory-policy volatile-lru")
		}
		require.Zero(t, time.Since(began))
		requireError(t, errOf(redlock.New(locktest.NodesAt(mems, 0), cacheMode, redlock.WithBestEffort())), redlock.ErrConfig, "best effort")
	})
}

func TestWithCacheMode_RunsAJobOnceThePolicyIsChanged(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, a, _ *redlock.Locker) {
		hourly := redlock.WithOncePer(time.Hour)
		require.ErrorIs(t, a.Do(t.Context(), "job", nothing, hourly), redlock.ErrConfig)
		mems.each(func(n *memnode.Node) { n.SetMaxMemory(1<<20, "volatile-lru") })
		require.NoError(t, a.Do(t.Context(), "job", nothing, hourly))
	})
}

func TestWithCacheMode_RefusesAJobIfOneNodeMayEvictItsRecord(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, _, b *redlock.Locker) {
		mems[0].SetMaxMemory(1<<20, "allkeys-lru")
		if len(mems) > 1 {
			mems[1].Hang() // so every quorum includes that node
		}
		began := time.Now()
		require.ErrorIs(t, b.Do(t.Context(), "job", nothing, redlock.WithOncePer(time.Hour)), redlock.ErrConfig)
		require.Less(t, time.Since(began), locktest.NodeTimeoutOf(b), "a hung node is not waited for")
	})
}

// The server evicts whatever nobody has used for half a second.
func TestWithCacheMode_OutlastsAQuarantineOnACacheThatTurnsOverFast(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, _, b *redlock.Locker) {
		mems.EvictAll()
		var waiter sync.WaitGroup
		waiter.Go(func() { assert.NoError(t, b.Do(t.Context(), "x", nothing, redlock.WithWait(14*time.Second))) })
		time.Sleep(time.Second)
		for range 20 {
			before := mems[0].Commands()
			if time.Sleep(time.Second / 2); mems[0].Commands() == before {
				mems.EvictAll()
			}
		}
		waiter.Wait()
	})
}

// The policy is unknown when the call begins.
func TestWithCacheMode_RefusesAPauseOnServersThatWereDown(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, _, b *redlock.Locker) {
		mems.Kill()
		time.AfterFunc(time.Second, mems.Start)
		requireError(t, errOf(b.Acquire(t.Context(), "x", redlock.WithCrashPause(time.Hour))), redlock.ErrConfig, "allkeys-lru")
	})
}

func TestWithCacheMode_QuarantinesANodeThatLostItsLedger(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		lease := acquire(t, a, "x", redlock.WithoutRenewal())
		synctest.Wait()
		mems.each(func(n *memnode.Node) { n.Evict("lock:x"); n.Evict(ledgerKey) })
		requireError(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrQuarantined, "ledger of cache mode; set maxmemory-policy volatile-lru")
		require.InDelta(t, 12.1, locktest.TimeToAcquire(t, b, "x").Seconds(), 1)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
	})
}

// A client of the default mode seals a server that has evicted its seal. Reseal takes the deployment back.
func TestWithCacheMode_ExcludesADefaultClientAfterTheSealIsEvicted(t *testing.T) {
	onCaches(t, "allkeys-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		stray := locktest.OverMem(t, mems, locktest.NoLog)
		first := acquire(t, a, "x", redlock.WithoutRenewal())
		requireError(t, errOf(stray.TryAcquire(t.Context(), "y")), redlock.ErrConfig, "give this client WithCacheMode()")

		mems.EvictAll()
		second := acquire(t, stray, "x")
		require.ErrorIs(t, first.Err(), redlock.ErrLost)
		requireError(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrConfig, "to switch the deployment to cache mode, call Reseal")

		require.NoError(t, b.Reseal(t.Context()))
		acquire(t, b, "x")
		require.ErrorIs(t, second.Err(), redlock.ErrLost)
	})
}

// The advice of the error is followed, while a holder and a job's period go on.
func TestAcquire_NamesCacheModeWhenEvictionsKeepItWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l, nodes := redlocktest.NewLocker(t, 1, locktest.NoLog)
		daily := redlock.WithOncePer(24 * time.Hour)
		held := acquire(t, l, "x")
		nodes.At(0).SetMaxMemory(1<<20, "volatile-lru")
		require.NoError(t, l.Do(t.Context(), "job", nothing, daily))

		evictPage := func() {
			nodes.At(0).Put("page", "", time.Hour)
			nodes.At(0).Evict("page")
		}
		evictPage()
		for i := range 10 {
			time.AfterFunc(time.Duration(i)*5*time.Second, evictPage)
		}

		_, err := nodes.NewLocker(t, logTo(&log)).Acquire(t.Context(), "y", redlock.WithWait(50*time.Second))
		requireError(t, err, redlock.ErrQuarantined, "give all clients WithCacheMode(), and call Reseal")
		require.Contains(t, log.String(), "WithCacheMode")

		cached := nodes.NewLocker(t, cacheMode, locktest.NoLog)
		require.NoError(t, cached.Reseal(t.Context()))
		nodes.At(0).EvictAll()
		acquire(t, cached, "x")
		require.ErrorIs(t, held.Err(), redlock.ErrLost)
		require.ErrorIs(t, cached.Do(t.Context(), "job", nothing, daily), redlock.ErrDone)
	})
}

func TestReseal_KeepsATicketOutOfCacheMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		require.NoError(t, errOf(acquire(t, l, "x").Ticket(t.Context(), time.Hour)))
		requireError(t, nodes.NewLocker(t, cacheMode).Reseal(t.Context()), redlock.ErrConfig, "a ticket for the lock")
	})
}

func TestWithCacheMode_LeavesAForeignLockAlone(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		mems.Put("lock:x", "foreign", time.Minute)
		require.ErrorIs(t, errOf(a.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
		synctest.Wait()
		mems.Delete("lock:x")
		lease := tryAcquire(t, a, "x")

		mems.EvictAll()
		mems.Put("lock:x", "foreign", time.Minute)
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)
		require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
	})
}

func TestFromEnv_ReadsCacheMode(t *testing.T) {
	t.Setenv("REDLOCK_NODES", "localhost:1")
	t.Setenv("REDLOCK_CACHE_MODE", "true")
	requireError(t, errOf(redlock.FromEnv(redlock.WithFair())), redlock.ErrConfig, "is not for cache mode")
}

// The counter is so low that its high-water mark looks like an expired entry.
func TestWithCacheMode_SweepsBesideACounterThatWasSetByHand(t *testing.T) {
	onCaches(t, "volatile-lru", func(t *testing.T, mems memNodes, a, b *redlock.Locker) {
		acquire(t, a, "x", redlock.WithoutRenewal())
		synctest.Wait()
		mems.Put(backend.FencePrefix+"lock:x", "5", time.Hour)
		require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x", redlock.WithFencing())), redlock.ErrHeld)
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Equal(t, []string{""}, mems[0].Members(ledgerKey))
	})
}
