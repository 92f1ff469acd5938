package gocronlock

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// This file computes the ticks of gocron's schedules. gocron shows only a job's next runs, but a late host, a run by
// hand and the count of missed ticks need the past ones. Times of day that daylight saving skips are left out.

// planOf returns a job's ticks, or its interval.
func (t *timetable) planOf(job gocron.Job) plan {
	switch s := job.Schedule().(type) {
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
			return plan{ticks: times(s.StartAt)}
		}
	case gocron.DurationJobSchedule:
		return plan{interval: s.Duration}
	case gocron.DurationRandomJobSchedule:
		return plan{interval: s.Min}
	}
	return plan{}
}

// crontab parses as gocron does.
func (t *timetable) crontab(crontab string) plan {
	if t.parser != nil {
		if interval := marker.IntervalOf(t.parser, t.parser.Next(time.Now().In(t.zone))); interval > 0 {
			return plan{interval: interval}
		}
		return plan{ticks: jobs.InZones(notRepeated{t.parser}, t.zone, t.zone)}
	}

	if !strings.HasPrefix(crontab, "TZ=") && !strings.HasPrefix(crontab, "CRON_TZ=") {
		crontab = fmt.Sprintf("CRON_TZ=%s %s", t.zone, crontab)
	}
	parsed, _ := cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(crontab)

	switch s := parsed.(type) {
	case *cron.SpecSchedule:
		return plan{ticks: jobs.InZones(notRepeated{s}, t.zone, jobs.CrontabZone(s.Location, t.zone))}
	case cron.ConstantDelaySchedule:
		return plan{interval: s.Delay}
	}
	return plan{}
}

// notRepeated leaves out a tick at which the clock shows the same as at the tick before it, as gocron does when the
// clocks go back.
type notRepeated struct{ cron.Schedule }

func (s notRepeated) Next(after time.Time) time.Time {
	next := s.Schedule.Next(after)
	_, offset := next.Zone()
	_, earlierOffset := next.Add(-2 * time.Hour).Zone()
	if earlierOffset <= offset {
		return next
	}

	// The tick before is searched for, since after need not be a tick.
	first := next.Add(clock.Of(int64(offset-earlierOffset), time.Second))
	showsTheSame := first.Format(time.DateTime) == next.Format(time.DateTime)
	if showsTheSame && s.Schedule.Next(first.Add(-time.Nanosecond)).Equal(first) && s.Schedule.Next(first).Equal(next) {
		return s.Schedule.Next(next)
	}
	return next
}

// calendar gives no ticks for a longer interval than 1, which gocron counts from the first run on each host.
func (t *timetable) calendar(interval uint, at []time.Time, on func(day time.Time) bool) plan {
	if interval != 1 {
		return plan{}
	}
	return plan{ticks: calendar{t.zone, at, on}}
}

// calendar has ticks at times of day, on some days. Like gocron it leaves a repeated time to [time.Date], which picks
// one of its instants.
type calendar struct {
	zone *time.Location
	at   []time.Time // in ascending order; only the clock times count
	on   func(day time.Time) bool
}

// searchedDays exceeds the number of days between three 31sts of a month, of which daylight saving may skip one.
const searchedDays = 128

func (c calendar) Next(after time.Time) time.Time {
	year, month, today := after.In(c.zone).Date()
	for day := today; day < today+searchedDays; day++ { // time.Date carries a day past the month's end into the next
		if !c.on(time.Date(year, month, day, 0, 0, 0, 0, time.UTC)) {
			continue
		}
		for _, at := range c.at {
			tick := time.Date(year, month, day, at.Hour(), at.Minute(), at.Second(), 0, c.zone)
			exists := tick.Hour() == at.Hour() && tick.Minute() == at.Minute()
			if exists && tick.After(after) {
				return tick
			}
		}
	}
	return time.Time{}
}

// times are ticks in ascending order. They are the same in every zone, so Next shows none of its own.
type times []time.Time

func (ts times) Next(after time.Time) time.Time {
	if i := slices.IndexFunc(ts, after.Before); i >= 0 {
		return ts[i].In(after.Location())
	}
	return time.Time{}
}
