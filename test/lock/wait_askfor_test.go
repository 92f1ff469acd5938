package lock_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The holder keeps the lock until it decides. A multi-lock is wanted as soon as one of its locks is.
func TestAskFor_ReachesOnlyTheCurrentHolder(t *testing.T) {
	for _, k := range []kind{plainKind, multiKind} {
		inCase(t, k.name, setup{}, func(t *testing.T, w *world) {
			here, there := w.connected(), w.locker()
			require.NoError(t, there.AskFor(t.Context(), hot), "nobody holds it")
			for _, asker := range []*redlock.Locker{there, here} {
				lease, err := k.acquire(t.Context(), here)
				require.NoError(t, err)
				wanted := lease.Wanted()
				require.False(t, closesWithin(wanted, time.Minute), "nobody has asked this holder")
				require.NoError(t, asker.AskFor(t.Context(), hot))
				require.True(t, closesWithin(wanted, locktest.DefaultTTL/3+time.Nanosecond))
				require.NoError(t, lease.Err())
				require.NoError(t, lease.Release(t.Context()))
			}
		})
	}
}

func TestAskFor_ReachesTheHolderAfterAHandOver(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		first := acquire(t, l, "x")
		before := first.Wanted()
		later(t, first, time.Second)
		second := acquire(t, l, "x")
		require.Equal(t, first.Token(), second.Token(), "it was handed on")
		require.NoError(t, l.AskFor(t.Context(), "x"))
		require.True(t, closesWithin(second.Wanted(), time.Minute), "the holder does not hear of it")
		require.False(t, isClosed(before), "who released it is asked for it")
		require.Nil(t, first.Wanted())
		require.NoError(t, second.Release(t.Context()))
	})
}

func TestAskFor_LeavesAHolderThatDoesNotListenAlone(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		holder := func(want backend.Code, c backend.Call) {
			t.Helper()
			for _, n := range w.mems {
				c.Key, c.Token, c.MarkKey, c.TTL = "lock:x", "deaf", backend.MarkKey("lock:x", "deaf"), locktest.DefaultTTL
				r := make([]backend.Reply, 1)
				require.NoError(t, n.Exec(n.NewSession(), []backend.Call{c}, r))
				require.Equal(t, want, r[0].Code)
			}
		}

		holder(backend.OK, backend.Call{Op: backend.Acquire})
		require.NoError(t, l.AskFor(t.Context(), "x"))
		holder(backend.Mine, backend.Call{Op: backend.Extend})
		holder(backend.Deleted, backend.Call{Op: backend.Release})
		time.Sleep(locktest.DefaultTTL)
		for _, n := range w.mems {
			require.Len(t, n.Keys(), 3, "the seal, its origin and the list of nodes: %v", n.Keys())
		}
	})
}

func TestAskFor_FailsWithoutAQuorum(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		w.mems[0].Kill()
		require.NoError(t, l.AskFor(t.Context(), "x"))
		w.mems[1].Kill()
		require.ErrorIs(t, l.AskFor(t.Context(), "x"), redlock.ErrNoQuorum)
		require.ErrorIs(t, l.AskFor(t.Context(), ""), redlock.ErrConfig)
	})
}

// readsEvery is how often a holder reads whether it is asked.
const readsEvery = 10 * time.Second / 3

func askBeforeTheHolderReads(w *world, others int, early time.Duration, acquire func(*world, *redlock.Locker) (*redlock.Lease, error)) {
	var all []*redlock.Locker
	for range 1 + others {
		all = append(all, w.processAt(func(int) time.Duration { return 100 * time.Microsecond }))
	}
	far, began := w.process(), time.Now()
	var gaveWay atomic.Int32
	for _, l := range slices.Repeat(all, 2) {
		w.giveWayWhenAsked(l, plainKind, &gaveWay)
		time.Sleep(time.Millisecond)
	}
	time.Sleep(time.Until(began.Add(readsEvery + 250*time.Microsecond - early)))
	lease, err := acquire(w, far)
	require.NoError(w.t, err, "%v early", early)
	require.EqualValues(w.t, 1, gaveWay.Load(), "%v early", early)
	w.release(lease)
}

// Two workers of one process take turns beside the nodes. So may those of other processes.
func TestAskFor_GivesTheLockToTheProcessThatAsked(t *testing.T) {
	ways := map[string]func(w *world, l *redlock.Locker) (*redlock.Lease, error){
		"WithAsking": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(w.ctx, hot, redlock.WithAsking(), redlock.WithWait(time.Minute))
		},
		"AskFor, then Acquire": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w.t, l.AskFor(w.ctx, hot))
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
		"AskFor, then AcquireAll": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w.t, l.AskFor(w.ctx, hot))
			return multiKind.acquire(w.ctx, l, redlock.WithWait(time.Minute))
		},
		"Acquire, then AskFor": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			time.AfterFunc(readsEvery, func() { assert.NoError(w.t, l.AskFor(w.ctx, hot)) })
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
	}

	for name, acquire := range ways {
		for _, others := range []int{0, 2} {
			for _, roundTrip := range testmain.FirstOrAll(t, 200*time.Millisecond, 30*time.Millisecond, 4*time.Millisecond, time.Millisecond, 100*time.Microsecond) {
				t.Run(fmt.Sprint(name, ", ", others, " others, ", roundTrip), func(t *testing.T) {
					for _, early := range testmain.FirstOrAll(t, upTo(8)...) { // the holder reads the request at any moment of the call
						inWorld(t, setup{roundTrip: roundTrip}, func(t *testing.T, w *world) {
							askBeforeTheHolderReads(w, others, time.Duration(early)*roundTrip*3/4+roundTrip/8, acquire)
						})
					}
				})
			}
		}
	}
}

func TestAskFor_CostsTheHoldersProcessNoPause(t *testing.T) {
	for _, k := range []kind{plainKind, readerKind} {
		for _, withAsking := range []bool{true, false} {
			inCase(t, fmt.Sprintf("%s, WithAsking=%t", k.name, withAsking), setup{roundTrip: region}, func(t *testing.T, w *world) {
				l := w.process()
				lease, err := l.Acquire(w.ctx, hot)
				require.NoError(t, err)
				if withAsking {
					w.start(1, l, k, 0, redlock.WithAsking())
				} else {
					require.NoError(t, l.AskFor(w.ctx, hot))
					w.start(1, l, k, 0)
				}
				w.settle()
				<-lease.Wanted()
				released := w.release(lease)
				w.within(3.2, w.lastGrant().Sub(released), fmt.Sprint(k.name, ", WithAsking ", withAsking)) // a pause takes 20
			})
		}
	}
}

// The asker comes only at the release, and a multi-lock of the holder's process asks too, but waits for another lock.
func TestAskFor_KeepsItsPauseBesideAMultiLockThatAsks(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		p, asker, other := w.process(), w.process(), w.process()
		w.hold("other")
		lease, err := p.Acquire(w.ctx, hot)
		require.NoError(t, err)

		w.join(3, other, plainKind)
		require.NoError(t, asker.AskFor(w.ctx, hot))
		w.wait(p, multiKind, redlock.WithAsking(), redlock.WithWait(2*readsEvery))
		<-lease.Wanted()
		w.start(2, asker, plainKind, 0)
		w.release(lease)
		require.Equal(t, []int{2, 3}, w.order())
	})
}

// AskFor counts for one grant, whether it comes before the call or during it.
func TestAskFor_LetsAMultiLockGoFirstOnce(t *testing.T) {
	for _, asksFirst := range []bool{true, false} {
		inCase(t, fmt.Sprintf("asks first=%t", asksFirst), setup{roundTrip: region}, func(t *testing.T, w *world) {
			asker, other := w.process(), w.process()
			for _, asks := range []bool{true, false} {
				lease := w.hold(hot)
				w.join(2, other, plainKind)
				if asks && asksFirst {
					require.NoError(t, asker.AskFor(w.ctx, hot))
				}
				w.join(1, asker, multiKind)
				if asks && !asksFirst {
					require.NoError(t, asker.AskFor(w.ctx, hot))
				}
				w.settle()
				w.release(lease)
				w.callers.Wait()
			}
			require.Equal(t, []int{1, 2, 2, 1}, w.order(), "asks first: %v", asksFirst)
		})
	}
}

// The asker goes before the waiters of the holder's process, and with WithFair before those of all processes.
func TestWithAsking_GoesBeforeOtherWaiters(t *testing.T) {
	for others, opts := range map[int][]redlock.LockOption{1: {redlock.WithAsking()}, 2: {redlock.WithAsking(), redlock.WithFair()}} {
		inCase(t, fmt.Sprintf("%d others", others), setup{}, func(t *testing.T, w *world) {
			all, order := []*redlock.Locker{w.connected(), w.locker()}, make(chan string, 3)
			held := acquire(t, all[0], "x")

			wait := func(l *redlock.Locker, who string, opts ...redlock.LockOption) {
				w.callers.Go(func() {
					lease := acquire(t, l, "x", opts...)
					order <- who
					assert.False(t, closesWithin(lease.Wanted(), time.Minute), "nobody has asked %s", who)
					assert.NoError(t, lease.Release(t.Context()))
				})
				time.Sleep(time.Second)
			}

			for _, l := range all[:others] {
				wait(l, "another")
			}
			wait(all[1], "the asker", opts...)

			<-held.Wanted()
			w.release(held)
			require.Equal(t, "the asker", <-order)
		})
	}
}

func TestWithAsking_AsksNobodyForAFreeLock(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		w.mems.Delay(time.Millisecond)
		for range 5 {
			lease := acquire(t, l, "x", redlock.WithAsking(), redlock.WithCrashPause(time.Minute)) // which has it for a while before the caller
			require.False(t, closesWithin(lease.Wanted(), locktest.DefaultTTL), "nobody asked")
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

func TestWithAsking_AsksNobodyForAJobThatIsDone(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		p := redlock.WithOncePer(time.Hour)
		lease := acquire(t, l, "x", p)
		require.ErrorIs(t, errOf(w.locker().Acquire(t.Context(), "x", p, redlock.WithAsking())), redlock.ErrDone)
		require.False(t, closesWithin(lease.Wanted(), time.Minute), "the job was asked to stop by a caller who will not run it")
	})
}

// The asking ends with the call, also if the caller recovers from a panic of its Backoff.
func TestWithAsking_EndsWhenTheBackoffPanics(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		holder := acquire(t, w.locker(), "x")
		require.PanicsWithValue(t, "!", func() {
			_, _ = w.locker().Acquire(t.Context(), "x", redlock.WithAsking(), redlock.WithBackoff(func(int) time.Duration { panic("!") }))
		})
		time.Sleep(time.Minute)
		require.NotContains(t, w.mems[0].Keys(), backend.AskPrefix+"lock:x")
		require.NoError(t, holder.Release(t.Context()))
	})
}

func TestWithAsking_AsksOneHolderOfASemaphore(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var asked atomic.Int32
		holders := redlock.NewSemaphore(w.locker(), "imports", 8)
		for range 8 {
			go func() {
				_ = holders.Do(t.Context(), func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					select {
					case <-lease.Wanted():
						asked.Add(1)
					case <-ctx.Done():
					}
					return nil
				})
			}()
		}

		time.Sleep(time.Second)
		require.NoError(t, redlock.NewSemaphore(w.locker(), "imports", 8).Do(t.Context(), nothing, redlock.WithAsking()))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, asked.Load())
	})
}

// giveWayWhenAsked lets a worker hold its lease until it is asked for it, again and again, and counts how often it was.
func (w *world) giveWayWhenAsked(l *redlock.Locker, k kind, gaveWay *atomic.Int32) {
	w.callers.Go(func() {
		for {
			lease, err := k.acquire(w.ctx, l)
			if err != nil {
				return
			}
			select {
			case <-lease.Wanted():
				gaveWay.Add(1)
			case <-w.ctx.Done():
			}
			assert.NoError(w.t, lease.Release(context.Background()))
		}
	})
}

func TestWithAsking_GoesBeforeOtherWaitersOfASemaphore(t *testing.T) {
	const permits = 3
	atEachDistance(t, func(t *testing.T, w *world) {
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
		require.NoError(t, w.use(w.ctx, 0, l, permitOf(permits), 0, redlock.WithAsking(), redlock.WithWait(time.Minute)))
		require.EqualValues(t, 1, gaveWay.Load())
	})
}

func TestWithAsking_LetsNoReadersStarveAWriter(t *testing.T) {
	inWorld(t, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
		p := w.process()
		for who := range 3 {
			w.keepBusy(who, p, readerKind, 300*time.Millisecond, redlock.WithAsking())
			time.Sleep(100 * time.Millisecond)
		}
		w.served(time.Second, w.process(), plainKind)
	})
}
