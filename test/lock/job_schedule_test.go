package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
)

// every is a schedule whose ticks are the multiples of a duration.
type every time.Duration

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// runJob runs a job that ends at once with result.
func runJob(t *testing.T, l *redlock.Locker, result error, opts ...redlock.LockOption) error {
	return l.Do(t.Context(), "job", func(context.Context) error { return result }, opts...)
}

func requireDone(t *testing.T, err error) *redlock.DoneError {
	t.Helper()
	return requireAs[*redlock.DoneError](t, err)
}

// A run belongs to its tick: one that is late, or by hand, neither repeats the tick nor cancels the next.
func TestWithSchedule_RunsOncePerTick(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		nightly, first := redlock.WithSchedule(every(day)), time.Now()
		time.Sleep(19 * time.Hour)
		require.NoError(t, runJob(t, l, nil, nightly))

		time.Sleep(4 * time.Hour)
		done := requireDone(t, runJob(t, l, nil, nightly))
		require.True(t, done.Tick.Equal(first))
		require.NotErrorIs(t, done, redlock.ErrRunFailed)
		require.ErrorContains(t, done, "for the tick of 2000-01-01T00:00:00Z")

		time.Sleep(time.Hour - time.Minute - time.Second)
		requireDone(t, runJob(t, l, nil, nightly))
		time.Sleep(time.Second)
		require.NoError(t, runJob(t, l, nil, nightly), "a minute early")
		time.Sleep(time.Minute)
		require.True(t, requireDone(t, runJob(t, l, nil, nightly)).Tick.Equal(first.Add(day)))
	})
}

// interval is a schedule like "@every" of robfig/cron.
type interval time.Duration

func (i interval) Next(t time.Time) time.Time { return t.Truncate(time.Second).Add(time.Duration(i)) }

// An interval gives each caller a tick of its own. The job still runs only once in it, and a timer loses no run.
func TestWithSchedule_LimitsAnIntervalByAPeriod(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log bytes.Buffer
		l, hourly := w.locker(logTo(&log)), redlock.WithSchedule(interval(time.Hour))
		for range 3 {
			require.NoError(t, runJob(t, l, nil, hourly))
			time.Sleep(2 * time.Second)
			requireDone(t, runJob(t, l, nil, hourly))
			time.Sleep(time.Hour - 30*time.Second)
		}
		require.Contains(t, log.String(), "use WithOncePer")

		for range 2 {
			require.NoError(t, runJob(t, l, nil, hourly, redlock.WithOncePer(time.Minute)))
			time.Sleep(2 * time.Minute)
		}
	})
}

func jobOf(t *testing.T, l *redlock.Locker) redlock.JobStatus {
	t.Helper()
	job, err := l.Job(t.Context(), "job")
	require.NoError(t, err)
	return job
}

func TestWithSchedule_ReportsMissedTicks(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log bytes.Buffer
		l := w.locker(logTo(&log))
		hourly, first := redlock.WithSchedule(every(time.Hour)), time.Now()
		for range 2 {
			require.NoError(t, runJob(t, l, nil, hourly))
			time.Sleep(time.Hour)
		}
		require.Empty(t, log.String())

		time.Sleep(3 * time.Hour)
		require.NoError(t, runJob(t, l, nil, hourly))
		require.Contains(t, log.String(), "missed=3")
		last := jobOf(t, l).Runs[0]
		require.Equal(t, 3, last.Missed)
		require.True(t, last.Previous.Equal(first.Add(time.Hour)))

		requireDone(t, runJob(t, l, nil, redlock.WithTick(first.Add(3*time.Hour))))
	})
}

// Hosts that disagree about the tick each run their own, in rising order.
func TestWithSchedule_RunsDifferingTicksInOrder(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, early := w.locker(), w.locker(redlock.WithClock(wrongClock(3*time.Minute)))
		minutely := redlock.WithSchedule(every(time.Minute))
		require.NoError(t, runJob(t, l, nil, minutely))
		require.NoError(t, runJob(t, early, nil, minutely))
		require.Equal(t, 2, jobOf(t, l).Runs[0].Missed)
		time.Sleep(time.Minute)
		requireDone(t, runJob(t, l, nil, minutely))
		require.NoError(t, runJob(t, l, nil, redlock.WithOncePer(time.Hour)), "as an older host")
	})
}

// All hosts of a tick may have left before its run crashes. So the next run tells of it.
func TestWithSchedule_ReportsALostRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var log bytes.Buffer
		hourly := redlock.WithSchedule(every(time.Hour))
		host, l := w.locker(), w.locker(logTo(&log))
		_, err := host.Acquire(t.Context(), "job", hourly)
		require.NoError(t, errors.Join(err, host.Close()))
		for range 2 {
			time.Sleep(time.Hour)
			require.NoError(t, runJob(t, l, nil, hourly))
			require.Equal(t, 1, strings.Count(log.String(), "was lost"))
		}
		require.Contains(t, jobOf(t, l).Runs[2].Host, fmt.Sprint("pid ", os.Getpid()))
	})
}

// Callers do not pile up behind a long run, to run their ticks one after the other when it ends.
func TestWithSchedule_EndsAWaitWithItsTick(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, began := w.locker(), time.Now()
		reader := acquireShared(t, w.locker(), "job")
		time.Sleep(55 * time.Minute)
		overdue := requireAs[*redlock.OverdueError](t, runJob(t, l, nil, redlock.WithSchedule(every(time.Hour))))
		require.ErrorContains(t, overdue, "by readers")
		require.Equal(t, time.Hour, time.Since(began))
		require.NoError(t, reader.Release(t.Context()))
	})
}

// A caller that is kept out by the run of its own tick or period is skipped. One that is kept out by an older holder
// is told so.
func TestDo_ReportsAnOverdueHolder(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{
		"tick":          {redlock.WithSchedule(every(time.Hour))},
		"period":        {redlock.WithOncePer(30 * time.Minute)},
		"tick, rerun":   {redlock.WithSchedule(every(time.Hour)), redlock.WithRerun()},
		"period, rerun": {redlock.WithOncePer(30 * time.Minute), redlock.WithRerun()},
	} {
		for _, byHand := range []bool{false, true} {
			inCase(t, fmt.Sprint(name, ", by hand ", byHand), setup{ttl: 5 * time.Minute}, func(t *testing.T, w *world) {
				l, began, own := w.locker(redlock.WithWait(time.Second)), time.Now(), opts
				if byHand {
					own = nil
				}
				hung := acquire(t, w.locker(), "job", own...)

				// A minute later the holder is not overdue yet.
				time.Sleep(time.Minute)
				var overdue *redlock.OverdueError
				require.NotErrorAs(t, runJob(t, l, nil, opts...), &overdue)

				time.Sleep(time.Hour)
				err := runJob(t, l, nil, opts...)
				require.ErrorAs(t, err, &overdue)
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.True(t, overdue.Since.Equal(began))

				require.NoError(t, hung.Release(t.Context()))
			})
		}
	}
}

// never is a schedule without ticks.
type never struct{}

func (never) Next(time.Time) time.Time { return time.Time{} }

func TestWithTick_RefusesImplausibleTicks(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		for want, opt := range map[string]redlock.LockOption{
			"6m0s ahead":   redlock.WithTick(time.Now().Add(6 * time.Minute)),
			"ahead of":     redlock.WithTick(time.Now().AddDate(900, 0, 0)),
			"366 days old": redlock.WithTick(time.Now().Add(-367 * day)),
			"after 1970":   redlock.WithTick(time.Time{}),
			"has no tick":  redlock.WithSchedule(never{}),
			"nil":          redlock.WithSchedule(nil),
		} {
			err := runJob(t, l, nil, opt)
			require.ErrorIs(t, err, redlock.ErrConfig, want)
			require.ErrorContains(t, err, want)
		}
		require.Empty(t, jobOf(t, l).Runs)

		w.mems[0].Kill()
		w.mems[1].StepClock(-day)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now().Add(5*time.Minute))), "one wrong clock refuses nothing")
	})
}

// Two near nodes have lost the run. A far one is heard if it answers within an eighth of the node timeout.
func TestWithTick_HearsAFarNodeWithinTheTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]error{250 * time.Millisecond: nil, time.Second: redlock.ErrDone} {
		inCase(t, fmt.Sprintf("timeout %v", timeout), setup{}, func(t *testing.T, w *world) {
			l, tick := w.locker(redlock.WithNodeTimeout(timeout)), redlock.WithTick(time.Now())
			require.NoError(t, runJob(t, l, nil, tick))
			time.Sleep(time.Minute)
			w.mems[:2].Delete(backend.HistoryPrefix + "lock:job")
			w.mems[2].Delay(50 * time.Millisecond)
			require.ErrorIs(t, runJob(t, l, nil, tick), want)
		})
	}
}

func TestWithRerun_RepeatsOnlyTheFailedTick(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		tick, rerun, broken := redlock.WithTick(time.Now()), redlock.WithRerun(), errors.New("broken")
		require.ErrorIs(t, runJob(t, l, broken, tick, rerun), broken)
		requireDone(t, runJob(t, l, nil, redlock.WithTick(time.Now().Add(-time.Hour)), rerun))
		require.NoError(t, runJob(t, l, nil, tick, rerun))
		requireDone(t, runJob(t, l, nil, tick, rerun))
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded, redlock.RunFailed}, outcomes(jobOf(t, l)))
	})
}

// The last tick stays recorded, whatever else is run under the name.
func TestJob_KeepsABoundedHistoryAndTheLastTick(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		tick := redlock.WithTick(time.Now())
		require.NoError(t, runJob(t, l, nil, tick))
		for i := range 50 {
			time.Sleep(time.Minute)
			lease := acquire(t, l, "job", redlock.WithTick(time.Now()), redlock.WithLabel(fmt.Sprint("host ", i)))
			require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
		}

		runs := jobOf(t, l).Runs
		require.Len(t, runs, 20)
		require.Equal(t, "host 49", runs[0].Label)
		text, _, _ := w.mems[0].Get(backend.HistoryPrefix + "lock:job")
		require.LessOrEqual(t, strings.Count(text, `"id"`), 22)
		requireDone(t, runJob(t, l, nil, tick))
	})
}

// The history tells how each run ended, and a skip tells how the run in its way did.
func TestJob_ReportsEachOutcome(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		other, hourly := w.locker(), redlock.WithSchedule(every(time.Hour))
		do := func(l *redlock.Locker, work func(context.Context) error, opts ...redlock.LockOption) {
			defer func() { _ = recover() }()
			_ = l.Do(t.Context(), "job", work, append(opts, hourly)...)
		}
		hold := func(l *redlock.Locker) *redlock.Lease {
			lease := acquire(t, l, "job", hourly)
			return lease
		}

		for _, c := range []struct {
			outcome redlock.Outcome
			reason  string
			run     func(l *redlock.Locker)
		}{
			{redlock.RunSucceeded, "", func(l *redlock.Locker) { do(l, nothing) }},
			{redlock.RunFailed, "", func(l *redlock.Locker) { do(l, func(context.Context) error { return errors.New("a secret") }) }},
			{redlock.RunFailed, "panic", func(l *redlock.Locker) { do(l, func(context.Context) error { panic("!") }) }},
			{redlock.RunFailed, "max hold", func(l *redlock.Locker) {
				do(l, func(ctx context.Context) error { <-ctx.Done(); return nil }, redlock.WithMaxHold(time.Minute))
			}},
			{redlock.RunFailed, "exit code 3", func(l *redlock.Locker) {
				do(l, func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					lease.MarkFailed("exit\ncode 3")
					return nil
				})
			}},
			{redlock.RunEnded, "", func(l *redlock.Locker) { _ = hold(l).Release(t.Context()) }},
			{redlock.RunLost, "", func(l *redlock.Locker) { defer hold(l).Err(); _ = l.Close() }},
			{redlock.RunRunning, "", func(l *redlock.Locker) { lease := hold(l); t.Cleanup(func() { _ = lease.Release(t.Context()) }) }},
		} {
			c.run(w.locker(redlock.WithLabel("host 1")))
			time.Sleep(time.Minute)

			done, last := requireDone(t, runJob(t, other, nil, hourly)), jobOf(t, other).Runs[0]
			require.Equal(t, []any{c.outcome, c.reason, c.outcome, c.reason, "host 1"}, []any{done.Outcome, done.Reason, last.Outcome, last.Reason, last.Label})
			require.Equal(t, c.outcome.IsFailure(), errors.Is(done, redlock.ErrRunFailed), "outcome %v", c.outcome)
			require.Equal(t, c.outcome == redlock.RunFailed, strings.Contains(done.Error(), "WithRerun"), "%v", done)
			require.Equal(t, c.outcome == redlock.RunLost, strings.Contains(done.Error(), "may have finished"), "%v", done)
			require.Equal(t, c.outcome == redlock.RunLost || c.outcome == redlock.RunRunning, last.End.IsZero(), "outcome %v", c.outcome)
			time.Sleep(time.Hour)
		}
	})
}

func TestJobs_ListsByPattern(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		for i := range 40 {
			require.NoError(t, l.Do(t.Context(), fmt.Sprint("report:", 10+i), nothing, redlock.WithTick(time.Now())))
		}
		require.NoError(t, runJob(t, l, nil))
		w.mems[1].Put(backend.RunPrefix+"lock:older", "token a host", time.Hour)
		w.mems[0].Forget()

		jobs, err := l.Jobs(t.Context(), "*")
		require.NoError(t, err)
		require.Len(t, jobs, 41)
		require.Equal(t, redlock.JobStatus{Name: "older", Runs: []redlock.RunRecord{{Label: "a host", Outcome: redlock.RunUnknown}}, PeriodLeft: time.Hour}, jobs[0])

		jobs, err = l.Jobs(t.Context(), "report:4?")
		require.NoError(t, err)
		require.Len(t, jobs, 10)

		w.mems[1].Kill()
		require.ErrorIs(t, errOf(l.Jobs(t.Context(), "*")), redlock.ErrNoQuorum)
	})
}

// Reset ends a period and a crash pause, also for a caller that waits, and a node that was away does not undo it.
func TestReset_EndsAPeriodAndACrashPause(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		once, pause, tick := redlock.WithOncePer(day), redlock.WithCrashPause(time.Hour), redlock.WithTick(time.Now())
		host, l := w.locker(), w.locker(once, pause)
		reset := func(want redlock.ResetResult) {
			t.Helper()
			ended, err := l.Reset(t.Context(), "job")
			require.NoError(t, err)
			require.Equal(t, want, ended)
		}
		reset(redlock.ResetResult{})

		acquire(t, host, "job", once, pause, tick)
		require.False(t, jobOf(t, l).Crashed)
		require.ErrorIs(t, errOf(l.Reset(t.Context(), "job", redlock.WithWait(0))), redlock.ErrHeld)

		require.NoError(t, host.Close())
		time.Sleep(time.Minute)
		require.True(t, jobOf(t, l).Crashed)

		waited := make(chan error)
		go func() { waited <- runJob(t, w.locker(), nil, pause) }()
		time.Sleep(time.Minute + time.Second)
		job := jobOf(t, l)
		require.Equal(t, []time.Duration{day - 121*time.Second, time.Hour - 61*time.Second}, []time.Duration{job.PeriodLeft, job.PauseLeft})
		w.mems[2].Kill()
		reset(redlock.ResetResult{Period: true, CrashPause: true})
		began := time.Now()
		require.NoError(t, <-waited)
		require.Less(t, time.Since(began), 10*time.Second)

		w.mems[2].Start()
		time.Sleep(time.Minute)
		require.True(t, jobOf(t, l).Runs[0].Reset)
		requireDone(t, runJob(t, l, nil, tick))
		require.NoError(t, runJob(t, w.locker(), nil, once))
	})
}

// The clocks of a host and of the nodes were a month ahead, and are put right.
func TestReset_CancelsATickOfWrongClocks(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.locker()
		w.mems[0].StepClock(30 * day)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now().Add(30*day))))
		w.mems[0].StepClock(-30 * day)
		requireDone(t, runJob(t, l, nil, redlock.WithTick(time.Now())))

		ended, err := l.Reset(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, redlock.ResetResult{Tick: true}, ended)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now())))
	})
}
