package lock_test

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file has TTLs above the max TTL in every kind of lock.

const (
	kindsMaxTTL = 10 * time.Second
	kindsTTL    = 2 * time.Minute
	kindsPause  = 20 * time.Second
)

var withKindsTTL = redlock.WithTTL(kindsTTL)

// kindsWithTTL are the callers of hot that take a way of their own to a lease.
var kindsWithTTL = slices.Concat(kinds, []kind{
	plainKind.with("fencing", redlock.WithFencing()),
	plainKind.with("job", redlock.WithOncePer(time.Hour)).with("job", redlock.WithRerun()),
	plainKind.with("crash pause", redlock.WithCrashPause(kindsPause)),
	{"shard", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return redlock.Shard(l).Acquire(ctx, hot, opts...)
	}},
})

// kindHolder is a process that has just acquired hot with kindsTTL.
type kindHolder struct {
	*world
	kind         kind
	renews       bool
	own, another *redlock.Locker
	lease        *redlock.Lease
	began        time.Time
}

// forEachKindHolder runs a test for every kind, with and without renewal.
func forEachKindHolder(t *testing.T, test func(t *testing.T, h *kindHolder)) {
	t.Helper()
	for _, k := range kindsWithTTL {
		for name, renewal := range map[string]redlock.LockOption{"renewed": redlock.WithRenewal(), "refreshed": redlock.WithoutRenewal()} {
			inCase(t, k.name+"/"+name, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
				h := &kindHolder{world: w, kind: k, renews: name == "renewed", own: w.process(), another: w.process(), began: time.Now()}
				var err error
				h.lease, err = k.acquire(w.ctx, h.own, withKindsTTL, renewal)
				require.NoError(t, err)
				time.Sleep(10 * time.Millisecond)
				test(t, h)
			})
		}
	}
}

// rival lets the other process wait for the lock, with the default TTL.
func (h *kindHolder) rival(wait time.Duration) (*redlock.Lease, error) {
	return behind(h.kind).acquire(h.ctx, h.another, redlock.WithWait(wait))
}

// requireKeys requires that every key of the lease is on every node, and expires when the lease would if its holder
// crashed now.
func (h *kindHolder) requireKeys() {
	h.t.Helper()
	want, within := kindsTTL-time.Since(h.began), 100*time.Millisecond
	if h.renews {
		want, within = kindsTTL, kindsMaxTTL/2
	}
	for _, name := range h.lease.Names() {
		for i, n := range h.mems {
			tokens, ttl := n.Readers("lock:" + name)
			if h.kind.name != readerKind.name {
				tokens = make([]string, 1)
				tokens[0], ttl, _ = n.Get("lock:" + name)
			}
			require.Equal(h.t, []string{h.lease.Token()}, tokens, "%s on node %d", name, i)
			require.InDelta(h.t, want.Seconds(), ttl.Seconds(), within.Seconds(), "%s on node %d", name, i)
		}
		require.InDelta(h.t, want.Seconds(), statusOf(h.t, h.another, name).TTL.Seconds(), within.Seconds())
	}
	require.LessOrEqual(h.t, time.Until(h.lease.Until()), kindsMaxTTL)
}

func (h *kindHolder) requireNoKeys() {
	h.t.Helper()
	for _, name := range h.lease.Names() {
		h.gone("lock:" + name)
	}
}

func TestLongKinds_HaveOneHolderThroughARollingRestart(t *testing.T) {
	forEachKindHolder(t, func(t *testing.T, h *kindHolder) {
		h.requireKeys()

		for _, n := range h.mems {
			synctest.Wait()
			n.Forget()
			require.ErrorIs(t, errOf(h.rival(seal.Quarantine(kindsMaxTTL)+kindsMaxTTL/2)), redlock.ErrHeld)
			require.NoError(t, h.lease.Err())
		}
		h.requireKeys()

		require.NoError(t, h.lease.Release(h.ctx))
		next, err := h.rival(100 * time.Millisecond)
		require.NoError(t, err)
		if h.kind.name == "fencing" {
			require.Positive(t, h.lease.Fence())
			require.Greater(t, next.Fence(), h.lease.Fence())
		}
	})
}

func TestLongKinds_AWaiterGetsTheWholeTTLAtTheRelease(t *testing.T) {
	forEachKindHolder(t, func(t *testing.T, h *kindHolder) {
		if !h.renews {
			h.another = h.own // a waiter of the same process may get the lease handed over
		}
		later(t, h.lease, time.Second)
		h.kind, h.renews = behind(h.kind), true
		var err error
		h.lease, err = h.kind.acquire(h.ctx, h.another, withKindsTTL, redlock.WithWait(1100*time.Millisecond))
		require.NoError(t, err)
		time.Sleep(10 * time.Millisecond)
		h.requireKeys()
	})
}

func TestLongKinds_ACrashedHolderBlocksForTheTTL(t *testing.T) {
	forEachKindHolder(t, func(t *testing.T, h *kindHolder) {
		require.NoError(t, h.own.Close())
		time.Sleep(kindsTTL - time.Second)
		require.NoError(t, errOf(h.rival(time.Minute)))
		free := h.began.Add(kindsTTL)
		if h.kind.name == "crash pause" {
			free = free.Add(kindsPause)
		}
		require.WithinRange(t, time.Now(), free, free.Add(time.Second))
	})
}

func TestLongKinds_ALostLeaseKeepsItsKeysUntilItIsReleased(t *testing.T) {
	forEachKindHolder(t, func(t *testing.T, h *kindHolder) {
		h.mems.Hang()
		require.True(t, closesWithin(h.lease.Context().Done(), kindsMaxTTL))
		time.Sleep(time.Second)
		h.mems.Resume()
		time.Sleep(kindsMaxTTL)

		require.ErrorIs(t, errOf(h.rival(0)), redlock.ErrHeld)
		requireLost(t, h.lease.Release(h.ctx), redlock.LostNoQuorum)
		time.Sleep(time.Second)
		h.requireNoKeys()
	})
}

func TestLongKinds_BreakEndsTheLeaseAtItsNextRefresh(t *testing.T) {
	forEachKindHolder(t, func(t *testing.T, h *kindHolder) {
		require.NoError(t, h.another.Break(h.ctx, hot, h.lease.Token()))
		require.True(t, closesWithin(h.lease.Context().Done(), kindsMaxTTL/2))
		requireLost(t, h.lease.Err(), redlock.LostBroken)
		time.Sleep(2 * kindsMaxTTL)
		h.requireNoKeys()
	})
}

func TestLongKinds_AMinHoldMayExceedTheMaxTTL(t *testing.T) {
	for _, k := range kinds {
		inCase(t, k.name, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
			a, b := w.process(), w.process()
			free := time.Now().Add(time.Minute)
			lease, err := k.acquire(w.ctx, a, withKindsTTL, redlock.WithMinHold(time.Minute))
			require.NoError(t, err)
			time.Sleep(kindsMaxTTL)
			require.NoError(t, lease.Release(w.ctx))
			time.Sleep(time.Until(free) - time.Second)
			require.NoError(t, errOf(behind(k).acquire(w.ctx, b)))
			require.WithinRange(t, time.Now(), free, free.Add(time.Second))
		})
	}
}

func TestLongKinds_AShortReaderDoesNotShortenALongOne(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		crashes, l := w.process(), w.process()
		free := time.Now().Add(kindsTTL)
		acquireShared(t, crashes, "x", withKindsTTL)
		require.NoError(t, crashes.Close())
		short := acquireShared(t, l, "x", redlock.WithMinHold(kindsMaxTTL))
		time.Sleep(kindsMaxTTL / 2)
		require.NoError(t, short.Release(w.ctx))
		time.Sleep(time.Until(free) - time.Second)
		acquire(t, l, "x")
		require.WithinRange(t, time.Now(), free, free.Add(time.Second))
	})
}

// The readers share one key. After the long one has left, it lasts only as long as the one that crashed.
func TestLongKinds_AReaderThatLeftKeepsNoWriterOut(t *testing.T) {
	ways := map[string]func(t *testing.T, w *world, long *redlock.Lease){
		"release": func(t *testing.T, w *world, long *redlock.Lease) { require.NoError(t, long.Release(w.ctx)) },
		"break": func(t *testing.T, w *world, long *redlock.Lease) {
			require.NoError(t, w.process().Break(w.ctx, "x", long.Token()))
		},
		"owed delete": func(t *testing.T, w *world, long *redlock.Lease) {
			for _, n := range w.mems {
				n.RefuseNew(true)
				n.Reset()
			}
			require.ErrorIs(t, long.Release(w.ctx), redlock.ErrNoQuorum)
			for _, n := range w.mems {
				n.RefuseNew(false)
			}
		},
	}
	for way, leave := range ways {
		for _, ttl := range []time.Duration{kindsMaxTTL, kindsTTL / 2} {
			inCase(t, way+"/"+ttl.String(), setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
				crashes, writer := w.process(), w.process()
				long := acquireShared(t, w.process(), "x", withKindsTTL)
				acquireShared(t, crashes, "x", redlock.WithTTL(ttl))
				time.Sleep(10 * time.Millisecond)
				require.NoError(t, crashes.Close())
				leave(t, w, long)

				time.Sleep(ttl - time.Second)
				var held *redlock.QuorumError
				require.ErrorAs(t, errOf(writer.TryAcquire(w.ctx, "x")), &held)
				require.InDelta(t, time.Second, held.RetryAfter, float64(50*time.Millisecond))
				time.Sleep(2 * time.Second)
				require.NoError(t, errOf(writer.TryAcquire(w.ctx, "x")))
			})
		}
	}
}

// A lease that no caller got leaves no key of a lock, and no run record, crash marker or min hold that refuses the next caller.
func TestLongKinds_AnAttemptThatCannotLengthenLeavesNothing(t *testing.T) {
	for _, k := range slices.Concat(kindsWithTTL, []kind{
		plainKind.with("job without rerun", redlock.WithOncePer(time.Hour)), plainKind.with("min hold", redlock.WithMinHold(time.Minute)),
	}) {
		inCase(t, k.name, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
			a, b := w.process(), w.process()
			w.mems[:2].Refuse(backend.Extend, io.ErrUnexpectedEOF)
			require.ErrorIs(t, errOf(k.acquire(w.ctx, a, withKindsTTL, redlock.WithoutRenewal(), redlock.WithWait(0))), redlock.ErrNoQuorum)
			time.Sleep(time.Second)
			w.gone("lock:" + hot)
			w.gone("lock:other") // the multi-lock's second name

			w.mems.Refuse(backend.Extend, nil)
			require.NoError(t, errOf(k.acquire(w.ctx, b, withKindsTTL, redlock.WithWait(0))))
		})
	}
}

func TestLongKinds_TheLabelLastsAsLongAsTheLock(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		crashes := w.process()
		acquire(t, crashes, "x", withKindsTTL, redlock.WithLabel("host 1"))
		require.NoError(t, crashes.Close())
		time.Sleep(kindsTTL - time.Second)
		require.Equal(t, "host 1", statusOf(t, w.process(), "x").Label)

		time.Sleep(time.Second + 100*time.Millisecond)
		w.gone("lock:x")
		w.gone("redlock:l:lock:x")
	})
}
