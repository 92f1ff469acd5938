package lock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file has the leases whose TTL exceeds the max TTL of 10 s. lease_longttl_kinds_test.go has the other kinds of lock.

// lastsUntil requires that the key of the lock x expires on every node at about end.
func (w *world) lastsUntil(end time.Time, within time.Duration) {
	w.t.Helper()
	synctest.Wait()
	for i, n := range w.mems {
		_, left, _ := n.Get("lock:x")
		require.WithinDuration(w.t, end, time.Now().Add(left), within, "node %d", i)
	}
}

func TestLongTTL_KeepsItsKeysThroughARollingRestart(t *testing.T) {
	const ttl = 2 * time.Minute
	for name, c := range map[string]struct {
		opts             []redlock.LockOption
		extends, renewed bool
	}{
		"renewed":                   {opts: []redlock.LockOption{redlock.WithTTL(ttl)}, renewed: true},
		"without renewal":           {opts: []redlock.LockOption{redlock.WithTTL(ttl), redlock.WithoutRenewal()}},
		"extended":                  {opts: []redlock.LockOption{redlock.WithTTL(time.Second)}, extends: true},
		"extended, without renewal": {opts: []redlock.LockOption{redlock.WithTTL(time.Second), redlock.WithoutRenewal()}, extends: true},
	} {
		inCase(t, name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			rival, lease := w.process(), acquire(t, w.process(), "x", c.opts...)
			if c.extends {
				require.NoError(t, lease.Extend(w.ctx, ttl))
			}

			end := time.Now().Add(ttl)
			time.Sleep(region) // a lease that renews itself has only sent its lengthening
			w.lastsUntil(end, region)

			// Each node restarts empty in turn. Meanwhile the rival stays out, and the validity stays within the max TTL.
			for _, n := range w.mems {
				n.Forget()
				for range 8 {
					time.Sleep(2 * time.Second)
					_, err := rival.TryAcquire(w.ctx, "x")
					require.ErrorIs(t, err, redlock.ErrHeld)
					require.WithinRange(t, lease.Until(), time.Now().Add(6*time.Second), time.Now().Add(10*time.Second))
				}
			}

			if c.renewed {
				w.lastsUntil(time.Now().Add(ttl), 3400*time.Millisecond)
			} else {
				w.lastsUntil(end, 4*region)
			}

			require.NoError(t, lease.Release(w.ctx))
			w.gone("lock:x")
		})
	}
}

func TestLongTTL_EndsWithItsTTLWithoutRenewal(t *testing.T) {
	for _, ttl := range []time.Duration{10*time.Second + 1, 13 * time.Second, 30 * time.Second, 2 * time.Minute} {
		inCase(t, ttl.String(), setup{}, func(t *testing.T, w *world) {
			lease := acquire(t, w.process(), "x", redlock.WithTTL(ttl), redlock.WithoutRenewal())
			end := time.Now().Add(ttl)
			<-lease.Context().Done()
			require.WithinRange(t, lease.Until(), end.Add(-102*time.Millisecond), end)
			require.False(t, requireLost(t, lease.Err(), redlock.LostExpired).Stalled)
			time.Sleep(time.Until(end) + 2*time.Millisecond)
			w.gone("lock:x")
		})
	}
}

func TestLongTTL_ReturnsToItsOwnTTLAfterALongExtend(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease := acquire(t, w.process(), "x", redlock.WithTTL(time.Second))
		require.NoError(t, lease.Extend(w.ctx, 30*time.Second))
		time.Sleep(35 * time.Second)
		w.lastsUntil(time.Now(), time.Second)
		require.NoError(t, lease.Release(w.ctx))
	})
}

func TestLongTTL_CostsOneMoreRoundAndTheSameRenewals(t *testing.T) {
	for _, c := range []struct {
		ttl           time.Duration
		nodes, rounds int
	}{{10 * time.Second, 3, 1}, {30 * time.Second, 1, 2}, {time.Hour, 3, 2}} {
		inCase(t, c.ttl.String(), setup{nodes: c.nodes, roundTrip: region}, func(t *testing.T, w *world) {
			var renewals atomic.Int32
			l := w.processAt(func(int) time.Duration { return region }, redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { renewals.Add(1) }}))
			start := time.Now()
			lease := acquire(t, l, "x", redlock.WithTTL(c.ttl))
			require.Equal(t, region, time.Since(start), "nobody waits for the second")

			time.Sleep(21 * time.Second)
			const renewalsDue = 6 // one every third of the max TTL
			require.Len(t, w.sentBy(l), c.rounds+renewalsDue)
			require.EqualValues(t, renewalsDue, renewals.Load())
			require.NoError(t, lease.Release(w.ctx))
		})
	}
}

func TestLongTTL_IsConfirmedBeforeACallerReliesOnIt(t *testing.T) {
	for name, relies := range map[string]redlock.LockOption{"no renewal": redlock.WithoutRenewal(), "min hold": redlock.WithMinHold(time.Second)} {
		inCase(t, name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			l := w.process()
			require.Equal(t, 2*region, took(func() { acquire(t, l, "x", redlock.WithTTL(time.Hour), relies) }))
		})
	}
}

func TestLongTTL_IsWrittenBeforeTheAcquireReturns(t *testing.T) {
	inWorld(t, setup{nodes: 1, delay: 20 * time.Millisecond}, func(t *testing.T, w *world) {
		l := w.process()
		for i := range 100 { // no synctest.Wait, which would let the pipeline catch up
			acquire(t, l, fmt.Sprint(i), redlock.WithTTL(time.Hour))
			_, left, _ := w.mems[0].Get(fmt.Sprint("lock:", i))
			require.Equal(t, time.Hour, left)
		}
	})
}

func TestLongTTL_RetriesItsLengtheningLikeARenewal(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		var failures atomic.Int32
		l := w.connected(redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) {
			if e.Err != nil {
				failures.Add(1)
			}
		}}))
		w.mems.Refuse(backend.Extend, errors.New("ERR no"))
		lease := tryAcquire(t, l, "x", redlock.WithTTL(time.Hour))
		time.Sleep(time.Second)
		require.Positive(t, failures.Load())

		w.mems.Refuse(backend.Extend, nil)
		time.Sleep(time.Second)
		w.lastsUntil(time.Now().Add(time.Hour), time.Second)
		require.NoError(t, lease.Release(w.ctx))
	})
}

// The keys have their TTL, but the holder never hears so. It may still be slow to stop.
func TestLongTTL_KeepsUnconfirmedKeysUntilItsRelease(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		l := w.process()
		w.mems.each(func(n *memnode.Node) { n.DelayOp(backend.Extend, time.Minute) })
		lease := acquire(t, l, "x", redlock.WithTTL(time.Hour))
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		w.holds("lock:x", lease.Token(), 0, 1, 2)

		w.callers.Go(func() {
			time.Sleep(2 * time.Second)
			assert.ErrorIs(t, lease.Release(w.ctx), redlock.ErrLost)
		})
		require.NoError(t, l.Shutdown(w.ctx))
		w.gone("lock:x")
	})
}

// Its holder was told that the keys are short, and so need not release them.
func TestLongTTL_LeavesNoKeyOfAFailedExtend(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		lease := acquire(t, w.process(), "x", redlock.WithoutRenewal())
		w.mems.each(func(n *memnode.Node) { n.DelayOp(backend.Extend, time.Second) })
		require.ErrorIs(t, lease.Extend(w.ctx, time.Hour), redlock.ErrNoQuorum)
		time.Sleep(time.Minute)
		w.gone("lock:x")
		runtime.KeepAlive(lease)
	})
}

func TestLongTTL_IsLostInAnOutageAndFreedByItsRelease(t *testing.T) {
	for _, fault := range []outage{hanging, killed, answersLost} {
		for name, during := range map[string]bool{"during": true, "after": false} {
			inCase(t, fault.name+", released "+name, setup{}, func(t *testing.T, w *world) {
				l := w.process()
				lease := acquire(t, l, "x", redlock.WithTTL(time.Hour))
				nested, err := l.Acquire(lease.Context(), "x", redlock.WithReentry())
				require.NoError(t, err)
				synctest.Wait()

				fault.begin(w.mems)
				start := time.Now()
				<-lease.Context().Done()
				require.Less(t, time.Since(start), 10*time.Second)

				requireLost(t, nested.Release(w.ctx), redlock.LostNoQuorum)
				if during {
					requireLost(t, lease.Release(w.ctx), redlock.LostNoQuorum)
				}

				time.Sleep(time.Minute)
				synctest.Wait()
				fault.end(w.mems)
				time.Sleep(10 * time.Second)
				if !during && fault.name != killed.name {
					w.holds("lock:x", lease.Token(), 0, 1, 2)
				}
				requireLost(t, lease.Release(w.ctx), redlock.LostNoQuorum)
				w.gone("lock:x")
			})
		}
	}
}

func TestLongTTL_IsAwaitedByShutdownAfterItsEnd(t *testing.T) {
	for name, maxHold := range map[string]time.Duration{"outage": time.Hour, "max hold": 5 * time.Second} {
		for _, releases := range []bool{true, false} {
			inCase(t, fmt.Sprint(name, ", releases: ", releases), setup{}, func(t *testing.T, w *world) {
				l, expires := w.process(), time.Now().Add(time.Minute)
				lease := acquire(t, l, "x", redlock.WithTTL(time.Minute), redlock.WithoutRenewal(), redlock.WithMaxHold(maxHold))
				synctest.Wait()
				w.mems.Hang()
				<-lease.Context().Done()
				w.mems.Resume()

				if releases {
					time.AfterFunc(20*time.Second, func() { _ = lease.Release(w.ctx) })
				}
				require.NoError(t, l.Shutdown(w.ctx))
				require.Equal(t, releases, time.Now().Before(expires))
				if releases {
					w.gone("lock:x")
				} else {
					require.WithinDuration(t, expires, time.Now(), time.Second)
				}
				runtime.KeepAlive(lease)
			})
		}
	}
}

func TestLongTTL_RetriesMoreDeletesThanFitABatch(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l, leases := w.process(), make([]*redlock.Lease, 1200)
		for i := range leases {
			leases[i] = acquire(t, l, fmt.Sprint("x", i), redlock.WithTTL(time.Hour))
		}

		w.mems.Refuse(backend.Release, errors.New("BUSY Redis is busy running a script"))
		for _, lease := range leases {
			require.ErrorIs(t, lease.Release(w.ctx), redlock.ErrNoQuorum)
		}

		time.Sleep(70 * time.Second)
		w.mems.Refuse(backend.Release, nil)
		time.Sleep(10 * time.Second)
		for i := range leases {
			w.gone(fmt.Sprint("lock:x", i))
		}
	})
}

func TestLongTTL_RetriesADeleteThatFailsDuringAnotherRetry(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.distant(20 * time.Millisecond)
		releaseAt := map[*redlock.Lease]time.Duration{
			acquire(t, l, "a"): 0,
			acquire(t, l, "x", redlock.WithTTL(time.Hour)): 10 * time.Millisecond,
			acquire(t, l, "b"): 22 * time.Millisecond,
		}

		w.mems.Refuse(backend.Release, errors.New("BUSY Redis is busy running a script"))
		for lease, at := range releaseAt {
			time.AfterFunc(at, func() { _ = lease.Release(w.ctx) })
		}

		time.Sleep(5 * time.Second)
		w.mems.Refuse(backend.Release, nil)
		time.Sleep(2 * time.Second)
		w.gone("lock:x")
	})
}

func TestLongTTL_StopsRetryingADeleteWhenTheKeyHasExpired(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		lease := acquire(t, w.process(), "x", redlock.WithTTL(time.Minute))
		w.mems.Refuse(backend.Release, errors.New("BUSY Redis is busy running a script"))
		require.ErrorIs(t, lease.Release(w.ctx), redlock.ErrNoQuorum)

		time.Sleep(10 * time.Minute)
		before := w.mems[0].Commands()
		time.Sleep(time.Minute)
		require.Less(t, w.mems[0].Commands()-before, 10)
	})
}

// Each process releases while another node is down, and exits. The node comes back with the key.
func TestLongTTL_SweepsTheKeyOfAMissedRelease(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		for _, n := range w.mems {
			l := w.process()
			lease := acquire(t, l, "x", redlock.WithTTL(time.Hour), redlock.WithWait(0))
			time.Sleep(5 * time.Second)
			w.holds("lock:x", lease.Token(), 0, 1, 2)
			n.Kill()
			require.NoError(t, lease.Release(w.ctx))
			require.NoError(t, l.Close())
			n.Start()
			time.Sleep(time.Minute)
		}
	})
}

func TestLongTTL_FailsAndLeavesNoKeyIfItCannotLengthen(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		l := w.process()
		w.mems[:2].Refuse(backend.Extend, errors.New("ERR no"))
		_, err := l.TryAcquire(w.ctx, "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		w.gone("lock:x")

		time.AfterFunc(time.Second, func() { w.mems.Refuse(backend.Extend, nil) })
		lease, err := l.Acquire(w.ctx, "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
		require.NoError(t, err, "a waiter tries again")
		require.NoError(t, lease.Release(w.ctx))
	})
}

func TestLongTTL_LeavesNoKeyIfTheCallerGivesUpWhileLengthening(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		l := w.process()
		ctx, cancel := context.WithTimeout(w.ctx, region*7/4)
		defer cancel()
		_, err := l.Acquire(ctx, "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		w.gone("lock:x")
	})
}

func TestLongTTL_GivesTheNextCallerOfALockerItsOwnTTL(t *testing.T) {
	for name, c := range map[string]struct {
		ttl, extend, hold time.Duration
		handedOver        bool
	}{
		"at once":             {ttl: time.Minute, hold: time.Millisecond, handedOver: true},
		"after a refresh":     {ttl: time.Minute, hold: 338 * time.Millisecond, handedOver: true},
		"between refreshes":   {ttl: time.Minute, hold: 850 * time.Millisecond, handedOver: true},
		"after a long hold":   {ttl: time.Minute, hold: 25 * time.Second},
		"after a long Extend": {ttl: 500 * time.Millisecond, extend: time.Hour, hold: 100 * time.Millisecond},
	} {
		// With this max TTL, refreshes fall within a hold that can end in a hand-over.
		inCase(t, name, setup{ttl: time.Second, delay: time.Millisecond}, func(t *testing.T, w *world) {
			l, opts := w.process(), []redlock.LockOption{redlock.WithTTL(c.ttl), redlock.WithoutRenewal()}
			first := acquire(t, l, "x", opts...)
			if c.extend > 0 {
				require.NoError(t, first.Extend(w.ctx, c.extend))
			}

			time.AfterFunc(c.hold, func() { _ = first.Release(w.ctx) })
			next, err := l.Acquire(w.ctx, "x", opts...)
			require.NoError(t, err)
			require.Equal(t, c.handedOver, next.Token() == first.Token())

			time.Sleep(10 * time.Millisecond)
			w.lastsUntil(time.Now().Add(c.ttl), 100*time.Millisecond)
			require.NoError(t, next.Release(w.ctx))
		})
	}
}

func TestLongTTL_PassesThroughATicket(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		redeemer := w.process()
		ticket, err := acquire(t, w.process(), "x", redlock.WithTTL(time.Minute)).Ticket(w.ctx, time.Second)
		require.NoError(t, err)
		end := time.Now().Add(time.Minute)
		time.Sleep(30 * time.Second)

		w.mems[:2].Refuse(backend.Extend, errors.New("ERR no"))
		_, err = redeemer.Redeem(w.ctx, ticket, redlock.WithTTL(time.Hour))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		w.lastsUntil(end, time.Second)

		w.mems.Refuse(backend.Extend, nil)
		lease, err := redeemer.Redeem(w.ctx, ticket, redlock.WithTTL(time.Hour))
		require.NoError(t, err, "the failed call has restored the ticket")
		w.lastsUntil(time.Now().Add(time.Hour), time.Second)
		require.NoError(t, lease.Release(w.ctx))
		w.gone("lock:x")
	})
}

func TestLongTTL_LeavesAnUnreachableLeaseWithoutRenewalToItsTTL(t *testing.T) {
	w := newWorld(t, setup{maxTTL: 500 * time.Millisecond})
	var lost atomic.Bool
	l := w.connected(redlock.WithNodeTimeout(time.Second), redlock.WithHooks(redlock.Hooks{Lost: func(redlock.LostEvent) { lost.Store(true) }}))
	_, err := l.Acquire(w.ctx, "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
	require.NoError(t, err)

	require.Eventually(t, func() bool {
		runtime.GC()
		return lost.Load()
	}, time.Minute, 100*time.Millisecond, "it is no longer refreshed")

	_, err = l.TryAcquire(w.ctx, "x")
	require.ErrorIs(t, err, redlock.ErrHeld)

	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	require.NoError(t, l.Shutdown(ctx), "nobody can release it")
}
