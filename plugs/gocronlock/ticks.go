package gocronlock

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// UseTicks makes each tick of the scheduler's jobs run at most once among all hosts, however late a host is. Call it
// before the scheduler starts; jobs may be added later. The Locker then serves only this scheduler.
//
// These jobs have ticks: [gocron.CronJob], [gocron.OneTimeJob] with its times, and [gocron.DailyJob], [gocron.WeeklyJob]
// and [gocron.MonthlyJob] with an interval of 1. A crontab is parsed by gocron's default rules, so a job with
// [gocron.WithCronImplementation] needs its own Locker, without UseTicks.
//
// A run by [gocron.Job.RunNow] or [gocron.WithStartImmediately], or one that gocron queued behind a long run, belongs to
// the latest tick, and is skipped if that tick has already run.
//
// All hosts must use the same time zone. A time of day that daylight saving repeats is one tick. A time that it skips
// follows gocron's WithDaylightSavingsTimePolicy, and is reported as missed if the job does not run. A schedule for
// every hour, such as "*/15 * * * *", follows real time.
//
// All other jobs count from the start of the program, so the hosts have no ticks in common. They are locked as without
// UseTicks: give them a Locker with [redlock.WithOncePer] ([gocron.WithDistributedJobLocker]), or use an [Elector].
func (l *Locker) UseTicks(scheduler gocron.Scheduler) error {
	// A scheduler shows its location only in the times of a daily job, so one is added and removed.
	sample, err := scheduler.NewJob(gocron.DailyJob(1, gocron.NewAtTimes(gocron.NewAtTime(12, 0, 0))), gocron.NewTask(func() {}),
		gocron.WithName("gocronlock: time zone"), gocron.WithDisabledDistributedJobLocker(true))
	if err == nil {
		err = scheduler.RemoveJob(sample.ID())
	}
	if err != nil {
		return fmt.Errorf("gocronlock: cannot read the scheduler's time zone: %w", err)
	}

	daily, _ := sample.Schedule().(gocron.DailyJobSchedule)
	l.ticks.Store(&timetable{scheduler, daily.AtTimes[0].Location()})
	return nil
}

// timetable asks a scheduler about its jobs.
type timetable struct {
	scheduler gocron.Scheduler
	zone      *time.Location
}

// dueJob is a job that its scheduler is starting.
type dueJob struct {
	ticks redlock.Schedule // nil if the hosts have none in common
	due   time.Time        // the earliest time for which the scheduler may have started the job; zero if unknown
	err   error
}

// find returns the job of that name. A scheduler that is stopping answers only when its jobs have ended, so find does
// not wait beyond ctx.
func (t *timetable) find(ctx context.Context, name string) dueJob {
	found := make(chan dueJob, 1) // buffered, so that the goroutine ends even if find has returned
	go func() { found <- t.ask(name) }()

	select {
	case job := <-found:
		return job
	case <-ctx.Done():
		return dueJob{err: context.Cause(ctx)}
	}
}

// ask returns the job of that name, and of several the one that is due first.
func (t *timetable) ask(name string) dueJob {
	var first gocron.Job
	var due time.Time
	for _, job := range t.scheduler.Jobs() {
		if job.Name() != name {
			continue
		}
		next, _ := job.NextRun() // without it the clock tells the tick
		if first == nil || isSooner(next, due) {
			first, due = job, next
		}
	}

	if first == nil {
		return dueJob{err: fmt.Errorf("gocronlock: the scheduler of UseTicks has no job %q; give each scheduler a Locker of its own", name)}
	}
	return dueJob{ticks: t.ticksOf(first.Schedule()), due: due}
}

// isSooner reports whether the time a comes before b. A zero time is unknown, and comes after all others.
func isSooner(a, b time.Time) bool {
	if a.IsZero() {
		return false
	}
	return b.IsZero() || a.Before(b)
}

// ticksOf returns the ticks that all hosts have in common, or nil.
func (t *timetable) ticksOf(schedule gocron.JobSchedule) redlock.Schedule {
	switch s := schedule.(type) {
	case gocron.CronJobSchedule:
		return t.crontab(s.Crontab)
	case gocron.DailyJobSchedule:
		return t.calendar(s.Interval, s.AtTimes, func(time.Time) bool { return true })
	case gocron.WeeklyJobSchedule:
		return t.calendar(s.Interval, s.AtTimes, func(day time.Time) bool { return slices.Contains(s.DaysOfWeek, day.Weekday()) })
	case gocron.MonthlyJobSchedule:
		return t.calendar(s.Interval, s.AtTimes, func(day time.Time) bool {
			// DaysFromEnd counts back from the last day of the month, which is -1.
			last := day.AddDate(0, 1, -day.Day()).Day()
			return slices.Contains(s.Days, day.Day()) || slices.Contains(s.DaysFromEnd, day.Day()-last-1)
		})
	case gocron.OneTimeJobSchedule:
		if len(s.StartAt) > 0 {
			return times(s.StartAt)
		}
	}
	return nil
}

// crontab parses as gocron does. It returns nil for an "@every", and for the syntax of a custom implementation.
func (t *timetable) crontab(crontab string) redlock.Schedule {
	parsed, _ := cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(crontab)
	utc, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil
	}

	// In a zone, cron's schedule may tick twice for a repeated time of day. So it computes in UTC, and InZone applies the zone.
	zone := t.zone
	if strings.HasPrefix(crontab, "TZ=") || strings.HasPrefix(crontab, "CRON_TZ=") {
		zone = utc.Location
	}
	utc.Location = time.UTC
	return marker.InZone(utc, crontab, zone)
}

// calendar returns nil for a longer interval than 1, which gocron counts from the first run on each host.
func (t *timetable) calendar(interval uint, at []time.Time, on func(day time.Time) bool) redlock.Schedule {
	if interval != 1 {
		return nil
	}
	return calendar{t.zone, at, on}
}

// calendar has ticks at times of day, on some days. Like gocron it leaves daylight saving to [time.Date], which gives
// one instant for a repeated or skipped time.
type calendar struct {
	zone *time.Location
	at   []time.Time // in ascending order; only the clock times count
	on   func(day time.Time) bool
}

// longestGap exceeds the number of days between any two 31sts of a month.
const longestGap = 64

func (c calendar) Next(after time.Time) time.Time {
	year, month, today := after.In(c.zone).Date()
	for day := today; day < today+longestGap; day++ { // time.Date carries a day past the month's end into the next
		if !c.on(time.Date(year, month, day, 0, 0, 0, 0, time.UTC)) {
			continue
		}
		for _, at := range c.at {
			if tick := time.Date(year, month, day, at.Hour(), at.Minute(), at.Second(), 0, c.zone); tick.After(after) {
				return tick
			}
		}
	}
	return time.Time{}
}

// times are ticks in ascending order.
type times []time.Time

func (ts times) Next(after time.Time) time.Time {
	if i := slices.IndexFunc(ts, after.Before); i >= 0 {
		return ts[i]
	}
	return time.Time{}
}
