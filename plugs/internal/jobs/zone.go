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

// CrontabZone returns the zone in which a crontab of robfig/cron counts. named is its Location.
func CrontabZone(named, scheduler *time.Location) *time.Location {
	if named == time.Local { // the crontab names no zone
		return scheduler
	}
	return named
}
