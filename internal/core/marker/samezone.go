package marker

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file refuses a host whose time zone is not that of a job's earlier runs. Such hosts give one start different
// ticks, so each would run it. Zones are compared by their offset at a recorded tick: hosts have different names for one
// zone, and a new rule for daylight saving does not change the past.

// oddZone has an offset that no place has, so that a schedule which counts in it has other ticks than anywhere else.
var oddZone = time.FixedZone("", 7*3600+13*60+17)

// zoneOf returns the time zone in which s counts, or nil if s does not show one. tick is one of its ticks.
func zoneOf(s Schedule, tick time.Time) *time.Location {
	if s == nil {
		return nil
	}

	// A schedule of robfig/cron answers in the zone of the question, even if it counts in a zone of its own.
	next := s.Next(tick)
	odd := s.Next(tick.In(oddZone))
	onlyEchoes := odd.Location() == oddZone && odd.Equal(next)
	if next.IsZero() || onlyEchoes {
		return nil
	}
	return next.Location()
}

// noteZone gives the caller's run the offset of its tick, and the zone of its schedule.
func (j *Job) noteZone(r *Run) {
	if r.Tick == 0 {
		return
	}

	tick := j.want.Tick
	if j.zone != nil {
		tick = tick.In(j.zone)
		r.Zone = zoneName(tick)
	}
	_, seconds := tick.Zone()
	r.Offset = &seconds
}

// zoneName returns the name of t's zone, with its offset at t.
func zoneName(t time.Time) string {
	name := t.Location().String()
	if name == "Local" || name == "" {
		name = t.Format("MST")
	}
	return fmt.Sprintf("%.64s (%s)", name, t.Format("-07:00"))
}

// checkZone returns an error if the records show that the caller counts in another time zone than other hosts.
func (j *Job) checkZone() error {
	switch {
	case j.want.Tick.IsZero():
		return nil
	case j.zone != nil:
		return j.checkScheduleZone()
	}
	return j.checkTickZone()
}

// checkScheduleZone compares the zone of the caller's schedule with that of the last run that has one.
func (j *Job) checkScheduleZone() error {
	for _, r := range slices.Backward(j.runs) {
		if r == j.run || !r.bindsZone() { //mutant:OwnZone !r.bindsZone()
			continue
		}

		ours := time.UnixMilli(r.Tick).In(j.zone)
		shift := r.offset() - offset(ours)
		if shift == 0 || repeatsAfter(j.want.Schedule, j.want.Tick, shift) { //mutant:AnyZone true
			return nil
		}
		return diag.Wrong("time zone", zoneName(ours), fmt.Sprintf("differs from %s, in which %q last ran on %s, so the job could run twice; "+
			"give all hosts one zone%s. To change the zone on purpose, do that and then %s between two runs",
			diag.AsText(r.Zone), j.name, diag.AsText(r.Host), diag.ForReader("", " with --time-zone"), diag.ForReader("call Locker.Reset", "run redlock reset NAME --yes")))
	}
	return nil
}

// repeatsAfter reports whether s has the same ticks on a clock that is ahead by shift, as "*/5 * * * *" has in any zone.
// A Schedule can only be asked, so this tries each hour of the eight days from tick, at varying minutes.
func repeatsAfter(s Schedule, tick time.Time, shift time.Duration) bool {
	const step, mayDiffer = 61 * time.Minute, 4 // a scheduler may leave out a tick when the clocks change
	differ := 0
	for at := tick; at.Sub(tick) < 8*day; at = at.Add(step) {
		if !s.Next(at.Add(shift)).Equal(s.Next(at).Add(shift)) {
			differ++
		}
	}
	return differ <= mayDiffer
}

// checkTickZone looks for a run that had the date and time of the caller's tick in another zone. The zone of a bare tick
// proves nothing by itself, since hosts anywhere agree on one such as time.Now().Truncate(time.Hour).
func (j *Job) checkTickZone() error {
	tick := j.want.Tick
	for _, r := range j.runs {
		if r.Offset == nil || !r.counts() {
			continue
		}

		theirs := time.UnixMilli(r.Tick).In(tick.Location())
		shift := r.offset() - offset(theirs)
		showsSameTime := shift != 0 && millis(tick.UnixMilli()-r.Tick) == r.offset()-offset(tick)
		if showsSameTime && !j.ticksEvery(shift) { //mutant:AnyTickZone false
			return diag.Wrong("time zone", zoneName(tick), fmt.Sprintf("differs from that of %s, which has run %q for %s already; "+
				"compute the tick in one zone on all hosts. To change the zone on purpose, do just that: the next tick runs",
				diag.AsText(r.Host), j.name, theirs.In(time.FixedZone("", *r.Offset)).Format(time.RFC3339)))
		}
	}
	return nil
}

// ticksEvery reports whether most of the job's ticks follow each other in steps that fit into shift. The same time of day
// in another zone is then one of its ordinary ticks. One such step is no proof: a job that has run twice has it too.
func (j *Job) ticksEvery(shift time.Duration) bool {
	var steps, fitting int
	for _, r := range j.runs {
		if r == j.run || r.Previous == 0 || r.Tick <= r.Previous {
			continue
		}

		steps++
		if shift.Milliseconds()%(r.Tick-r.Previous) == 0 {
			fitting++
		}
	}
	return 2*fitting > steps
}

// bindsZone reports whether later runs need the time zone of r.
func (r *Run) bindsZone() bool {
	return r.Zone != "" && r.Offset != nil && !r.ZoneReset && !r.isCancelled()
}

// offset returns how far the zone of r was ahead of UTC at its tick. r.Offset must be set.
func (r *Run) offset() time.Duration { return clock.Of(int64(*r.Offset), time.Second) }
