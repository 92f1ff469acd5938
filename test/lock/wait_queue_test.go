package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAcquire_SendsOnePlainSetForAFreeLock(t *testing.T) {
	inWorld(t, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
		l := w.process()
		isPlain := func() {
			began := time.Now()
			lease, err := l.Acquire(w.ctx, "x")
			require.NoError(t, err)
			w.within(1, time.Since(began), "a free lock")
			calls := w.sentBy(l)
			require.Len(t, calls, 1)
			require.Equal(t, backend.Acquire, calls[0].Op)
			require.False(t, calls[0].InTurn)
			require.Empty(t, calls[0].LabelKey+calls[0].FenceKey)
			w.release(lease)
			require.Len(t, w.sentBy(l), 1)
		}

		isPlain()
		require.Zero(t, subscriptions(l))

		held := w.hold("x")
		w.join(0, l, named("x"))
		w.release(held)
		w.callers.Wait()
		w.settle()
		w.sentBy(l)
		isPlain() // also after a wait
	})
}

func TestAcquire_SendsOnePlainSetForAFreeLock_OnRedis(t *testing.T) {
	t.Parallel()
	a := locktest.StartACL(t, 1)
	l := a.Locker(t, 5*time.Second)
	locktest.StopListWatch(l)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "warm", nothing))

	require.NoError(t, a.Admins[0].ConfigResetStat(t.Context()).Err())
	lease := acquire(t, l, "x", redlock.WithoutRenewal())
	stats := a.Admins[0].Info(t.Context(), "commandstats").Val()
	require.Contains(t, stats, "cmdstat_set:calls=1,")
	require.NotContains(t, stats, "cmdstat_eval")
	require.NoError(t, lease.Release(t.Context()))
}

func TestAcquire_QueuesOneEntryPerProcess(t *testing.T) {
	const callers, waited = 100, 10 * time.Second
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held, l := w.hold(hot), w.process()
		for i := range callers {
			w.start(i, l, k, 0)
		}

		time.Sleep(3 * time.Second)
		w.sentBy(l)
		time.Sleep(waited)
		for node := range w.mems {
			require.Len(t, w.entries(node, k), 1)
		}
		calls := w.sentBy(l)
		require.LessOrEqual(t, len(calls), 3*int(waited/(600*time.Millisecond)), "the polls of one caller")
		for _, c := range calls {
			require.Contains(t, []backend.Op{backend.Register, backend.Read}, c.Op, "a poll asks for no vote")
		}

		w.release(held)
		require.Len(t, w.order(), callers)
		w.settle()
		for _, key := range w.mems[0].Keys() {
			require.False(t, strings.HasPrefix(key, backend.QueuePrefix) || strings.HasPrefix(key, backend.EndsPrefix), "%s is left", key)
		}
	})
}

// Each process hears another majority first.
func TestAcquire_ServesProcessesInOrderOfArrival(t *testing.T) {
	mixed := []kind{plainKind, fairKind, readerKind, multiKind, plainKind, readerKind, fairKind, multiKind, multiKind, readerKind, plainKind, plainKind}
	for name, arrivals := range map[string][]kind{"locks": mixed, "semaphore": slices.Repeat([]kind{permitKind}, 8)} {
		for _, skew := range testmain.FirstOrAll(t, 300*time.Millisecond, 0, time.Hour) {
			t.Run(fmt.Sprint(name, ", skew ", skew), func(t *testing.T) {
				atEachDistance(t, func(t *testing.T, w *world) {
					w.mems[0].SkewClock(skew, 1)
					w.mems[2].SkewClock(-skew, 1)
					held := w.hold(hot)
					for i, k := range arrivals {
						w.join(i, w.processAt(func(node int) time.Duration { return w.roundTrip * time.Duration(2+(node+i)%3) / 4 }), k)
					}
					time.Sleep(5 * time.Second)
					freed := w.release(held)
					require.Equal(t, upTo(len(arrivals)), w.order())
					w.within(4*float64(len(arrivals)), w.lastGrant().Sub(freed)-time.Duration(len(arrivals))*time.Millisecond, "each was woken")
				})
			})
		}
	}
}

func TestTryAcquire_DoesNotPassAWaiter(t *testing.T) {
	for _, k := range append(lockKinds(hot), permitOf(3)) {
		inCase(t, k.name, setup{roundTrip: 100 * time.Millisecond}, func(t *testing.T, w *world) {
			held, near := w.hold(hot), w.processAt(func(int) time.Duration { return time.Millisecond })
			w.hold("s#1")
			w.hold("s#2")
			w.join(0, w.process(), k)
			w.callers.Go(func() {
				for errors.Is(w.use(w.ctx, 1, near, rivalOf(k), 0, redlock.WithWait(0)), redlock.ErrHeld) && w.ctx.Err() == nil {
				}
			})
			w.release(held)
			require.Equal(t, upTo(2), w.order())
		})
	}
}

// The second caller of a process came after one other process, and before another.
func TestAcquire_KeepsItsPlaceWhenAnEarlierCallerGivesUp(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held, all := w.hold(hot), w.processes(3)
		ctx, giveUp := context.WithCancel(w.ctx)
		defer giveUp()
		w.callers.Go(func() { assert.ErrorIs(t, w.use(ctx, -1, all[0], k, 0), context.Canceled) })
		w.settle()
		w.join(0, all[1], behind(k))
		w.join(1, all[0], k)
		w.join(2, all[2], behind(k))

		time.Sleep(5 * time.Second)
		giveUp()
		w.settle()
		w.release(held)
		require.Equal(t, upTo(3), w.order())
	})
}

func TestAcquire_KeepsItsPlaceThroughARollingRestart(t *testing.T) {
	for _, k := range testmain.FirstOrAll(t, plainKind, fairKind, multiKind, permitKind) {
		for _, after := range testmain.FirstOrAll(t, time.Second, 0, 30*time.Second) { // the last node is in quarantine, was not seen yet, or votes
			inCase(t, fmt.Sprint(k.name, " ", after), setup{roundTrip: region}, func(t *testing.T, w *world) {
				held := w.hold(hot)
				for node, n := range w.mems {
					time.Sleep(30 * time.Second)
					w.join(2*node, w.process(), k)
					l := w.process()
					n.Forget()
					w.join(2*node+1, l, k)
				}
				time.Sleep(after)
				w.release(held)
				require.Equal(t, upTo(6), w.order())
			})
		}
	}
}

func TestAcquire_KeepsOrderAndPaceWhileANodeHangs(t *testing.T) {
	for _, k := range kinds {
		for _, before := range []bool{true, false} {
			t.Run(fmt.Sprint(k.name, ", before they come: ", before), func(t *testing.T) {
				atEachDistance(t, func(t *testing.T, w *world) {
					held, all := w.hold(hot), w.processes(4)
					if before {
						w.mems[1].Hang()
					}
					for i, next := range []kind{k, behind(k), k, behind(k)} {
						w.join(i, all[i], next)
					}
					w.mems[1].Hang()
					defer w.mems[1].Resume()

					freed := w.release(held)
					require.Equal(t, upTo(4), w.order())
					w.within(20, w.lastGrant().Sub(freed)-10*time.Millisecond, "four grants")
				})
			})
		}
	}
}

func TestAcquire_OutlastsAnOutageOfAllNodes(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held := w.hold(hot)
		for i, l := range w.processes(3) {
			w.join(i, l, k)
		}

		w.mems.Hang()
		time.Sleep(30 * time.Second)
		require.ErrorIs(t, held.Err(), redlock.ErrLost)

		w.mems.Resume()
		back := time.Now()
		require.Len(t, w.order(), 3)
		require.Less(t, w.lastGrant().Sub(back), locktest.DefaultTTL+5*time.Second, "an attempt that hung may set its key late")
	})
}

func TestAcquire_IsDelayedOnceByDeadWaiters(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held, l := w.hold(hot), w.process()
		var deaths []func()
		for range 5 {
			doomed, die := w.mortal()
			deaths = append(deaths, die)
			w.callers.Go(func() { assert.ErrorIs(t, w.use(w.ctx, -1, doomed, k, 0), redlock.ErrClosed) })
			time.Sleep(330 * time.Millisecond)
		}
		w.join(0, l, behind(k))

		for _, die := range deaths {
			die()
		}
		require.Len(t, w.entries(0, k), 6)

		freed := w.release(held)
		w.within(6, w.lastGrant().Sub(freed)-waiters.EntryLife-5*time.Millisecond, "after the life of an entry")
	})
}

func TestClose_LeavesTheQueueAtOnce(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		held, closing := w.hold(hot), w.process()
		w.callers.Go(func() { assert.ErrorIs(t, w.use(w.ctx, -1, closing, k, 0), redlock.ErrClosed) })
		w.settle()
		w.join(0, w.process(), k)

		require.NoError(t, closing.Close())
		for node := range w.mems {
			require.Len(t, w.entries(node, k), 1)
		}

		freed := w.release(held)
		w.within(4, w.lastGrant().Sub(freed), "from the release to the grant")
	})
}

// Whenever a wait ends, the nodes do not list the waiter any more: a release would
// wake nobody there first.
func TestAcquire_LeavesTheQueueWheneverItGivesUp(t *testing.T) {
	const list = "redlock:q:lock:x"
	for _, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}} {
		inCase(t, fmt.Sprintf("fair=%t", opts != nil), setup{delay: 10 * time.Millisecond}, func(t *testing.T, w *world) {
			lease, a := acquire(t, w.locker(), "x"), w.spy()
			for i := range 3 { // what undoes it is faster, if it can be
				a.fault(i, fault{slow: 20 * time.Millisecond, only: []backend.Op{backend.Register}})
			}

			// The caller gives up a millisecond later each time, and so at every step of joining the queue.
			listed := false
			for after := range 120 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(after)*time.Millisecond)
				_, err := a.Acquire(ctx, "x", opts...)
				cancel()
				require.ErrorIs(t, err, context.DeadlineExceeded)
				for _, n := range w.mems {
					listed = listed || slices.Contains(n.Keys(), list)
				}
				time.Sleep(100 * time.Millisecond)
				for _, n := range w.mems {
					require.NotContains(t, n.Keys(), list, "given up after %d ms", after)
				}
			}

			require.True(t, listed, "it never got as far")
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestAcquire_FollowsALeaseThatNobodyReleases(t *testing.T) {
	for name, end := range map[string]func(w *world, held *redlock.Lease){
		"expiry":   func(*world, *redlock.Lease) {},
		"min hold": func(w *world, held *redlock.Lease) { w.release(held) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, func(t *testing.T, w *world, k kind) {
				all := w.processes(3)
				held := w.hold(hot, redlock.WithoutRenewal(), redlock.WithMinHold(locktest.DefaultTTL))
				expires := time.Now().Add(locktest.DefaultTTL)
				for i, next := range []kind{k, behind(k), k} {
					w.join(i, all[i], next)
				}
				end(w, held)
				require.Equal(t, upTo(3), w.order())
				w.within(4, w.grants[0].at.Sub(expires)-5*time.Millisecond, "from the expiry to the grant")
			})
		})
	}
}

// Callers of all kinds share processes, and some of them give up at any moment, also with the turn.
func TestAcquire_IsNotHeldUpByCallersThatGiveUp(t *testing.T) {
	for name, mix := range map[string][]kind{"locks": kinds[:4], "semaphore": {permitKind}} {
		t.Run(name, func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
				all := w.processes(4)
				began := time.Now()
				for i := range 12 {
					opts := []redlock.LockOption{redlock.WithWait(time.Duration(3+i) * w.roundTrip * 7 / 5)}
					if i%3 == 0 {
						opts = nil
					}
					w.keepBusy(0, all[i/3], mix[i%len(mix)], w.roundTrip, opts...)
				}
				time.Sleep(time.Duration(testmain.Share(t, 400)) * w.roundTrip)
				w.within(20, w.longestWait(0, began)-5*time.Millisecond, "between two grants")
			})
		})
	}
}

// The TTL of the first caller is over before the nodes' answers have come.
func TestAcquire_IsNotHeldUpByACallerThatCannotWin(t *testing.T) {
	for _, k := range testmain.FirstOrAll(t, kinds...) {
		for process, where := range []string{"in its process", "in another process"} {
			inCase(t, k.name+" "+where, setup{roundTrip: region}, func(t *testing.T, w *world) {
				held, all := w.hold(hot), w.processes(2)
				w.keepBusy(-1, all[0], k, 0, redlock.WithTTL(10*time.Millisecond))
				w.settle()
				next := k
				if process == 1 {
					next = behind(k)
				}
				w.keepBusy(0, all[process], next, time.Millisecond)
				w.settle()
				freed := w.release(held)
				time.Sleep(10 * time.Second)
				require.Less(t, w.longestWait(0, freed), 3*time.Second)
			})
		}
	}
}

func TestAcquire_IsNotHeldUpByAWaiterBehindALostLease(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		p, q := w.process(), w.process()
		lease, err := p.Acquire(w.ctx, hot, redlock.WithoutRenewal())
		require.NoError(t, err)
		defer func() { _ = lease.Release(context.Background()) }()
		w.wait(p, plainKind)
		time.Sleep(waiters.PollEvery + 3*region)
		require.Len(t, w.entries(0, plainKind), 1, "operators see that waiter")
		require.NoError(t, q.Break(w.ctx, hot, lease.Token()))
		w.served(2*waiters.PollEvery, q, fairKind)
	})
}

func TestAcquire_IsNotHeldUpByAWaiterWithoutAQuorum(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		var cut atomic.Bool
		lease, q := w.hold(hot), w.process()
		w.wait(w.cutOff(func(b batch) bool { return b.node == 1 && cut.Load() }), k)
		time.Sleep(time.Second)
		w.mems[2].Kill()
		cut.Store(true)
		w.release(lease)
		w.served(3*waiters.EntryLife, q, rivalOf(k))
	})
}

func TestAcquire_HasItsTurnAmongOtherKindsOfItsProcess(t *testing.T) {
	for _, k := range []kind{fairKind, readerKind} {
		inCase(t, k.name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			l := w.process()
			for who := range 8 {
				w.keepBusy(who, l, k, 100*time.Millisecond)
				time.Sleep(13 * time.Millisecond)
			}
			for range 3 {
				w.served(2*time.Second, l, plainKind)
			}
		})
	}
}

// Waiters that come and go must not take, or reserve, the nodes on which the holder has to set its key again.
func TestAcquire_LeavesRestartedNodesToTheHolder(t *testing.T) {
	for _, k := range testmain.FirstOrAll(t, kinds...) {
		inCase(t, k.name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			held := w.hold(hot)
			w.keepBusy(0, w.process(), k, 0)
			for i, l := range w.processes(3) {
				w.keepBusy(1+i, l, k, 0, redlock.WithWait(time.Duration(1+i)*370*time.Millisecond))
			}
			for _, n := range w.mems {
				n.Forget()
				time.Sleep(25 * time.Second)
				require.NoError(t, held.Err())
				token, _, _ := n.Get("lock:" + hot)
				require.Equal(t, held.Token(), token)
			}
			require.Empty(t, w.granted())
		})
	}
}

// contendForReal lets two callers of each process use a lock of so many places twice, after they had to wait for it.
func contendForReal(t *testing.T, all []*redlock.Locker, k kind, places int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	w := &world{t: t, ctx: ctx}
	defer w.callers.Wait()
	defer cancel()
	var held []*redlock.Lease
	for range places {
		lease, err := permitOf(int(places)).acquire(ctx, all[0])
		require.NoError(t, err)
		held = append(held, lease)
	}

	var inside atomic.Int32
	for _, l := range slices.Repeat(all, 2) {
		w.callers.Go(func() {
			for range 2 {
				lease, err := k.acquire(ctx, l)
				if err != nil {
					t.Error(k.name, err)
					return
				}
				assert.True(t, inside.Add(1) <= places || k.name == readerKind.name, "too many at once")
				time.Sleep(time.Millisecond)
				inside.Add(-1)
				assert.NoError(t, lease.Release(ctx))
			}
		})
	}

	require.ErrorIs(t, errOf(k.acquire(ctx, all[1], redlock.WithWait(100*time.Millisecond))), redlock.ErrHeld, k.name)
	for _, lease := range held {
		w.release(lease)
	}
	w.callers.Wait()
}

// Without the right to wake, or to queue, callers wait by their Backoff.
func TestAcquire_WaitsWithFewRights_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, less := range []string{"-publish", "-subscribe", "resetchannels", "-@sortedset"} {
		t.Run(less, func(t *testing.T) {
			a := locktest.StartACL(t, 3)
			a.Allow(t, a.Rules+" "+less)
			var all []*redlock.Locker
			for range 3 {
				all = append(all, locktest.OverRealGroup(t, a.Nodes, locktest.NoLog))
			}
			require.NoError(t, all[0].InitForce(t.Context()))
			for _, k := range kinds {
				if less == "-@sortedset" && k.name == readerKind.name {
					continue // readers are a sorted set
				}
				contendForReal(t, all, k, 1)
			}
		})
	}
}

func TestAcquire_QueuesReadersAndPermitsInACluster_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	for _, votes := range []int{1, 3} {
		all := clusterProcesses(t, c, votes, 3)
		contendForReal(t, all, permitOf(4), 4)
		contendForReal(t, all, readerKind, 1)
	}
}
