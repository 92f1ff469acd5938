package lock_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestHandOver_PassesInOrderWithoutANode(t *testing.T) {
	inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
		a := w.process()
		held := acquire(t, a, "x")
		ctx := held.Context()

		// The callers queue up one after the other. Each finds the first lease over when it gets its own.
		var mu sync.Mutex
		var order []int
		for i := range protocol.MaxHandOvers {
			w.callers.Go(func() {
				lease := acquire(t, a, "x")
				require.ErrorIs(t, ctx.Err(), context.Canceled)
				require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				require.NoError(t, lease.Release(t.Context()))
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
			})
			synctest.Wait()
		}

		before := w.mems[0].Commands()
		require.NoError(t, held.Release(t.Context()))
		w.callers.Wait()
		require.True(t, slices.IsSorted(order), "%v", order)
		require.LessOrEqual(t, w.mems[0].Commands()-before, 3, "one real release, at the end")

		synctest.Wait()
		require.NotContains(t, w.mems[0].Keys(), "lock:x")
	})
}

func TestHandOver_PassesInOrderAmongHundreds_OnRedis(t *testing.T) {
	testmain.Long(t) // and not parallel, since it counts goroutines
	const callers = 300
	servers, l := onServers(t)
	w, held := callersOnly(t), acquire(t, l, "x")
	before := runtime.NumGoroutine()

	for i := range callers {
		w.start(i, l, named("x"), 0)
		require.Eventually(t, func() bool {
			_, in := locktest.LinesOf(l).Entries("x")
			return in == i+1
		}, 10*time.Second, 50*time.Microsecond)
	}
	// The first poll opens a subscription at each node. A poll's own goroutines end, and one more runs this condition.
	require.Eventually(t, func() bool { return runtime.NumGoroutine()-before <= callers+len(servers)+1 }, 10*time.Second, time.Millisecond,
		"the waiters' own, and one for each node")

	w.release(held)
	require.Equal(t, upTo(callers), w.order())
	p50(t, "from grant to grant", w.gaps())
}

// A waiter is handed the lease only if its TTL, label, renewal and fencing match the holder's. Its reentry, backoff,
// min hold and max hold do not matter.
func TestHandOver_NeedsTheSameLeaseOptions(t *testing.T) {
	for name, c := range map[string]struct {
		option     redlock.LockOption
		handedOver bool
	}{
		"the default TTL, spelt out": {redlock.WithTTL(locktest.DefaultTTL), true},
		"reentry":                    {redlock.WithReentry(), true},
		"backoff":                    {redlock.WithBackoff(redlock.FullJitter(time.Millisecond, time.Second)), true},
		"min hold":                   {redlock.WithMinHold(time.Millisecond), true},
		"max hold":                   {redlock.WithMaxHold(time.Hour), true},
		"TTL":                        {redlock.WithTTL(time.Second), false},
		"label":                      {redlock.WithLabel("other"), false},
		"renewal":                    {redlock.WithoutRenewal(), false},
		"fencing":                    {redlock.WithFencing(), false},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.connected()
			first := acquire(t, l, "x")
			until := first.Until()

			second := locktest.NextHolder(t, l, first, func() {}, c.option)
			require.Equal(t, c.handedOver, first.Token() == second.Token())
			require.Equal(t, until, first.Until(), "it stays what it was")

			time.Sleep(2 * time.Millisecond)
			require.NoError(t, second.Release(t.Context()))
		})
	}
}

func TestHandOver_DoesNotWaitForTheReleasedHook(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var told atomic.Int32
		l := w.connected(redlock.WithHooks(redlock.Hooks{Released: func(context.Context, redlock.ReleaseEvent) {
			if told.Add(1) == 1 {
				time.Sleep(time.Minute)
			}
		}}))

		lease := acquire(t, l, "x")
		later(t, lease, time.Millisecond)
		start := time.Now()
		heir := acquire(t, l, "x")
		require.Equal(t, lease.Token(), heir.Token())
		require.Less(t, time.Since(start), 100*time.Millisecond)

		require.NoError(t, heir.Release(t.Context()))
		time.Sleep(time.Minute)
	})
}

func TestHandOver_RestartsTheMaxHold(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		first := acquire(t, l, "x")
		time.Sleep(time.Second)
		heir := locktest.NextHolder(t, l, first, func() {}, redlock.WithMaxHold(100*time.Millisecond))
		start := time.Now()
		<-heir.Context().Done()
		require.Equal(t, 100*time.Millisecond, time.Since(start))
		requireLost(t, context.Cause(heir.Context()), redlock.LostMaxHold)
	})
}

func TestHandOver_OfABrokenLeaseEndsSoon(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		a, b := w.process(), w.process()
		first := acquire(t, a, "x")
		heir := locktest.NextHolder(t, a, first, func() { require.NoError(t, b.Break(t.Context(), "x", first.Token())) })
		require.Equal(t, first.Token(), heir.Token(), "nobody has looked at the nodes since")
		time.Sleep(3 * locktest.DefaultTTL / 100)
		require.ErrorIs(t, heir.Err(), redlock.ErrLost)
	})
}

// A caller whose context ends in the moment in which it is handed the lease leaks
// nothing: the next gets it, or it is freed.
func TestHandOver_LeaksNothingToACallerThatGivesUp(t *testing.T) {
	for round := range testmain.Share(t, 200) {
		inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
			a, b := w.process(), w.process()
			held := acquire(t, a, "x")

			ctx, cancel := context.WithCancel(t.Context())
			quits := waitFor(ctx, a, "x")
			synctest.Wait()
			var next <-chan error
			if round%2 == 0 {
				next = waitFor(t.Context(), a, "x")
				synctest.Wait()
			}

			go cancel()
			require.NoError(t, held.Release(t.Context()))
			if err := <-quits; err != nil {
				require.ErrorIs(t, err, context.Canceled)
			}
			if next != nil {
				require.NoError(t, <-next)
			}

			time.Sleep(10 * time.Millisecond)
			w.gone("lock:x")
			require.NoError(t, tryAcquire(t, b, "x").Release(t.Context()))
		})
	}
}

// While the process holds a lock itself, its waiters do not try for it. Only a long wait is shown on the nodes.
func TestAcquire_DoesNotContendWithItsOwnProcess(t *testing.T) {
	inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
		a := w.process()
		held := acquire(t, a, "x", redlock.WithTTL(10*time.Second), redlock.WithoutRenewal())

		before := w.mems[0].Commands()
		require.ErrorIs(t, errOf(a.Acquire(t.Context(), "x", redlock.WithWait(500*time.Millisecond))), redlock.ErrHeld)
		require.Equal(t, before, w.mems[0].Commands())

		require.ErrorIs(t, errOf(a.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))), redlock.ErrHeld)
		require.LessOrEqual(t, w.mems[0].Commands()-before, 14, "a poll every 667 ms, a probe every 1.3 s, and the entry's removal")
		require.NoError(t, held.Release(t.Context()))
	})
}

func TestHandOver_RenewsALeaseThatWasNotConfirmedLately(t *testing.T) {
	inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
		a := w.process()
		held := acquire(t, a, "x", redlock.WithoutRenewal(), redlock.WithTTL(time.Second))
		got := wants(t, a, redlock.WithoutRenewal(), redlock.WithTTL(time.Second))

		time.Sleep(600 * time.Millisecond)
		require.NoError(t, held.Release(t.Context()))
		lease := <-got
		require.Equal(t, held.Token(), lease.Token())
		require.Greater(t, time.Until(lease.Until()), 900*time.Millisecond)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// An old handle may be in the middle of anything while the lease passes on: its Extend
// either counts for the lease that it had, or is told that it was released.
func TestHandOver_EndsAnExtendWithErrReleased(t *testing.T) {
	inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
		a := w.process()
		held := acquire(t, a, "x", redlock.WithMinHold(0))
		w.callers.Go(func() {
			require.NoError(t, acquire(t, a, "x").Release(t.Context()))
		})
		synctest.Wait()

		w.callers.Go(func() {
			for {
				if err := held.Extend(t.Context(), time.Second); err != nil {
					require.ErrorIs(t, err, redlock.ErrReleased)
					return
				}
			}
		})

		require.NoError(t, held.Release(t.Context()))
		w.callers.Wait()
	})
}

// holdsSatOut lets nine callers of one process keep hot busy, and returns how many of their holds begin after a caller
// of k has joined the queue. arrives is how long after the first grant that caller comes.
func holdsSatOut(w *world, busy, other *redlock.Locker, k kind, hold, arrives time.Duration) (holds int) {
	for range protocol.MaxHandOvers + 1 {
		w.keepBusy(1, busy, plainKind, hold)
	}
	time.Sleep(w.roundTrip + arrives)
	joined := time.Now().Add(5 * w.roundTrip)
	require.NoError(w.t, w.use(w.ctx, 0, other, k, 0))
	for _, g := range w.granted() {
		if g.who == 0 {
			break
		}
		if g.at.After(joined) {
			holds++
		}
	}
	return holds
}

// The waiter may come after the last poll of the holder's process, or before its first.
func TestHandOver_EndsAfterALongHoldIfAnotherWaits(t *testing.T) {
	for _, roundTrip := range []time.Duration{rack, 40 * time.Millisecond} {
		for _, k := range lockKinds(hot) {
			for _, arrives := range testmain.FirstOrAll(t, 750*time.Millisecond, 0, 300*time.Millisecond, 2750*time.Millisecond) {
				inCase(t, fmt.Sprint(roundTrip, " ", k.name, " after ", arrives), setup{roundTrip: roundTrip}, func(t *testing.T, w *world) {
					require.Zero(t, holdsSatOut(w, w.process(), w.process(), k, time.Second, arrives))
				})
			}
		}
	}
	inCase(t, "holds that are shorter than a poll", setup{roundTrip: rack}, func(t *testing.T, w *world) {
		require.Zero(t, holdsSatOut(w, w.process(), w.process(), plainKind, 50*time.Millisecond, 0))
	})
	inCase(t, "a reader of the same process", setup{roundTrip: rack}, func(t *testing.T, w *world) {
		l := w.process()
		require.Zero(t, holdsSatOut(w, l, l, readerKind, time.Second, 750*time.Millisecond))
	})
	inCase(t, "a far node outside the quorum", setup{roundTrip: rack}, func(t *testing.T, w *world) {
		l := w.processAt(func(node int) time.Duration { return []time.Duration{rack, rack, ocean}[node] })
		require.NoError(t, l.Do(w.ctx, "warm", nothing))
		time.Sleep(5 * time.Second)
		require.Zero(t, holdsSatOut(w, l, w.process(), plainKind, time.Second, 750*time.Millisecond))
	})
}

// Holds of two round trips fit into a process's turn of 20, so each process uses all its hand-overs although the other waits.
func TestHandOver_GoesOnWhileItSavesTime(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		for who, l := range w.processes(2) {
			for range 20 {
				w.keepBusy(who, l, plainKind, max(2*w.roundTrip, time.Millisecond))
			}
		}
		time.Sleep(500 * max(w.roundTrip, time.Millisecond))

		grants, changes := w.granted(), 0
		for i, g := range grants[1:] {
			if g.who != grants[i].who {
				changes++
			}
		}
		require.InDelta(t, len(grants)/(protocol.MaxHandOvers+1), changes, 2, "changes of the process")
	})
}

func TestHandOver_GoesOnWhileNobodyElseWaits(t *testing.T) {
	for _, hold := range []time.Duration{50 * time.Millisecond, 990 * time.Millisecond} {
		inCase(t, hold.String(), setup{roundTrip: rack}, func(t *testing.T, w *world) {
			l := w.process()
			lease := acquire(t, l, "x")
			for range protocol.MaxHandOvers {
				next := locktest.NextHolder(t, l, lease, func() { time.Sleep(hold) })
				require.Equal(t, lease.Token(), next.Token())
				lease = next
			}
			require.NoError(t, lease.Release(w.ctx))
		})
	}
}

// Operators take a token for one hold: they read from it how long a holder has been busy.
func TestHandOver_FollowsNoHoldOfMoreThanASecond(t *testing.T) {
	for hold, handedOver := range map[time.Duration]bool{time.Second: true, time.Second + time.Millisecond: false, time.Minute: false} {
		inCase(t, hold.String(), setup{}, func(t *testing.T, w *world) {
			l := w.connected()
			first := acquire(t, l, "x")
			began := time.Now()

			next := locktest.NextHolder(t, l, first, func() { time.Sleep(hold) })
			require.Equal(t, handedOver, first.Token() == next.Token())
			require.Equal(t, hold, time.Since(began), "the next caller does not wait for a poll")

			status, err := l.Inspect(w.ctx, "x")
			require.NoError(t, err)
			require.Equal(t, handedOver, time.Since(status.Since) >= hold)
			require.NoError(t, next.Release(w.ctx))
		})
	}
}

// The search for other waiters begins a new turn, so the short holds after a long one cost no round trip.
func TestHandOver_AsksTheNodesOncePerTurn(t *testing.T) {
	inWorld(t, setup{roundTrip: rack}, func(t *testing.T, w *world) {
		l := w.process()
		lease := locktest.NextHolder(t, l, acquire(t, l, "x"), func() { time.Sleep(50 * time.Millisecond) })
		w.settle()
		w.sentBy(l)
		next := locktest.NextHolder(t, l, lease, func() {})
		w.settle()
		require.Empty(t, w.sentBy(l))
		require.NoError(t, next.Release(w.ctx))
	})
}

// A process whose polls have shown the other waiter releases without asking again.
func TestHandOver_DoesNotDelayAKnownWaiter(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		l := w.process()
		held := acquire(t, l, hot)
		w.join(0, w.process(), plainKind)
		w.join(1, l, plainKind)
		time.Sleep(2 * time.Second)
		released := w.release(held)
		require.Equal(t, upTo(2), w.order())
		w.within(2.2, w.grants[0].at.Sub(released), "from the release to the other process")
	})
}
