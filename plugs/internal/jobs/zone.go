package jobs

import (
	"time"

	"github.com/redlock-go/redlock"
)

// InZones returns a Schedule that asks s with times in the scheduler's zone, as the scheduler does, and answers in the
// zone that the hosts must agree on.
func InZones(s redlock.Schedule, scheduler, agreed *time.Location) redlock.Schedule {
	return zoned{s, scheduler, agreed}
}

type zoned struct {
	schedule          redlock.Schedule
	scheduler, agreed *time.Location
}

func (z zoned) Next(t time.Time) time.Time { return z.schedule.Next(t.In(z.scheduler)).In(z.agreed) }

// Crontab has the fields of robfig/cron's SpecSchedule, which this module does not import. Each number has a bit for
// each value that matches.
type Crontab struct {
	Second, Minute, Hour, Dom, Month, Dow uint64
	Location                              *time.Location
}

// Zone returns the zone that the hosts must agree on. That is UTC for a crontab such as "*/15 * * * *", whose ticks
// are the same there.
func (c Crontab) Zone(scheduler *time.Location) *time.Location {
	zone := c.Location
	if zone == time.Local { // the crontab names no zone
		zone = scheduler
	}

	everyDay := hasAll(c.Dom, 1, 31) && hasAll(c.Month, 1, 12) && hasAll(c.Dow, 0, 6)
	if !everyDay || !hasAll(c.Hour, 0, 23) {
		return zone
	}

	// Some zones differ from UTC by a part of an hour, and one does so only in its winter.
	for _, month := range []time.Month{time.January, time.July} {
		_, seconds := time.Date(time.Now().Year(), month, 1, 0, 0, 0, 0, zone).Zone()
		if !c.repeatsAfter(seconds / 60) {
			return zone
		}
	}
	return time.UTC
}

// repeatsAfter reports whether the same minutes of the hour match on a clock that is shifted by some minutes.
func (c Crontab) repeatsAfter(minutes int) bool {
	shift := minutes%60 + 60
	for minute := range 60 {
		if has(c.Minute, minute) != has(c.Minute, (minute+shift)%60) {
			return false
		}
	}
	return true
}

func has(field uint64, value int) bool { return field>>value&1 == 1 }

func hasAll(field uint64, first, last int) bool {
	all := uint64(1)<<(last+1) - 1<<first
	return field&all == all
}
