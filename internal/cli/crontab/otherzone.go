package crontab

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file judges from the times at which a job was started whether its scheduler counts in another time zone than its
// schedule does. Two starts may then be assigned to one tick, and the second is wrongly skipped. The times are all the
// evidence that there is: no scheduler tells a job which zone it uses.

// Run is a recorded run of a job.
type Run struct {
	Start  time.Time
	Missed bool // ticks before this run had no run
}

const (
	// onTime is how late a start may be, and still count as on schedule.
	onTime = 5 * time.Minute
	// recent is how much older than the last run a run may be, and still say how the scheduler works today.
	recent = 24 * time.Hour
)

// OtherZone looks for a time zone in which start, whose tick has had its run, would have had a tick of its own. It
// returns nil if there is none, or if the runs show that used is the right zone; start is then only late or additional.
// text is the schedule, without a zone, and runs has the newest run first.
//
// The result is one of likely, or else a fixed offset from UTC.
func OtherZone(text string, used *time.Location, likely []*time.Location, start time.Time, runs []Run) *time.Location {
	utc, err := Parse(text, time.UTC)
	if err != nil || len(runs) == 0 {
		return nil
	}

	ours := marker.InZone(utc, text, used)
	last := runs[0].Start
	runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return last.Sub(r.Start) > recent })

	// The likely zones come first, so that a named zone is preferred to an offset with the same ticks.
	for i, zone := range slices.Concat(likely, allOffsets()) {
		other := marker.InZone(utc, text, zone)
		// A zone in which this start would be skipped too explains nothing.
		if !haveDifferentTicks(other, last, start) {
			continue
		}

		e := weigh(ours, other, runs)
		onScheduleInLikelyZone := i < len(likely) && distance(other, start) <= onTime
		if onScheduleInLikelyZone && !e.onTimeOnlyInOurs {
			return zone
		}

		// Some offset fits any start, so the runs must speak for it, and none against it.
		if e.forOther && !e.forOurs {
			return zone
		}
	}
	return nil
}

// evidence is what the recent runs say about two schedules that differ in their zone.
type evidence struct {
	forOurs          bool // a run began closer to one of our ticks
	onTimeOnlyInOurs bool // such a run was on schedule, and so was hardly started by hand
	forOther         bool // a run began closer to a tick of the other schedule, or one of our ticks had no run
}

// weigh compares how well the runs fit the schedule in the zone in use (ours) and in another zone.
func weigh(ours, other marker.Schedule, runs []Run) (e evidence) {
	for _, r := range runs {
		toOurs := distance(ours, r.Start)
		toOther := distance(other, r.Start)
		e.forOurs = e.forOurs || toOurs < toOther
		e.forOther = e.forOther || toOther < toOurs || r.Missed
		if toOurs < toOther && toOurs <= onTime {
			e.onTimeOnlyInOurs = true
			break // nothing outweighs that
		}
	}
	return e
}

// haveDifferentTicks reports whether the later start belongs to a later tick of s than the earlier one.
func haveDifferentTicks(s marker.Schedule, earlier, later time.Time) bool {
	if s.Next(earlier).After(later.Add(marker.Tolerance)) { // the usual case, and much cheaper than TickAt
		return false
	}
	return marker.TickAt(s, later).After(marker.TickAt(s, earlier))
}

// distance returns how far start is from its tick of s.
func distance(s marker.Schedule, start time.Time) time.Duration {
	return start.Sub(marker.TickAt(s, start)).Abs()
}

// allOffsets returns a zone for each offset from UTC that a place may have.
func allOffsets() (zones []*time.Location) {
	for offset := -12 * time.Hour; offset <= 14*time.Hour; offset += 15 * time.Minute {
		zones = append(zones, time.FixedZone("", int(offset.Seconds())))
	}
	return zones
}
