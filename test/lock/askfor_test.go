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
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
)

// A holder hears that somebody wants the name, and has it until it decides.
func TestAskFor_ReachesOnlyTheCurrentHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		here, there := locktest.OverMem(t, nodes), locktest.OverMem(t, nodes)
		require.NoError(t, here.Init(t.Context()))
		require.NoError(t, there.AskFor(t.Context(), "x"), "nobody has it")
		lease, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		wanted := lease.Wanted()
		time.Sleep(time.Minute)
		select {
		case <-wanted:
			t.Fatal("nobody asked")
		default:
		}
		start := time.Now()
		require.NoError(t, there.AskFor(t.Context(), "x"))
		<-wanted
		require.LessOrEqual(t, time.Since(start), locktest.DefaultTTL/3)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
		next, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(locktest.DefaultTTL / 2)
		select {
		case <-next.Wanted():
			t.Fatal("that was about the holder before")
		default:
		}
	})
}

// A lease of several names is wanted as soon as one of them is.
func TestWantedOneOfSeveralNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3))
		lease, err := l.AcquireAll(t.Context(), []string{"x", "y"})
		require.NoError(t, err)
		wanted := lease.Wanted()
		require.NoError(t, l.AskFor(t.Context(), "y"))
		select {
		case <-wanted:
		case <-time.After(time.Minute):
			t.Error("the holder does not hear of it")
		}
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A lease that was handed on inside a process hears wishes as well, and the last holder does not hear them.
func TestAskFor_ReachesTheHolderAfterAHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3))
		require.NoError(t, l.Init(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		before := first.Wanted()
		go func() {
			time.Sleep(time.Second)
			_ = first.Release(t.Context())
		}()
		second, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, first.Token(), second.Token(), "it was handed on")
		require.NoError(t, l.AskFor(t.Context(), "x"))
		select {
		case <-second.Wanted():
		case <-time.After(time.Minute):
			t.Error("the holder does not hear of it")
		}
		select {
		case <-before:
			t.Error("who released it is asked for it")
		default:
		}
		require.Nil(t, first.Wanted())
		require.NoError(t, second.Release(t.Context()))
	})
}

// A holder that knows no such wish has the name as before, and nothing is left of the wish.
func TestAskFor_LeavesAnOlderClientAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		older := func(want backend.Code, c backend.Call) {
			t.Helper()
			for _, n := range nodes {
				c.Key, c.Token, c.MarkKey, c.TTL = "lock:x", "old", backend.MarkKey("lock:x", "old"), locktest.DefaultTTL
				r := make([]backend.Reply, 1)
				require.NoError(t, n.Exec(n.NewSession(), []backend.Call{c}, r))
				require.Equal(t, want, r[0].Code)
			}
		}
		older(backend.OK, backend.Call{Op: backend.Acquire})
		require.NoError(t, l.AskFor(t.Context(), "x"))
		older(backend.Mine, backend.Call{Op: backend.Extend})
		older(backend.Deleted, backend.Call{Op: backend.Release})
		time.Sleep(locktest.DefaultTTL)
		for _, n := range nodes {
			require.Len(t, n.Keys(), 3, "the seal, its origin and the list of nodes: %v", n.Keys())
		}
	})
}

// Without a majority nobody is asked, and the caller hears so.
func TestAskFor_FailsWithoutAQuorum(t *testing.T) {
	nodes := locktest.InitialisedNodes(t, 3)
	l := locktest.OverMem(t, nodes)
	nodes[0].Kill()
	require.NoError(t, l.AskFor(t.Context(), "x"))
	nodes[1].Kill()
	require.ErrorIs(t, l.AskFor(t.Context(), "x"), redlock.ErrNoQuorum)
	require.ErrorIs(t, l.AskFor(t.Context(), ""), redlock.ErrConfig)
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
		w.sleep(time.Millisecond)
	}
	w.sleep(time.Until(began.Add(readsEvery + 250*time.Microsecond - early)))
	lease, err := acquire(w, far)
	require.NoError(w, err, "%v early", early)
	require.EqualValues(w, 1, gaveWay.Load(), "%v early", early)
	w.release(lease)
}

// Two workers of one process take turns beside the nodes. So may those of other processes.
func TestAskFor_GivesTheLockToTheProcessThatAsked(t *testing.T) {
	ways := map[string]func(w *world, l *redlock.Locker) (*redlock.Lease, error){
		"WithAsking": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(w.ctx, hot, redlock.WithAsking(), redlock.WithWait(time.Minute))
		},
		"AskFor, then Acquire": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w, l.AskFor(w.ctx, hot))
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
		"AskFor, then AcquireAll": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w, l.AskFor(w.ctx, hot))
			return multiKind.acquire(w.ctx, l, redlock.WithWait(time.Minute))
		},
		"Acquire, then AskFor": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			time.AfterFunc(readsEvery, func() { assert.NoError(w, l.AskFor(w.ctx, hot)) })
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
	}
	for name, acquire := range ways {
		for _, others := range []int{0, 2} {
			for _, roundTrip := range firstOrAll(t, 200*time.Millisecond, 30*time.Millisecond, 4*time.Millisecond, time.Millisecond, 100*time.Microsecond) {
				t.Run(fmt.Sprint(name, ", ", others, " others, ", roundTrip), func(t *testing.T) {
					for early := range 8 { // the holder reads the request at any moment of the call
						inWorld(t, roundTrip, func(w *world) {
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
			inWorld(t, region, func(w *world) {
				l := w.process()
				lease, err := l.Acquire(w.ctx, hot)
				require.NoError(w, err)
				if withAsking {
					w.start(1, l, k, 0, redlock.WithAsking())
				} else {
					require.NoError(w, l.AskFor(w.ctx, hot))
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
	inWorld(t, region, func(w *world) {
		p, asker, other := w.process(), w.process(), w.process()
		w.hold("other")
		lease, err := p.Acquire(w.ctx, hot)
		require.NoError(w, err)
		w.join(3, other, plainKind)
		require.NoError(w, asker.AskFor(w.ctx, hot))
		w.wait(p, multiKind, redlock.WithAsking(), redlock.WithWait(2*readsEvery))
		<-lease.Wanted()
		w.start(2, asker, plainKind, 0)
		w.release(lease)
		require.Equal(w, []int{2, 3}, w.order())
	})
}

// AskFor counts for one grant, whether it comes before the call or during it.
func TestAskFor_LetsAMultiLockGoFirstOnce(t *testing.T) {
	for _, asksFirst := range []bool{true, false} {
		inWorld(t, region, func(w *world) {
			asker, other := w.process(), w.process()
			for _, asks := range []bool{true, false} {
				lease := w.hold(hot)
				w.join(2, other, plainKind)
				if asks && asksFirst {
					require.NoError(w, asker.AskFor(w.ctx, hot))
				}
				w.join(1, asker, multiKind)
				if asks && !asksFirst {
					require.NoError(w, asker.AskFor(w.ctx, hot))
				}
				w.settle()
				w.release(lease)
				w.callers.Wait()
			}
			require.Equal(w, []int{1, 2, 2, 1}, w.order(), "asks first: %v", asksFirst)
		})
	}
}

func testWithAsking(t *testing.T, others ...string) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		here, there := locktest.OverMem(t, nodes), locktest.OverMem(t, nodes)
		require.NoError(t, here.Init(t.Context()))
		lease, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		order := make(chan string, 3)
		options := []redlock.LockOption{redlock.WithAsking()}
		var all sync.WaitGroup
		wait := func(l *redlock.Locker, who string, opts ...redlock.LockOption) {
			all.Go(func() {
				lease, err := l.Acquire(t.Context(), "x", opts...)
				if err != nil {
					t.Error(err)
					return
				}
				order <- who
				select {
				case <-lease.Wanted():
					t.Error(who, "was asked by nobody")
				case <-time.After(time.Minute):
				}
				if err := lease.Release(t.Context()); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Second)
		}
		for i, who := range others {
			wait([]*redlock.Locker{here, there}[i], who)
		}
		if len(others) > 1 {
			options = append(options, redlock.WithFair())
		}
		wait(there, "preferred", options...)
		<-lease.Wanted()
		require.NoError(t, lease.Release(t.Context()))
		all.Wait()
		require.Equal(t, "preferred", <-order)
	})
}

// Who asks has the name before those who wait in the holder's process, and with WithFair before all others.
func TestWithAsking_GoesBeforeOtherWaiters(t *testing.T) {
	testWithAsking(t, "of the holder's process")
	testWithAsking(t, "of the holder's process", "of another one")
}

// Who asks while it waits does not ask itself once it has the name.
func TestWithAsking_AsksNobodyForAFreeLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		for _, n := range nodes {
			n.Delay(time.Millisecond)
		}
		for range 5 {
			lease, err := l.Acquire(t.Context(), "x", redlock.WithAsking(), redlock.WithCrashPause(time.Minute)) // which has it for a while before the caller
			require.NoError(t, err)
			select {
			case <-lease.Wanted():
				t.Fatal("nobody asked")
			case <-time.After(locktest.DefaultTTL):
			}
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

func TestWithAsking_AsksNobodyForAJobThatIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithOncePer(time.Hour)
		le, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		_, err = n.NewLocker(t).Acquire(t.Context(), "x", p, redlock.WithAsking())
		require.ErrorIs(t, err, redlock.ErrDone)
		select {
		case <-le.Wanted():
			t.Error("the job was asked to stop by a caller who will not run it")
		case <-time.After(time.Minute):
		}
	})
}

// The asking ends with the call, also if the caller recovers from a panic of its Backoff.
func TestWithAsking_EndsWhenTheBackoffPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		holder, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Panics(t, func() {
			_, _ = locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithAsking(), redlock.WithBackoff(func(int) time.Duration { panic("!") }))
		})
		time.Sleep(time.Minute)
		require.NotContains(t, mems[0].Keys(), backend.AskPrefix+"lock:x")
		require.NoError(t, holder.Release(t.Context()))
	})
}

// A caller that wants one permit asks one holder.
func TestWithAsking_AsksOneHolderOfASemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var asked atomic.Int32
		holders := redlock.NewSemaphore(locktest.OverMem(t, mems), "imports", 8)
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
		require.NoError(t, redlock.NewSemaphore(locktest.OverMem(t, mems), "imports", 8).Do(t.Context(), func(context.Context) error { return nil }, redlock.WithAsking()))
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
			assert.NoError(w, lease.Release(context.Background()))
		}
	})
}

func TestWithAsking_GoesBeforeOtherWaitersOfASemaphore(t *testing.T) {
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

func TestWithAsking_LetsNoReadersStarveAWriter(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		p := w.process()
		for who := range 3 {
			w.keepBusy(who, p, readerKind, 300*time.Millisecond, redlock.WithAsking())
			w.sleep(100 * time.Millisecond)
		}
		w.served(time.Second, w.process(), plainKind)
	})
}
