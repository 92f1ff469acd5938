package lock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAcquireAll_HoldsAllLocksOrNone(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced()
		one := acquire(t, l, "b")
		// While b is held, the multi-lock keeps none of the others.
		require.ErrorIs(t, errOf(l.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithWait(300*time.Millisecond))), redlock.ErrHeld)
		synctest.Wait()
		require.NotContains(t, w.mems[0].Keys(), "lock:a")

		require.NoError(t, one.Release(t.Context()))
		all := acquireAll(t, l, []string{"a", "b", "c", "a"}, redlock.WithLabel("me"))
		require.Equal(t, []string{"a", "b", "c"}, all.Names())
		require.Greater(t, all.Fence(), one.Fence())

		time.Sleep(10 * time.Second)
		require.NoError(t, all.Err(), "renewed")
		require.ErrorIs(t, errOf(w.locker().TryAcquire(t.Context(), "c")), redlock.ErrHeld)

		require.NoError(t, all.Release(t.Context()))
		synctest.Wait()
		for _, key := range []string{"lock:a", "lock:b", "lock:c", "redlock:l:lock:b"} {
			require.NotContains(t, w.mems[0].Keys(), key, key)
		}

		next := acquire(t, l, "c")
		require.Greater(t, next.Fence(), all.Fence())
		require.NoError(t, next.Release(t.Context()))

		require.ErrorIs(t, errOf(l.AcquireAll(t.Context(), nil)), redlock.ErrConfig)
	})
}

// Nothing renews a part of it either.
func TestAcquireAll_LeavesNothingWhenItFails(t *testing.T) {
	const midway = 500 * time.Microsecond // the nodes take 1 ms
	for name, c := range map[string]struct {
		cancel, hang time.Duration
		want         error
	}{
		"the wait is up":      {day, day, redlock.ErrHeld},
		"cancelled midway":    {midway, day, context.Canceled},
		"a node stops midway": {day, midway, redlock.ErrHeld},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			names, theirs, l := []string{"a", "b", "c"}, acquire(t, w.locker(), "c"), w.spy()
			w.warm(l)
			time.AfterFunc(c.hang, w.mems[1].Hang)
			time.AfterFunc(600*time.Millisecond, w.mems[1].Resume)

			require.ErrorIs(t, errOf(l.AcquireAll(cancelling(t, c.cancel, nil), names, redlock.WithWait(500*time.Millisecond))), c.want)

			time.Sleep(300 * time.Millisecond)
			w.gone("lock:a")
			w.gone("lock:b")

			// The failed call renews nothing, and has left the holder of c alone.
			time.Sleep(time.Minute)
			require.Zero(t, l.count(backend.Extend))
			w.holds("lock:c", theirs.Token(), 0, 1, 2)

			require.NoError(t, acquireAll(t, w.locker(), names[:2], redlock.WithWait(0)).Release(t.Context()))
			require.NoError(t, theirs.Release(t.Context()))
		})
	}
}

func TestDoAll_DoesNotDeadlockOnOppositeOrders(t *testing.T) {
	for processes, s := range map[int]setup{1: fencedSetup, 2: {delay: time.Millisecond}} {
		inCase(t, fmt.Sprint(processes, " processes"), s, func(t *testing.T, w *world) {
			var inside atomic.Int32
			all, rounds := w.processes(processes), testmain.Share(t, 1000)
			for i, names := range [][]string{{"a", "b"}, {"b", "a"}} {
				w.callers.Go(func() {
					for range rounds {
						assert.NoError(t, all[i%processes].DoAll(t.Context(), names, func(context.Context) error {
							inside.Add(1)
							time.Sleep(s.delay)
							assert.Zero(t, inside.Add(-1), "both are inside")
							return nil
						}))
					}
				})
			}
			w.callers.Wait()

			time.Sleep(time.Second)
			w.gone("lock:a")
			w.gone("lock:b")
		})
	}
}

// The most names that a lease may hold, on a real server, where they are the keys of one
// script; one more is refused before anything is sent.
func TestAcquireAll_TakesAtMost128Names_OnRedis(t *testing.T) {
	t.Parallel()
	l := startServers(t, 1).connected(t)
	var names []string
	for i := range 128 {
		names = append(names, fmt.Sprint("name", i))
	}

	all, err := l.AcquireAll(t.Context(), append(names, names...), redlock.WithFencing(), redlock.WithLabel("me"))
	require.NoError(t, err, "they are counted once")
	require.Equal(t, names, all.Names())
	require.NoError(t, all.Extend(t.Context(), 10*time.Second))
	for _, name := range []string{names[0], names[127]} {
		s := statusOf(t, l, name)
		require.Equal(t, []string{all.Token(), "me"}, []string{s.Token, s.Label}, name)
	}

	require.NoError(t, all.Release(t.Context()))
	requireError(t, errOf(l.AcquireAll(t.Context(), append(names, "one more"))), redlock.ErrConfig, "at most 128")
	s := statusOf(t, l, names[0])
	require.Empty(t, s.Token)
}

func TestAcquireAll_TakesAnyNamesOnACluster_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	opts := withTTLs(5*time.Second, redlock.WithFencing())
	plain, pinned := locktest.OverCluster(t, c, 3, opts...), locktest.OverCluster(t, c, 3, append(opts, redlock.WithBucket("orders"))...)
	require.NoError(t, plain.InitForce(t.Context()))
	names := accounts(128)

	for _, pair := range [][2]*redlock.Locker{{plain, pinned}, {pinned, plain}} {
		holder, other := pair[0], pair[1]

		one := acquire(t, other, names[7])
		requireError(t, errOf(holder.AcquireAll(t.Context(), names, redlock.WithWait(0))), redlock.ErrHeld, names[7])
		require.NoError(t, one.Release(t.Context()))

		all := acquireAll(t, holder, names)
		require.Greater(t, all.Fence(), one.Fence())
		for _, name := range names {
			require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)
		}
		require.NoError(t, all.Extend(t.Context(), 5*time.Second))

		require.NoError(t, other.Break(t.Context(), names[9], all.Token()))
		require.ErrorIs(t, all.Release(t.Context()), redlock.ErrLost)
	}
}

// A multi-lock is never handed over, so it needs no block.
func TestAcquireAll_TakesOneFencingToken(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced()
		all := acquireAll(t, l, []string{"a", "b"})
		synctest.Wait()
		text, _, ok := w.mems[0].Get("redlock:f:lock:b")
		require.True(t, ok)
		require.Equal(t, fmt.Sprint(all.Fence()), text, "what is stored is the one number")
		require.NoError(t, all.Release(t.Context()))

		var last redlock.Fence
		for range 20 { // and the counters' order holds between the two kinds
			require.NoError(t, l.DoAll(t.Context(), []string{"a", "x"}, func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				require.Greater(t, lease.Fence(), last)
				last = lease.Fence()
				return nil
			}))
			f := locktest.GrantedFence(t, l)
			require.Greater(t, f, last)
			last = f
		}
	})
}

func TestAcquireAll_IsWokenByItsLastLock(t *testing.T) {
	for _, last := range []int{0, 1} {
		for _, between := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second} {
			t.Run(fmt.Sprint(last, " ", between), func(t *testing.T) {
				atEachDistance(t, func(t *testing.T, w *world) {
					held := []*redlock.Lease{w.hold(hot), w.hold("other")}
					w.join(0, w.process(), multiKind)
					time.Sleep(3 * time.Second)

					w.release(held[1-last])
					time.Sleep(between)
					freed := w.release(held[last])
					w.within(5, w.lastGrant().Sub(freed), "from the release to the grant")
				})
			})
		}
	}
}

// The two locks are never free at the same time by themselves.
func TestAcquireAll_IsNotStarvedByShortHolds(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		l, all := w.process(), w.processes(6)
		for i, busy := range all {
			w.keepBusy(i, busy, named([]string{hot, "other"}[i%2]), time.Duration(50+7*i)*time.Millisecond)
		}
		time.Sleep(time.Second)

		began := time.Now()
		w.keepBusy(len(all), l, multiKind, 50*time.Millisecond)
		turn := 100*time.Millisecond + 4*w.roundTrip
		time.Sleep(50 * turn)

		for who := range len(all) + 1 {
			require.Less(t, w.longestWait(who, began), 8*turn, "process %d", who)
		}
	})
}

// The holder of one lock wants the other one, for which a multi-lock has waited longer.
func TestAcquireAll_LetsAHolderNest(t *testing.T) {
	for _, names := range [][2]string{{hot, "other"}, {"other", hot}} {
		for _, innerIsHeld := range []bool{false, true} {
			t.Run(fmt.Sprint(names, innerIsHeld), func(t *testing.T) {
				atEachDistance(t, func(t *testing.T, w *world) {
					l := w.process()
					outer, err := l.Acquire(w.ctx, names[0])
					require.NoError(t, err)
					if innerIsHeld {
						later(t, w.hold(names[1]), 3*time.Second)
					}

					w.join(1, w.process(), multiKind)
					require.NoError(t, w.use(outer.Context(), 0, l, named(names[1]), 0, redlock.WithFair(), redlock.WithWait(5*time.Second+12*w.roundTrip)))
					w.release(outer)
					require.Equal(t, upTo(2), w.order())
				})
			})
		}
	}
}

func TestAcquireAll_IsRefusedInOneRound(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		var names []string
		for i := range 128 {
			names = append(names, fmt.Sprint("n", i))
		}
		w.hold(names[77])

		l, began := w.process(), time.Now()
		_, err := l.AcquireAll(w.ctx, names, redlock.WithWait(0))
		w.within(1, time.Since(began), "a refusal")
		q := requireAs[*redlock.QuorumError](t, err)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Greater(t, q.RetryAfter, 5*time.Second)
		w.settle()
		undoes := func(c backend.Call) bool { return c.Op == backend.Release } // where the answer came after the verdict
		require.Len(t, slices.DeleteFunc(w.sentBy(l), undoes), 1)

		w.callers.Go(func() { _, _ = l.AcquireAll(w.ctx, names) })
		time.Sleep(5 * time.Second)
		w.sentBy(l)
		time.Sleep(6 * time.Second)
		calls := w.sentBy(l)
		require.LessOrEqual(t, len(calls), 10, "a waiter polls the one lock that is in its way")
		require.False(t, slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op != backend.Register }))
	})
}

// The multi-lock has its turn at one lock, and waits for the other one, whose holder wants the first.
func TestAcquireAll_KeepsItsFirstTurnBriefly(t *testing.T) {
	inWorld(t, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
		first, _ := w.hold("other"), w.hold(hot)
		w.wait(w.process(), multiKind)
		w.settle()
		q := w.process()
		w.release(first)
		w.served(100*time.Millisecond, q, named("other"))
	})
}

// holdTime returns how long one of a lock's two callers holds it next.
type holdTime func(caller int, rnd *rand.Rand) time.Duration

// waitForAll returns how long AcquireAll waits while two callers of one other process keep using each of its locks.
func waitForAll(t *testing.T, seed uint64, roundTrip time.Duration, locks int, hold holdTime) (waited time.Duration) {
	inWorld(t, setup{roundTrip: roundTrip}, func(t *testing.T, w *world) {
		batch, busy := w.process(), w.process()
		var names []string
		for i := range locks {
			name := fmt.Sprint("account:", i)
			names = append(names, name)
			for caller := range 2 {
				rnd := rand.New(rand.NewPCG(seed, uint64(2*i+caller)))
				w.callers.Go(func() {
					for time.Sleep(time.Duration(rnd.Int64N(int64(2 * time.Second)))); w.ctx.Err() == nil; {
						_ = w.use(w.ctx, i, busy, named(name), hold(caller, rnd))
					}
				})
			}
		}

		time.Sleep(5 * time.Second)
		began := time.Now()
		require.NoError(t, batch.DoAll(w.ctx, names, nothing))
		waited = time.Since(began)
	})
	return waited
}

func TestAcquireAll_IsNotStarvedByHandOvers(t *testing.T) {
	between := func(least, most time.Duration) holdTime {
		return func(_ int, rnd *rand.Rand) time.Duration { return least + time.Duration(rnd.Int64N(int64(most-least))) }
	}
	// The first hold ends just within the turn, and the second within a second.
	longestTurn := func(caller int, _ *rand.Rand) time.Duration {
		return []time.Duration{19 * region, 950 * time.Millisecond}[caller]
	}
	type contest struct {
		roundTrip, most time.Duration
		locks           int
		hold            holdTime
	}

	for _, c := range testmain.FirstOrAll(t,
		contest{rack, 2 * time.Second, 4, between(100*time.Millisecond, 300*time.Millisecond)},
		contest{rack, 10 * time.Second, 8, between(300*time.Millisecond, 900*time.Millisecond)},
		contest{region, 10 * time.Second, 32, longestTurn},
	) {
		var waits []time.Duration
		for seed := range uint64(7) {
			waits = append(waits, waitForAll(t, seed, c.roundTrip, c.locks, c.hold))
		}
		slices.Sort(waits)
		t.Logf("%d locks, round trip %v: %v", c.locks, c.roundTrip, waits)
		require.LessOrEqual(t, waits[len(waits)/2], c.most)
	}
}

// besideHot is a multi-lock of hot and a lock that no other caller wants.
func besideHot(who int) kind {
	return kind{"multi-lock of its own", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{fmt.Sprint("own ", who), hot}, opts...)
	}}
}

func TestAcquireAll_SharesPollsBehindOneLock(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		const callers = 200
		held, l := w.hold(hot), w.process()
		for who := range callers {
			w.start(who, l, besideHot(who), 0)
		}
		time.Sleep(3 * time.Second)

		w.sentBy(l)
		time.Sleep(4 * time.Second)
		require.LessOrEqual(t, len(w.sentBy(l)), 7, "the polls of one caller")
		require.Len(t, w.entries(0, multiKind), 1)
		waiting := statusOf(t, w.process(), hot).Waiting
		require.Len(t, waiting, 1)
		require.Equal(t, callers, waiting[0].Callers)

		// The entry counts a caller that joins, and not one that has given up.
		w.join(callers, l, besideHot(0))
		require.ErrorIs(t, errOf(besideHot(1).acquire(w.ctx, l, redlock.WithWait(time.Second))), redlock.ErrHeld)
		time.Sleep(time.Second)
		require.Equal(t, callers+1, statusOf(t, w.process(), hot).Waiting[0].Callers)

		released := w.release(held)
		w.within(5*callers, w.lastGrant().Sub(released), "until all have had the lock")
		require.Len(t, w.order(), callers+1)
		w.settle()
		require.Empty(t, w.entries(0, multiKind))
	})
}

// The callers of two processes alternate. The first caller of one process gives up.
func TestAcquireAll_KeepsItsPlaceWhileItSharesPolls(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		held, processes := w.hold(hot), w.processes(2)
		ctx, giveUp := context.WithCancel(w.ctx)
		w.callers.Go(func() { assert.ErrorIs(t, errOf(besideHot(-1).acquire(ctx, processes[0])), context.Canceled) })
		w.settle()
		for who := range 8 {
			w.join(who, processes[who/2%2], besideHot(who))
		}
		time.Sleep(time.Minute)

		time.AfterFunc(w.roundTrip/4, giveUp) // the nodes reserve the lock for it before they hear that
		w.release(held)
		require.Equal(t, upTo(8), w.order())
	})
}

// The caller that polls for both gets its turn, and then has to wait for its other lock.
func TestAcquireAll_IsNotHeldUpByTheCallerThatPolls(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		held, l := w.hold(hot), w.process()
		w.wait(l, besideHot(1))
		w.settle()
		w.hold("own 1")
		later(t, held, 5*time.Second)
		w.served(6*time.Second+10*w.roundTrip, l, besideHot(2))
	})
}

// The queue becomes unusable, and the caller that polls for both is blocked by its other lock.
func TestAcquireAll_IsNotHeldUpWhenSharedPollsFail(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		held, l := w.hold(hot), w.process()
		w.wait(l, besideHot(1))
		w.settle()
		w.hold("own 1")
		time.AfterFunc(time.Second, func() { w.refuse(errRefused, backend.Register, backend.Leave) })
		later(t, held, 5*time.Second)
		w.served(10*time.Second, l, besideHot(2))
	})
}

func TestAcquireAll_JoinsSharedPollsWithoutAPoll(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.hold(hot)
		l := w.process()
		w.wait(l, besideHot(0))
		time.Sleep(time.Second)
		w.sentBy(l)

		for who := range 100 {
			w.wait(l, besideHot(1+who))
		}
		w.settle()
		require.LessOrEqual(t, len(slices.DeleteFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op != backend.Register })), 1)
	})
}

func TestAcquireAll_ExplainsAWaitWithSharedPolls(t *testing.T) {
	// The callers give up one after the other, the leader first.
	follow := func(w *world, change func(), check func(*redlock.QuorumError)) {
		l := w.process()
		time.AfterFunc(time.Second, change)
		for who := range 20 {
			w.callers.Go(func() {
				q := requireAs[*redlock.QuorumError](w.t, errOf(besideHot(who).acquire(w.ctx, l, redlock.WithWait(5*time.Second))))
				assert.Equal(w.t, fmt.Sprint("own ", who, ", ", hot), q.Name)
				check(q)
			})
			time.Sleep(time.Millisecond)
		}
		w.callers.Wait()
	}

	inCase(t, "a new holder", setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.mems.Put(locktest.DefaultPrefix+hot, "first", 3*time.Second)
		follow(w, func() {
			w.mems.Put(locktest.DefaultPrefix+hot, "second", 10*time.Second)
			w.mems.Put(backend.LabelKey(locktest.DefaultPrefix+hot), "host 2", 10*time.Second)
		}, func(q *redlock.QuorumError) {
			assert.Equal(t, "host 2", q.Holder)
			assert.InDelta(t, 6*time.Second, q.RetryAfter, float64(time.Second))
		})
	})

	inCase(t, "an outage", setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.hold(hot)
		defer w.mems.Resume()
		follow(w, w.mems.Hang, func(q *redlock.QuorumError) { assert.ErrorIs(t, q, redlock.ErrNoQuorum) })
	})
}

// Callers that their own locks keep waiting take no turns at the lock where others of their process wait.
func TestAcquireAll_SharesPollsOnlyAtTheLockThatRefusedIt(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		held, l, other := w.hold(hot), w.process(), w.process()
		w.wait(l, besideHot(-1))
		time.Sleep(time.Second)
		for who := range 20 {
			w.mems.Put(fmt.Sprint(locktest.DefaultPrefix, "own ", who), "holder", time.Minute)
			w.wait(l, besideHot(who))
		}
		time.Sleep(time.Second)

		later(t, held, time.Second)
		w.served(time.Second+10*w.roundTrip, other, plainKind)
	})
}

// The earlier caller comes to the shared lock after the later one, and takes over its entry.
func TestAcquireAll_LetsTheEarlierCallerPoll(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		held, own, l := w.hold(hot), w.hold("own 0"), w.process()
		w.join(0, l, besideHot(0))
		w.join(1, l, besideHot(1))

		w.release(own)
		time.Sleep(time.Second)
		require.Len(t, w.entries(0, multiKind), 1)

		w.release(held)
		require.Equal(t, upTo(2), w.order())
	})
}

func TestAcquireAll_GoesAheadOfSharedPollsWhenItAsks(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		held, l := w.hold(hot), w.process()
		w.join(1, l, besideHot(1))
		w.join(0, l, besideHot(0), redlock.WithAsking())
		time.Sleep(time.Second)
		require.Len(t, w.entries(0, multiKind), 2)

		w.release(held)
		require.Equal(t, upTo(2), w.order())
	})
}

func TestAcquireAll_AbridgesOnlyLongNamesInErrors(t *testing.T) {
	for _, rest := range []string{strings.Repeat("x", 509), strings.Repeat("x", 510), strings.Repeat("x", 4093), strings.Repeat(", x", 1364)} {
		inCase(t, fmt.Sprintf("%d bytes from %.3q", len(rest), rest), setup{nodes: 1}, func(t *testing.T, w *world) {
			var names []string
			for i := range 128 {
				names = append(names, fmt.Sprintf("%03d%s", i, rest))
			}
			acquire(t, w.connected(), names[0])

			var held *redlock.QuorumError
			require.ErrorAs(t, errOf(w.connected().AcquireAll(t.Context(), names, redlock.WithWait(0))), &held)
			require.Equal(t, strings.Join(names, ", "), held.Name)

			for _, err := range []error{held, &redlock.LostError{Names: names}} {
				if len(names[0]) <= 512 {
					require.ErrorContains(t, err, held.Name)
				} else {
					require.Less(t, len(err.Error()), 12_000, "%T", err)
				}
			}
		})
	}
}

func TestAcquireAll_SaysWhichLockIsHeld(t *testing.T) {
	for _, wait := range []time.Duration{0, 3 * time.Second} {
		inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
			w.hold("b")

			_, err := w.process().AcquireAll(w.ctx, []string{"a", "b", "c"}, redlock.WithWait(wait))

			require.ErrorContains(t, err, `"b" of "a, b, c" is held by another`)
		})
	}
}

func TestAcquireAll_SaysWhichLockItsOwnLockerHolds(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		l := w.process()
		held, err := l.Acquire(w.ctx, "b")
		require.NoError(t, err)
		defer w.release(held)

		_, err = l.AcquireAll(w.ctx, []string{"a", "b"}, redlock.WithWait(3*time.Second))

		require.ErrorContains(t, err, `"b" of "a, b" is held by another`)
	})
}
