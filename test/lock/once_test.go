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
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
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
		mems[1].Hang()
		err = lease.Unmark(t.Context())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "mem0")
		mems[0].Resume()
		mems[1].Resume()
		time.Sleep(time.Second)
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

// The losses that docs/design/run-records.md lists for a job's period: after these it runs twice, or not at all.
func TestOnceLosses(t *testing.T) {
	const key = backend.RunPrefix + "lock:job"
	for name, c := range map[string]struct {
		spoil func(mems []*memnode.Node)
		after time.Duration
		want  error // of the next who comes
	}{
		"nothing":             {func([]*memnode.Node) {}, time.Minute, redlock.ErrDone},
		"the next day":        {func([]*memnode.Node) {}, time.Hour + time.Minute, nil},
		"marks deleted":       {func(mems []*memnode.Node) { remove(mems, key) }, time.Minute, nil},
		"clock forward":       {func(mems []*memnode.Node) { mems[0].StepClock(time.Hour); remove(mems[1:], key) }, time.Minute, nil},
		"one clock set back":  {func(mems []*memnode.Node) { mems[0].StepClock(-time.Hour) }, time.Hour + time.Minute, nil},
		"two clocks set back": {func(mems []*memnode.Node) { mems[0].StepClock(-time.Hour); mems[1].StepClock(-time.Hour) }, time.Hour + time.Minute, redlock.ErrDone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				l := locktest.OverMem(t, mems, locktest.NoLog)
				lease, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				c.spoil(mems)
				time.Sleep(c.after)
				_, err = l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
				require.ErrorIs(t, err, c.want)
			})
		})
	}
}

func remove(mems []*memnode.Node, key string) {
	for _, m := range mems {
		m.Delete(key)
	}
}

// Who asks why a job does not run is told of the run before it, for as long as that counts.
func TestLastRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		run, err := l.LastRun(t.Context(), "job")
		require.NoError(t, err)
		require.Nil(t, run)

		began := time.Now()
		require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1")))
		time.Sleep(time.Minute)
		mems[0].Kill()
		mems[1].Kill()
		run, err = l.LastRun(t.Context(), "job")
		require.NoError(t, err, "one that remembers is enough")
		require.Equal(t, &redlock.Run{Since: began, Label: "host 1", Left: 59 * time.Minute}, run)

		time.Sleep(time.Hour)
		_, err = l.LastRun(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrNoQuorum, "one that shows none may have lost it")
		_, err = l.LastRun(t.Context(), "")
		require.ErrorContains(t, err, "name")
	})
}

func TestCrashPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		host, l := locktest.OverMem(t, mems), locktest.OverMem(t, mems, locktest.NoLog)
		pause := redlock.WithCrashPause(30 * time.Second)
		lease, err := host.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		lease, err = host.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err, "there is none after a release")
		time.Sleep(time.Hour)
		until := lease.Until()
		require.NoError(t, host.Close(), "which releases nothing")

		_, err = l.Acquire(t.Context(), "job", pause, redlock.WithWait(15*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld, "the lease is over, the pause is not")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = l.Acquire(ctx, "job", pause)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(20 * time.Second)
		mems[0].Forget() // one that remembers is enough
		lease, err = l.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(until), 30*time.Second)
		require.Less(t, time.Since(until), 45*time.Second, "others did not begin it anew")
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()
		for _, m := range mems {
			require.NotContains(t, m.Keys(), "redlock:h:lock:job")
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err)
	})
}

// A server that is out of memory takes no note of the pause, and still shows who crashed. It loses that,
// or a pause would follow the pause for ever.
func TestCrashPauseWithAServerOutOfMemory(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{})
	opts := []redlock.Option{redlock.WithTTL(time.Second), redlock.WithMaxTTL(time.Second), locktest.NoLog}
	host, l := locktest.OverServers(t, servers, opts...), locktest.OverServers(t, servers, opts...)
	require.NoError(t, host.Init(t.Context()))
	pause := redlock.WithCrashPause(time.Second)
	_, err := host.Acquire(t.Context(), "job", pause)
	require.NoError(t, err)
	require.NoError(t, host.Close())
	require.NoError(t, redistest.Admin(t, servers[0]).ConfigSet(t.Context(), "maxmemory", "1").Err())
	lease, err := l.Acquire(t.Context(), "job", pause, redlock.WithWait(10*time.Second))
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
}

// Whether the last holder has left takes a majority's word. A node that was away may make the pause begin
// once more.
func TestCrashPauseWhereNodesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		host, l := locktest.OverMem(t, mems), locktest.OverMem(t, mems, locktest.NoLog)
		pause := redlock.WithCrashPause(30 * time.Second)
		_, err := host.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.NoError(t, host.Close())
		time.Sleep(11 * time.Second)
		for _, m := range mems[:2] {
			m.Refuse(backend.Record, errors.New("busy"))
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, m := range mems[:2] {
			m.Refuse(backend.Record, nil)
		}
		began := time.Now()
		mems[0].Hang()
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrHeld)
		mems[0].Resume()
		time.Sleep(time.Second)
		_, err = l.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.Less(t, time.Since(began), 35*time.Second)
	})
}

// Under a lease of its own a call pauses for nobody, and several names or readers have no pause.
func TestCrashPauseIsForOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 1))
		pause := redlock.WithCrashPause(time.Minute)
		require.NoError(t, l.Do(t.Context(), "a", func(ctx context.Context) error {
			return l.Do(ctx, "a", func(context.Context) error { return nil }, pause, redlock.WithReentry())
		}, pause, redlock.WithOncePer(time.Hour)))
		_, err := l.TryAcquire(t.Context(), "a", pause)
		require.NoError(t, err)
		_, all := l.AcquireAll(t.Context(), []string{"a", "b"}, pause)
		_, shared := l.AcquireShared(t.Context(), "a", pause)
		_, none := l.TryAcquire(t.Context(), "a", redlock.WithCrashPause(0))
		for _, err := range []error{all, shared, none} {
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "WithCrashPause")
		}
	})
}
