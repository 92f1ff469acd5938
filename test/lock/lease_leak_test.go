package lock_test

import (
	"bytes"
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// leakLog is a log that notes the warning of a leak.
type leakLog struct{ warned atomic.Bool }

func (g *leakLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("without Release")) {
		g.warned.Store(true)
	}
	return len(line), nil
}

// collect runs the garbage collector until the Locker has found a leak.
func (g *leakLog) collect(t *testing.T) {
	t.Helper()
	for tries := 0; !g.warned.Load(); tries++ {
		require.Less(t, tries, 1000, "no warning of the leak")
		runtime.GC()
	}
}

// leaks are the ways to hold the lock "x", or the permit of the semaphore "s", by a Lease that the program drops.
var leaks = map[string]func(t *testing.T, w *world, l *redlock.Locker){
	"exclusive": func(t *testing.T, _ *world, l *redlock.Locker) { acquire(t, l, "x") },
	"long":      func(t *testing.T, _ *world, l *redlock.Locker) { acquire(t, l, "x", redlock.WithTTL(30*time.Second)) },
	"shared":    func(t *testing.T, _ *world, l *redlock.Locker) { acquireShared(t, l, "x") },
	"multi":     func(t *testing.T, _ *world, l *redlock.Locker) { acquireAll(t, l, []string{"x", "y"}) },
	"permit": func(t *testing.T, w *world, l *redlock.Locker) {
		require.NoError(t, errOf(permitKind.acquire(w.ctx, l)))
	},
	"nested": func(t *testing.T, w *world, l *redlock.Locker) {
		outer := acquire(t, l, "x")
		nested(t, l, outer)
		require.NoError(t, outer.Release(w.ctx))
	},
	"around a nested one": func(t *testing.T, w *world, l *redlock.Locker) {
		require.NoError(t, nested(t, l, acquire(t, l, "x")).Release(w.ctx))
	},
	"handed over": func(t *testing.T, w *world, l *redlock.Locker) {
		first := acquire(t, l, "x")
		next := wants(t, l)
		synctest.Wait()
		require.NoError(t, first.Release(w.ctx))
		require.Equal(t, first.Token(), (<-next).Token())
	},
	"redeemed": func(t *testing.T, w *world, l *redlock.Locker) {
		redeem(t, l, ticketOf(t, acquire(t, w.connected(), "x"), time.Second))
	},
}

func TestP04_Lease_IsRenewedWithoutAReference(t *testing.T) {
	for name, leak := range leaks {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			var log leakLog
			l := w.connected(logTo(&log))
			leak(t, w, l)
			log.collect(t)
			lock := "x"
			if name == "permit" {
				lock = hot
			}

			time.Sleep(time.Minute)
			require.ErrorIs(t, errOf(w.connected().TryAcquire(w.ctx, lock)), redlock.ErrHeld)

			var err error
			require.Zero(t, took(func() { err = l.Shutdown(w.ctx) }), "nobody can release it")
			require.Contains(t, requireAs[*redlock.ShutdownError](t, err).Held, lock)
			require.ErrorIs(t, errOf(w.connected().TryAcquire(w.ctx, lock)), redlock.ErrHeld, "its holder may still work")

			time.Sleep(time.Minute)
			tryAcquire(t, w.connected(), lock)
		})
	}
}

func TestP04_Lease_OutlastsTheReleaseOfOthersInItsNest(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log leakLog
		l := w.connected(logTo(&log))
		outer := acquire(t, l, "x")
		nested(t, l, outer)
		log.collect(t)

		later(t, outer, time.Minute)
		waited := took(func() { _ = l.Shutdown(w.ctx) })

		require.InDelta(t, time.Minute, waited, float64(time.Second), "Shutdown waits for the Lease that can be released, and no longer")
		w.holds("lock:x", outer.Token(), 0, 1, 2)
	})
}

// The Done channel is all that the program keeps of its lease.
func TestP06_Context_OfALeakedLeaseEndsWithItsLoss(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log leakLog
		done := acquire(t, w.connected(logTo(&log)), "x").Context().Done()
		log.collect(t)
		require.False(t, closesWithin(done, time.Minute))

		synctest.Wait()
		w.mems.Kill()
		require.True(t, closesWithin(done, 10*time.Second), "within the TTL")
	})
}

func TestWithoutRenewal_LetsALeakedLeaseExpire(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log leakLog
		l := w.connected(logTo(&log))
		acquire(t, l, "x", redlock.WithoutRenewal())
		log.collect(t)

		require.NoError(t, l.Shutdown(w.ctx))
		time.Sleep(time.Second)
		w.gone("lock:x")
	})
}

func TestShutdown_StopsWaitingForALeaseThatLeaksMeanwhile(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log leakLog
		l := w.connected(logTo(&log))
		lease := acquire(t, l, "x")
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			_ = l.Shutdown(context.Background())
		}()
		require.False(t, closesWithin(returned, time.Minute))
		require.NoError(t, lease.Err())

		log.collect(t)
		require.True(t, closesWithin(returned, time.Second))
	})
}

// fragile is a Schedule of each minute that panics while somebody holds the lock "x".
type fragile struct{ w *world }

func (f fragile) Next(t time.Time) time.Time {
	if _, _, isHeld := f.w.mems[0].Get("lock:x"); isHeld {
		panic("in the schedule")
	}
	return every(time.Minute).Next(t)
}

// Nobody has the Lease, so it would be renewed for good.
func TestWithSchedule_ReleasesTheLockAfterAPanic(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.connected()
		require.NoError(t, l.Do(w.ctx, "x", nothing, redlock.WithSchedule(every(time.Minute))))
		time.Sleep(3 * time.Minute) // the next run counts the missed ticks under its lock

		require.Panics(t, func() { _, _ = l.Acquire(w.ctx, "x", redlock.WithSchedule(fragile{w})) })

		w.gone("lock:x")
	})
}
