package cronlock

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// AddJob adds work to schedule, as [cron.Cron.AddJob] does, and runs each tick of spec at most once among all hosts,
// however late a host is. The context of work is cancelled if the lock is lost. AddJob logs the same events as [Job],
// and also ticks that no host ran; those are not made up.
//
// The ticks are the times at which schedule alone would run the job. So its parser, [cron.WithLocation] and a CRON_TZ
// prefix apply, a time of day that daylight saving skips has no run, and one that it repeats has two. A host whose time
// zone differs from that of the job's last run logs a *[redlock.ConfigError], and does not run the job.
//
// An interval such as "@every 15m" gives the hosts no ticks in common. It becomes the job's period, unless opts have one.
//
// AddJob returns a *redlock.ConfigError if schedule has a job of that name already, unless both have ticks and their
// specs differ.
//
// Hosts that use Job with only a spread neither read nor write run records. While any of them remain, pass their
// spread to AddJob as [redlock.WithMinHold], and pass [redlock.WithQuorumWait] with 0, since a late run would repeat theirs.
func AddJob(schedule *cron.Cron, spec string, l *redlock.Locker, name string, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) (cron.EntryID, error) {
	parsed, err := parse(schedule, spec)
	if err != nil {
		return 0, err
	}
	if isTaken(schedule, parsed, l, name) {
		return 0, jobs.SharedName(name)
	}

	opts = jobs.Scheduled(opts)
	added := &job{locker: l, name: name, logger: logger, work: work}
	if interval := intervalOf(parsed); interval > 0 {
		opts, err = jobs.WithInterval(l, name, opts, interval)
		if err != nil {
			return 0, err
		}
		added.options = func() []redlock.LockOption { return opts }
		return schedule.Schedule(parsed, added), nil
	}

	ticks := ticksOf(parsed, schedule.Location())
	var entry atomic.Int64 // a schedule that is running may start the job before its id is known
	added.options = func() []redlock.LockOption {
		due := schedule.Entry(cron.EntryID(entry.Load())).Prev // cron gives a job no argument, so its due time is read here
		return jobs.WithTick(opts, ticks, due)
	}
	id := schedule.Schedule(parsed, added)
	entry.Store(int64(id))
	return id, nil
}

// parse parses spec. A Cron does not expose its parser, so an empty job is added and removed.
func parse(schedule *cron.Cron, spec string) (cron.Schedule, error) {
	id, err := schedule.AddFunc(spec, func() {})
	if err != nil {
		return nil, err
	}
	defer schedule.Remove(id)

	return schedule.Entry(id).Schedule, nil
}

// isTaken reports whether schedule has a job of that name, with which a new one would compete for its runs.
func isTaken(schedule *cron.Cron, parsed cron.Schedule, l *redlock.Locker, name string) bool {
	for _, entry := range schedule.Entries() {
		other, ok := entry.Job.(*job)
		if !ok || other.locker != l || other.name != name {
			continue
		}
		if reflect.DeepEqual(entry.Schedule, parsed) || intervalOf(entry.Schedule) > 0 || intervalOf(parsed) > 0 {
			return true
		}
	}
	return false
}

// intervalOf returns the interval of a schedule that counts from the start of the program, and 0 for one with ticks.
func intervalOf(parsed cron.Schedule) time.Duration {
	switch s := parsed.(type) {
	case cron.ConstantDelaySchedule:
		return s.Delay
	case *cron.SpecSchedule:
		return 0
	}
	return marker.IntervalOf(parsed, parsed.Next(time.Now()))
}

// ticksOf returns the ticks of a schedule in a Cron with that location.
func ticksOf(parsed cron.Schedule, location *time.Location) redlock.Schedule {
	if crontab, ok := parsed.(*cron.SpecSchedule); ok {
		return jobs.InZones(parsed, location, jobs.CrontabZone(crontab.Location, location))
	}

	// A custom schedule may count in a zone of its own, and then answers in it.
	return jobs.InZones(parsed, location, parsed.Next(time.Now().In(location)).Location())
}
