package lock_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// fill lets a process take all n permits of the semaphore "s".
func (w *world) fill(l *redlock.Locker, n int, opts ...redlock.LockOption) []*redlock.Lease {
	held := make([]*redlock.Lease, n)
	var wg sync.WaitGroup
	for i := range held {
		wg.Go(func() {
			var err error
			held[i], err = permitOf(n).acquire(w.ctx, l, opts...)
			assert.NoError(w, err)
		})
	}
	wg.Wait()
	w.Cleanup(func() { _ = l.Close(); clear(held) }) // a lease that is forgotten is not renewed
	return held
}

// A caller that waits for one of many permits joins the queue, however far away the nodes are.
func TestASemaphoreWaitsToBeWokenAtADistance(t *testing.T) {
	const permits, roundTrip = 17, 2 * time.Second
	locktest.FarWorld(t, []time.Duration{roundTrip}, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		for _, n := range mems {
			for i := range permits {
				n.Put(fmt.Sprint("lock:x#", i), "holder", time.Hour)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { _, _ = redlock.NewSemaphore(all[0], "x", permits).Acquire(ctx) })
		time.Sleep(3 * roundTrip)
		require.Len(t, mems[0].Members(backend.QueuePrefix+"lock:x#*"), 1)
	})
}

func TestSemaphore_AFullOneSaysSoInOneRound(t *testing.T) {
	atEachDistance(t, func(w *world) {
		w.fill(w.process(), 100)
		s := redlock.NewSemaphore(w.process(), "s", 100)
		began := time.Now()
		_, err := s.TryAcquire(w.ctx)
		w.within(1, time.Since(began), "a refusal")
		require.ErrorIs(w, err, redlock.ErrHeld)
		var q *redlock.QuorumError
		require.ErrorAs(w, err, &q)
		require.Equal(w, "s", q.Name)
		require.Greater(w, q.RetryAfter, 5*time.Second)

		began = time.Now()
		_, err = s.Acquire(w.ctx, redlock.WithWait(time.Second))
		require.ErrorIs(w, err, redlock.ErrHeld)
		require.Equal(w, time.Second, time.Since(began))
	})
}

func TestSemaphore_TheReleaseOfAnyPermitWakes(t *testing.T) {
	const permits = 10
	atEachDistance(t, func(w *world) {
		held, l := w.fill(w.process(), permits), w.process()
		for i, lease := range held {
			got := make(chan *redlock.Lease, 1)
			w.callers.Go(func() {
				next, err := permitOf(permits).acquire(w.ctx, l)
				assert.NoError(w, err)
				got <- next
			})
			w.settle()
			time.Sleep(time.Duration(i) * 370 * time.Millisecond)
			freed := w.release(lease)
			held[i] = <-got
			w.within(4, time.Since(freed), "from the release to the grant")
			require.Equal(w, lease.Names(), held[i].Names())
		}
	})
}

func TestSemaphore_SeveralReleasesWakeSeveralProcesses(t *testing.T) {
	const permits = 8
	atEachDistance(t, func(w *world) {
		held := w.fill(w.process(), permits)
		for i, l := range w.processes(permits) {
			w.start(i, l, permitOf(permits), 5*time.Second)
			w.settle()
		}
		freed := time.Now()
		for _, lease := range held {
			later(w.T, lease, 0)
		}
		w.within(20, w.lastGrant().Sub(freed), "until the last process has a permit")
	})
}

func TestSemaphore_ACrowdGetsFreePermitsAtOnce(t *testing.T) {
	const permits = 100
	for processes, roundTrips := range map[int]float64{1: 3, 10: 40} { // processes that come at once collide at first
		t.Run(fmt.Sprint(processes, " processes"), func(t *testing.T) {
			atEachDistance(t, func(w *world) {
				all := w.processes(processes)
				began := time.Now()
				for i := range permits {
					w.start(i, all[i%processes], permitOf(permits), 50*w.roundTrip)
				}
				w.within(roundTrips, w.lastGrant().Sub(began), "until the last caller has a permit")
			})
		})
	}
}

func TestSemaphore_ABusyOneIsMostlyInUse(t *testing.T) {
	const permits, holds = 8, 10
	for _, c := range []struct{ processes, callers int }{{1, 24}, {4, 6}, {24, 1}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			atEachDistance(t, func(w *world) {
				hold, all := 30*w.roundTrip, w.processes(c.processes)
				began := time.Now()
				for i := range c.processes * c.callers {
					w.keepBusy(i%c.processes, all[i%c.processes], permitOf(permits), hold)
					time.Sleep(w.roundTrip / 3)
				}
				time.Sleep(holds * hold)
				before := len(w.granted())
				time.Sleep(holds * hold)
				require.Greater(w, float64(len(w.granted())-before)/(permits*holds), 0.7, "the share of the time in which a permit is held")
				for who := range all {
					require.Less(w, w.longestWait(who, began), 6*hold, "process %d", who)
				}
			})
		})
	}
}

func TestSemaphore_SimultaneousTriesAllSucceed(t *testing.T) {
	for _, c := range []struct{ permits, processes, callers int }{{2, 2, 1}, {8, 8, 1}, {8, 1, 8}, {32, 4, 8}, {100, 10, 2}, {4, 6, 2}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			for range testmain.Share(t, 30) {
				inWorld(t, 2*time.Millisecond, func(w *world) {
					var all []*redlock.Locker
					for i := range c.processes {
						all = append(all, w.processAt(func(node int) time.Duration { return w.roundTrip * time.Duration(1+(node+i)%3) / 3 }))
					}
					var won atomic.Int32
					for i := range c.processes * c.callers {
						w.callers.Go(func() {
							if _, err := redlock.NewSemaphore(all[i%c.processes], "s", c.permits).TryAcquire(w.ctx); err == nil {
								won.Add(1)
							}
						})
					}
					w.callers.Wait()
					require.EqualValues(w, min(c.permits, c.processes*c.callers), won.Load())
				})
			}
		})
	}
}

func TestSemaphore_ATryDoesNotPassAWaiter(t *testing.T) {
	inWorld(t, 100*time.Millisecond, func(w *world) {
		held, near := w.fill(w.process(), 3), w.processAt(func(int) time.Duration { return time.Millisecond })
		w.join(0, w.process(), permitOf(3))
		w.callers.Go(func() {
			for w.use(w.ctx, 1, near, permitOf(3), 0, redlock.WithWait(0)) != nil && w.ctx.Err() == nil {
			}
		})
		w.release(held[1])
		require.Equal(w, upTo(2), w.order())
	})
}

// The permit of a holder that crashed is paused, and the others are not.
func TestSemaphore_WithCrashPause(t *testing.T) {
	const pause = 30 * time.Second
	atEachDistance(t, func(w *world) {
		two, option := permitOf(2), redlock.WithCrashPause(pause)
		doomed, die := w.mortal()
		lost, err := two.acquire(w.ctx, doomed, option)
		require.NoError(w, err)
		die()
		time.Sleep(locktest.DefaultTTL + time.Second)
		all, began := w.processes(2), time.Now()
		for range 4 {
			require.NoError(w, w.use(w.ctx, 0, all[0], two, 0, option, redlock.WithWait(0)))
			require.NoError(w, w.use(w.ctx, 0, all[0], two, 0, option, redlock.WithWait(12*w.roundTrip+10*time.Millisecond)))
		}
		kept, err := two.acquire(w.ctx, all[0], option)
		require.NoError(w, err)
		require.NotEqual(w, lost.Names(), kept.Names())
		require.ErrorIs(w, w.use(w.ctx, 0, all[1], two, 0, option, redlock.WithWait(0)), redlock.ErrHeld)
		paused := time.Now() // at the latest
		require.NoError(w, w.use(w.ctx, 0, all[1], two, 0, option))
		require.Greater(w, w.lastGrant().Sub(began), pause)
		require.Less(w, w.lastGrant().Sub(paused), pause+3*time.Second)
		w.release(kept)
	})
}

// The first waiter is due the first free permit, which is paused.
func TestSemaphore_APausedPermitHidesNoOther(t *testing.T) {
	for _, crashed := range []int{0, 1} {
		t.Run(fmt.Sprint(crashed), func(t *testing.T) {
			atEachDistance(t, func(w *world) {
				option := redlock.WithCrashPause(5 * time.Minute)
				doomed, die := w.mortal()
				_, err := doomed.Acquire(w.ctx, fmt.Sprint("s#", crashed), option)
				require.NoError(w, err)
				die()
				holder := w.process()
				time.Sleep(locktest.DefaultTTL)
				held, err := permitOf(2).acquire(w.ctx, holder, option)
				require.NoError(w, err)
				for i, l := range w.processes(3) {
					w.join(i, l, permitOf(2), option)
				}
				time.Sleep(5 * time.Second)
				freed := w.release(held)
				w.within(40, w.lastGrant().Sub(freed)-50*time.Millisecond, "three grants")
			})
		})
	}
}

func TestSemaphore_WithAskingGoesBeforeOtherWaiters(t *testing.T) {
	const permits = 3
	atEachDistance(t, func(w *world) {
		var gaveWay atomic.Int32
		near := func(int) time.Duration { return 100 * time.Microsecond }
		for range 2 {
			l := w.processAt(near)
			for range permits {
				w.giveWayWhenAsked(l, permitOf(permits), &gaveWay)
			}
		}
		l := w.process()
		time.Sleep(5 * time.Second)
		require.NoError(w, w.use(w.ctx, 0, l, permitOf(permits), 0, redlock.WithAsking(), redlock.WithWait(time.Minute)))
		require.EqualValues(w, 1, gaveWay.Load())
	})
}

// The permits lie in many buckets, on all masters.
func TestSemaphore_OnACluster(t *testing.T) {
	const permits = 20
	for _, votes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(4, 4)
			a, b := locktest.OverFake(t, f.Votes(votes)), locktest.OverFake(t, f.Votes(votes))
			require.NoError(t, a.Init(t.Context()))
			w := &world{T: t, ctx: t.Context()}
			for i, lease := range w.fill(a, permits) {
				require.ErrorIs(t, w.use(w.ctx, i, b, permitOf(permits), 0, redlock.WithWait(0)), redlock.ErrHeld)
				w.start(i, b, permitOf(permits), 3*time.Second)
				time.Sleep(100 * time.Millisecond)
				require.Len(t, w.granted(), i)
				w.release(lease)
				time.Sleep(10 * time.Millisecond)
				require.Len(t, w.granted(), i+1, "it was not woken")
			}
			w.callers.Wait()
		})
	}
}

// A permit and the queue of its semaphore lie in different buckets, so a wake-up can pass a release that is slow.
func TestSemaphore_OnAClusterTheWakeUpFollowsTheRelease(t *testing.T) {
	const slow = 5 * time.Millisecond
	for _, c := range []struct {
		name           string
		votes, wakeUps int // the latter for each vote
		held           []string
		opts           []redlock.Option
	}{
		{"one vote", 1, 2, []string{"s#0"}, nil},
		{"three votes", 3, 2, []string{"s#0"}, nil},
		{"the second lock of a multi-lock", 1, 2, []string{"~", "s#0"}, nil},
		{"all in one bucket", 1, 1, []string{"s#0"}, []redlock.Option{redlock.WithBucket("b")}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var wakeUps atomic.Int32
				f := locktest.NewFakeCluster(c.votes, c.votes) // its masters pass no message on to each other
				f.Before = func(calls []backend.Call) {
					for _, call := range calls {
						if call.Op == backend.Notify {
							wakeUps.Add(1)
						}
						if call.Op == backend.Release {
							time.Sleep(slow)
						}
					}
				}
				a, b := locktest.OverFake(t, f.Votes(c.votes), c.opts...), locktest.OverFake(t, f.Votes(c.votes), c.opts...)
				require.NoError(t, a.Init(t.Context()))
				w := &world{T: t, ctx: t.Context()}
				defer w.callers.Wait()
				lease, err := a.AcquireAll(w.ctx, c.held)
				require.NoError(t, err)
				w.start(0, b, permitOf(1), time.Second)
				time.Sleep(100 * time.Millisecond)
				w.release(lease)
				time.Sleep(slow)
				require.Len(t, w.granted(), 1, "it was not woken")
				require.EqualValues(t, c.wakeUps*c.votes, wakeUps.Load())
			})
		})
	}
}

func TestSemaphore_OnMastersOneWakeUpIsEnough(t *testing.T) {
	inWorld(t, 30*time.Millisecond, func(w *world) {
		l := w.process()
		w.release(w.fill(l, 1)[0])
		w.settle()
		require.Len(w, slices.DeleteFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op != backend.Notify }), 1)
	})
}

func TestRealQueue_EveryKindOnACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	for _, votes := range []int{1, 3} {
		var all []*redlock.Locker
		for range 3 {
			all = append(all, locktest.OverCluster(t, c, votes, redlock.WithKeyPrefix(fmt.Sprint(votes, ":")), redlock.WithNodeTimeout(time.Second)))
		}
		require.NoError(t, all[0].Init(t.Context()))
		contendForReal(t, all, permitOf(4), 4)
		contendForReal(t, all, readerKind, 1)
	}
}
