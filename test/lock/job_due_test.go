package lock_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // the host may have no zone files

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Two hosts start a job once in each period, each a little late. No run is lost, and none follows the last too soon.
func TestWithOncePer_LosesNoRunOfItsInterval(t *testing.T) {
	count := slices.Max(testmain.FirstOrAll(t, 60, 3000))
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		const period, answerTime = 2 * time.Second, 3300 * time.Microsecond
		w.mems[0].Delay(answerTime)
		var mu sync.Mutex
		var runs []time.Time
		work := func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			runs = append(runs, time.Now())
			return nil
		}

		first := time.Now()
		for host := range uint64(2) {
			l, rnd := w.locker(redlock.WithOncePer(period)), rand.New(rand.NewPCG(host, 1))
			w.callers.Go(func() {
				for n := range count {
					late := time.Duration(rnd.Int64N(int64(period / 12)))
					time.Sleep(time.Until(first.Add(time.Duration(n)*period + late)))
					_ = l.Do(t.Context(), "job", work)
				}
			})
		}
		w.callers.Wait()

		require.Len(t, runs, count)
		for n := 1; n < count; n++ {
			require.Greater(t, runs[n].Sub(runs[n-1]), period-10*answerTime, "run %d", n)
		}
	})
}

func TestWithOncePer_WaitsOnlyForAShortRest(t *testing.T) {
	for name, c := range map[string]struct {
		period, left time.Duration
		opts         []redlock.LockOption
		waits        bool
	}{
		"nearly a minute": {day, 59 * time.Second, nil, true},
		"a minute":        {day, time.Minute, nil, false},
		"nearly a tenth":  {time.Minute, 5 * time.Second, nil, true},
		"a tenth":         {time.Minute, 6 * time.Second, nil, false},
		"a shorter wait":  {day, 59 * time.Second, []redlock.LockOption{redlock.WithWait(time.Second)}, false},
		"a quorum wait":   {day, 59 * time.Second, []redlock.LockOption{redlock.WithWait(0), redlock.WithQuorumWait(90 * time.Second)}, true},
		"a holder wait":   {day, 59 * time.Second, []redlock.LockOption{redlock.WithHolderWait(time.Hour), redlock.WithQuorumWait(time.Second)}, true},
		"a rerun":         {day, 59 * time.Second, []redlock.LockOption{redlock.WithRerun()}, true},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			once := redlock.WithOncePer(c.period)
			require.NoError(t, runJob(t, w.locker(), nil, once))
			time.Sleep(c.period - c.left)

			began := time.Now()
			err := runJob(t, w.locker(), nil, append(c.opts, once)...)
			if c.waits {
				require.NoError(t, err)
				require.Equal(t, c.left, time.Since(began))
			} else {
				require.True(t, requireDone(t, err).OffSchedule)
				require.Zero(t, time.Since(began))
			}
		})
	}
}

func TestWithOncePer_RefusesAnEarlyStartThatCannotWait(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithOncePer(time.Hour), redlock.WithQuorumWait(time.Hour))
		require.NoError(t, runJob(t, l, nil))
		time.Sleep(time.Hour - 30*time.Second)

		requireError(t, errOf(l.TryAcquire(t.Context(), "job")), redlock.ErrDone, "let the start wait")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, l.Do(ctx, "job", nothing), redlock.ErrDone)
	})
}

// A run that had to wait ends its period late. The next start is punctual, and must not pay for that.
func TestWithOncePer_LosesNoRunAfterALateOne(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, first := w.locker(redlock.WithOncePer(time.Minute)), time.Now()
		busy := acquire(t, w.locker(), "job")
		time.AfterFunc(20*time.Second, func() { _ = busy.Release(t.Context()) })

		for n := range 5 {
			time.Sleep(time.Until(first.Add(time.Duration(n) * time.Minute)))
			require.NoError(t, runJob(t, l, nil))
		}
		time.Sleep(31 * time.Second)
		requireDone(t, runJob(t, l, nil))
	})
}

func TestWithOncePer_ReportsAStartThatAVeryLateRunCancels(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithOncePer(time.Minute))
		busy := acquire(t, w.locker(), "job")
		time.AfterFunc(40*time.Second, func() { _ = busy.Release(t.Context()) })
		require.NoError(t, runJob(t, l, nil))

		time.Sleep(20 * time.Second)
		require.True(t, requireDone(t, runJob(t, l, nil)).OffSchedule)
	})
}

// The outage keeps the early start from reading the period, which then ends while it waits.
func TestWithOncePer_RunsAnEarlyStartAfterAnOutage(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithOncePer(time.Hour), redlock.WithHolderWait(0))
		require.NoError(t, runJob(t, l, nil))
		time.Sleep(time.Hour - time.Second)

		w.mems.Hang()
		time.AfterFunc(5*time.Second, w.mems.Resume)
		require.NoError(t, runJob(t, l, nil))
	})
}

// Callers that come at all times get one run in each period, and do not wait longer from run to run.
func TestWithOncePer_KeepsPollingCallersToItsRate(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		var j job
		l := w.locker(redlock.WithOncePer(time.Minute))
		for range 20 * 60 {
			w.callers.Go(func() {
				began := time.Now()
				_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 0) })
				require.LessOrEqual(t, time.Since(began), 6*time.Second)
			})
			time.Sleep(time.Second)
		}

		w.callers.Wait()
		require.EqualValues(t, 21, j.runs.Load())
	})
}

// atThree is a daily schedule in a zone. If echoes is set, it answers in the zone of the question, as robfig/cron does.
type atThree struct {
	zone   *time.Location
	echoes bool
}

func (a atThree) Next(t time.Time) time.Time {
	year, month, date := t.In(a.zone).Add(-3 * time.Hour).Date()
	next := time.Date(year, month, date+1, 3, 0, 0, 0, a.zone)
	if a.echoes {
		return next.In(t.Location())
	}
	return next
}

func loadZone(t *testing.T, name string) *time.Location {
	zone, err := time.LoadLocation(name)
	require.NoError(t, err)
	return zone
}

func TestWithSchedule_RefusesAnotherZoneUntilAReset(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		in := func(zone string) error {
			return runJob(t, l, nil, redlock.WithSchedule(atThree{zone: loadZone(t, zone)}))
		}
		require.NoError(t, in("Europe/Berlin"))
		requireDone(t, in("Europe/Paris"))
		for _, zone := range []string{"UTC", "Asia/Tokyo", "America/New_York"} {
			requireError(t, in(zone), redlock.ErrConfig, "differs from Europe/Berlin (+01:00)")
		}

		time.Sleep(180 * day)
		require.NoError(t, in("Europe/Berlin"), "summer time is no other zone")
		requireError(t, in("Africa/Lagos"), redlock.ErrConfig, "Locker.Reset")

		ended, err := l.Reset(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, redlock.ResetResult{TimeZone: true}, ended)
		time.Sleep(day)
		require.NoError(t, in("Africa/Lagos"))
		require.ErrorIs(t, in("Europe/Berlin"), redlock.ErrConfig)
	})
}

// The hosts' own zones differ, but their ticks do not.
func TestWithTick_RunsCommonTicksInAnyZone(t *testing.T) {
	for name, c := range map[string]struct {
		interval time.Duration
		option   func(tick time.Time) []redlock.LockOption
	}{
		"every hour": {time.Hour, func(tick time.Time) []redlock.LockOption { return []redlock.LockOption{redlock.WithTick(tick)} }},
		"a schedule with its own zone": {day, func(tick time.Time) []redlock.LockOption {
			return []redlock.LockOption{redlock.WithTick(tick), redlock.WithSchedule(atThree{time.UTC, true})}
		}},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l, east, west := w.locker(), loadZone(t, "Europe/Berlin"), time.UTC
			time.Sleep(3 * time.Hour)
			for _, zone := range []*time.Location{east, east, west, east, west} {
				require.NoError(t, runJob(t, l, nil, c.option(time.Now().In(zone))...))
				requireDone(t, runJob(t, l, nil, c.option(time.Now().In(west))...))
				time.Sleep(c.interval)
			}
		})
	}
}

// Two ticks an hour apart, as hosts without this check have left, do not make a daily job an hourly one.
func TestWithTick_RefusesAnotherZoneAfterADoubledRun(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, east := w.locker(), time.FixedZone("east", 3600)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now().UTC())))
		time.Sleep(time.Hour)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now().UTC())))

		time.Sleep(23 * time.Hour)
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now().In(east))))
		time.Sleep(time.Hour)
		requireError(t, runJob(t, l, nil, redlock.WithTick(time.Now().UTC())), redlock.ErrConfig, "time zone")
	})
}

func TestJob_ClearsTheRecordsOfAJobThatNoLongerRuns(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		require.NoError(t, w.locker().Do(t.Context(), "brief", nothing, redlock.WithOncePer(time.Minute)))
		require.NoError(t, w.locker().Do(t.Context(), "ticked", nothing, redlock.WithTick(time.Now())))
		keysAfter := func(d time.Duration) []string {
			time.Sleep(d)
			require.NoError(t, runJob(t, w.locker(), nil, redlock.WithOncePer(time.Minute)))
			synctest.Wait()

			all := slices.Concat(w.mems[0].Keys(), w.mems[0].Members(backend.JobsPrefix+"lock:"))
			all = slices.DeleteFunc(all, func(key string) bool { return !strings.HasSuffix(key, "brief") && !strings.HasSuffix(key, "ticked") })
			slices.Sort(all)
			return slices.Compact(all)
		}

		require.Equal(t, []string{"redlock:j:lock:brief", "redlock:j:lock:ticked"}, keysAfter(3*day-time.Hour))
		require.Equal(t, []string{"redlock:j:lock:ticked"}, keysAfter(2*time.Hour))
		require.Equal(t, []string{"redlock:j:lock:ticked"}, keysAfter(396*day))
		require.Empty(t, keysAfter(day))
	})
}

func TestJob_ShowsTheRunsInAQuarantine(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker()
		require.NoError(t, runJob(t, l, nil, redlock.WithOncePer(time.Hour)))
		synctest.Wait()
		w.mems[:2].Forget()
		time.Sleep(time.Second)

		job, err := l.Job(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded}, outcomes(job))
	})
}
