package lock_test

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/redlock-go/redlock/redlocktest"
)

func TestP10_Close_EndsLeasesAndWaitsAndLeavesTheKeys(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		lease := acquire(t, l, "x")
		waiter := make(chan error, 2)
		for range 2 {
			go func() {
				_, err := l.Acquire(context.Background(), "x")
				waiter <- err
			}()
		}
		synctest.Wait()

		require.NoError(t, l.Close())
		require.NoError(t, l.Close())
		require.ErrorIs(t, <-waiter, redlock.ErrClosed)
		require.ErrorIs(t, <-waiter, redlock.ErrClosed)
		requireLost(t, context.Cause(lease.Context()), redlock.LostClosed)
		require.Contains(t, w.mems[0].Keys(), "lock:x", "the key is left to its TTL")
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "y")), redlock.ErrClosed)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// Close ends the Context of every lease, whatever the scheduler does with it just then.
func TestClose_EndsEveryContextAtAnyMoment(t *testing.T) {
	readings := 0
	for came := true; came; readings++ {
		inWorld(t, setup{}, func(t *testing.T, w *world) {
			c := &closingClock{over: make(chan struct{})}
			l := w.connected(redlock.WithClock(c), redlock.WithTTL(time.Second))
			var held []*redlock.Lease
			for i := range 3 {
				lease := acquire(t, l, fmt.Sprint("x", i))
				lease.Context()
				held = append(held, lease)
			}

			// The clock closes the Locker at one of its readings, a later one in each run.
			synctest.Wait()
			c.at.Store(int64(readings + 1))
			c.l.Store(l)
			time.Sleep(time.Second) // renewals are due in it
			if came = c.n.Load() > int64(readings); !came {
				return
			}

			<-c.over
			for _, lease := range held {
				assert.True(t, isClosed(lease.Context().Done()), "reading %d: Close has returned, and the Context of %v is not done", readings+1, lease.Names())
			}
		})
	}

	require.Greater(t, readings, 10)
}

func TestClose_MakesAdminCallsFailWithErrClosed(t *testing.T) {
	w := newWorld(t, setup{})
	l, to := w.connected(), w.list()
	require.NoError(t, l.Close())

	verbs := map[string]func() error{
		"Inspect":         func() error { _, err := l.Inspect(t.Context(), "x"); return err },
		"Break":           func() error { return l.Break(t.Context(), "x", "3723d0c0-7e52-47d6-93de-dba9dbdabe60") },
		"Init":            func() error { return l.Init(t.Context()) },
		"InitForce":       func() error { return l.InitForce(t.Context()) },
		"Seal":            func() error { _, err := l.Seal(t.Context(), 0); return err },
		"Reseal":          func() error { return l.Reseal(t.Context()) },
		"Retire":          func() error { return l.Retire(t.Context()) },
		"Reconfigure":     func() error { return l.Reconfigure(t.Context(), to) },
		"UndoReconfigure": func() error { return l.UndoReconfigure(t.Context(), to) },
	}

	for name, verb := range verbs {
		for range 20 { // the pipelines and the Locker say it, in any order
			err := verb()
			require.ErrorIs(t, err, redlock.ErrClosed, name)
			require.NotErrorIs(t, err, redlock.ErrNoQuorum, name)
		}
	}

	for _, r := range l.Check(t.Context()) {
		require.False(t, r.OK)
		require.Contains(t, r.Findings[0].Do, "make another Locker")
	}
}

func TestClose_EndsACallDuringAClusterLookup(t *testing.T) {
	for range testmain.Share(t, 20) { // several goroutines notice the end, in any order
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(3, 3)
			f.Delay(0, 2*time.Minute)
			l := locktest.OverFake(t, f.Votes(1), redlock.WithNodeTimeout(time.Minute))
			ended := waitFor(t.Context(), l, "x")
			synctest.Wait()
			require.NoError(t, l.Close())
			require.ErrorIs(t, <-ended, redlock.ErrClosed)
			time.Sleep(2 * time.Minute) // the fake's answer cannot be interrupted
		})
	}
}

const shutdownHop = 10 * time.Millisecond

// Whenever the holder releases, and whichever acquire is under way, no key is left behind.
func TestShutdown_LeavesNoKeyAtAnyMoment(t *testing.T) {
	for at := time.Duration(0); at < 20*shutdownHop; at += shutdownHop / 4 {
		inCase(t, at.String(), setup{delay: shutdownHop}, func(t *testing.T, w *world) {
			next, old := w.locker(), w.connected()
			for _, name := range []string{"x", "x", "x", "y"} { // the callers of x hand over
				w.callers.Go(func() {
					for old.Do(t.Context(), name, func(context.Context) error { time.Sleep(shutdownHop); return nil }) == nil {
						continue
					}
				})
			}

			time.Sleep(at)
			require.NoError(t, old.Shutdown(t.Context()))
			w.callers.Wait()

			lease, err := next.AcquireAll(t.Context(), []string{"x", "y"}, redlock.WithWait(0))
			require.NoError(t, err, at)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestShutdown_ReachesAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var groups []*redlock.Locker
		for _, name := range []string{"a", "b"} {
			l := redlocktest.NewNamedNodes(name, 1).NewLocker(t)
			require.NoError(t, l.InitForce(t.Context()))
			groups = append(groups, l)
		}
		sharded := redlock.Shard(groups...)

		ended := make(chan error, len(groups))
		for _, l := range groups {
			go func() {
				ended <- l.Do(t.Context(), "x", func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) })
			}()
		}

		time.Sleep(time.Second)
		require.NoError(t, sharded.Shutdown(t.Context()))
		for range groups {
			err := <-ended
			require.ErrorIs(t, err, redlock.ErrShutdown)
			require.NotErrorIs(t, err, redlock.ErrLost)
		}
	})
}

func holdLease(ctx context.Context, lease *redlock.Lease, err error, finish func(context.Context)) error {
	if err != nil {
		return err
	}
	finish(lease.Context())
	return lease.Release(ctx)
}

// holds has the ways to hold a lock, each until its context ends and finish has returned.
var holds = map[string]func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error{
	"Do": func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error {
		return l.Do(ctx, "x", func(ctx context.Context) error { finish(ctx); return nil })
	},
	"nested": func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error {
		return l.Do(ctx, "x", func(ctx context.Context) error {
			inner, err := l.Acquire(ctx, "x", redlock.WithReentry())
			return holdLease(ctx, inner, err, finish)
		})
	},
	"reader": func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error {
		lease, err := l.AcquireShared(ctx, "x")
		return holdLease(ctx, lease, err, finish)
	},
	"multi-lock": func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error {
		lease, err := l.AcquireAll(ctx, []string{"w", "x"})
		return holdLease(ctx, lease, err, finish)
	},
	"crash pause, fair and fenced": func(ctx context.Context, l *redlock.Locker, finish func(context.Context)) error {
		lease, err := l.Acquire(ctx, "x", redlock.WithCrashPause(time.Hour), redlock.WithFair(), redlock.WithFencing())
		return holdLease(ctx, lease, err, finish)
	},
}

// The holder takes three TTLs to finish, and keeps its lock for all that time. The successor has it at once afterwards,
// although a waiter of the old process stood before it in the queue.
func TestShutdown_WaitsForHoldersAndPassesTheLockOn(t *testing.T) {
	for name, hold := range holds {
		inCase(t, name, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
			var lost int
			next, old := w.locker(), w.connected(redlock.WithHooks(redlock.Hooks{Lost: func(redlock.LostEvent) { lost++ }}))
			var cause, held, waited error
			var finished, succeeded time.Time
			w.callers.Go(func() {
				held = hold(t.Context(), old, func(ctx context.Context) {
					<-ctx.Done()
					cause = context.Cause(ctx)
					time.Sleep(30 * time.Second)
					finished = time.Now()
				})
			})

			time.Sleep(time.Second)
			w.callers.Go(func() { _, waited = old.Acquire(t.Context(), "x") })
			time.Sleep(time.Second)
			w.callers.Go(func() {
				_ = next.Do(t.Context(), "x", func(context.Context) error { succeeded = time.Now(); return nil }, redlock.WithCrashPause(time.Hour))
			})
			time.Sleep(time.Second)

			require.NoError(t, old.Shutdown(t.Context()))
			ended := time.Now()
			w.callers.Wait()
			require.ErrorIs(t, cause, redlock.ErrShutdown)
			require.ErrorIs(t, cause, redlock.ErrClosed)
			require.NoError(t, held)
			require.ErrorIs(t, waited, redlock.ErrClosed)
			require.WithinRange(t, ended, finished, finished.Add(10*shutdownHop))
			require.WithinRange(t, succeeded, finished, finished.Add(10*shutdownHop))
			require.Zero(t, lost, "an orderly end is no loss")
			require.ErrorIs(t, errOf(old.TryAcquire(t.Context(), "y")), redlock.ErrClosed)
			require.NoError(t, old.Shutdown(t.Context()), "again")
		})
	}
}

// A holder that does not stop may still be working, so its keys stay.
func TestShutdown_LeavesTheLockOfAHolderThatDoesNotStop(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		next, old := w.locker(), w.connected()
		var leases []*redlock.Lease
		for i := range 7 {
			lease := acquire(t, old, fmt.Sprint("x", i))
			leases = append(leases, lease)
		}
		ctx := expiring(t, time.Minute)
		go func() {
			time.Sleep(time.Second)
			if ctx := leases[0].Context(); ctx.Err() != nil { // also a context that is asked for only now
				_ = leases[0].Release(ctx)
			}
		}()

		err := old.Shutdown(ctx)
		late := requireAs[*redlock.ShutdownError](t, err)
		require.Equal(t, []string{"x1", "x2", "x3", "x4", "x5", "x6"}, late.Held)
		requireError(t, err, context.DeadlineExceeded, `"x5"] and 1 more were not released`)
		require.ErrorIs(t, leases[1].Err(), redlock.ErrLost)
		require.ErrorIs(t, errOf(next.TryAcquire(t.Context(), "x1")), redlock.ErrHeld)
	})
}

func TestShutdown_WaitsForNoLeaseThatIsOver(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		next, old := w.locker(), w.connected()
		expired := acquire(t, old, "expired", redlock.WithoutRenewal(), redlock.WithTTL(time.Second))
		time.Sleep(2 * time.Second)
		given := acquire(t, old, "given")
		ticket := ticketOf(t, given, time.Minute)

		began := time.Now()
		require.NoError(t, old.Shutdown(t.Context()))
		require.Less(t, time.Since(began), 10*shutdownHop)
		require.ErrorIs(t, expired.Err(), redlock.ErrLost)
		require.NoError(t, redeem(t, next, ticket).Release(t.Context()))
	})
}

func TestShutdown_EndsTheWaitForACrashPause(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		waiting, crashed := w.locker(), w.connected()
		acquire(t, crashed, "x", redlock.WithCrashPause(time.Hour))
		require.NoError(t, crashed.Close())
		waited := make(chan error, 1)
		go func() {
			_, err := waiting.Acquire(t.Context(), "x", redlock.WithCrashPause(time.Hour))
			waited <- err
		}()
		time.Sleep(12 * time.Second)

		began := time.Now()
		require.NoError(t, waiting.Shutdown(t.Context()))
		require.Less(t, time.Since(began), 10*shutdownHop)
		require.ErrorIs(t, <-waited, redlock.ErrClosed)
	})
}

// A service flushes its metrics and traces after Shutdown, and exits.
func TestShutdown_WaitsForTheHooksOfARelease(t *testing.T) {
	for name, end := range map[string]func(context.Context, *redlock.Lease) error{
		"Release": func(ctx context.Context, lease *redlock.Lease) error { return lease.Release(ctx) },
		"Ticket": func(ctx context.Context, lease *redlock.Lease) error {
			_, err := lease.Ticket(ctx, time.Minute)
			return err
		},
	} {
		inCase(t, name, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
			var told atomic.Bool
			old := w.connected(redlock.WithHooks(redlock.Hooks{
				Released: func(context.Context, redlock.ReleaseEvent) { time.Sleep(time.Second); told.Store(true) },
			}))
			lease := acquire(t, old, "x")
			ended := make(chan error, 1)
			go func() { <-lease.Context().Done(); ended <- end(t.Context(), lease) }()

			require.NoError(t, old.Shutdown(t.Context()))
			inTime := told.Load()
			require.NoError(t, <-ended)
			require.True(t, inTime)
		})
	}
}

// A second signal often calls Close. The lock was not passed on then, and no Shutdown may say that it was.
func TestShutdown_ReportsTheLocksThatCloseHasLeft(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		old := w.connected()
		lease := acquire(t, old, "x")
		time.AfterFunc(time.Second, func() { _ = old.Close() })

		for _, when := range []string{"beside Close", "after Close"} {
			err := old.Shutdown(t.Context())
			var left *redlock.ShutdownError
			require.ErrorAs(t, err, &left, when)
			require.Equal(t, []string{"x"}, left.Held, when)
			require.ErrorIs(t, err, redlock.ErrClosed, when)
		}
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
	})
}

func TestShutdown_FailsTheReadinessProbe(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		old := w.connected()
		lease := acquire(t, old, "x")
		ended := make(chan error, 1)
		go func() { ended <- old.Shutdown(t.Context()) }()
		<-lease.Context().Done()

		health := old.Health(t.Context())
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, <-ended)
		require.ErrorIs(t, health.Err(), redlock.ErrClosed)
		require.Equal(t, 1, health.Leases)
	})
}

// A holder may hear of the shutdown from an acquire that is refused. Its own context must not say otherwise, or stopped work
// would count as failed. The other leases widen the moment in which the holder is not told yet.
func TestShutdown_ShowsInTheContextOfDoOnceAcquiresAreRefused(t *testing.T) {
	for range 20 {
		inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
			old := w.connected()
			causes := make([]error, 20)
			for i := range causes {
				w.callers.Go(func() {
					_ = old.Do(t.Context(), fmt.Sprint("x", i), func(ctx context.Context) error {
						_, _ = old.Acquire(t.Context(), fmt.Sprint("x", i)) // it waits until it is refused
						if ctx.Err() != nil {
							causes[i] = context.Cause(ctx)
						}
						return nil
					})
				})
			}

			time.Sleep(time.Second)
			require.NoError(t, old.Shutdown(t.Context()))
			w.callers.Wait()
			for _, cause := range causes {
				require.ErrorIs(t, cause, redlock.ErrShutdown)
			}
		})
	}
}

// doer runs work under some kind of lock.
type doer func(ctx context.Context, l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) error

func doLock(ctx context.Context, l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) error {
	return l.Do(ctx, "x", work, opts...)
}

func doPermit(ctx context.Context, l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) error {
	return redlock.NewSemaphore(l, "x", 1).Do(ctx, work, opts...)
}

func doBoth(ctx context.Context, l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) error {
	return l.DoAll(ctx, []string{"w", "x"}, work, opts...)
}

// beginShutdown returns once Shutdown waits for the holders.
func beginShutdown(ctx context.Context, l *redlock.Locker) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- l.Shutdown(ctx) }()
	synctest.Wait()
	return ended
}

func TestShutdown_LetsAHolderReenterItsLock(t *testing.T) {
	for name, c := range map[string]struct{ outer, inner doer }{
		"lock": {doLock, doLock}, "permit": {doPermit, doPermit}, "multi-lock": {doBoth, doLock},
	} {
		inCase(t, name, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
			old := w.connected(redlock.WithReentry())
			var first, second <-chan error
			lastWrite := func(ctx context.Context) error {
				second = beginShutdown(t.Context(), old)
				time.Sleep(time.Minute)
				lease, _ := redlock.FromContext(ctx)
				return errors.Join(ctx.Err(), lease.Extend(ctx, time.Second))
			}
			require.NoError(t, c.outer(t.Context(), old, func(ctx context.Context) error {
				first = beginShutdown(t.Context(), old)
				require.ErrorIs(t, c.inner(ctx, old, lastWrite), redlock.ErrClosed, "its context has ended")
				ctx = context.WithoutCancel(ctx)
				require.ErrorIs(t, old.Do(ctx, "other", lastWrite), redlock.ErrClosed, "it is no holder of that lock")
				return c.inner(ctx, old, lastWrite)
			}))
			require.NoError(t, errors.Join(<-first, <-second))
		})
	}
}

// Only the request to stop is kept from such a lease, and only if its caller has already heard it.
func TestShutdown_StillEndsALeaseThatWasNestedMeanwhile(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		old := w.connected(redlock.WithReentry())
		outer := acquire(t, old, "x")
		ended := beginShutdown(t.Context(), old)
		nest := func(cause error) context.Context {
			ctx, cancel := context.WithCancelCause(context.WithoutCancel(outer.Context()))
			defer cancel(cause)
			inner, err := old.Acquire(ctx, "x")
			require.NoError(t, err)
			return inner.Context()
		}
		toldLate, finishing := nest(redlock.ErrShutdown), nest(nil)
		synctest.Wait()
		require.ErrorIs(t, context.Cause(toldLate), redlock.ErrShutdown)
		require.NoError(t, finishing.Err())

		require.NoError(t, old.Close())
		<-finishing.Done()
		require.ErrorIs(t, context.Cause(finishing), redlock.ErrLost)
		require.ErrorIs(t, <-ended, redlock.ErrClosed)
		require.ErrorIs(t, errOf(old.Acquire(context.WithoutCancel(finishing), "x")), redlock.ErrClosed)
	})
}

func TestShutdown_WaitsForAHolderPastItsMaxHold(t *testing.T) {
	for name, hold := range holds {
		for when, at := range map[string]time.Duration{"before": 59 * time.Second, "after": 61 * time.Second} {
			inCase(t, name+" "+when, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
				next, old := w.locker(), w.connected(redlock.WithMaxHold(time.Minute))
				finished := time.Now().Add(63 * time.Second)
				w.callers.Go(func() { _ = hold(t.Context(), old, func(context.Context) { time.Sleep(time.Until(finished)) }) })
				time.Sleep(at)

				require.NoError(t, old.Shutdown(t.Context()))
				require.WithinRange(t, time.Now(), finished, finished.Add(10*shutdownHop))
				require.NoError(t, next.Do(t.Context(), "x", nothing, redlock.WithWait(0)))
			})
		}
	}
}

func TestShutdown_LetsAJobPastItsMaxHoldRecordItsEnd(t *testing.T) {
	inWorld(t, setup{delay: shutdownHop}, func(t *testing.T, w *world) {
		next, old := w.locker(), w.connected()
		lease := acquire(t, old, "x", redlock.WithMaxHold(time.Second), redlock.WithOncePer(time.Hour))
		<-lease.Context().Done()
		ended := beginShutdown(t.Context(), old)
		require.NoError(t, errors.Join(lease.Release(t.Context()), <-ended))
		job, err := next.Job(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, redlock.RunFailed, job.Runs[0].Outcome)
	})
}

func TestShutdown_NamesAHolderPastItsMaxHoldUntilItsLeaseExpires(t *testing.T) {
	for patience, named := range map[time.Duration]bool{3 * time.Second: true, 10 * time.Second: false} {
		inCase(t, fmt.Sprintf("patience %v", patience), setup{delay: shutdownHop}, func(t *testing.T, w *world) {
			clock := &locktest.SuspendedClock{Start: time.Now()}
			old := w.connected(redlock.WithClock(clock))
			lease := acquire(t, old, "x", redlock.WithMaxHold(time.Second))
			<-lease.Context().Done()
			synctest.Wait()
			clock.Suspended.Add(int64(time.Second)) // the scheduler then visits every lease
			ctx := expiring(t, patience)

			if err := old.Shutdown(ctx); named {
				require.Equal(t, &redlock.ShutdownError{Held: []string{"x"}, Err: context.DeadlineExceeded}, err)
			} else {
				require.NoError(t, err)
			}
			require.Contains(t, w.mems[0].Keys(), "lock:x", "the holder may still be working")
		})
	}
}

// hookedSchedule has a tick every hour, and calls a function first.
type hookedSchedule func()

func (s hookedSchedule) Next(after time.Time) time.Time {
	s()
	return after.Truncate(time.Hour).Add(time.Hour)
}

func TestShutdown_ReturnsWhileACallHangsInTheUsersFunction(t *testing.T) {
	for _, where := range []string{"AcquireStart", "AcquireDone", "Released", "Schedule", "Backoff"} {
		inCase(t, where, setup{nodes: 1}, func(t *testing.T, w *world) {
			hung := make(chan struct{})
			hangIn := func(name string) {
				if name == where {
					where = ""
					close(hung)
					<-t.Context().Done()
				}
			}

			require.NoError(t, w.locker().Do(t.Context(), "x", nothing, redlock.WithSchedule(hookedSchedule(func() {}))))
			time.Sleep(time.Hour)

			l := w.locker(redlock.WithHooks(redlock.Hooks{
				AcquireStart: func(ctx context.Context, _ string) context.Context { hangIn("AcquireStart"); return ctx },
				AcquireDone:  func(context.Context, redlock.AcquireEvent) { hangIn("AcquireDone") },
				Released:     func(context.Context, redlock.ReleaseEvent) { hangIn("Released") },
			}))
			if where == "Backoff" {
				w.mems[0].Refuse(backend.Acquire, errors.New("ERR not now"))
			}

			// Shutdown begins once the call hangs.
			go l.Do(t.Context(), "x", nothing, redlock.WithBackoff(func(int) time.Duration { hangIn("Backoff"); return time.Second }), redlock.WithSchedule(hookedSchedule(func() {
				if _, _, held := w.mems[0].Get("lock:x"); held {
					hangIn("Schedule")
				}
			})))
			<-hung
			ctx := expiring(t, time.Second)
			began := time.Now()
			_ = l.Shutdown(ctx) // whether a lock is left depends on the function
			require.LessOrEqual(t, time.Since(began), 7*time.Second)
		})
	}
}
