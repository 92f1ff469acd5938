package lock_test

import (
	"context"
	"fmt"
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
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Many callers in several processes, one node that dies and one that forgets: at
// no moment more than n of them hold a permit, and all have their turn.
func TestSemaphore_AdmitsExactlyN(t *testing.T) {
	for _, n := range []int{1, 3, 20} {
		inCase(t, fmt.Sprintf("%d permits", n), setup{nodes: 5}, func(t *testing.T, w *world) {
			var inside, most atomic.Int32
			for range 3 {
				s := redlock.NewSemaphore(w.locker(), "pool", n)
				for range 10 {
					w.callers.Go(func() {
						for range 3 {
							err := s.Do(t.Context(), func(ctx context.Context) error {
								now := inside.Add(1)
								defer inside.Add(-1)
								for m := most.Load(); now > m && !most.CompareAndSwap(m, now); m = most.Load() {
								}
								time.Sleep(50 * time.Millisecond)
								return ctx.Err()
							})
							assert.NoError(t, err)
						}
					})
				}
			}

			time.Sleep(20 * time.Millisecond)
			w.mems[0].Kill()
			w.mems[1].Forget()

			w.callers.Wait()
			require.EqualValues(t, n, most.Load(), "all permits are used, and no more")
		})
	}
}

// Why a semaphore is n names: with a counter of n on each node, and a permit for
// whoever a majority lets in, more than n get in. Three nodes, n = 2: A is let in
// by nodes 0 and 1, B by 1 and 2, C by 0 and 2; no node let in more than two.
func TestSemaphore_OfCountersWouldAdmitTooMany(t *testing.T) {
	const n = 2
	var counters [3]int
	in := 0
	for _, asked := range [][]int{{0, 1}, {1, 2}, {0, 2}} {
		granted := 0
		for _, node := range asked {
			if counters[node] < n {
				counters[node]++
				granted++
			}
		}
		if granted > len(counters)/2 {
			in++
		}
	}
	require.Equal(t, 3, in)
	require.Equal(t, [3]int{n, n, n}, counters)
}

func TestSemaphore_FailsWithErrHeldWhileFull(t *testing.T) {
	for _, permits := range []int{1, 2, 100} {
		t.Run(fmt.Sprintf("%d permits", permits), func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
				all := w.processes(2)
				held := w.fill(all[0], permits)
				for i := range permits {
					names := []string{fmt.Sprint("s#", i)}
					require.True(t, slices.ContainsFunc(held, func(l *redlock.Lease) bool { return slices.Equal(l.Names(), names) }), names)
				}

				for _, l := range all {
					w.settle()
					s, began := redlock.NewSemaphore(l, "s", permits), time.Now()
					_, err := s.TryAcquire(w.ctx)
					w.within(1+w.probeWait(), time.Since(began), "a refusal")
					require.ErrorIs(t, err, redlock.ErrHeld)
					q := requireAs[*redlock.QuorumError](t, err)
					require.Equal(t, "s", q.Name)
					require.Greater(t, q.RetryAfter, 5*time.Second)

					require.Equal(t, time.Second, took(func() { _, err = s.Acquire(w.ctx, redlock.WithWait(time.Second)) }))
					require.ErrorIs(t, err, redlock.ErrHeld)
					require.NotErrorIs(t, err, context.DeadlineExceeded, "the end of WithWait is no end of the context (P3)")
					_, err = s.Acquire(expiring(t, time.Second))
					require.ErrorIs(t, err, context.DeadlineExceeded)
					require.ErrorIs(t, err, redlock.ErrHeld)
				}

				w.settle()
				w.release(held[0])
				s := redlock.NewSemaphore(all[1], "s", permits)
				require.NoError(t, errOf(s.TryAcquire(w.ctx)))

				w.mems.Kill()
				time.Sleep(time.Minute)
				require.ErrorIs(t, errOf(s.TryAcquire(w.ctx)), redlock.ErrNoQuorum)
			})
		})
	}
}

func TestSemaphore_IsWokenByAnyPermit(t *testing.T) {
	const permits = 10
	atEachDistance(t, func(t *testing.T, w *world) {
		held, l := w.fill(w.process(), permits), w.process()
		for i, lease := range held {
			got := make(chan *redlock.Lease, 1)
			w.callers.Go(func() {
				next, err := permitOf(permits).acquire(w.ctx, l)
				assert.NoError(t, err)
				got <- next
			})

			w.settle()
			time.Sleep(time.Duration(i) * 370 * time.Millisecond)
			require.Empty(t, got)

			freed := w.release(lease)
			held[i] = <-got
			w.within(4, time.Since(freed), "from the release to the grant")
			require.Equal(t, lease.Names(), held[i].Names())
		}
	})
}

func TestSemaphore_WakesAProcessForEachRelease(t *testing.T) {
	const permits = 8
	atEachDistance(t, func(t *testing.T, w *world) {
		held := w.fill(w.process(), permits)
		for i, l := range w.processes(permits) {
			w.start(i, l, permitOf(permits), 5*time.Second)
			w.settle()
		}

		freed := time.Now()
		for _, lease := range held {
			later(t, lease, 0)
		}
		w.within(20, w.lastGrant().Sub(freed), "until the last process has a permit")
	})
}

func TestSemaphore_IsWokenByAMultiLock(t *testing.T) {
	inWorld(t, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
		lease, err := multiKind.acquire(w.ctx, w.process())
		require.NoError(t, err)
		w.join(1, w.process(), permitKind)
		released := w.release(lease)
		w.within(3.2, w.lastGrant().Sub(released), "to the released permit")
	})
}

// A caller that waits for one of many permits joins the queue, however far away the nodes are.
func TestSemaphore_QueuesAtADistance(t *testing.T) {
	const permits, roundTrip = 17, 2 * time.Second
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.distant(roundTrip)
		for _, n := range w.mems {
			for i := range permits {
				n.Put(fmt.Sprint("lock:s#", i), "holder", time.Hour)
			}
		}
		w.wait(l, permitOf(permits))
		time.Sleep(4 * roundTrip) // the entry arrives at about the end of the third, and now and then just after it
		require.Len(t, w.mems[0].Members(backend.QueuePrefix+"lock:s#*"), 1)
	})
}

func TestSemaphore_GivesACrowdFreePermitsAtOnce(t *testing.T) {
	const permits = 100
	for processes, roundTrips := range map[int]float64{1: 3, 10: 40} { // processes that come at once collide at first
		t.Run(fmt.Sprint(processes, " processes"), func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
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

func TestSemaphore_KeepsItsPermitsInUse(t *testing.T) {
	const permits, holds = 8, 10
	type load struct{ processes, callers int }
	for _, c := range testmain.FirstOrAll(t, load{4, 6}, load{1, 24}, load{24, 1}) {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
				hold, all := 30*w.roundTrip, w.processes(c.processes)
				began := time.Now()
				for i := range c.processes * c.callers {
					w.keepBusy(i%c.processes, all[i%c.processes], permitOf(permits), hold)
					time.Sleep(w.roundTrip / 3)
				}

				time.Sleep(holds * hold)
				before := len(w.granted())
				time.Sleep(holds * hold)
				require.Greater(t, float64(len(w.granted())-before)/(permits*holds), 0.7, "the share of the time in which a permit is held")
				for who := range all {
					require.Less(t, w.longestWait(who, began), 6*hold, "process %d", who)
				}
			})
		})
	}
}

func TestSemaphore_GrantsAllSimultaneousTries(t *testing.T) {
	for _, c := range []struct{ permits, processes, callers int }{{2, 2, 1}, {8, 8, 1}, {8, 1, 8}, {32, 4, 8}, {100, 10, 2}, {4, 6, 2}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			for range testmain.Share(t, 30) {
				inWorld(t, setup{roundTrip: 2 * time.Millisecond}, func(t *testing.T, w *world) {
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
					require.EqualValues(t, min(c.permits, c.processes*c.callers), won.Load())
				})
			}
		})
	}
}

// A caller that waits for several permits and gets more than one gives the others back at
// once, whatever its min hold.
func TestSemaphore_ReturnsSurplusPermits(t *testing.T) {
	const n = 8
	for range testmain.Share(t, 20) {
		inWorld(t, setup{}, func(t *testing.T, w *world) {
			others := redlock.NewSemaphore(w.locker(), "pool", n)
			var all []*redlock.Lease
			for range n {
				lease, err := others.TryAcquire(t.Context())
				require.NoError(t, err)
				all = append(all, lease)
			}

			got := make(chan *redlock.Lease)
			mine := redlock.NewSemaphore(w.locker(), "pool", n)
			go func() {
				lease, err := mine.Acquire(t.Context(), redlock.WithMinHold(6*time.Second))
				assert.NoError(t, err)
				got <- lease
			}()
			time.Sleep(time.Second)

			for _, lease := range all {
				go func() { _ = lease.Release(t.Context()) }()
			}
			lease := <-got
			time.Sleep(100 * time.Millisecond)

			for range n - 1 {
				require.NoError(t, errOf(others.TryAcquire(t.Context())), "a permit that nobody has is not free")
			}
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestSemaphore_GetsPermitsBeyondASmallerOne(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.hold(hot)
		w.wait(w.process(), permitOf(1))
		w.settle()
		w.served(2*waiters.PollEvery, w.process(), permitOf(2))
	})
}

func TestSemaphore_NeverPausesInTryAcquire(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		var raced atomic.Bool
		p := w.cutOff(func(b batch) bool {
			for _, c := range b.calls {
				if c.Op == backend.Acquire { // another process is faster, and then the nodes cannot be read
					w.mems[b.node].Put(c.Key, "other", 5*time.Second)
					raced.Store(true)
				}
			}
			return raced.Load() && b.has(backend.Register)
		})

		began := time.Now()
		require.ErrorIs(t, errOf(redlock.NewSemaphore(p, "s", 2).TryAcquire(w.ctx, pauseOf(time.Minute))), redlock.ErrHeld)
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

func TestSemaphore_RefusesToWaitForItsOwnPermits(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		s := redlock.NewSemaphore(w.locker(), "pool", 2)
		one, err := s.Acquire(t.Context())
		require.NoError(t, err)
		two, err := s.Acquire(one.Context())
		require.NoError(t, err)
		require.NotEqual(t, one.Names(), two.Names())
		require.ErrorIs(t, errOf(s.Acquire(two.Context())), redlock.ErrConfig, "nobody else could free one")

		again, err := s.Acquire(two.Context(), redlock.WithReentry())
		require.NoError(t, err)
		require.Contains(t, []string{one.Token(), two.Token()}, again.Token())
	})
}

func TestSemaphore_FailsWithErrClosedAfterClose(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		s := redlock.NewSemaphore(l, "pool", 1)
		require.NoError(t, errOf(s.Acquire(t.Context())))
		ended := make(chan error, 1)
		go func() {
			_, err := s.Acquire(context.Background())
			ended <- err
		}()

		time.Sleep(100 * time.Millisecond)
		require.NoError(t, l.Close())
		synctest.Wait()
		require.ErrorIs(t, <-ended, redlock.ErrClosed)
	})
}

func TestSemaphore_RefusesBadArguments(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		for i, s := range []*redlock.Semaphore{
			redlock.NewSemaphore(l, "pool", 0), redlock.NewSemaphore(l, "pool", 129), redlock.NewSemaphore(l, "", 1),
			redlock.NewSemaphore(l, strings.Repeat("x", 4095), 1), redlock.NewSemaphore(l, "a\nb", 1),
		} {
			require.ErrorIs(t, errOf(s.Acquire(t.Context())), redlock.ErrConfig, "semaphore %d", i)
			require.ErrorIs(t, s.Do(t.Context(), nil), redlock.ErrConfig, "semaphore %d", i)
		}
		require.ErrorIs(t, errOf(redlock.NewSemaphore(l, "pool", 1).Acquire(t.Context(), nil)), redlock.ErrConfig)
	})
}

// A Backoff that panics does so in the goroutine of the call, which may recover from it.
func TestSemaphore_SurvivesAPanicOfItsBackoff(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		held, err := redlock.NewSemaphore(w.locker(), "pool", 1).Acquire(t.Context())
		require.NoError(t, err)
		s := redlock.NewSemaphore(w.locker(), "pool", 1)
		require.PanicsWithValue(t, "mine", func() {
			_, _ = s.Acquire(t.Context(), redlock.WithBackoff(func(int) time.Duration { panic("mine") }))
		})
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, s.Do(t.Context(), nothing))
	})
}

func TestSemaphore_PausesOnlyTheCrashedPermit(t *testing.T) {
	const pause = 30 * time.Second
	atEachDistance(t, func(t *testing.T, w *world) {
		two, option := permitOf(2), redlock.WithCrashPause(pause)
		doomed, die := w.mortal()
		lost, err := two.acquire(w.ctx, doomed, option)
		require.NoError(t, err)
		die()
		time.Sleep(locktest.DefaultTTL + time.Second)

		all, began := w.processes(2), time.Now()
		for range 4 {
			require.NoError(t, w.use(w.ctx, 0, all[0], two, 0, option, redlock.WithWait(0)))
			require.NoError(t, w.use(w.ctx, 0, all[0], two, 0, option, redlock.WithWait(12*w.roundTrip+10*time.Millisecond)))
		}

		kept, err := two.acquire(w.ctx, all[0], option)
		require.NoError(t, err)
		require.NotEqual(t, lost.Names(), kept.Names())
		require.ErrorIs(t, w.use(w.ctx, 0, all[1], two, 0, option, redlock.WithWait(0)), redlock.ErrHeld)

		paused := time.Now() // at the latest
		require.NoError(t, w.use(w.ctx, 0, all[1], two, 0, option))
		require.Greater(t, w.lastGrant().Sub(began), pause)
		require.Less(t, w.lastGrant().Sub(paused), pause+3*time.Second)
		w.release(kept)
	})
}

// A rival takes the permit that the try has chosen, and has moved on to the other one when the try reads them again.
func TestSemaphore_TriesAPermitAgainThatIsFreeAgain(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		var chosen atomic.Pointer[string]
		l := w.through(func(b batch) error {
			for _, c := range b.calls {
				switch {
				case c.Op == backend.Acquire && chosen.Load() == nil:
					chosen.Store(&c.Key)
					w.mems.Put("lock:s#0", "rival", time.Minute)
					w.mems.Put("lock:s#1", "rival", time.Minute)
				case c.Op == backend.Register && chosen.Load() != nil:
					w.mems.Delete(*chosen.Load())
				}
			}
			return b.send()
		})
		require.NoError(t, errOf(redlock.NewSemaphore(l, "s", 2).TryAcquire(w.ctx)))
	})
}

// All permits but one look free, and refuse each attempt.
func TestSemaphore_TriesEachFreePermitBeforeOneAgain(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.through(func(b batch) error {
			for _, c := range b.calls {
				switch {
				case c.Op == backend.Acquire && c.Key != "lock:s#3":
					w.mems.Put(c.Key, "rival", time.Minute)
				case c.Op == backend.Register:
					for _, key := range []string{"lock:s#0", "lock:s#1", "lock:s#2"} {
						w.mems.Delete(key)
					}
				}
			}
			return b.send()
		})

		for range 40 { // the first permit is chosen at random
			require.NoError(t, redlock.NewSemaphore(l, "s", 4).Do(w.ctx, nothing, redlock.WithWait(0)))
		}
	})
}

// The first waiter is due the first free permit, which is paused.
func TestSemaphore_LooksPastAPausedPermit(t *testing.T) {
	for _, crashed := range []int{0, 1} {
		t.Run(fmt.Sprint(crashed), func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
				option := redlock.WithCrashPause(5 * time.Minute)
				doomed, die := w.mortal()
				require.NoError(t, errOf(doomed.Acquire(w.ctx, fmt.Sprint("s#", crashed), option)))
				die()

				holder := w.process()
				time.Sleep(locktest.DefaultTTL)
				held, err := permitOf(2).acquire(w.ctx, holder, option)
				require.NoError(t, err)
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

// The permits lie in many buckets, on all masters.
func TestSemaphore_IsWokenInACluster(t *testing.T) {
	const permits = 20
	for _, votes := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d votes", votes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(4, 4)
				a, b := locktest.OverFake(t, f.Votes(votes)), locktest.OverFake(t, f.Votes(votes))
				require.NoError(t, a.InitForce(t.Context()))

				w := callersOnly(t)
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
		})
	}
}

// A permit and the queue of its semaphore lie in different buckets, so a wake-up can pass a release that is slow.
func TestSemaphore_IsWokenAfterASlowReleaseInACluster(t *testing.T) {
	const slow = 5 * time.Millisecond
	for _, c := range []struct {
		name           string
		votes, wakeUps int // the latter for each vote
		held           []string
	}{
		{"one vote", 1, 2, []string{"s#0"}},
		{"three votes", 3, 2, []string{"s#0"}},
		{"the second lock of a multi-lock", 1, 2, []string{"~", "s#0"}},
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

				a, b := locktest.OverFake(t, f.Votes(c.votes)), locktest.OverFake(t, f.Votes(c.votes))
				require.NoError(t, a.InitForce(t.Context()))
				w := callersOnly(t)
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

func TestSemaphore_SendsOneWakeUpToMasters(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		l := w.process()
		w.release(w.fill(l, 1)[0])
		w.settle()
		require.Len(t, slices.DeleteFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op != backend.Notify }), 1)
	})
}

// readsEachPermit reports whether a call reads a semaphore with some commands for each permit.
func readsEachPermit(c backend.Call) bool {
	return c.Op == backend.Read && len(c.Also) > 0 && !c.TokensOnly
}

// The TTL of 30 s is above the max TTL, like that of a ticket.
func TestSemaphore_PollsWithoutReadingEachPermit(t *testing.T) {
	for _, ttl := range testmain.FirstOrAll(t, 30*time.Second, time.Second, locktest.DefaultTTL) {
		inCase(t, ttl.String(), setup{roundTrip: region}, func(t *testing.T, w *world) {
			w.fill(w.process(), 100, redlock.WithTTL(ttl))
			l := w.process()
			for range 8 {
				w.wait(l, permitOf(100))
			}

			time.Sleep(time.Second)
			w.sentBy(l)
			q := requireAs[*redlock.QuorumError](t, errOf(permitOf(100).acquire(w.ctx, l, redlock.WithWait(20*time.Second))))
			require.Greater(t, q.RetryAfter, ttl/2)
			require.LessOrEqual(t, q.RetryAfter, ttl)

			calls := w.sentBy(l)
			require.LessOrEqual(t, len(calls), 2*35+5, "a Register and a Read for each poll, and a few reads of a ticket record")
			require.False(t, slices.ContainsFunc(calls, readsEachPermit))
		})
	}
}

func TestSemaphore_PassesPermitsOnWithoutReadingEach(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		processes := w.processes(3)
		for who := range 60 {
			w.keepBusy(who, processes[who%3], permitOf(40), time.Second+time.Duration(who)*time.Millisecond)
		}
		time.Sleep(time.Second)
		w.sentBy(processes[0])
		time.Sleep(4 * time.Second)
		require.Greater(t, len(w.granted()), 150)
		require.False(t, slices.ContainsFunc(w.sentBy(processes[0]), readsEachPermit))
	})
}

func TestSemaphore_ReadsEachPermitOnceForManyBriefWaits(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.fill(w.process(), 20)
		l := w.process()
		for range 10 {
			require.ErrorIs(t, errOf(permitOf(20).acquire(w.ctx, l, redlock.WithWait(5*region))), redlock.ErrHeld)
		}
		require.Len(t, slices.DeleteFunc(w.sentBy(l), func(c backend.Call) bool { return !readsEachPermit(c) }), 1)
	})
}

func TestSemaphore_RefusesBehindLongLeasesInTwoRounds(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.fill(w.process(), 100, redlock.WithTTL(30*time.Second))
		s := redlock.NewSemaphore(w.process(), "s", 100)
		for _, roundTrips := range []float64{2, 1} { // the second call knows that the holders are no dead tickets
			began := time.Now()
			require.ErrorIs(t, errOf(s.TryAcquire(w.ctx)), redlock.ErrHeld, "the call of %v round trips", roundTrips)
			w.within(roundTrips, time.Since(began), "a refusal")
		}
	})
}

// No wake-up announces the end of a lease that limits a rate. The oldest permit does not expire.
func TestSemaphore_GetsPermitsAsTheyExpire(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{
		"TTL": {redlock.WithTTL(time.Second), redlock.WithoutRenewal()}, "min hold": {redlock.WithMinHold(time.Second)},
	} {
		inCase(t, name, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
			const permits, seconds = 10, 10
			var grants atomic.Int32
			processes := w.processes(3)
			w.hold(fmt.Sprint("s#", permits))

			for who := range 3 * permits {
				w.callers.Go(func() {
					for w.ctx.Err() == nil {
						if lease, err := permitOf(permits+1).acquire(w.ctx, processes[who%3], opts...); err == nil {
							if grants.Add(1); name == "min hold" {
								assert.NoError(t, lease.Release(w.ctx))
							}
						}
					}
				})
				time.Sleep(100 * time.Millisecond)
			}

			grants.Store(0)
			time.Sleep(seconds * time.Second)
			require.InDelta(t, permits*seconds, grants.Load(), 5)
		})
	}
}

// The first poll of a Locker reads every TTL, and the holder crashes after that.
func TestSemaphore_GetsThePermitOfACrashedHolder(t *testing.T) {
	const oldest, newest = "0", "crashed"
	for name, c := range map[string]struct {
		permits int
		token   string
		late    time.Duration
	}{
		"among few":            {4, newest, 4 * region},
		"the oldest of many":   {100, oldest, 4 * region},
		"a newer one, of many": {100, newest, waiters.PollEvery*11/10 + 4*region},
	} {
		inCase(t, name, setup{roundTrip: region}, func(t *testing.T, w *world) {
			w.fill(w.process(), c.permits-1)
			l, semaphore := w.process(), permitOf(c.permits)
			retryAfter := func(wait time.Duration) time.Duration {
				return requireAs[*redlock.QuorumError](t, errOf(semaphore.acquire(w.ctx, l, redlock.WithWait(wait)))).RetryAfter
			}

			w.mems.Put(fmt.Sprint(locktest.DefaultPrefix, "s#", c.permits-1), c.token, 4*time.Second)
			free := time.Now().Add(4 * time.Second)
			if waited := retryAfter(5 * region); c.late < waiters.PollEvery {
				require.InDelta(t, time.Until(free), waited, float64(10*region))
			}
			require.InDelta(t, time.Until(free), retryAfter(0), float64(10*region), "a call that does not wait")

			w.served(time.Minute, l, semaphore)
			require.WithinRange(t, w.lastGrant(), free, free.Add(c.late))
		})
	}
}

func TestSemaphore_NamesAKeyWithoutATTL(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.fill(w.process(), 9)
		w.mems.Put(locktest.DefaultPrefix+"s#9", "foreign", 0)
		require.ErrorContains(t, errOf(permitOf(10).acquire(w.ctx, w.process(), redlock.WithWait(3*time.Second))), "s#9 has no TTL")
	})
}

// MGET shows a key that is no string as absent.
func TestSemaphore_DoesNotTryAForeignKey(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		w.fill(w.process(), 9)
		w.mems.each(func(n *memnode.Node) { n.PutList(locktest.DefaultPrefix + "s#9") })
		l := w.process()
		w.sentBy(l)
		require.ErrorContains(t, errOf(permitOf(10).acquire(w.ctx, l, redlock.WithWait(3*time.Second))), "is a list")
		require.False(t, slices.ContainsFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op == backend.Acquire }))
	})
}

// The ticket is newer than the other permits' tokens, so only a full read shows its TTL. No call waits until that is due.
func TestSemaphore_PassesADeadTicketAmongMany(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		w.fill(w.connected(), 4)
		time.Sleep(time.Second)
		crashes, l := w.connected(), w.connected()
		lease := acquire(t, crashes, "s#4")
		waitBriefly := func() error { return w.use(w.ctx, 0, l, permitOf(5), 0, redlock.WithWait(2*time.Second)) }
		require.ErrorIs(t, waitBriefly(), redlock.ErrHeld)

		w.offerAndCrash(crashes, lease)
		for began := time.Now(); waitBriefly() != nil; {
			require.Less(t, time.Since(began), 30*time.Second)
		}
	})
}
