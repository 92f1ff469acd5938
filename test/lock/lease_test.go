package lock_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestP04_Lease_OutlivesTheContextOfAcquire(t *testing.T) {
	type key struct{}
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "kept"))
		lease, err := l.Acquire(ctx, "x")
		require.NoError(t, err)
		cancel()
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err(), "renewal goes on")
		require.NoError(t, lease.Context().Err())
		require.Equal(t, "kept", lease.Context().Value(key{}))
		require.NoError(t, lease.Release(ctx), "a release under a cancelled context works")
	})
}

func TestP06_Context_EndsBeforeUntil(t *testing.T) {
	for _, o := range []outage{hanging, killed, answersLost, slowBy(time.Minute)} {
		inCase(t, o.name, setup{}, func(t *testing.T, w *world) {
			lease := acquire(t, w.connected(), "x", redlock.WithTTL(time.Second))
			time.Sleep(700 * time.Millisecond) // two renewals
			o.begin(w.mems)
			defer o.end(w.mems)
			<-lease.Context().Done()
			require.False(t, time.Now().After(lease.Until()), "done at %v, valid until %v", time.Now(), lease.Until())
			require.LessOrEqual(t, time.Until(lease.Until()), 50*time.Millisecond, "not needlessly early")
			require.ErrorIs(t, lease.Err(), redlock.ErrLost)
			require.Equal(t, lease.Until(), requireLost(t, context.Cause(lease.Context()), redlock.LostNoQuorum).Until)
		})
	}
}

func TestP06_Err_ReportsTheLossBeforeAnyTimer(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected(redlock.WithClock(&lateClock{late: time.Hour}))
		lease := acquire(t, l, "x", redlock.WithTTL(time.Second))
		ctx := lease.Context()
		require.NoError(t, ctx.Err())
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, ctx.Err(), context.Canceled, "although no timer has fired yet")
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
	})
}

func TestP06_Lease_ExpiresWithoutRenewal(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease := acquire(t, w.connected(), "x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		<-lease.Context().Done()
		requireLost(t, lease.Err(), redlock.LostExpired)
		require.False(t, time.Now().After(lease.Until()))
	})
}

// A wall clock that steps back changes nothing: lease, renewal and waits go by
// the monotonic clock. One that steps forward by an hour ends the lease, since it
// looks like a suspended machine; nobody believes to hold what may be gone.
func TestLease_EndsOnlyWhenTheWallClockStepsForward(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		clock := newMovedClock()
		l := w.connected(redlock.WithClock(clock))
		lease := acquire(t, l, "x")

		for range 5 {
			clock.move(-time.Hour, 0)
			time.Sleep(20 * time.Second)
			require.NoError(t, lease.Err())
		}

		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		start := time.Now()
		require.ErrorIs(t, errOf(l.Acquire(t.Context(), "x", redlock.WithWait(3*time.Second))), redlock.ErrHeld)
		require.InDelta(t, 3, time.Since(start).Seconds(), 0.5)
		require.NoError(t, lease.Release(t.Context()))

		lease = acquire(t, l, "x")
		clock.move(time.Hour, 0)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		require.NoError(t, l.Do(t.Context(), "x", nothing), "the name is free, and the Locker works on")
	})
}

// The key of a long lease outlasts such a stall, so "expired" alone would puzzle whoever looks at its TTL.
func TestLostError_NamesAStallAndTheMaxTTL(t *testing.T) {
	for stalls, renewal := range map[bool]redlock.LockOption{true: redlock.WithRenewal(), false: redlock.WithoutRenewal()} {
		inCase(t, fmt.Sprint(stalls), setup{}, func(t *testing.T, w *world) {
			clock := newMovedClock()
			ttl := time.Second
			if stalls {
				ttl = 10 * time.Minute
			}
			lease := acquire(t, w.connected(redlock.WithClock(clock)), "x", redlock.WithTTL(ttl), renewal)
			synctest.Wait()

			clock.move(15*time.Second, 15*time.Second)
			require.Equal(t, stalls, requireLost(t, lease.Err(), redlock.LostExpired).Stalled)
			for _, words := range []string{"this process was paused", "the max TTL"} {
				require.Equal(t, stalls, strings.Contains(lease.Err().Error(), words), lease.Err())
			}
		})
	}
}

// Go's monotonic clock stands still while the machine is suspended, so a lease counts by the clock that went furthest.
// Nor can a lease be stored as text and read back later.
func TestLease_IsLostAfterTheMachineWasSuspended(t *testing.T) {
	for name, c := range map[string]struct {
		wall, boot time.Duration
		renewal    redlock.LockOption
	}{
		"both clocks show it":                 {time.Hour, time.Hour, redlock.WithRenewal()},
		"only CLOCK_BOOTTIME (wall set back)": {0, time.Hour, redlock.WithRenewal()},
		"only the wall clock (VM snapshot)":   {time.Hour, 0, redlock.WithRenewal()},
		"a VM snapshot, without renewal":      {time.Hour, 0, redlock.WithoutRenewal()},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			clock := newMovedClock()
			lease := acquire(t, w.connected(redlock.WithClock(clock)), "x", c.renewal)
			text, err := json.Marshal(lease) //nolint:staticcheck // that nothing comes out is what is tested
			require.NoError(t, err)
			require.JSONEq(t, `{}`, string(text))
			require.NotContains(t, fmt.Sprintf("%v %+v", lease, lease), lease.Token())

			time.Sleep(time.Second)
			w.mems.Delete("lock:x")
			theirs := acquire(t, w.locker(), "x")
			synctest.Wait()
			require.NoError(t, lease.Err())

			clock.move(c.wall, c.boot)
			require.ErrorIs(t, lease.Err(), redlock.ErrLost, "at once, not when a timer fires")
			require.ErrorIs(t, lease.Context().Err(), context.Canceled)
			require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
			require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)

			time.Sleep(time.Second)
			w.holds("lock:x", theirs.Token(), 0, 1, 2)
			require.NoError(t, theirs.Release(t.Context()))
		})
	}
}

func TestLease_IsLostAfterItsProcessWasStopped_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	opts := withTTLs(3 * time.Second)

	// The child holds the lock, and reports every millisecond whether its lease is valid.
	if addrs, isChild := childAddrs(); isChild {
		lease := acquire(t, overAddrs(t, addrs, opts...), "x")
		for look := time.NewTicker(time.Millisecond); ; <-look.C {
			at := time.Now().UnixNano()
			if err := lease.Err(); err != nil {
				fmt.Println("lost", err)
				return
			}
			fmt.Println("valid", at) // it was at a time after this
		}
	}

	servers := startServers(t, 3)
	l := servers.connected(t, opts...)
	c := startChild(t, servers.addrs())
	for range 3600 { // more than a TTL: it renews
		_, ok := c.next("valid")
		require.True(t, ok)
	}

	require.NoError(t, c.Process.Signal(posix.SIGSTOP))
	lease := acquire(t, l, "x", redlock.WithWait(10*time.Second))
	ours := time.Now().UnixNano()
	require.NoError(t, c.Process.Signal(posix.SIGCONT))

	lost := false
	for c.lines.Scan() {
		var at int64
		var why string
		if n, _ := fmt.Sscanf(c.lines.Text(), "valid %d", &at); n == 1 {
			require.Less(t, at, ours, "it believed in its lease after we had it: %s", strconv.FormatInt(at-ours, 10))
		} else if n, _ := fmt.Sscanf(c.lines.Text(), "lost %s", &why); n == 1 {
			lost = true
		}
	}
	require.True(t, lost)

	require.NoError(t, lease.Err(), "what the other does when it wakes is nothing to us")
	require.NoError(t, lease.Release(t.Context()))
}

// A clock that jumps ahead at any one of its readings makes no call last longer than it
// may, and gives out no lease that is over.
func TestLease_IsNeverReturnedExpiredAfterAClockJump(t *testing.T) {
	// Each call runs begin where the jumps are to start.
	calls := map[string]func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()){
		"Acquire": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.Acquire(expiring(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Acquire with a fence": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.TryAcquire(expiring(t, time.Second), "x", redlock.WithFencing()); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Extend": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease := acquire(t, l, "x")
			begin()
			if lease.Extend(expiring(t, time.Second), 5*time.Second) == nil {
				require.False(t, c.outlives(lease), "a lease that is over was extended")
			}
		},
		"Release": func(t *testing.T, l *redlock.Locker, _ *jumpClock, begin func()) {
			lease := acquire(t, l, "x")
			begin()
			_ = lease.Release(t.Context())
		},
		"hand-over": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease := acquire(t, l, "x")
			time.Sleep(time.Second)
			go func() {
				time.Sleep(time.Millisecond) // the other one waits by then
				_ = lease.Release(context.Background())
			}()
			begin()
			if next, err := l.Acquire(expiring(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(next), "a lease that is over was handed on")
			}
		},
	}

	for name, call := range calls {
		for _, nodes := range testmain.FirstOrAll(t, 1, 3) {
			t.Run(fmt.Sprintf("%s over %d", name, nodes), func(t *testing.T) {
				// The clock jumps at its first reading, then at its second, and so on until the call needs fewer readings.
				for at, came := 1, true; came; at++ {
					for _, stays := range []bool{false, true} {
						inWorld(t, setup{nodes: nodes}, func(t *testing.T, w *world) {
							c := &jumpClock{}
							l := w.connected(redlock.WithClock(c))

							var began time.Time
							call(t, l, c, func() {
								synctest.Wait()
								c.begin(at, stays)
								began = time.Now()
							})

							came = c.end()
							require.LessOrEqual(t, time.Since(began), time.Second+locktest.NodeTimeoutOf(l), "reading %d, stays: %v", at, stays)
						})
					}
				}
			})
		}
	}
}

func TestWithTTL_StoresOrRefusesExtremeDurations(t *testing.T) {
	year := 365 * 24 * time.Hour
	inWorld(t, setup{maxTTL: year}, func(t *testing.T, w *world) {
		a := w.spy()
		for _, ttl := range []time.Duration{0, -time.Second, 999 * time.Microsecond, time.Millisecond, 1500 * time.Microsecond, 2 * time.Millisecond, 3 * time.Millisecond} {
			requireConfig(t, errOf(a.TryAcquire(t.Context(), "x", redlock.WithTTL(ttl))), "10ms")
		}
		require.Empty(t, a.sent)

		lease := acquire(t, a, "x", redlock.WithTTL(year), redlock.WithoutRenewal())
		time.Sleep(time.Millisecond) // the third node may be asked after the verdict
		for _, n := range w.mems {
			_, ttl, ok := n.Get("lock:x")
			require.True(t, ok)
			require.InDelta(t, year, ttl, float64(time.Second), "stored exactly")
		}

		for _, ttl := range []time.Duration{0, -1, 10*year + 1, 1<<63 - 1} {
			requireConfig(t, lease.Extend(t.Context(), ttl))
		}
		until := lease.Until()
		require.NoError(t, lease.Extend(t.Context(), time.Second), "a shorter one is taken, and shortens nothing")
		require.Equal(t, until, lease.Until())
		require.NoError(t, lease.Release(t.Context()))

		short := acquire(t, a, "y", redlock.WithTTL(10*time.Millisecond+500*time.Microsecond), redlock.WithoutRenewal())
		synctest.Wait() // two of three were enough
		_, ttl, _ := w.mems[0].Get("lock:y")
		require.Equal(t, 11*time.Millisecond, ttl, "rounded up, so a key never lives less than its lease")
		require.Less(t, time.Until(short.Until()), 11*time.Millisecond)
	})
}

func TestP10_WithMaxHold_EndsTheLeaseAndLeavesTheKey(t *testing.T) {
	for name, waits := range map[string]bool{"another process waits": true, "the same process comes later": false} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l, start := w.connected(), time.Now()
			lease := acquire(t, l, "x", redlock.WithTTL(time.Second), redlock.WithMaxHold(5*time.Second))
			var got <-chan *redlock.Lease
			if synctest.Wait(); waits {
				got = wants(t, w.locker(), redlock.WithTTL(time.Second))
			}

			<-lease.Context().Done()
			require.Equal(t, 5*time.Second, time.Since(start))
			requireLost(t, lease.Err(), redlock.LostMaxHold)
			requireLost(t, context.Cause(lease.Context()), redlock.LostMaxHold, "max hold")

			synctest.Wait()
			_, ttl, ok := w.mems[0].Get("lock:x")
			require.True(t, ok, "its holder may still work")
			require.LessOrEqual(t, ttl, time.Second)

			if !waits {
				got = wants(t, l, redlock.WithTTL(time.Second))
			}
			next := <-got
			require.LessOrEqual(t, time.Since(start), 6200*time.Millisecond)

			time.Sleep(time.Duration(testmain.Share(t, 60)) * time.Minute)
			require.NoError(t, next.Err(), "without a max hold there is no end")
			require.NoError(t, next.Release(t.Context()))
		})
	}
}

func TestP10_Release_FreesTheLockAfterTheMaxHold(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease := acquire(t, w.connected(), "x", redlock.WithMaxHold(time.Second))
		<-lease.Context().Done()
		require.NoError(t, lease.Release(t.Context()))
		w.gone("lock:x")
	})
}

// The job is short, and the hosts' timers differ.
func TestWithMinHold_KeepsLateHostsOut(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		ran := 0
		for _, late := range []time.Duration{0, 20 * time.Millisecond, 50 * time.Millisecond, 90 * time.Millisecond} {
			time.Sleep(late)
			lease, err := w.locker().TryAcquire(t.Context(), "job", redlock.WithMinHold(time.Second))
			if err != nil {
				require.ErrorIs(t, err, redlock.ErrHeld, "%v late", late)
				continue
			}
			ran++
			require.NoError(t, lease.Release(t.Context()))
			require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
		}

		require.Equal(t, 1, ran)
		time.Sleep(time.Second)
		w.gone("lock:job")
	})
}

// The manual's lock that is left to expire, below and above the max TTL. Each message has a name of its own, so nothing
// may stay for one.
func TestWithMinHold_LeavesNoKeyAndNoWarning(t *testing.T) {
	modes := map[string][]redlock.Option{"default": nil, "cache mode": {redlock.WithCacheMode()}, "labels": {redlock.WithProcessLabel()}}
	for mode, opts := range modes {
		for _, window := range []time.Duration{5 * time.Second, time.Minute} {
			inCase(t, mode+" "+window.String(), setup{nodes: 1, delay: time.Millisecond, opts: opts}, func(t *testing.T, w *world) {
				first, second := locktest.NewListHost(t, w.list(), w.opts...), locktest.NewListHost(t, w.list(), w.opts...)
				require.NoError(t, first.InitForce(w.ctx))
				try := func(host *locktest.ListHost) (*redlock.Lease, error) {
					return host.TryAcquire(w.ctx, "message:7", redlock.WithTTL(window), redlock.WithMinHold(window))
				}
				lease, err := try(first)
				require.NoError(t, err)
				granted := time.Now()
				require.NoError(t, lease.Release(w.ctx))
				require.ErrorIs(t, errOf(try(first)), redlock.ErrHeld)
				require.NoError(t, first.Shutdown(w.ctx))
				require.Less(t, time.Since(granted), 100*time.Millisecond, "neither Release nor Shutdown waits for the window")

				time.Sleep(window - time.Since(granted) - 100*time.Millisecond)
				require.ErrorIs(t, errOf(try(second)), redlock.ErrHeld)
				time.Sleep(200 * time.Millisecond)
				for _, key := range w.mems[0].Keys() {
					require.NotContains(t, key, "message:7")
				}
				require.Empty(t, first.Said()+second.Said())
			})
		}
	}
}

// The keys are older than the lease, so Release has to lengthen them.
func TestWithMinHold_CountsFromTheGrant(t *testing.T) {
	for _, k := range []kind{plainKind, multiKind, readerKind} {
		inCase(t, k.name, setup{ttl: time.Second, opts: []redlock.Option{redlock.WithNodeTimeout(500 * time.Millisecond)}}, func(t *testing.T, w *world) {
			a, b := w.process(), w.process()
			w.mems.Delay(400 * time.Millisecond)
			lease, err := k.acquire(t.Context(), a, redlock.WithMinHold(900*time.Millisecond))
			require.NoError(t, err)
			got := time.Now()
			w.mems.Delay(0)
			require.NoError(t, lease.Release(t.Context()))
			time.Sleep(895*time.Millisecond - time.Since(got)) // the release may have waited behind a slow renewal
			require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), hot)), redlock.ErrHeld, "%v after the acquire", time.Since(got))
			require.NoError(t, acquire(t, b, hot).Release(t.Context()))
		})
	}
}
