package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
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
	"github.com/redlock-go/redlock/redlocktest"
)

// Many callers in several processes, one node that dies and one that forgets: at
// no moment more than n of them hold a permit, and all have their turn.
func TestSemaphore_AdmitsExactlyN(t *testing.T) {
	for _, n := range []int{1, 3, 20} {
		virtual(t, 5, func(t *testing.T, w *scene) {
			var inside, most atomic.Int32
			var done sync.WaitGroup
			for range 3 {
				s := redlock.NewSemaphore(w.client().Locker, "pool", n)
				for range 10 {
					done.Go(func() {
						for range 3 {
							err := s.Do(t.Context(), func(ctx context.Context) error {
								now := inside.Add(1)
								defer inside.Add(-1)
								for m := most.Load(); now > m && !most.CompareAndSwap(m, now); m = most.Load() {
								}
								time.Sleep(50 * time.Millisecond)
								return ctx.Err()
							})
							if err != nil {
								t.Error(err)
							}
						}
					})
				}
			}
			time.Sleep(20 * time.Millisecond)
			w.nodes[0].Kill()
			w.nodes[1].Forget()
			done.Wait()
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

func TestSemaphore_FailsWithErrHeldWhileFull(t *testing.T) {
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

func TestSemaphoreTryAcquire(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a := redlock.NewSemaphore(w.client().Locker, "pool", 2)
		b := redlock.NewSemaphore(w.client().Locker, "pool", 2)
		one, err := a.TryAcquire(t.Context())
		require.NoError(t, err)
		two, err := b.TryAcquire(t.Context())
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"pool#0", "pool#1"}, append(one.Names(), two.Names()...))
		_, err = a.TryAcquire(t.Context())
		require.ErrorIs(t, err, redlock.ErrHeld)
		q, ok := errors.AsType[*redlock.QuorumError](err)
		require.True(t, ok)
		require.Equal(t, "pool", q.Name)
		require.NoError(t, one.Release(t.Context()))
		_, err = b.TryAcquire(t.Context())
		require.NoError(t, err)
	})
}

func TestSemaphoreTheEndOfAWait(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		s := redlock.NewSemaphore(w.client().Locker, "pool", 1)
		_, err := s.Acquire(t.Context())
		require.NoError(t, err)
		begin := time.Now()
		_, err = s.Acquire(t.Context(), redlock.WithWait(5*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded, "the end of WithWait is no end of the context (P3)")
		require.InDelta(t, 5, time.Since(begin).Seconds(), 0.5)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = s.Acquire(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		for _, n := range w.nodes {
			n.Kill()
		}
		time.Sleep(time.Minute)
		_, err = s.TryAcquire(t.Context())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

func TestSemaphore_IsWokenByAnyPermit(t *testing.T) {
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

// A permit that another process frees is taken at once, not at the next poll.
func TestSemaphoreIsWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, nodes := redlocktest.NewLocker(t, 3)
		a := redlock.NewSemaphore(locker, "pool", 2)
		b := redlock.NewSemaphore(nodes.NewLocker(t), "pool", 2)
		one, err := a.Acquire(t.Context())
		require.NoError(t, err)
		_, err = a.Acquire(t.Context())
		require.NoError(t, err)
		got := make(chan time.Time, 1)
		go func() {
			_, _ = b.Acquire(context.Background())
			got <- time.Now()
		}()
		time.Sleep(3 * time.Second)
		require.Empty(t, got)
		freed := time.Now()
		require.NoError(t, one.Release(t.Context()))
		require.Less(t, (<-got).Sub(freed), 50*time.Millisecond)
	})
}

func TestSemaphore_WakesAProcessForEachRelease(t *testing.T) {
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

func TestSemaphore_IsWokenByAMultiLock(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		lease, err := multiKind.acquire(w.ctx, w.process())
		require.NoError(w, err)
		w.join(1, w.process(), permitKind)
		released := w.release(lease)
		w.within(3.2, w.lastGrant().Sub(released), "to the released permit")
	})
}

// A caller that waits for one of many permits joins the queue, however far away the nodes are.
func TestSemaphore_QueuesAtADistance(t *testing.T) {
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

func TestSemaphore_GivesACrowdFreePermitsAtOnce(t *testing.T) {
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

func TestSemaphore_KeepsItsPermitsInUse(t *testing.T) {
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

func TestSemaphore_GrantsAllSimultaneousTries(t *testing.T) {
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

// A caller that waits for several permits and gets more than one gives the others back at
// once, whatever its min hold.
func TestSemaphore_ReturnsSurplusPermits(t *testing.T) {
	const n = 8
	for range 20 {
		virtual(t, 3, func(t *testing.T, w *scene) {
			others := redlock.NewSemaphore(w.client().Locker, "pool", n)
			var all []*redlock.Lease
			for range n {
				lease, err := others.TryAcquire(t.Context())
				require.NoError(t, err)
				all = append(all, lease)
			}
			got := make(chan *redlock.Lease)
			mine := redlock.NewSemaphore(w.client().Locker, "pool", n)
			go func() {
				lease, err := mine.Acquire(t.Context(), redlock.WithMinHold(6*time.Second))
				if err != nil {
					t.Error(err)
				}
				got <- lease
			}()
			time.Sleep(time.Second)
			for _, lease := range all {
				go func() { _ = lease.Release(t.Context()) }()
			}
			lease := <-got
			time.Sleep(100 * time.Millisecond)
			for range n - 1 {
				_, err := others.TryAcquire(t.Context())
				require.NoError(t, err, "a permit that nobody has is not free")
			}
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestSemaphore_GetsPermitsBeyondASmallerOne(t *testing.T) {
	inWorld(t, region, func(w *world) {
		w.hold(hot)
		w.wait(w.process(), permitOf(1))
		w.settle()
		w.served(2*waiters.PollEvery, w.process(), permitOf(2))
	})
}

func TestSemaphore_NeverPausesInTryAcquire(t *testing.T) {
	inWorld(t, region, func(w *world) {
		var raced atomic.Bool
		p := w.cutOff(func(node int, calls []backend.Call) bool {
			for _, c := range calls {
				if c.Op == backend.Acquire { // another process is faster, and then the nodes cannot be read
					w.mems[node].Put(c.Key, "other", 5*time.Second)
					raced.Store(true)
				}
			}
			return raced.Load() && has(calls, backend.Register)
		})
		began := time.Now()
		_, err := redlock.NewSemaphore(p, "s", 2).TryAcquire(w.ctx, pauseOf(time.Minute))
		require.Error(w, err)
		require.Less(w, time.Since(began), 2*time.Second)
	})
}

func TestSemaphore_RefusesToWaitForItsOwnPermits(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		s := redlock.NewSemaphore(w.client().Locker, "pool", 2)
		one, err := s.Acquire(t.Context())
		require.NoError(t, err)
		two, err := s.Acquire(one.Context())
		require.NoError(t, err)
		require.NotEqual(t, one.Names(), two.Names())
		_, err = s.Acquire(two.Context())
		require.ErrorIs(t, err, redlock.ErrConfig, "nobody else could free one")
		again, err := s.Acquire(two.Context(), redlock.WithReentry())
		require.NoError(t, err)
		require.Contains(t, []string{one.Token(), two.Token()}, again.Token())
	})
}

func nodesOf(w *scene) (nodes []redlock.Node) {
	for _, n := range w.nodes {
		nodes = append(nodes, redlock.NodeOver(n.Dialer()))
	}
	return nodes
}

func TestSemaphore_FailsWithErrClosedAfterClose(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		l, err := redlock.New(nodesOf(w))
		require.NoError(t, err)
		s := redlock.NewSemaphore(l, "pool", 1)
		_, err = s.Acquire(t.Context())
		require.NoError(t, err)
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
	virtual(t, 3, func(t *testing.T, w *scene) {
		l := w.client().Locker
		for _, s := range []*redlock.Semaphore{
			redlock.NewSemaphore(l, "pool", 0), redlock.NewSemaphore(l, "pool", 129), redlock.NewSemaphore(l, "", 1),
			redlock.NewSemaphore(l, strings.Repeat("x", 511), 1), redlock.NewSemaphore(l, "a\nb", 1),
		} {
			_, err := s.Acquire(t.Context())
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorIs(t, s.Do(t.Context(), nil), redlock.ErrConfig)
		}
		_, err := redlock.NewSemaphore(l, "pool", 1).Acquire(t.Context(), nil)
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

// A Backoff that panics does so in the goroutine of the call, which may recover from it.
func TestSemaphore_SurvivesAPanicOfItsBackoff(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		held, err := redlock.NewSemaphore(w.client().Locker, "pool", 1).Acquire(t.Context())
		require.NoError(t, err)
		s := redlock.NewSemaphore(w.client().Locker, "pool", 1)
		require.PanicsWithValue(t, "mine", func() {
			_, _ = s.Acquire(t.Context(), redlock.WithBackoff(func(int) time.Duration { panic("mine") }))
		})
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, s.Do(t.Context(), func(context.Context) error { return nil }))
	})
}

// mortal starts a process whose calls arrive nowhere once it has died, and which hears no wake-up then.
func (w *world) mortal() (l *redlock.Locker, die func()) {
	var dead atomic.Bool
	l = locktest.Through(w.T, w.mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if dead.Load() {
			return errors.New("dead")
		}
		return next(calls, replies)
	})
	return l, func() { dead.Store(true); _ = l.Close() }
}

// The permit of a holder that crashed is paused, and the others are not.
func TestSemaphore_PausesOnlyTheCrashedPermit(t *testing.T) {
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

// crashed is a job whose host dies after ten seconds, and what the next one got who came after a minute.
func crashed(t *testing.T, opts ...redlock.LockOption) error {
	t.Helper()
	mems := locktest.InitialisedNodes(t, 3)
	host := locktest.OverMem(t, mems)
	opts = append(opts, redlock.WithOncePer(12*time.Hour))
	_, err := host.Acquire(t.Context(), "job", opts...)
	require.NoError(t, err)
	time.Sleep(10 * time.Second)
	require.NoError(t, host.Close(), "which releases nothing")
	time.Sleep(time.Minute)
	return locktest.OverMem(t, mems).Do(t.Context(), "job", func(context.Context) error { return nil }, opts...)
}

// The first waiter is due the first free permit, which is paused.
func TestSemaphore_LooksPastAPausedPermit(t *testing.T) {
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

// The permits lie in many buckets, on all masters.
func TestSemaphore_IsWokenInACluster(t *testing.T) {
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
func TestSemaphore_IsWokenAfterASlowReleaseInACluster(t *testing.T) {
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

func TestSemaphore_SendsOneWakeUpToMasters(t *testing.T) {
	inWorld(t, 30*time.Millisecond, func(w *world) {
		l := w.process()
		w.release(w.fill(l, 1)[0])
		w.settle()
		require.Len(w, slices.DeleteFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op != backend.Notify }), 1)
	})
}
