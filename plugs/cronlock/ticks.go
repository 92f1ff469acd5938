package cronlock

import (
	"context"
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
// The parser of schedule reads spec, so a seconds field, [cron.WithLocation] and a CRON_TZ prefix apply. All hosts must
// use the same time zone. A time of day that daylight saving repeats runs once, and one that it skips runs at the moment
// of the jump. A spec whose minute or hour begins with a star follows real time.
//
// AddJob returns a *[redlock.ConfigError] for "@every", which gives the hosts no ticks in common. The schedule of a
// custom parser is used as it is, and must give all hosts the same times.
//
// Hosts that use Job with only a spread neither read nor write run records. While any of them remain, pass their
// spread to AddJob as [redlock.WithMinHold], and pass [redlock.WithQuorumWait] with 0, since a late run would repeat theirs.
func AddJob(schedule *cron.Cron, spec string, l *redlock.Locker, name string, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) (cron.EntryID, error) {
	ticks, err := ticksOf(schedule, spec)
	if err != nil {
		return 0, err
	}

	opts = jobs.Scheduled(opts)
	var entry atomic.Int64 // a schedule that is running may start the job before its id is known
	id := schedule.Schedule(ticks, cron.FuncJob(func() {
		due := schedule.Entry(cron.EntryID(entry.Load())).Prev // cron gives a job no argument, so its due time is read here
		run(l, name, logger, work, jobs.WithTick(opts, ticks, due))
	}))
	entry.Store(int64(id))
	return id, nil
}

// ticksOf parses spec. A Cron does not expose its parser, so an empty job is added and removed.
func ticksOf(schedule *cron.Cron, spec string) (cron.Schedule, error) {
	id, err := schedule.AddFunc(spec, func() {})
	if err != nil {
		return nil, err
	}
	defer schedule.Remove(id)

	switch parsed := schedule.Entry(id).Schedule.(type) {
	case cron.ConstantDelaySchedule:
		return nil, &redlock.ConfigError{What: "schedule", Value: spec, Rule: "counts from the start of the program, so the hosts have no ticks in common; " +
			`give times of day such as "*/15 * * * *", or use cronlock.Lead, or cronlock.Job with redlock.WithOncePer`}
	case *cron.SpecSchedule:
		zone := parsed.Location
		if zone == time.Local { // the spec names no zone
			zone = schedule.Location()
		}

		// In a zone, cron's schedule may tick twice for a repeated time of day. So it computes in UTC, and InZone applies the zone.
		utc := *parsed
		utc.Location = time.UTC
		return marker.InZone(&utc, spec, zone), nil
	default:
		return inLocation{parsed, schedule.Location()}, nil
	}
}

// inLocation gives a custom schedule its times in the Cron's location, as the Cron itself does.
type inLocation struct {
	schedule cron.Schedule
	zone     *time.Location
}

func (s inLocation) Next(t time.Time) time.Time { return s.schedule.Next(t.In(s.zone)) }
