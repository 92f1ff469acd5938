package gocronlock

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// UseTicks lets the Locker ask scheduler about its jobs, so that each runs once per tick or interval, as the package
// comment describes. Call it before the scheduler starts; jobs may be added later. The Locker then serves only this
// scheduler.
//
// A crontab is parsed by gocron's default rules, so a job with [gocron.WithCronImplementation] needs [NewScheduler].
func (l *Locker) UseTicks(scheduler gocron.Scheduler) error {
	zone, err := zoneOf(scheduler)
	if err != nil {
		return err
	}

	l.ticks.Store(&timetable{scheduler: scheduler, zone: zone})
	return nil
}

// zoneOf returns a scheduler's location. That shows only in the times of a daily job, so one is added and removed.
func zoneOf(scheduler gocron.Scheduler) (*time.Location, error) {
	sample, err := scheduler.NewJob(gocron.DailyJob(1, gocron.NewAtTimes(gocron.NewAtTime(12, 0, 0))), gocron.NewTask(func() {}),
		gocron.WithName("gocronlock: time zone"), gocron.WithDisabledDistributedJobLocker(true))
	if err == nil {
		err = scheduler.RemoveJob(sample.ID())
	}
	if err != nil {
		return nil, fmt.Errorf("gocronlock: cannot read the scheduler's time zone: %w", err)
	}

	daily, _ := sample.Schedule().(gocron.DailyJobSchedule)
	return daily.AtTimes[0].Location(), nil
}

// timetable asks a scheduler about its jobs.
type timetable struct {
	scheduler gocron.Scheduler
	zone      *time.Location
	parser    gocron.Cron // of WithCronImplementation, or nil
}

// plan says when a job runs.
type plan struct {
	ticks    redlock.Schedule // nil if the hosts have none in common
	interval time.Duration    // without ticks: the shortest time between two runs, or 0 if it is unknown
	due      time.Time        // the earliest time for which the scheduler may have started the job; zero if unknown
}

// find returns the plan of the job that the scheduler is starting. A scheduler that is stopping answers only when its
// jobs have ended, so find does not wait beyond ctx.
func (t *timetable) find(ctx context.Context, name string) (plan, error) {
	var found plan
	asked := make(chan error, 1) // buffered, so that the goroutine ends even if find has returned
	go func() {
		var err error
		found, err = t.ask(name)
		asked <- err
	}()

	select {
	case err := <-asked:
		return found, err
	case <-ctx.Done():
		return plan{}, context.Cause(ctx)
	}
}

// ask returns the plan of the job of that name, and of several the one that is due first.
func (t *timetable) ask(name string) (plan, error) {
	var plans []plan
	for _, job := range t.scheduler.Jobs() {
		if job.Name() == name {
			p := t.planOf(job)
			p.due, _ = job.NextRun() // without it the clock tells the tick
			plans = append(plans, p)
		}
	}
	if len(plans) == 0 {
		return plan{}, fmt.Errorf("gocronlock: the scheduler of UseTicks has no job %q; give each scheduler a Locker of its own", name)
	}

	slices.SortFunc(plans, byDue)
	first := plans[0]
	if slices.ContainsFunc(plans[1:], first.competesWith) {
		return plan{}, jobs.SharedName(name)
	}

	// The run for a time of day that the clocks skip depends on the job's policy and on gocron's version, so only gocron
	// knows its tick. A job that starts immediately is due at a fraction of a second, which no other host shares.
	if first.ticks != nil && first.due.Nanosecond() == 0 {
		due := first.due.In(first.ticks.Next(first.due).Location())
		if isNearGap(due) || isNearGap(due.In(t.zone)) {
			first.ticks = withTick{first.ticks, due}
		}
	}
	return first, nil
}

// byDue orders plans by their due times. A zero time is unknown, and comes after all others.
func byDue(a, b plan) int {
	if a.due.IsZero() || b.due.IsZero() {
		return b.due.Compare(a.due)
	}
	return a.due.Compare(b.due)
}

// competesWith reports whether the run of p could cancel one of another job that has the same lock.
func (p plan) competesWith(other plan) bool {
	if p.ticks == nil || other.ticks == nil {
		return true
	}

	before := p.due.Add(-time.Nanosecond)
	return p.ticks.Next(before).Equal(other.ticks.Next(before))
}

// isNearGap reports whether the clocks of t's zone jump forward within two hours of t. No zone skips more for daylight
// saving.
func isNearGap(t time.Time) bool {
	_, before := t.Add(-2 * time.Hour).Zone()
	_, after := t.Add(2 * time.Hour).Zone()
	return after > before
}

// withTick is a schedule with one more tick.
type withTick struct {
	redlock.Schedule
	tick time.Time
}

func (s withTick) Next(after time.Time) time.Time {
	next := s.Schedule.Next(after)
	if s.tick.After(after) && s.tick.Before(next) {
		return s.tick
	}
	return next
}
