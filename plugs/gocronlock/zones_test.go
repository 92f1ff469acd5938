package gocronlock_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func zone(t *testing.T, name string) *time.Location {
	location, err := time.LoadLocation(name)
	require.NoError(t, err)
	return location
}

// diary has the times at which each job ran.
type diary struct {
	mu   sync.Mutex
	runs map[string][]string
}

func (d *diary) add(job string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runs[job] = append(d.runs[job], time.Now().UTC().Format(time.DateTime))
}

// A scheduler runs alone beside two hosts, of which one is late, through both changes of the clocks in the year 2000.
// São Paulo and Beirut skip midnight, St. John's changes at 00:01, and Lord Howe by half an hour.
func TestTicks_AreThoseOfGocronAlone(t *testing.T) {
	for _, name := range testmain.FirstOrAll(t, "America/New_York", "Europe/Berlin", "America/Sao_Paulo", "Asia/Beirut", "America/St_Johns", "Australia/Lord_Howe") {
		for policy, option := range map[string]gocron.DaylightSavingsTimePolicy{
			"default": gocron.DaylightSavingsTimeDefault, "skip": gocron.DaylightSavingsTimeSkip, "after": gocron.DaylightSavingsTimeRunAfterTransition,
		} {
			t.Run(name+"/"+policy, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					for range 2 {
						_, change := time.Now().In(zone(t, name)).ZoneBounds()
						time.Sleep(time.Until(change.Add(-26*time.Hour + 10*time.Minute)))
						compareWithGocron(t, change, gocron.WithDaylightSavingsTimePolicy(option))
					}
				})
			})
		}
	}
}

func compareWithGocron(t *testing.T, change time.Time, policy gocron.JobOption) {
	_, nodes := redlocktest.NewLocker(t, 1)
	f := &fleet{t: t, nodes: nodes}
	alone, locked := &diary{runs: map[string][]string{}}, &diary{runs: map[string][]string{}}

	location := gocron.WithLocation(change.Location())
	reference, err := gocron.NewScheduler(location)
	require.NoError(t, err)
	late := gocron.WithClock(hostClock{clockwork.NewRealClock(), -5 * time.Minute})
	all := map[gocron.Scheduler]*diary{reference: alone, f.scheduler(location): locked, f.scheduler(location, late): locked}

	jobs := jobsAround(t, change)
	for s, d := range all {
		for name, job := range jobs {
			_, err := s.NewJob(job, gocron.NewTask(d.add, name), gocron.WithName(name), policy)
			require.NoError(t, err)
		}
		s.Start()
	}

	_, trouble := f.after(52 * time.Hour)
	for s := range all {
		require.NoError(t, s.Shutdown())
	}
	synctest.Wait() // or gocron lets the Shutdown of the cleanup wait for a scheduler that has stopped

	require.NotEmpty(t, alone.runs)
	require.Equal(t, alone.runs, locked.runs)
	require.Empty(t, trouble)
}

// jobsAround returns jobs of each kind, with times in and beside the hours that a change of the clocks skips or repeats.
func jobsAround(t *testing.T, change time.Time) map[string]gocron.JobDefinition {
	jobs := map[string]gocron.JobDefinition{
		"once": gocron.OneTimeJob(gocron.OneTimeJobStartDateTimes(change.Add(-30*time.Minute), change, change.Add(30*time.Minute))),
	}
	for _, spec := range []string{
		"30 2 * * *", "0 3 * * *", "45 1 * * *", "@daily", "30 23 * * *", "0,30 0-3,23 * * *", "*/30 2 * * *", "15 2 * * 0", "30 2 * * 1", "@hourly",
		"CRON_TZ=America/New_York 30 1,2 * * *", "CRON_TZ=Europe/Berlin 30 2 * * *",
	} {
		jobs[spec] = gocron.CronJob(spec, false)
	}
	if !findsTheDayAfter(t, change) {
		return jobs
	}

	for _, times := range [][2]gocron.AtTime{
		{gocron.NewAtTime(1, 30, 0), gocron.NewAtTime(2, 30, 0)},
		{gocron.NewAtTime(2, 15, 0), gocron.NewAtTime(3, 45, 0)},
		{gocron.NewAtTime(0, 0, 0), gocron.NewAtTime(23, 0, 0)},
		{gocron.NewAtTime(0, 30, 0), gocron.NewAtTime(12, 0, 0)},
	} {
		at := gocron.NewAtTimes(times[0], times[1])
		first := gocron.TimeFromAtTime(times[0], time.UTC).Format("15:04")
		jobs["daily "+first] = gocron.DailyJob(1, at)
		jobs["weekly "+first] = gocron.WeeklyJob(1, gocron.NewWeekdays(time.Saturday, time.Sunday, time.Monday), at)
		jobs["monthly "+first] = gocron.MonthlyJob(1, gocron.NewDaysOfTheMonth(change.Day(), change.Day()+1, -1), at)
	}
	return jobs
}

// findsTheDayAfter reports whether this version of gocron gets a daily job past the change. West of UTC, version 2.22
// drops such a job or loops for ever if midnight is skipped.
func findsTheDayAfter(t *testing.T, change time.Time) bool {
	s, err := gocron.NewScheduler(gocron.WithLocation(change.Location()))
	require.NoError(t, err)
	defer s.Shutdown()
	job, err := s.NewJob(gocron.DailyJob(1, gocron.NewAtTimes(gocron.NewAtTime(12, 0, 0))), gocron.NewTask(func() {}))
	require.NoError(t, err)
	s.Start()

	runs, err := job.NextRuns(2)
	require.NoError(t, err)
	return runs[1].After(change)
}

// Each host would be due at another fraction of a second.
func TestTicks_AStartNearAChangeOfTheClocksIsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "03-26 00:30:00")
		for range 2 {
			time.Sleep(time.Minute + time.Millisecond)
			f.add(f.scheduler(gocron.WithLocation(zone(t, "Europe/Berlin"))), gocron.CronJob("0 12 * * *", false), gocron.WithStartAt(gocron.WithStartImmediately()))
		}

		runs, _ := f.after(time.Hour)
		require.Len(t, runs, 1)
	})
}

// gocron remembers only in its process that it has run the job at this time of day.
func TestTicks_AHostThatStartsInARepeatedHourRepeatsNoRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "10-29 00:15:00")
		for range 2 {
			f.add(f.scheduler(gocron.WithLocation(zone(t, "Europe/Berlin"))), gocron.CronJob("30 2 * * *", false))
			time.Sleep(time.Hour)
		}

		runs, trouble := f.after(time.Hour)
		require.Equal(t, []string{"10-29 00:30:00"}, runs)
		require.Empty(t, trouble)
	})
}

// One host counts in Berlin, and runs the job first.
func TestZones_HostsThatDisagreeGetAnError(t *testing.T) {
	for name, c := range map[string]struct {
		job  func(*time.Location) gocron.JobDefinition
		runs int
		want error
	}{
		"a crontab":             {always(gocron.CronJob("0 12 * * *", false)), 1, redlock.ErrConfig},
		"a daily job":           {always(gocron.DailyJob(1, gocron.NewAtTimes(gocron.NewAtTime(12, 0, 0)))), 1, redlock.ErrConfig},
		"a zone in the crontab": {always(gocron.CronJob("CRON_TZ=Asia/Tokyo 0 12 * * *", false)), 1, nil},
		"every hour":            {always(gocron.CronJob("0 * * * *", false)), 23, nil},
		"given times": {func(in *time.Location) gocron.JobDefinition {
			return gocron.OneTimeJob(gocron.OneTimeJobStartDateTimes(at("01-02 01:00:00").In(in), at("01-02 07:00:00").In(in), at("01-03 07:00:00").In(in)))
		}, 2, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 00:10:00")
				for _, location := range []*time.Location{zone(t, "Europe/Berlin"), zone(t, "America/New_York")} {
					f.add(f.scheduler(gocron.WithLocation(location)), c.job(location))
				}

				runs, trouble := f.after(23 * time.Hour)
				require.Len(t, runs, c.runs)
				require.ErrorIs(t, errors.Join(trouble...), c.want)
			})
		})
	}
}

func always(job gocron.JobDefinition) func(*time.Location) gocron.JobDefinition {
	return func(*time.Location) gocron.JobDefinition { return job }
}

func TestZones_AnotherCrontabIsNoOtherZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:10:00")
		for _, crontab := range []string{"0 * * * *", "0 0-22 * * *", "0 * * * *"} {
			s := f.scheduler(gocron.WithLocation(zone(t, "Europe/Berlin")))
			f.add(s, gocron.CronJob(crontab, false))
			time.Sleep(time.Hour)
			require.NoError(t, s.Shutdown())
		}

		runs, trouble := f.after(time.Minute)
		require.Len(t, runs, 3)
		require.Empty(t, trouble)
	})
}

func TestZones_ResetLetsAJobChangeItsZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:00:00")
		noon := gocron.CronJob("0 12 * * *", false)
		old := f.scheduler(gocron.WithLocation(zone(t, "Europe/Berlin")))
		f.add(old, noon)
		time.Sleep(20 * time.Hour)
		require.NoError(t, old.Shutdown())

		f.add(f.scheduler(gocron.WithLocation(zone(t, "America/New_York"))), noon)
		_, err := f.nodes.NewLocker(t).Reset(t.Context(), "job")
		require.NoError(t, err)

		runs, trouble := f.after(24 * time.Hour)
		require.Equal(t, []string{"01-02 11:00:00", "01-03 17:00:00"}, runs)
		require.NotErrorIs(t, errors.Join(trouble...), redlock.ErrConfig)
	})
}
