package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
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

const day = 24 * time.Hour

// Twenty hosts start a daily job within ten minutes, on clocks that are hours apart, while a node is away or comes
// back without its memory: it runs once a day.
func TestWithOncePer_RunsOnceADayOnTwentyHosts(t *testing.T) {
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
func TestWithOncePer_DoesNotWaitForTheRun(t *testing.T) {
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

func TestWithOncePer_RepeatsACrashedRunOnlyWithRerun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.ErrorIs(t, crashed(t), redlock.ErrDone, "not before the next period")
		require.NoError(t, crashed(t, redlock.WithRerun()), "the next who comes")
	})
}

// A host stands still for longer than its TTL at each of its requests in turn, while a second host wants the job.
func TestWithOncePer_RunsOnceBesideAPausedHost(t *testing.T) {
	for request := range 8 {
		for _, nodes := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, nodes)
				until := sync.OnceValue(func() time.Time { return time.Now().Add(15 * time.Second) })
				passed := make([]atomic.Int32, nodes)
				paused := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
					stall := func() {
						if calls[0].Op != backend.Hello && int(passed[node].Add(1)) > request {
							time.Sleep(time.Until(until()))
						}
					}
					stall()
					defer stall()
					return next(calls, replies)
				})
				var j job
				var hosts sync.WaitGroup
				for i, l := range []*redlock.Locker{paused, locktest.OverMem(t, mems)} {
					hosts.Go(func() {
						time.Sleep(time.Duration(i) * time.Second)
						_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 0) }, redlock.WithOncePer(time.Hour))
					})
				}
				hosts.Wait()
				require.EqualValues(t, 1, j.runs.Load(), "request %d, %d nodes", request, nodes)
			})
		}
	}
}

// Nodes that lose the run one after the other get it back from whoever looks. This is the guard
// that TestWithOncePer_RunsOnceADayOnTwentyHosts is not sure to need.
func TestWithOncePer_OutlivesNodesThatLoseTheirData(t *testing.T) {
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
func TestWithOncePer_RunsAgainWhenAllCopiesAreLost(t *testing.T) {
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

func remove(mems []*memnode.Node, key string) {
	for _, m := range mems {
		m.Delete(key)
	}
}

// The losses that docs/design/run-records.md lists for a job's period: after these it runs twice, or not at all.
func TestWithOncePer_DependsOnRecordsAndClocks(t *testing.T) {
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

// A mark on a minority may be taken back, since its writer could not begin. So it turns nobody away who
// waits for the lock.
func TestWithOncePer_WaitsWhereAMinorityShowsARun(t *testing.T) {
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

func TestWithOncePer_RefusesOtherKindsAndBadPeriods(t *testing.T) {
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
func TestWithOncePer_SharesTheLockWithAnOlderClient(t *testing.T) {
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

func TestWithOncePer_ReportsADroppedRun(t *testing.T) {
	const hour = time.Hour
	for name, c := range map[string]struct {
		period time.Duration
		runs   []time.Duration // before the call
		want   bool
	}{
		"a late host":                  {12 * hour, []time.Duration{26 * hour, 2 * hour}, false},
		"a late run the day before":    {12 * hour, []time.Duration{20 * hour, time.Minute}, false},
		"the period is the interval":   {24 * hour, []time.Duration{24*hour - time.Second}, true},
		"a run by hand in the evening": {12 * hour, []time.Duration{8 * hour}, true},
		"a run by hand at night":       {12 * hour, []time.Duration{24 * hour, 3 * hour}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, now := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithOncePer(c.period)), time.Now().Add(2*day)
				for _, before := range c.runs {
					time.Sleep(time.Until(now.Add(-before)))
					require.NoError(t, runJob(t, l, nil))
				}
				time.Sleep(time.Until(now))
				done := requireDone(t, runJob(t, l, nil))
				require.Equal(t, c.want, done.OffSchedule)
				require.Equal(t, c.want, strings.Contains(done.Error(), "WithSchedule"))
			})
		})
	}
}

// A period that limits how often a frequent caller runs a job drops nothing that was due.
func TestWithOncePer_ReportsNothingToAFrequentCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithOncePer(time.Hour))
		for range 50 {
			if err := runJob(t, l, nil); err != nil {
				require.False(t, requireDone(t, err).OffSchedule)
			}
			time.Sleep(5 * time.Minute)
		}
		require.Len(t, jobOf(t, l).Runs, 5)
	})
}

func TestWithOncePer_AppliesAShorterPeriodAtOnce(t *testing.T) {
	for _, older := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l := locktest.OverMem(t, mems)
			require.NoError(t, runJob(t, l, nil, redlock.WithOncePer(15*day)))
			synctest.Wait()
			if older { // an older client writes the marker alone
				remove(mems, backend.HistoryPrefix+"lock:job")
			}
			time.Sleep(time.Minute)
			require.Equal(t, 59*time.Minute, requireDone(t, runJob(t, l, nil, redlock.WithOncePer(time.Hour))).RetryAfter)
			time.Sleep(59 * time.Minute)
			require.NoError(t, runJob(t, l, nil, redlock.WithOncePer(time.Hour)))
			require.Equal(t, time.Hour, jobOf(t, l).PeriodLeft)
			done := requireDone(t, runJob(t, l, nil, redlock.WithOncePer(day)))
			require.Equal(t, time.Hour, done.RetryAfter, "a longer one begins with the next run")
			require.False(t, done.OffSchedule)
			time.Sleep(time.Minute)
			require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { time.Sleep(2 * time.Minute); return nil }, redlock.WithOncePer(time.Minute)))
			require.Zero(t, jobOf(t, l).PeriodLeft, "after a run that outlasts its period")
		})
	}
}

// With WithRerun a run that fails does not count, and one that ends well counts from its beginning.
func TestWithRerun_RepeatsUntilARunSucceeds(t *testing.T) {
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

// A run that succeeds after its period is over is not repeated by the hosts that have waited for it since.
func TestWithRerun_RepeatsNoLongRunThatSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var j job
		var hosts sync.WaitGroup
		for range 3 {
			l := locktest.OverMem(t, mems, redlock.WithOncePer(time.Minute), redlock.WithRerun())
			hosts.Go(func() {
				_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 5*time.Minute) })
			})
			time.Sleep(time.Second)
		}
		hosts.Wait()
		require.EqualValues(t, 1, j.runs.Load())
	})
}

// What takes a run back is for who did nothing.
func TestUnmark_WithdrawsTheRun(t *testing.T) {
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

func outcomes(job redlock.JobStatus) (all []redlock.Outcome) {
	for _, run := range job.Runs {
		all = append(all, run.Outcome)
	}
	return all
}

func TestUnmark_WorksInsideDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithOncePer(day), redlock.WithRerun())
		require.NoError(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			return lease.Unmark(ctx)
		}))
		require.NoError(t, runJob(t, l, nil))
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded, redlock.RunWithdrawn}, outcomes(jobOf(t, l)))
	})
}

// A node that missed an Unmark, or got a copy of the run behind it, turns nobody away.
func TestUnmark_OutranksAStaleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l, once := locktest.OverMem(t, mems, locktest.NoLog), redlock.WithOncePer(day)
		lease, err := l.Acquire(t.Context(), "job", once)
		require.NoError(t, err)
		synctest.Wait() // Acquire returns with a majority, which need not include this node
		mems[2].Kill()
		require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
		mems[2].Start()
		time.Sleep(time.Hour)
		require.Contains(t, mems[2].Keys(), backend.RunPrefix+"lock:job")
		require.NoError(t, runJob(t, l, nil, once))
	})
}

// steps are the options that add a step between the win and the lease.
var steps = map[string]func() redlock.LockOption{
	"period":      func() redlock.LockOption { return redlock.WithOncePer(time.Hour) },
	"tick":        func() redlock.LockOption { return redlock.WithTick(time.Now().Truncate(time.Hour)) },
	"crash pause": func() redlock.LockOption { return redlock.WithCrashPause(time.Hour) },
}

// A node that was away shows a run whose withdrawal the others have long dropped from their history.
func TestUnmark_OutlastsTheHistory(t *testing.T) {
	for _, step := range []string{"period", "tick"} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l, once := locktest.OverMem(t, mems, locktest.NoLog), steps[step]()
			for range 30 {
				lease, err := l.Acquire(t.Context(), "job", once)
				require.NoError(t, err)
				mems[2].Kill()
				require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
			}
			mems[2].Start()
			awaitQuarantine(t, mems)
			require.NoError(t, runJob(t, l, nil, once), step)
		})
	}
}

// A nested lease may mark the outer run, and its own end is not that of the run.
func TestUnmark_OfANestedLeaseWithdrawsTheOuterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithReentry())
		broken := errors.New("broken")
		for want, inner := range map[redlock.Outcome]func(context.Context, *redlock.Lease) error{
			redlock.RunFailed:    func(context.Context, *redlock.Lease) error { return nil },
			redlock.RunWithdrawn: func(ctx context.Context, lease *redlock.Lease) error { return lease.Unmark(ctx) },
		} {
			time.Sleep(time.Hour)
			require.ErrorIs(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
				return errors.Join(broken, l.Do(ctx, "job", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					return inner(ctx, lease)
				}))
			}, redlock.WithTick(time.Now())), broken)
			require.Equal(t, want, jobOf(t, l).Runs[0].Outcome)
		}
	})
}

// Who asks why a job does not run is told of the run before it, for as long as that counts.
func TestLastRun_ReportsTheRunWhileItCounts(t *testing.T) {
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

// That a job has not run is believed only of a majority of which no node is in quarantine.
func TestLastRun_FailsInQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		mems[0].Kill()
		mems[1].Forget()
		_, err := l.LastRun(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
	})
}
