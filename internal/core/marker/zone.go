package marker

import (
	"strings"
	"time"
)

// This file computes the ticks of a cron schedule in a time zone with daylight saving. Cron parsers disagree about the
// hours that are skipped or repeated, and some return a repeated time twice. So the parser evaluates the schedule in UTC,
// where every time occurs once, and InZone maps the result to the zone.

// InZone returns a Schedule that interprets the ticks of utc as wall-clock times in zone. utc is the cron expression
// spec, evaluated in UTC.
//
// As in Vixie cron, a schedule with a fixed minute and hour ticks once for a time that daylight saving repeats (on the
// first pass), and once at the moment of the jump for the times that it skips. A schedule whose minute or hour begins
// with a star follows real time: it ticks in both passes of a repeated hour, and not in a skipped hour.
func InZone(utc Schedule, spec string, zone *time.Location) Schedule {
	// The fields are counted from the end, since a zone and the seconds may precede the minute.
	fields := strings.Fields(spec)
	n := len(fields)
	starredMinute := n >= 5 && fields[n-5][0] == '*'
	starredHour := n >= 5 && fields[n-4][0] == '*'
	hourly := n > 0 && strings.EqualFold(fields[n-1], "@hourly")
	return zoned{utc: utc, zone: zone, realTime: starredMinute || starredHour || hourly}
}

// zoned is the Schedule that InZone returns.
type zoned struct {
	utc      Schedule
	zone     *time.Location
	realTime bool // the schedule ticks in both passes of a repeated hour, and not in a skipped one
}

const day = 24 * time.Hour

// Next walks through the spans in which the zone's offset is constant, until it finds a tick later than after.
func (z zoned) Next(after time.Time) time.Time {
	for at := after.In(z.zone); ; {
		start, end := bounds(at)
		from := z.searchFrom(after, start, offset(at))
		wall := z.utc.Next(from)

		if wall.After(from) {
			tick := wall.Add(-offset(at))
			if tick.Before(start) {
				// Daylight saving has skipped this time, so the tick is at the moment of the jump.
				tick = start
			}
			if end.IsZero() || tick.Before(end) {
				return tick.In(z.zone)
			}
		} else if end.IsZero() || end.Sub(after) > day {
			// The schedule has ended, and no repeated hour is near enough to bring a tick back.
			return time.Time{}
		}

		// The search is for times after its argument, and a tick may fall on the first instant of the next span.
		after = end.Add(-time.Nanosecond)
		at = end
	}
}

// searchFrom returns the wall-clock time after which to search for the next tick, in the span that begins at start.
func (z zoned) searchFrom(after, start time.Time, off time.Duration) time.Time {
	wall := after.UTC().Add(off)
	if start.IsZero() {
		return wall
	}

	// A schedule with fixed times goes on from what the clock showed just before the jump. So it does not tick again in
	// a repeated hour, and it finds the ticks of a skipped one.
	last := start.Add(-time.Nanosecond)
	reached := last.UTC().Add(offset(last))
	repeated := wall.Before(reached)
	skipped := after.Before(start) && wall.After(reached)
	if (repeated || skipped) && !z.realTime {
		return reached
	}
	return wall
}

// offset returns how far the zone of t is ahead of UTC at that time.
func offset(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// bounds is t.ZoneBounds, with an end that is always after t. For future dates that a zone defines by a rule,
// ZoneBounds ends a leap year one day early.
func bounds(t time.Time) (start, end time.Time) {
	start, end = t.ZoneBounds()
	if !end.IsZero() && !end.After(t) {
		end = t.Add(day)
	}
	return start, end
}
