package gocronlock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// scheduler returns the scheduler of a new host.
func (f *fleet) scheduler(options ...gocron.SchedulerOption) gocron.Scheduler {
	s, err := gocronlock.NewScheduler(f.nodes.NewLocker(f.t), append([]gocron.SchedulerOption{gocron.WithLocation(time.UTC)}, options...)...)
	require.NoError(f.t, err)
	s.Notify(f.tell)
	f.t.Cleanup(func() { require.NoError(f.t, s.Shutdown()) })
	return s
}

// add gives s the fleet's job, and starts it.
func (f *fleet) add(s gocron.Scheduler, job gocron.JobDefinition, options ...gocron.JobOption) {
	_, err := s.NewJob(job, gocron.NewTask(f.run), append([]gocron.JobOption{gocron.WithName("job")}, options...)...)
	require.NoError(f.t, err)
	s.Start()
}

func TestScheduler_RefusesAJob(t *testing.T) {
	named := []gocron.JobOption{gocron.WithName("second")}
	for name, c := range map[string]struct {
		job     gocron.JobDefinition
		options []gocron.JobOption
		want    string
	}{
		"without a name":       {everyTenMinutes, nil, "gocron.WithName"},
		"with a name in use":   {everyTenMinutes, []gocron.JobOption{gocron.WithName("job")}, "shares its name"},
		"on every other day":   {everyOtherDay, named, "every host"},
		"at the start":         {gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), named, "every host"},
		"too often for a lock": {gocron.DurationJob(time.Millisecond), named, "every host"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 00:05:00")
				s := f.scheduler()
				f.add(s, everyTenMinutes)
				task := gocron.NewTask(func() { t.Error("the job ran") })

				_, err := s.NewJob(c.job, task, c.options...)
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, c.want)
				_, err = s.Update(uuid.New(), c.job, task, c.options...)
				require.ErrorContains(t, err, c.want)

				runs, _ := f.after(10 * time.Minute)
				require.Len(t, runs, 1)
				require.Len(t, s.Jobs(), 1)
			})
		})
	}
}

func TestScheduler_RefusesAnotherLockerOrAnElector(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	for _, option := range []gocron.SchedulerOption{gocron.WithDistributedLocker(gocronlock.NewLocker(l, 0)), gocron.WithDistributedElector(&gocronlock.Elector{})} {
		_, err := gocronlock.NewScheduler(l, option)
		require.ErrorIs(t, err, redlock.ErrConfig)
	}
}

// Three hosts start seven minutes apart. Their runs are counted for the 50 hours after the first host's start.
func TestScheduler_RunsAJobOnOneHost(t *testing.T) {
	for name, c := range map[string]struct {
		job    gocron.JobDefinition
		option gocron.JobOption
		want   int
	}{
		"DurationJob":          {gocron.DurationJob(time.Hour), gocron.WithTags(), 50},
		"@every":               {gocron.CronJob("@every 1h", false), gocron.WithTags(), 50},
		"DurationRandomJob":    {gocron.DurationRandomJob(20*time.Hour, 20*time.Hour+time.Second), gocron.WithTags(), 2},
		"a custom interval":    {gocron.CronJob("@every 1h", false), gocron.WithCronImplementation(gocron.NewDefaultCron(false)), 50},
		"a custom crontab":     {gocron.CronJob("noon", false), gocron.WithCronImplementation(noon{}), 2},
		"its own period":       {gocron.DurationJob(time.Hour), gocronlock.WithLockOptions(redlock.WithOncePer(10 * time.Hour)), 5},
		"every other day":      {everyOtherDay, gocronlock.WithLockOptions(redlock.WithOncePer(36 * time.Hour)), 2},
		"unless it is no lock": {gocron.CronJob("0 12 * * *", false), gocron.WithDisabledDistributedJobLocker(true), 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 00:10:00")
				for range 3 {
					f.add(f.scheduler(), c.job, c.option)
					time.Sleep(7 * time.Minute)
				}

				runs, trouble := f.after(50 * time.Hour)
				require.Len(t, runs, c.want)
				require.Empty(t, trouble)
			})
		})
	}
}

// noon is a user's implementation of cron.
type noon struct{}

func (noon) IsValid(string, *time.Location, time.Time) error { return nil }

func (noon) Next(t time.Time) time.Time {
	year, month, day := t.Add(12 * time.Hour).Date()
	return time.Date(year, month, day, 12, 0, 0, 0, t.Location())
}

// The node is slow at every other run, so the run after that comes too early for its period.
func TestScheduler_AnIntervalLosesNoRunToItsPeriod(t *testing.T) {
	intervals := testmain.Share(t, 3000)
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 1)
		f := &fleet{t: t, nodes: nodes}
		f.add(f.scheduler(), gocron.DurationJob(time.Minute))

		time.Sleep(30 * time.Second)
		for i := range intervals {
			nodes.At(0).Delay(time.Duration(i%2) * 10 * time.Millisecond)
			time.Sleep(time.Minute)
		}

		runs, trouble := f.after(0)
		require.Len(t, runs, intervals)
		require.Empty(t, trouble)
	})
}

// The first run is queued for 20 minutes, so the second comes 40 minutes after it.
func TestScheduler_ReportsARunThatALateOneHasCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:00:00")
		s := f.scheduler(gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait))
		_, err := s.NewJob(gocron.CronJob("50 0 * * *", false), gocron.NewTask(time.Sleep, 30*time.Minute), gocron.WithName("slow"))
		require.NoError(t, err)
		f.add(s, gocron.DurationJob(time.Hour))

		runs, trouble := f.after(3*time.Hour + time.Minute)
		require.Equal(t, []string{"01-02 01:20:00", "01-02 03:00:00"}, runs)
		require.Len(t, trouble, 1)
		require.ErrorIs(t, trouble[0], redlock.ErrDone)
	})
}

// The first run is queued for 20 s, so the second start comes 40 s after it.
func TestScheduler_LosesNoRunAfterOneThatWasQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:00:00")
		s := f.scheduler(gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait), gocron.WithGlobalJobOptions(gocronlock.WithLockOptions(redlock.WithQuorumWait(0))))
		_, err := s.NewJob(gocron.CronJob("50 0 0 * * *", true), gocron.NewTask(time.Sleep, 30*time.Second), gocron.WithName("slow"))
		require.NoError(t, err)
		f.add(s, gocron.DurationJob(time.Minute))

		runs, trouble := f.after(3*time.Minute + 30*time.Second)
		require.Equal(t, []string{"01-02 00:01:20", "01-02 00:02:20", "01-02 00:03:20"}, runs)
		require.Empty(t, trouble)
	})
}

// One host has a Locker with UseTicks, and is a minute late.
func TestScheduler_SharesItsTicksWithALocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:05:00")
		f.add(f.scheduler(), everyTenMinutes)
		f.start(everyTenMinutes, host{late: time.Minute})

		runs, trouble := f.after(20 * time.Minute)
		require.Equal(t, []string{"01-02 00:10:00", "01-02 00:20:00"}, runs)
		require.Empty(t, trouble)
	})
}

func TestScheduler_ALostLockCancelsTheTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:05:00")
		s := f.scheduler()
		ended := make(chan error, 1)
		_, err := s.NewJob(everyTenMinutes, gocron.NewTask(func(ctx context.Context, tenants ...string) {
			if _, ok := redlock.FromContext(ctx); ok && tenants[0] == "acme" {
				f.killAll()
				<-ctx.Done()
			}
			ended <- context.Cause(ctx)
		}, "acme"), gocron.WithName("job"))
		require.NoError(t, err)
		s.Start()

		require.ErrorIs(t, <-ended, redlock.ErrLost)
		_, trouble := f.after(time.Minute)
		require.ErrorIs(t, errors.Join(trouble...), redlock.ErrLost)
	})
}

func TestScheduler_RecordsOutcomesBesideTheUsersMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:05:00")
		var told atomic.Int32
		s := f.scheduler(gocron.WithMonitorStatus(statuses{n: &told}))
		job, err := s.NewJob(everyTenMinutes, gocron.NewTask(func() {}), gocron.WithName("job"))
		require.NoError(t, err)
		s.Start()

		for _, task := range []any{func() (int, error) { return 0, errors.New("broken") }, func() { panic("broken") }} {
			f.after(10 * time.Minute)
			_, err = s.Update(job.ID(), everyTenMinutes, gocron.NewTask(task), gocron.WithName("job"),
				gocron.WithEventListeners(gocron.AfterJobRunsWithPanic(func(uuid.UUID, string, any) {})))
			require.NoError(t, err)
		}

		f.after(10 * time.Minute)
		require.Equal(t, []redlock.Outcome{redlock.RunFailed, redlock.RunFailed, redlock.RunSucceeded}, f.outcomes())
		require.EqualValues(t, 3, told.Load())
	})
}

// statuses counts the results that a user's monitor is told.
type statuses struct {
	gocron.Monitor
	n *atomic.Int32
}

func (s statuses) RecordJobTimingWithStatus(time.Time, time.Time, uuid.UUID, string, []string, gocron.JobStatus, error) {
	s.n.Add(1)
}

// The first job waits for Redis in the only slot while the second falls due.
func TestScheduler_ALimitDropsNoRunInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 02:59:55")
		s := f.scheduler(gocron.WithLimitConcurrentJobs(1, gocron.LimitModeReschedule))
		_, err := s.NewJob(gocron.CronJob("5 0 3 * * *", true), gocron.NewTask(f.run), gocron.WithName("second"))
		require.NoError(t, err)
		f.add(s, gocron.CronJob("0 3 * * *", false))

		f.killAll()
		for i := range f.nodes.Len() {
			f.nodes.At(i).Start()
		}

		runs, trouble := f.after(time.Hour)
		require.Equal(t, []string{"01-02 03:00:12", "01-02 03:00:12"}, runs)
		require.Empty(t, trouble)
	})
}

func TestWithLockOptions_NeedsAScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := gocron.NewScheduler()
		require.NoError(t, err)
		defer s.Shutdown()
		refused := make(chan error, 1)
		_, err = s.NewJob(everyTenMinutes, gocron.NewTask(func() { refused <- nil }), gocronlock.WithLockOptions(),
			gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) { refused <- err })))
		require.NoError(t, err)
		s.Start()

		require.ErrorIs(t, <-refused, redlock.ErrConfig)
	})
}
