package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// wrongClock is a host's whose clock is off.
type wrongClock time.Duration

func (c wrongClock) Now() time.Time { return time.Now().Add(time.Duration(c)) }

func (wrongClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// job counts its runs, and those at the same time.
type job struct{ runs, now, most atomic.Int32 }

func (j *job) run(ctx context.Context, d time.Duration) error {
	j.runs.Add(1)
	j.most.Store(max(j.most.Load(), j.now.Add(1)))
	defer j.now.Add(-1)
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Twenty hosts start a daily job within ten minutes, on clocks that are hours apart, while a node is away or comes
// back without its memory: it runs once a day.
func TestOnceADayOnTwentyHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var hosts []*redlock.Locker
		for i := range 20 {
			hosts = append(hosts, locktest.OverMem(t, mems, locktest.NoLog, redlock.WithClock(wrongClock(time.Duration(i-10)*time.Hour))))
		}
		rnd := rand.New(rand.NewPCG(1, 2))
		for day := range 5 {
			var j job
			var all sync.WaitGroup
			for _, l := range hosts {
				late, takes := time.Duration(rnd.Int64N(int64(10*time.Minute))), time.Duration(rnd.Int64N(int64(time.Minute)))
				all.Go(func() {
					time.Sleep(late)
					err := l.Do(t.Context(), "nightly", func(ctx context.Context) error { return j.run(ctx, takes) }, redlock.WithOncePer(12*time.Hour))
					if err != nil {
						require.ErrorIs(t, err, redlock.ErrDone)
					}
				})
			}
			for range 3 { // one after the other, so that each has its turn
				for _, m := range mems {
					time.Sleep(time.Minute)
					m.Kill()
					time.Sleep(15 * time.Second)
					m.Forget()
				}
			}
			all.Wait()
			require.EqualValues(t, 1, j.runs.Load(), "day %d", day)
			time.Sleep(23 * time.Hour)
		}
	})
}

// Who comes while the job runs does not wait for its end, also where both came at once.
func TestOnceDoesNotWaitForTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		began := time.Now()
		var j job
		var all sync.WaitGroup
		for range 5 {
			l := locktest.OverMem(t, mems)
			all.Go(func() {
				err := l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, time.Hour) }, redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1: backup"))
				if err == nil {
					return
				}
				done, ok := errors.AsType[*redlock.DoneError](err)
				require.True(t, ok, "%v", err)
				require.Less(t, time.Since(began), 5*time.Second)
				require.WithinDuration(t, began, done.Since, time.Second)
				require.Equal(t, "host 1: backup", done.Label)
				require.InDelta(t, time.Hour, done.RetryAfter, float64(5*time.Second))
			})
		}
		all.Wait()
		require.EqualValues(t, 1, j.runs.Load())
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

func TestOnceAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.ErrorIs(t, crashed(t), redlock.ErrDone, "not before the next period")
		require.NoError(t, crashed(t, redlock.WithRerun()), "the next who comes")
	})
}

// With WithRerun a run that fails does not count, and one that ends well counts from its beginning.
func TestRerunUntilItEndsWell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l, other := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
		opts := []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithRerun()}
		broken := errors.New("disk full")
		require.ErrorIs(t, l.Do(t.Context(), "job", func(context.Context) error { return broken }, opts...), broken)
		require.Panics(t, func() { _ = l.Do(t.Context(), "job", func(context.Context) error { panic("!") }, opts...) })
		var j job
		work := func(ctx context.Context) error { return j.run(ctx, 20*time.Minute) }
		require.NoError(t, other.Do(t.Context(), "job", work, opts...))
		require.ErrorIs(t, l.Do(t.Context(), "job", work, opts...), redlock.ErrDone)
		time.Sleep(41 * time.Minute)
		require.NoError(t, l.Do(t.Context(), "job", work, opts...))

		lease, err := l.Acquire(t.Context(), "long", opts...)
		require.NoError(t, err)
		time.Sleep(2 * time.Hour)
		require.NoError(t, lease.MarkDone(t.Context()), "its period is over")
		require.NoError(t, lease.Release(t.Context()))
		_, err = other.TryAcquire(t.Context(), "long", opts...)
		require.NoError(t, err)
	})
}

// Nodes that lose the run one after the other get it back from whoever looks. This is the guard
// that TestOnceADayOnTwentyHosts is not sure to need.
func TestOnceOutlivesNodesThatForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		try := func() error {
			return l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour))
		}
		require.NoError(t, try())
		for _, m := range mems {
			m.Forget()
			time.Sleep(locktest.NodesOf(l).Deployment.Quarantine + time.Second)
			require.ErrorIs(t, try(), redlock.ErrDone)
		}
		mems[0].Forget()
		mems[1].Forget()
		time.Sleep(time.Second)
		require.ErrorIs(t, l.Do(t.Context(), "job", nil, redlock.WithOncePer(time.Hour)), redlock.ErrDone, "one that remembers is enough")
		time.Sleep(time.Hour)
		require.NoError(t, try(), "what the nodes were told again does not live for longer")
	})
}

// What once does not promise: when all nodes forget between two looks, or a majority does and the others are away by
// the next one, the job runs again.
func TestOnceIsForgottenWithTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, forget := range []int{3, 2} {
			mems := locktest.InitialisedNodes(t, 3)
			l := locktest.OverMem(t, mems, locktest.NoLog)
			try := func(name string, opts ...redlock.LockOption) error {
				return l.Do(t.Context(), name, func(context.Context) error { return nil }, opts...)
			}
			require.NoError(t, try("job", redlock.WithOncePer(time.Hour)))
			for _, m := range mems[:forget] {
				m.Forget()
			}
			require.NoError(t, try("another"))
			time.Sleep(time.Minute) // the last quarantine is over
			if forget == 2 {
				mems[2].Kill()
			}
			require.NoError(t, try("job", redlock.WithOncePer(time.Hour)), "%d forgot", forget)
		}
	})
}

// A mark on a minority may be taken back, since its writer could not begin. So it turns nobody away who
// waits for the lock.
func TestOnceWaitsWhereFewShowARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems)
		busy, err := l.TryAcquire(t.Context(), "job")
		require.NoError(t, err)
		const key = backend.RunPrefix + "lock:job"
		mems[0].Put(key, "somebody", time.Hour)
		time.AfterFunc(5*time.Second, func() {
			mems[0].Delete(key)
			_ = busy.Release(t.Context())
		})
		lease, err := l.Acquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A mark at its very end is given to nobody: it could replace that of the next run.
func TestOnceRepairsNoMarkAtItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems)
		const key = backend.RunPrefix + "lock:job"
		for left, given := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
			mems[0].Put(key, "somebody", left)
			mems[1].Put(key, "somebody", left)
			_, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
			require.ErrorIs(t, err, redlock.ErrDone)
			_, _, ok := mems[2].Get(key)
			require.Equal(t, given, ok, "%v", left)
			mems[2].Delete(key)
		}
	})
}

// What takes a run back is for who did nothing.
func TestUnmark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, err)
		require.NoError(t, lease.MarkDone(t.Context()))
		require.NoError(t, lease.Unmark(t.Context()))
		require.NoError(t, lease.Release(t.Context()))
		lease, err = l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, err)
		mems[0].Hang()
		err = lease.Unmark(t.Context())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "mem0")
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Unmark(t.Context()), redlock.ErrReleased)
		plain, err := l.TryAcquire(t.Context(), "job")
		require.NoError(t, err, "without the option nobody looks")
		require.NoError(t, plain.Unmark(t.Context()))
		require.NoError(t, plain.MarkDone(t.Context()))
	})
}

func TestOnceIsForOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 1))
		once := redlock.WithOncePer(time.Hour)
		_, all := l.AcquireAll(t.Context(), []string{"a", "b"}, once)
		_, shared := l.AcquireShared(t.Context(), "a", once)
		_, permit := redlock.NewSemaphore(l, "a", 2).TryAcquire(t.Context(), once)
		_, rerun := l.TryAcquire(t.Context(), "a", redlock.WithRerun())
		bad := []error{all, shared, permit, rerun, l.Do(t.Context(), "a", func(ctx context.Context) error {
			return l.Do(ctx, "a", nil, once, redlock.WithReentry())
		})}
		for _, d := range []time.Duration{-1, 0, time.Millisecond, 367 * 24 * time.Hour} {
			_, err := l.TryAcquire(t.Context(), "a", redlock.WithOncePer(d))
			bad = append(bad, err)
		}
		for i, err := range bad {
			require.ErrorIs(t, err, redlock.ErrConfig, fmt.Sprint(i))
			require.ErrorContains(t, err, "WithOncePer", fmt.Sprint(i))
		}
	})
}

// A client that knows of no periods writes no mark and heeds none; the lock holds between the two.
func TestOnceOfAnOlderClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		newer, older := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
		lease, err := newer.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1"))
		require.NoError(t, err)
		_, err = older.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
		for _, m := range mems {
			value, ttl, ok := m.Get("redlock:r:lock:job")
			require.True(t, ok)
			require.Regexp(t, `^[0-9a-f-]{36} host 1$`, value)
			require.InDelta(t, time.Hour, ttl, float64(time.Second))
		}
		lease, err = older.TryAcquire(t.Context(), "job")
		require.NoError(t, err)
		_, err = newer.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.ErrorIs(t, err, redlock.ErrDone)
		require.NoError(t, lease.Release(t.Context()))
	})
}
