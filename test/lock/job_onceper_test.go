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
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var hosts []*redlock.Locker
		for i := range 20 {
			hosts = append(hosts, w.locker(redlock.WithClock(wrongClock(time.Duration(i-10)*time.Hour))))
		}

		rnd := rand.New(rand.NewPCG(1, 2))
		for day := range 5 {
			var j job
			for _, l := range hosts {
				late, takes := time.Duration(rnd.Int64N(int64(10*time.Minute))), time.Duration(rnd.Int64N(int64(time.Minute)))
				w.callers.Go(func() {
					time.Sleep(late)
					err := l.Do(t.Context(), "nightly", func(ctx context.Context) error { return j.run(ctx, takes) }, redlock.WithOncePer(12*time.Hour))
					if err != nil {
						require.ErrorIs(t, err, redlock.ErrDone)
					}
				})
			}

			for range 3 { // one after the other, so that each has its turn
				for _, m := range w.mems {
					time.Sleep(time.Minute)
					m.Kill()
					time.Sleep(15 * time.Second)
					m.Forget()
				}
			}

			w.callers.Wait()
			require.EqualValues(t, 1, j.runs.Load(), "day %d", day)
			time.Sleep(23 * time.Hour)
		}
	})
}

func TestWithOncePer_DoesNotWaitForTheRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		began := time.Now()
		var j job
		for range 5 {
			l := w.locker()
			w.callers.Go(func() {
				err := l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, time.Hour) }, redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1: backup"))
				if err == nil {
					return
				}
				done := requireAs[*redlock.DoneError](t, err)
				require.Less(t, time.Since(began), 5*time.Second)
				require.WithinDuration(t, began, done.Since, time.Second)
				require.Equal(t, "host 1: backup", done.Label)
				require.InDelta(t, time.Hour, done.RetryAfter, float64(5*time.Second))
			})
		}

		w.callers.Wait()
		require.EqualValues(t, 1, j.runs.Load())
	})
}

func TestWithOncePer_RepeatsACrashedRunOnlyWithRerun(t *testing.T) {
	for want, opts := range map[error][]redlock.Option{redlock.ErrDone: nil, nil: {redlock.WithRerun()}} {
		name := fmt.Sprintf("rerun=%t", want == nil)
		inCase(t, name, setup{opts: append(opts, redlock.WithOncePer(12*time.Hour))}, func(t *testing.T, w *world) {
			host := w.locker()
			acquire(t, host, "job")
			time.Sleep(10 * time.Second)
			require.NoError(t, host.Close(), "which releases nothing")
			time.Sleep(time.Minute)
			require.ErrorIs(t, runJob(t, w.locker(), nil), want)
		})
	}
}

// A host stands still for longer than its TTL at each of its requests in turn, while a second host wants the job.
func TestWithOncePer_RunsOnceBesideAPausedHost(t *testing.T) {
	for request := range 8 {
		for _, nodes := range []int{1, 3} {
			inCase(t, fmt.Sprintf("%d nodes, request %d", nodes, request), setup{nodes: nodes}, func(t *testing.T, w *world) {
				until := sync.OnceValue(func() time.Time { return time.Now().Add(15 * time.Second) })
				passed := make([]atomic.Int32, nodes)
				paused := w.through(func(b batch) error {
					stall := func() {
						if b.calls[0].Op != backend.Hello && int(passed[b.node].Add(1)) > request {
							time.Sleep(time.Until(until()))
						}
					}
					stall()
					defer stall()
					return b.send()
				})

				var j job
				for i, l := range []*redlock.Locker{paused, w.locker()} {
					w.callers.Go(func() {
						time.Sleep(time.Duration(i) * time.Second)
						_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 0) }, redlock.WithOncePer(time.Hour))
					})
				}

				w.callers.Wait()
				require.EqualValues(t, 1, j.runs.Load(), "request %d, %d nodes", request, nodes)
			})
		}
	}
}

// Nodes that lose the run one after the other get it back from whoever looks. This is the guard
// that TestWithOncePer_RunsOnceADayOnTwentyHosts is not sure to need.
func TestWithOncePer_OutlivesNodesThatLoseTheirData(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		try := func() error {
			return l.Do(t.Context(), "job", nothing, redlock.WithOncePer(time.Hour))
		}
		require.NoError(t, try())

		for _, m := range w.mems {
			m.Forget()
			time.Sleep(locktest.NodesOf(l).Deployment.Quarantine + time.Second)
			require.ErrorIs(t, try(), redlock.ErrDone)
		}

		w.mems[:2].Forget()
		time.Sleep(time.Second)
		require.ErrorIs(t, l.Do(t.Context(), "job", nil, redlock.WithOncePer(time.Hour)), redlock.ErrDone, "one that remembers is enough")

		time.Sleep(time.Hour)
		require.NoError(t, try(), "what the nodes were told again does not live for longer")
	})
}

// All nodes lose the record between two reads, or a majority does and the others are down at the next one.
func TestWithOncePer_RunsAgainWhenAllCopiesAreLost(t *testing.T) {
	for _, forget := range []int{3, 2} {
		inCase(t, fmt.Sprintf("%d nodes forget", forget), setup{}, func(t *testing.T, w *world) {
			l := w.locker()
			try := func(name string, opts ...redlock.LockOption) error {
				return l.Do(t.Context(), name, nothing, opts...)
			}
			require.NoError(t, try("job", redlock.WithOncePer(time.Hour)))

			w.mems[:forget].Forget()
			require.NoError(t, try("another"))
			time.Sleep(time.Minute) // the last quarantine is over
			if forget == 2 {
				w.mems[2].Kill()
			}

			require.NoError(t, try("job", redlock.WithOncePer(time.Hour)), "%d forgot", forget)
		})
	}
}

// The losses that docs/design/run-records.md lists for a job's period: after these it runs twice, or not at all.
func TestWithOncePer_DependsOnRecordsAndClocks(t *testing.T) {
	const key, copied = backend.RunPrefix + "lock:job", backend.RunCopyPrefix + "lock:job"
	for name, c := range map[string]struct {
		spoil func(mems memNodes)
		after time.Duration
		want  error // of the next who comes
	}{
		"nothing":             {func(memNodes) {}, time.Minute, redlock.ErrDone},
		"the next day":        {func(memNodes) {}, time.Hour + time.Minute, nil},
		"marks deleted":       {func(mems memNodes) { mems.Delete(key); mems.Delete(copied) }, time.Minute, nil},
		"clock forward":       {func(mems memNodes) { mems[0].StepClock(time.Hour); mems[1:].Delete(key); mems[1:].Delete(copied) }, time.Minute, nil},
		"one clock set back":  {func(mems memNodes) { mems[0].StepClock(-time.Hour) }, time.Hour + time.Minute, nil},
		"two clocks set back": {func(mems memNodes) { mems[0].StepClock(-time.Hour); mems[1].StepClock(-time.Hour) }, time.Hour + time.Minute, redlock.ErrDone},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.locker()
			require.NoError(t, tryAcquire(t, l, "job", redlock.WithOncePer(time.Hour)).Release(t.Context()))
			c.spoil(w.mems)
			time.Sleep(c.after)
			require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))), c.want)
		})
	}
}

// A mark on a minority may be taken back, since its writer could not begin. So it turns nobody away who
// waits for the lock.
func TestWithOncePer_WaitsWhereAMinorityShowsARun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		busy := tryAcquire(t, l, "job")
		const key = backend.RunPrefix + "lock:job"
		w.mems[0].Put(key, "somebody", time.Hour)
		time.AfterFunc(5*time.Second, func() {
			w.mems[0].Delete(key)
			_ = busy.Release(t.Context())
		})
		require.NoError(t, acquire(t, l, "job", redlock.WithOncePer(time.Hour)).Release(t.Context()))
	})
}

func TestWithOncePer_RefusesOtherKindsAndBadPeriods(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.locker()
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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		newer, older := w.locker(), w.locker()
		lease := tryAcquire(t, newer, "job", redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1"))
		require.ErrorIs(t, errOf(older.TryAcquire(t.Context(), "job")), redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))

		for _, m := range w.mems {
			value, ttl, ok := m.Get("redlock:r:lock:job")
			require.True(t, ok)
			require.Regexp(t, `^[0-9a-f-]{36} host 1$`, value)
			require.InDelta(t, time.Hour, ttl, float64(time.Second))
		}

		lease = tryAcquire(t, older, "job")
		require.ErrorIs(t, errOf(newer.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))), redlock.ErrDone)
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
		"a late host":                   {12 * hour, []time.Duration{26 * hour, 2 * hour}, false},
		"a late run the day before":     {12 * hour, []time.Duration{20 * hour, time.Minute}, false},
		"a start that is far too early": {24 * hour, []time.Duration{23 * hour}, true},
		"a run by hand in the evening":  {12 * hour, []time.Duration{8 * hour}, true},
		"a run by hand at night":        {12 * hour, []time.Duration{24 * hour, 3 * hour}, true},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l, now := w.locker(redlock.WithOncePer(c.period)), time.Now().Add(2*day)
			for _, before := range c.runs {
				time.Sleep(time.Until(now.Add(-before)))
				require.NoError(t, runJob(t, l, nil))
			}
			time.Sleep(time.Until(now))

			done := requireDone(t, runJob(t, l, nil))
			require.Equal(t, c.want, done.OffSchedule)
			require.Equal(t, c.want, strings.Contains(done.Error(), "WithSchedule"))
		})
	}
}

// A period that limits how often a frequent caller runs a job drops nothing that was due.
func TestWithOncePer_ReportsNothingToAFrequentCaller(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithOncePer(time.Hour))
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
	for _, markerOnly := range []bool{false, true} {
		inCase(t, fmt.Sprintf("markerOnly=%t", markerOnly), setup{}, func(t *testing.T, w *world) {
			l := w.locker()
			require.NoError(t, runJob(t, l, nil, redlock.WithOncePer(15*day)))
			synctest.Wait()
			if markerOnly { // as in data of 0.x
				w.mems.Delete(backend.HistoryPrefix + "lock:job")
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
	inWorld(t, setup{ttl: 5 * time.Minute}, func(t *testing.T, w *world) {
		l, other := w.locker(), w.locker()
		opts := []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithRerun()}
		broken := errors.New("disk full")
		require.ErrorIs(t, l.Do(t.Context(), "job", func(context.Context) error { return broken }, opts...), broken)
		require.PanicsWithValue(t, "!", func() { _ = l.Do(t.Context(), "job", func(context.Context) error { panic("!") }, opts...) })

		var j job
		work := func(ctx context.Context) error { return j.run(ctx, 20*time.Minute) }
		require.NoError(t, other.Do(t.Context(), "job", work, opts...))
		require.ErrorIs(t, l.Do(t.Context(), "job", work, opts...), redlock.ErrDone)

		time.Sleep(41 * time.Minute)
		require.NoError(t, l.Do(t.Context(), "job", work, opts...))

		lease := acquire(t, l, "long", opts...)
		time.Sleep(2 * time.Hour)
		require.NoError(t, lease.MarkDone(t.Context()), "its period is over")
		require.NoError(t, lease.Release(t.Context()))
		tryAcquire(t, other, "long", opts...)
	})
}

// A run that succeeds after its period is over is not repeated by the hosts that have waited for it since.
func TestWithRerun_RepeatsNoLongRunThatSucceeded(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var j job
		for range 3 {
			l := w.locker(redlock.WithOncePer(time.Minute), redlock.WithRerun())
			w.callers.Go(func() {
				_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 5*time.Minute) })
			})
			time.Sleep(time.Second)
		}
		w.callers.Wait()
		require.EqualValues(t, 1, j.runs.Load())
	})
}

var errFull = errors.New("OOM command not allowed")

func TestRelease_LogsAnUnrecordedOutcomeOnce(t *testing.T) {
	for name, c := range map[string]struct {
		option redlock.LockOption
		takes  time.Duration
		result error
		want   string
	}{
		"success":        {redlock.WithQuorumWait(0), 0, nil, "show as lost.*outcome=succeeded.*OOM"},
		"failure":        {redlock.WithQuorumWait(0), 0, errors.New("failed"), "show as lost.*outcome=failed.*OOM"},
		"quorum wait":    {redlock.WithQuorumWait(time.Minute), 0, nil, "show as lost.*outcome=succeeded.*OOM"},
		"max hold":       {redlock.WithMaxHold(time.Second), 2 * time.Second, nil, "show as lost.*outcome=failed.*OOM"},
		"rerun, success": {redlock.WithRerun(), 0, nil, "may run again.*outcome=succeeded.*OOM"},
		"rerun, failure": {redlock.WithRerun(), 0, errors.New("failed"), "show as lost.*outcome=failed.*OOM"},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			var log strings.Builder
			l := w.locker(logTo(&log))

			_ = l.Do(w.ctx, "job", func(context.Context) error {
				synctest.Wait()
				w.mems.Refuse(backend.Eval, errFull)
				time.Sleep(c.takes)
				return c.result
			}, redlock.WithOncePer(day), c.option)

			synctest.Wait()
			require.Regexp(t, c.want, log.String())
			require.Equal(t, 1, strings.Count(log.String(), "too few nodes recorded"))
		})
	}
}

// Each case begins while the nodes refuse records, and is followed by a Release.
func TestRelease_LogsOnlyWhatStaysUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		before   func(w *world, lease *redlock.Lease)
		warnings int
		cause    string
	}{
		"recorded by the release": {func(w *world, lease *redlock.Lease) {
			require.ErrorIs(w.t, lease.MarkDone(w.ctx), redlock.ErrNoQuorum)
			w.mems.Refuse(backend.Eval, nil)
		}, 0, ""},
		"reported by Unmark": {func(w *world, lease *redlock.Lease) {
			require.ErrorIs(w.t, lease.Unmark(w.ctx), redlock.ErrNoQuorum)
		}, 0, ""},
		"released before": {func(w *world, lease *redlock.Lease) {
			require.NoError(w.t, lease.Release(w.ctx))
			time.Sleep(time.Minute)
		}, 1, "OOM"},
		"a later try fails otherwise": {func(w *world, lease *redlock.Lease) {
			require.ErrorIs(w.t, lease.MarkDone(w.ctx), redlock.ErrNoQuorum)
			w.mems.Hang()
		}, 1, "too few nodes recorded.*OOM"},
		"lost before any try": {func(w *world, lease *redlock.Lease) {
			w.mems.Kill()
			<-lease.Context().Done()
			lease.MarkFailed("")
		}, 1, "too few nodes recorded.*no quorum to renew"},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			var log strings.Builder
			lease := acquire(t, w.locker(logTo(&log)), "job", redlock.WithOncePer(day), redlock.WithRerun())
			synctest.Wait()
			w.mems.Refuse(backend.Eval, errFull)

			c.before(w, lease)
			_ = lease.Release(w.ctx)

			synctest.Wait()
			require.Equal(t, c.warnings, strings.Count(log.String(), "too few nodes recorded"))
			require.Regexp(t, c.cause, log.String())
		})
	}
}

func TestUnmark_WithdrawsTheRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		lease := tryAcquire(t, l, "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, lease.MarkDone(t.Context()))
		require.NoError(t, lease.Unmark(t.Context()))
		require.NoError(t, lease.Release(t.Context()))

		lease = tryAcquire(t, l, "job", redlock.WithOncePer(time.Hour))
		w.mems[:2].Hang()
		err := lease.Unmark(t.Context())
		requireError(t, err, redlock.ErrNoQuorum, "mem0")
		w.mems[:2].Resume()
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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithOncePer(day), redlock.WithRerun())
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
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, once := w.locker(), redlock.WithOncePer(day)
		lease := acquire(t, l, "job", once)
		synctest.Wait() // Acquire returns with a majority, which need not include this node
		w.mems[2].Kill()
		require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))

		w.mems[2].Start()
		time.Sleep(time.Hour)
		require.Contains(t, w.mems[2].Keys(), backend.RunPrefix+"lock:job")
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
		inCase(t, step, setup{}, func(t *testing.T, w *world) {
			l, once := w.locker(), steps[step]()
			for range 30 {
				lease := acquire(t, l, "job", once)
				w.mems[2].Kill()
				require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
			}

			w.mems[2].Start()
			w.awaitQuarantine()
			require.NoError(t, runJob(t, l, nil, once), step)
		})
	}
}

// A nested lease may mark the outer run, and its own end is not that of the run.
func TestUnmark_OfANestedLeaseWithdrawsTheOuterRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithReentry())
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

func TestLastRun_ReportsTheRunWhileItCounts(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		run, err := l.LastRun(t.Context(), "job")
		require.NoError(t, err)
		require.Nil(t, run)

		began := time.Now()
		require.NoError(t, l.Do(t.Context(), "job", nothing, redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1")))
		time.Sleep(time.Minute)
		w.mems[:2].Kill()
		run, err = l.LastRun(t.Context(), "job")
		require.NoError(t, err, "one that remembers is enough")
		require.Equal(t, &redlock.Run{Since: began, Label: "host 1", Left: 59 * time.Minute}, run)

		time.Sleep(time.Hour)
		require.ErrorIs(t, errOf(l.LastRun(t.Context(), "job")), redlock.ErrNoQuorum, "one that shows none may have lost it")
		requireError(t, errOf(l.LastRun(t.Context(), "")), redlock.ErrConfig, "name")
	})
}

// That a job has not run is believed only of a majority of which no node is in quarantine.
func TestLastRun_FailsInQuarantine(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		w.mems[0].Kill()
		w.mems[1].Forget()
		require.ErrorIs(t, errOf(l.LastRun(t.Context(), "job")), redlock.ErrQuarantined)
	})
}
