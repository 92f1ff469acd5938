package guards_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the guards of cache mode.

const ledgerKey = backend.LedgerPrefix + locktest.DefaultPrefix

// cache is one server that evicts, sealed for cache mode.
type cache struct {
	*memnode.Node
	t *testing.T
}

func onCache(t *testing.T, scenario func(c cache) string) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c := cache{locktest.MemNodes(1)[0], t}
		c.SetMaxMemory(1<<20, "volatile-lru")
		require.NoError(t, c.client().InitForce(t.Context()))
		violation = scenario(c)
	})
	return violation
}

// client returns a new Locker in cache mode.
func (c cache) client(opts ...redlock.Option) *redlock.Locker {
	return c.defaultClient(append(opts, redlock.WithCacheMode())...)
}

func (c cache) defaultClient(opts ...redlock.Option) *redlock.Locker {
	return locktest.OverMem(c.t, []*memnode.Node{c.Node}, append(opts, locktest.NoLog)...)
}

// hold gives x to a new client, which does not renew it.
func (c cache) hold() *redlock.Lease {
	lease, err := c.client().Acquire(c.t.Context(), "x", redlock.WithoutRenewal())
	require.NoError(c.t, err)
	return lease
}

// run executes a call as a client of the default mode does before its closing check refuses the vote.
func (c cache) run(call backend.Call) *backend.Reply {
	replies := make([]backend.Reply, 1)
	require.NoError(c.t, c.Exec(c.NewSession(), []backend.Call{call}, replies))
	require.NoError(c.t, replies[0].Err)
	return &replies[0]
}

func (c cache) addStrayReader(ttl time.Duration) {
	queue := backend.Queue{QueueKey: backend.QueuePrefix + lockKey, EndsKey: backend.EndsPrefix + lockKey}
	c.run(backend.Call{Op: backend.Acquire, Key: lockKey, Shared: true, Token: "stray", TTL: ttl, Queue: queue})
}

// secondHolder tries x, and reports a violation if that succeeds while held is valid.
func (c cache) secondHolder(l *redlock.Locker, held *redlock.Lease) string {
	require.NoError(c.t, held.Err(), "the lease has ended before its rival came")
	_, err := l.TryAcquire(c.t.Context(), "x")
	synctest.Wait()
	return violationIf(err == nil, "two holders")
}

func (c cache) runJob(l *redlock.Locker) error {
	return l.Do(c.t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour))
}

// evictCrashMarker lets a holder crash, and then evicts its marker. Unlike a run record, that has a TTL.
func (c cache) evictCrashMarker() {
	l := c.client()
	_, err := l.Acquire(c.t.Context(), "x", redlock.WithCrashPause(time.Hour))
	require.NoError(c.t, err)
	require.NoError(c.t, l.Close())

	time.Sleep(time.Minute)
	c.EvictAll()
}

func (c cache) skipsPause(l *redlock.Locker) string {
	_, err := l.TryAcquire(c.t.Context(), "x", redlock.WithCrashPause(time.Hour))
	if err != nil {
		require.ErrorIs(c.t, err, redlock.ErrHeld)
	}
	return violationIf(err == nil, "no pause follows a crash")
}

func violationIf(violated bool, what string) string {
	if violated {
		return what
	}
	return ""
}

func scenarioEvictedLock(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		return c.secondHolder(c.client(), held)
	})
}

// scenarioEvictedLockAndLabel: the label makes the rival's acquire one that the wrapper runs.
func scenarioEvictedLockAndLabel(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		return c.secondHolder(c.client(redlock.WithLabel("rival")), held)
	})
}

func scenarioEvictedAfterRenewal(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		time.Sleep(9 * time.Second)
		require.NoError(c.t, held.Extend(c.t.Context(), 10*time.Second))
		time.Sleep(2 * time.Second)
		c.EvictAll()
		return c.secondHolder(c.client(), held)
	})
}

func scenarioEvictedAndReleased(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		require.NoError(c.t, held.Release(c.t.Context()))
		_, err := c.client().TryAcquire(c.t.Context(), "x")
		return violationIf(err != nil, "the lock is still held")
	})
}

func scenarioEvictedAndBroken(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		_ = c.client().Break(c.t.Context(), "x", held.Token())
		c.EvictAll()
		return violationIf(held.Extend(c.t.Context(), time.Second) == nil, "a broken lease goes on")
	})
}

func scenarioBrokenWithoutLedger(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		broken := c.defaultClient().Break(c.t.Context(), "x", held.Token()) == nil
		return violationIf(broken && held.Extend(c.t.Context(), time.Second) == nil, "a broken lease goes on")
	})
}

// scenarioReservedAfterEviction: the late release of a client without a ledger has reserved the lock for a waiter.
func scenarioReservedAfterEviction(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.hold()
		c.EvictAll()
		c.Put(lockKey, backend.Reserved+"gone", time.Second)
		_, err := c.client().AcquireShared(c.t.Context(), "x", redlock.WithWait(0))
		return violationIf(err == nil, "a reader beside a writer")
	})
}

// scenarioStrayReaderExpires: the set of a refused reader outlives that reader, so a script finds it and empties it.
func scenarioStrayReaderExpires(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held, err := c.client().AcquireShared(c.t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(c.t, err)
		c.EvictAll()
		c.addStrayReader(time.Second)
		c.addStrayReaderThatLeaves()
		time.Sleep(2 * time.Second)
		require.NoError(c.t, held.Err())
		_, err = c.client().AcquireAll(c.t.Context(), []string{"x", "y"}, redlock.WithWait(0))
		return violationIf(err == nil, "a writer beside a reader")
	})
}

// addStrayReaderThatLeaves lengthens the set of readers without lengthening a reader.
func (c cache) addStrayReaderThatLeaves() {
	c.run(backend.Call{Op: backend.Extend, Key: lockKey, MarkKey: "mark", Shared: true, Token: "other", TTL: 5 * time.Second})
	c.run(backend.Call{Op: backend.Release, Key: lockKey, Shared: true, Token: "other"})
}

func scenarioStrayReaderBesideWriter(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.hold()
		c.EvictAll()
		c.addStrayReader(time.Second)
		_, err := c.client().AcquireShared(c.t.Context(), "x", redlock.WithWait(0))
		return violationIf(err == nil, "a reader beside a writer")
	})
}

// scenarioStrayReaderCounts: the reader belongs to a client of the default mode, which has replaced an evicted seal.
func scenarioStrayReaderCounts(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		c.addStrayReader(time.Minute)
		_ = held.Release(c.t.Context())
		readers, _ := c.Readers(lockKey)
		return violationIf(len(readers) == 0, "a reader's key is gone without an eviction")
	})
}

func scenarioLedgerEvicted(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		c.Evict(ledgerKey)
		return c.secondHolder(c.client(), held)
	})
}

// scenarioLedgerEvictedBeforeRefresh: a client rewrites the seal that it has read, just after the eviction.
func scenarioLedgerEvictedBeforeRefresh(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.EvictAll()
		c.Evict(ledgerKey)
		c.refreshSeal()
		return c.secondHolder(c.client(), held)
	})
}

func (c cache) refreshSeal() {
	keys := backend.SealKeys{SealKey: backend.SealPrefix + locktest.DefaultPrefix, QuarantineKey: quarantineKey}
	text, _, _ := c.Get(keys.SealKey)
	c.run(backend.Call{Op: backend.Seal, LedgerKey: ledgerKey, SealKeys: keys, Value: text, SealWrite: backend.SealWrite{Expect: text}})
}

// evictedQuarantine lets the server restart and evict its quarantine. The rival's clock is ahead, so that the seal's age
// does not stop it.
func evictedQuarantine(t *testing.T, meanwhile func(c cache)) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.Forget()
		require.Empty(c.t, c.secondHolder(c.client(), held))
		c.EvictAll()
		meanwhile(c)
		return c.secondHolder(c.client(redlock.WithClock(locktest.OffClock{By: time.Minute})), held)
	})
}

func scenarioCacheEvictsQuarantine(t *testing.T) string { return evictedQuarantine(t, func(cache) {}) }

func scenarioRefreshInEvictedQuarantine(t *testing.T) string {
	return evictedQuarantine(t, cache.refreshSeal)
}

func scenarioInitAfterEviction(t *testing.T) string {
	return onCache(t, func(c cache) string {
		held := c.hold()
		c.SetMaxMemory(1<<20, "allkeys-lru")
		c.EvictAll()
		return initAndRival(c.t, c.client(), held)
	})
}

func scenarioHeirEvictsLedger(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		s := &shard{t: t, kind: trust.Sentinel, servers: mems, a: mems[0], b: mems[1], c: mems[2]}
		time.Sleep(time.Minute) // no server has just started
		holder := s.client(s.a, 1, redlock.WithCacheMode())
		require.NoError(t, holder.InitForce(t.Context()))
		s.holds(holder, redlock.WithoutRenewal())
		s.handsOver(s.a.Snapshot())
		s.c.Evict(lockKey)
		s.c.Evict(ledgerKey)
		_, err := s.client(s.c, 2, redlock.WithCacheMode()).Acquire(t.Context(), "x", redlock.WithWait(time.Second/2))
		violation = violationIf(err == nil && s.held.Err() == nil, "two holders")
	})
	return violation
}

// scenarioIdleLedger: the server evicts whatever nobody has used for two seconds.
func scenarioIdleLedger(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.SetMaxMemory(1<<20, "allkeys-lru")
		l := c.client()
		require.NoError(c.t, l.Do(c.t.Context(), "x", func(context.Context) error { return nil }))
		for range 5 {
			before := c.Commands()
			if time.Sleep(2 * time.Second); c.Commands() == before {
				c.EvictAll()
			}
		}
		_, err := l.TryAcquire(c.t.Context(), "x")
		return violationIf(err != nil, "a free lock is refused")
	})
}

// fenceAfter returns whether a fencing token falls when the server's clock is set back and its counter is evicted.
func fenceAfter(t *testing.T, pause time.Duration) string {
	return onCache(t, func(c cache) string {
		first := locktest.GrantedFence(c.t, c.client(), redlock.WithFencing())
		time.Sleep(pause)
		c.StepClock(-time.Minute)
		c.EvictAll()
		return violationIf(locktest.GrantedFence(c.t, c.client(), redlock.WithFencing()) <= first, "a fencing token falls")
	})
}

func scenarioFreshCounterEvicted(t *testing.T) string { return fenceAfter(t, 0) }

func scenarioOldCounterEvicted(t *testing.T) string { return fenceAfter(t, 30*time.Second) }

func scenarioEvictedCounterMoves(t *testing.T) string {
	return onCache(t, func(c cache) string {
		first := locktest.GrantedFence(c.t, c.client(), redlock.WithFencing())
		time.Sleep(30 * time.Second)
		c.EvictAll()
		slow := cache{memnode.New("slow", nil), c.t}
		slow.StepClock(-10 * time.Minute)
		l := slow.client(redlock.WithListVersion(1))
		if err := l.Reconfigure(c.t.Context(), []redlock.Node{redlock.NodeOver(c.Dialer())}); err != nil {
			require.ErrorContains(c.t, err, "fencing tokens could fall")
			return ""
		}
		time.Sleep(time.Minute)
		return violationIf(locktest.GrantedFence(c.t, l, redlock.WithFencing()) <= first, "a fencing token falls")
	})
}

func scenarioRecordEvicted(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.evictCrashMarker()
		return c.skipsPause(c.client())
	})
}

func scenarioJobOnAllkeys(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.SetMaxMemory(1<<20, "allkeys-lru")
		if errors.Is(c.runJob(c.client()), redlock.ErrConfig) {
			return ""
		}
		c.EvictAll()
		c.hold() // after the quarantine
		return violationIf(c.runJob(c.client()) == nil, "a job runs twice")
	})
}

func scenarioEvictedRecordMoves(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.evictCrashMarker()
		l := cache{memnode.New("next", nil), c.t}.client(redlock.WithListVersion(1))
		require.NoError(c.t, l.Reconfigure(c.t.Context(), []redlock.Node{redlock.NodeOver(c.Dialer())}))
		time.Sleep(time.Minute)
		return c.skipsPause(l)
	})
}

func scenarioEvictedRecordLeavesCacheMode(t *testing.T) string {
	return onCache(t, func(c cache) string {
		c.evictCrashMarker()
		l := c.defaultClient()
		require.NoError(c.t, l.Reseal(c.t.Context()))
		time.Sleep(time.Minute)
		return c.skipsPause(l)
	})
}

// scenarioHolderEndsDuringTheMove: a holder of the default mode releases in good order while the nodes are closed.
func scenarioHolderEndsDuringTheMove(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		c, pause := cache{locktest.InitialisedNodes(t, 1)[0], t}, redlock.WithCrashPause(time.Hour)
		held, err := c.defaultClient().Acquire(t.Context(), "x", pause)
		require.NoError(t, err)
		time.AfterFunc(time.Second, func() { _ = held.Release(t.Context()) })
		l := c.client()
		require.NoError(t, l.Reseal(t.Context()))
		_, err = l.Acquire(t.Context(), "x", pause, redlock.WithWait(time.Minute))
		violation = violationIf(err != nil, "a pause follows a release")
	})
	return violation
}

// scenarioBackToCacheMode: a long lock of the first time in cache mode is broken before the second.
func scenarioBackToCacheMode(t *testing.T) string {
	return onCache(t, func(c cache) string {
		crashed := c.client()
		held, err := crashed.Acquire(c.t.Context(), "x", redlock.WithTTL(time.Hour))
		require.NoError(c.t, err)
		require.NoError(c.t, crashed.Close())
		between := c.defaultClient()
		require.NoError(c.t, between.Reseal(c.t.Context()))
		time.Sleep(time.Minute)
		require.NoError(c.t, between.Break(c.t.Context(), "x", held.Token()))
		l := c.client()
		require.NoError(c.t, l.Reseal(c.t.Context()))
		_, err = l.Acquire(c.t.Context(), "x", redlock.WithWait(time.Minute))
		return violationIf(err != nil, "a broken lock is back")
	})
}
