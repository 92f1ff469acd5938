package gocronlock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // for machines without time zones

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// fleet is hosts with one job, and what they did.
type fleet struct {
	t     *testing.T
	nodes *redlocktest.Nodes

	mu      sync.Mutex
	runs    []string // UTC, without the year
	trouble []error
}

// newFleet waits until a time of the year 2000, in UTC. Berlin's clocks jumped at 01:00 on 26 March and on 29 October.
func newFleet(t *testing.T, from string) *fleet {
	time.Sleep(time.Until(at(from)))
	_, nodes := redlocktest.NewLocker(t, 3)
	return &fleet{t: t, nodes: nodes}
}

func at(text string) time.Time {
	when, err := time.Parse(time.DateTime, "2000-"+text)
	if err != nil {
		panic(err)
	}
	return when
}

// host says how a scheduler with a Locker and UseTicks is set up.
type host struct {
	late        time.Duration // its clock is behind by this
	spread      time.Duration
	task        func() error
	unmonitored bool
	monitor     gocron.MonitorStatus
	lock        []redlock.LockOption
	scheduler   []gocron.SchedulerOption
	job         []gocron.JobOption
}

func (f *fleet) run() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs = append(f.runs, time.Now().UTC().Format("01-02 15:04:05"))
}

func (f *fleet) tell(_ string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trouble = append(f.trouble, err)
}

func (f *fleet) start(job gocron.JobDefinition, h host) gocron.Scheduler {
	locks := gocronlock.NewLocker(f.nodes.NewLocker(f.t), h.spread, h.lock...)
	locks.Notify(f.tell)

	options := []gocron.SchedulerOption{gocron.WithDistributedLocker(locks), gocron.WithLocation(time.UTC), gocron.WithClock(hostClock{clockwork.NewRealClock(), -h.late})}
	if !h.unmonitored {
		options = append(options, gocron.WithMonitorStatus(locks.Monitor(h.monitor)))
	}
	s, err := gocron.NewScheduler(append(options, h.scheduler...)...)
	require.NoError(f.t, err)
	require.NoError(f.t, locks.UseTicks(s))
	require.Empty(f.t, s.Jobs())

	_, err = s.NewJob(job, gocron.NewTask(func() error {
		f.run()
		if h.task == nil {
			return nil
		}
		return h.task()
	}), append(h.job, gocron.WithName("job"))...)
	require.NoError(f.t, err)

	s.Start()
	f.t.Cleanup(func() { require.NoError(f.t, s.Shutdown()) })
	return s
}

// after lets time pass, and returns what happened since the last call.
func (f *fleet) after(d time.Duration) (runs []string, trouble []error) {
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	runs, trouble, f.runs, f.trouble = f.runs, f.trouble, nil, nil
	return runs, trouble
}

func (f *fleet) records() []redlock.RunRecord {
	status, err := f.nodes.NewLocker(f.t).Job(f.t.Context(), "job")
	require.NoError(f.t, err)
	return status.Runs
}

func (f *fleet) outcomes() (outcomes []redlock.Outcome) {
	for _, run := range f.records() {
		outcomes = append(outcomes, run.Outcome)
	}
	return outcomes
}

// Two hosts run each schedule, and the second is late.
func TestEachTickRunsOnce(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	inBerlin := []gocron.SchedulerOption{gocron.WithLocation(berlin)}
	halfPastTwo := gocron.NewAtTimes(gocron.NewAtTime(2, 30, 0))
	const day = 24 * time.Hour

	for name, c := range map[string]struct {
		job   gocron.JobDefinition
		host  host
		from  string
		lasts time.Duration
		want  []string
	}{
		"late by nearly the interval": {gocron.CronJob("* * * * *", false), host{late: 55 * time.Second}, "01-02 00:00:57", 2 * time.Minute,
			[]string{"01-02 00:01:00", "01-02 00:02:00"}},
		"seconds": {gocron.CronJob("*/4 * * * * *", true), host{late: 2500 * time.Millisecond}, "01-02 00:00:03", 8 * time.Second,
			[]string{"01-02 00:00:04", "01-02 00:00:08"}},
		"a skipped hour": {gocron.CronJob("30 2 * * *", false), host{late: time.Hour, scheduler: inBerlin,
			job: []gocron.JobOption{gocron.WithDaylightSavingsTimePolicy(gocron.DaylightSavingsTimeRunAfterTransition)}}, "03-24 12:00:00", 3 * day,
			[]string{"03-25 01:30:00", "03-26 01:30:00", "03-27 00:30:00"}},
		"daily": {gocron.DailyJob(1, halfPastTwo), host{late: 2 * time.Hour, scheduler: inBerlin}, "10-27 12:00:00", 3 * day,
			[]string{"10-28 00:30:00", "10-29 01:30:00", "10-30 01:30:00"}},
		"weekly": {gocron.WeeklyJob(1, gocron.NewWeekdays(time.Monday, time.Thursday), halfPastTwo), host{late: day}, "01-02 12:00:00", 9 * day,
			[]string{"01-03 02:30:00", "01-06 02:30:00", "01-10 02:30:00"}},
		"monthly": {gocron.MonthlyJob(1, gocron.NewDaysOfTheMonth(31, -2), halfPastTwo), host{late: time.Hour}, "01-29 12:00:00", 32 * day,
			[]string{"01-30 02:30:00", "01-31 02:30:00", "02-28 02:30:00"}},
		"at given times": {gocron.OneTimeJob(gocron.OneTimeJobStartDateTimes(at("01-02 01:00:00"), at("01-02 02:00:00"))), host{late: 20 * time.Minute}, "01-02 00:00:00", 3 * time.Hour,
			[]string{"01-02 01:00:00", "01-02 02:00:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, c.from)
				punctual := c.host
				punctual.late = 0
				f.start(c.job, punctual)
				f.start(c.job, c.host)

				runs, trouble := f.after(c.lasts)
				require.Equal(t, c.want, runs)
				require.Empty(t, trouble)
			})
		})
	}
}

var (
	everyTenMinutes = gocron.CronJob("*/10 * * * *", false)
	everyOtherDay   = gocron.DailyJob(2, gocron.NewAtTimes(gocron.NewAtTime(1, 0, 0)))
)

func TestARunByHandBelongsToTheLatestTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:05:00")
		atOnce := host{job: []gocron.JobOption{gocron.WithStartAt(gocron.WithStartImmediately())}}
		f.start(everyTenMinutes, atOnce)
		time.Sleep(time.Minute)
		s := f.start(everyTenMinutes, atOnce)
		time.Sleep(time.Minute)
		require.NoError(t, s.Jobs()[0].RunNow())

		runs, trouble := f.after(5 * time.Minute)
		require.Equal(t, []string{"01-02 00:05:00", "01-02 00:10:00"}, runs)
		require.Empty(t, trouble)
	})
}

// The first host's run ends in some way, and a second host asks a minute later.
func TestOutcomes(t *testing.T) {
	fails, rerun := func() error { return errors.New("broken") }, []redlock.LockOption{redlock.WithRerun()}
	skips := gocron.WithEventListeners(gocron.BeforeJobRunsSkipIfBeforeFuncErrors(func(uuid.UUID, string) error { return fails() }))

	for name, c := range map[string]struct {
		first   host
		want    []redlock.Outcome // newest first
		trouble error
	}{
		"success":                   {host{}, []redlock.Outcome{redlock.RunSucceeded}, nil},
		"failure":                   {host{task: fails}, []redlock.Outcome{redlock.RunFailed}, redlock.ErrRunFailed},
		"no end is reported":        {host{job: []gocron.JobOption{skips}}, []redlock.Outcome{redlock.RunFailed}, redlock.ErrRunFailed},
		"failure without a monitor": {host{task: fails, unmonitored: true}, []redlock.Outcome{redlock.RunEnded}, nil},
		"rerun after a success":     {host{lock: rerun}, []redlock.Outcome{redlock.RunSucceeded}, nil},
		"rerun after a failure":     {host{lock: rerun, task: fails}, []redlock.Outcome{redlock.RunSucceeded, redlock.RunFailed}, nil},
		"rerun without a monitor":   {host{lock: rerun, unmonitored: true}, []redlock.Outcome{redlock.RunSucceeded}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 00:05:00")
				f.start(everyTenMinutes, c.first)
				f.start(everyTenMinutes, host{late: time.Minute, lock: c.first.lock})

				_, trouble := f.after(10 * time.Minute)
				require.Equal(t, c.want, f.outcomes())
				require.ErrorIs(t, errors.Join(trouble...), c.trouble)
			})
		})
	}
}

// calls counts what a user's own monitor is told.
type calls struct{ n *int }

func (c calls) IncrementJob(uuid.UUID, string, []string, gocron.JobStatus)        { *c.n++ }
func (c calls) RecordJobTiming(time.Time, time.Time, uuid.UUID, string, []string) { *c.n++ }
func (c calls) RecordJobTimingWithStatus(time.Time, time.Time, uuid.UUID, string, []string, gocron.JobStatus, error) {
	*c.n++
}

func TestTheUsersMonitorIsTold(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	var n int
	m := gocronlock.NewLocker(l, 0).Monitor(calls{&n})
	m.IncrementJob(uuid.Nil, "job", nil, gocron.Success)
	m.RecordJobTiming(time.Time{}, time.Time{}, uuid.Nil, "job", nil)
	m.RecordJobTimingWithStatus(time.Time{}, time.Time{}, uuid.Nil, "job", nil, gocron.Success, nil)
	require.Equal(t, 3, n)
}

func TestTheResultOfAJobWithoutALockIsNoOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:00:00")
		locks := gocronlock.NewLocker(f.nodes.NewLocker(t), 0, redlock.WithOncePer(time.Hour))
		locks.Monitor(nil).RecordJobTimingWithStatus(time.Time{}, time.Time{}, uuid.Nil, "job", nil, gocron.Success, nil)
		held, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, held.Unlock(t.Context()))
		require.Equal(t, []redlock.Outcome{redlock.RunFailed}, f.outcomes())
	})
}

// In singleton mode gocron keeps the ticks that it dropped as due. The next run belongs to its own tick all the same.
func TestAHungJobAndItsMissedTicksAreTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:00:30")
		var hang sync.Once
		minutely := gocron.CronJob("* * * * *", false)
		f.start(minutely, host{
			task: func() error { hang.Do(func() { time.Sleep(150 * time.Second) }); return nil },
			job:  []gocron.JobOption{gocron.WithSingletonMode(gocron.LimitModeReschedule)},
		})
		f.start(minutely, host{late: 10 * time.Second})

		runs, trouble := f.after(4 * time.Minute)
		require.Equal(t, []string{"01-02 00:01:00", "01-02 00:04:00"}, runs)
		require.Len(t, trouble, 3)
		require.ErrorAs(t, trouble[0], new(*redlock.OverdueError))
		require.ErrorContains(t, trouble[2], `"job" missed 2 of its ticks`)
	})
}

func TestUseTicks_RefusesAJobThatWouldRunOnEveryHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:10:00")
		f.start(everyOtherDay, host{spread: time.Second})

		runs, trouble := f.after(time.Hour)
		require.Empty(t, runs)
		require.Len(t, trouble, 1)
		require.ErrorIs(t, trouble[0], redlock.ErrConfig)
	})
}

func TestUseTicks_RefusesJobsThatCompeteForOneLock(t *testing.T) {
	for name, c := range map[string]struct {
		second  gocron.JobDefinition
		runs    int
		refused int
	}{
		"the same schedule": {gocron.CronJob("10,40 * * * *", false), 0, 4},
		"a common tick":     {gocron.DailyJob(1, gocron.NewAtTimes(gocron.NewAtTime(0, 40, 0))), 1, 2},
		"an interval":       {gocron.DurationJob(24 * time.Hour), 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 00:05:00")
				s := f.start(gocron.CronJob("10,40 * * * *", false), host{scheduler: []gocron.SchedulerOption{gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait)}})
				_, err := s.NewJob(c.second, gocron.NewTask(func() { t.Error("the second job ran") }), gocron.WithName("job"))
				require.NoError(t, err)

				runs, trouble := f.after(time.Hour)
				require.Len(t, runs, c.runs)
				require.Len(t, trouble, c.refused)
				require.ErrorContains(t, trouble[0], "shares its name")
			})
		})
	}
}

func TestLocker_WithoutUseTicks(t *testing.T) {
	t.Run("refuses a job with no period or spread", func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		locks := gocronlock.NewLocker(l, 0)
		var told error
		locks.Notify(func(_ string, err error) { told = err })

		_, err := locks.Lock(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.Equal(t, err, told)
	})

	t.Run("reports jobs of one name", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l, _ := redlocktest.NewLocker(t, 1)
			locks := gocronlock.NewLocker(l, 5*time.Second)
			var told []error
			locks.Notify(func(_ string, err error) { told = append(told, err) })
			first, err := locks.Lock(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, first.Unlock(t.Context()))

			_, err = locks.Lock(t.Context(), "job")
			require.ErrorContains(t, err, "shares its name")
			require.Equal(t, []error{err}, told)

			time.Sleep(time.Second)
			_, err = locks.Lock(t.Context(), "job")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.Len(t, told, 1)
		})
	})
}

// silent is a scheduler that is stopping: it answers when its jobs have ended.
type silent struct {
	gocron.Scheduler
	ended chan struct{}
}

func (s silent) Jobs() []gocron.Job {
	<-s.ended
	return s.Scheduler.Jobs()
}

func TestNoJobRunsWithoutAnAnswerOfItsScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		s, err := gocron.NewScheduler()
		require.NoError(t, err)
		locks, ended := gocronlock.NewLocker(l, 0), make(chan struct{})
		require.NoError(t, locks.UseTicks(silent{s, ended}))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = locks.Lock(ctx, "job")
		require.ErrorIs(t, err, context.DeadlineExceeded)

		close(ended)
		_, err = locks.Lock(t.Context(), "job")
		require.ErrorContains(t, err, `has no job "job"`)

		require.NoError(t, s.Shutdown())
		require.ErrorContains(t, locks.UseTicks(s), "cannot read the scheduler's time zone")
	})
}

// gocron names a job after its function, so one function with two schedules is two jobs of one name.
func TestUseTicks_TwoJobsOfOneNameKeepTheirOwnTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 00:05:00")
		s := f.start(gocron.CronJob("10 * * * *", false), host{})
		_, err := s.NewJob(gocron.CronJob("40 * * * *", false), gocron.NewTask(func() {}), gocron.WithName("job"))
		require.NoError(t, err)

		_, trouble := f.after(2 * time.Hour)
		require.Empty(t, trouble)
		runs := f.records()
		require.Len(t, runs, 4)
		for _, run := range runs {
			require.WithinDuration(t, run.Start, run.Tick, time.Second)
		}
	})
}
