package marker

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file decides whether a caller may run a job, from what it has read.

// Refusal is the run that turns a caller away.
type Refusal struct {
	Run         Run
	ByTick      bool          // the run has the caller's tick or a later one; else its period is in force
	Left        time.Duration // of the period
	OffSchedule bool          // the run of the period seems to belong to an earlier tick than the caller

	midPeriod bool // the caller came too late to be of the run's tick, and too early to be of the next
}

// refusal returns why the caller must not run the job, or nil. own is the token of its lease, if it has one.
func (j *Job) refusal(own string) *Refusal {
	if tick := j.want.tick(); tick != 0 {
		if r := j.lastTick(j.run); r != nil && (r.Tick > tick || r.Tick == tick && r.counts()) {
			return &Refusal{Run: j.resolve(r, own), ByTick: true}
		}
	}
	if j.want.Period == 0 {
		return nil
	}
	for _, p := range j.periods() {
		age := j.ageOf(p)
		if left := min(p.left, j.want.Period-age); p.run != j.run && left > 0 { // the caller's period may be the shorter
			age -= j.since(j.calledAt) // when the call began
			off := j.isOffSchedule(p.run, age)
			return &Refusal{Run: j.resolve(p.run, own), Left: left, OffSchedule: off && !p.run.Polled, midPeriod: !off && age >= j.want.Period/10}
		}
	}
	// A run with Rerun that outlasts its period leaves no marker. It still stands for the callers that came in that
	// period and waited for its outcome.
	for _, r := range j.runs {
		if r.Rerun && r.counts() && !r.Reset && !slices.Contains(j.endedBefore, r.ID) && j.calledAtNodes > 0 && j.calledAtNodes < r.At+min(r.Period, j.want.Period.Milliseconds()) {
			return &Refusal{Run: *r}
		}
	}
	return nil
}

// ageOf returns how long ago the run of a period began. The marker of an older client does not say how long its period
// is. It is taken for the caller's own unless it is longer; then only its host's clock is left to go by.
func (j *Job) ageOf(p period) time.Duration {
	switch {
	case p.run.Period > 0:
		return millis(p.run.Period) - p.left
	case p.left > j.want.Period && p.run.At > 0:
		return max(0, millis(j.now()-p.run.At))
	}
	return max(0, j.want.Period-p.left)
}

// isOffSchedule reports whether a run of that age seems to belong to an earlier tick than the caller. A period is half
// the interval, and the hosts of one tick come soon after each other. So the run is of an earlier tick if it has used up
// half its period, or if the caller comes one interval after the run before it, and the run came clearly sooner.
func (j *Job) isOffSchedule(r *Run, age time.Duration) bool {
	period := j.want.Period
	if age > period/2 {
		return true
	}
	var before *Run
	for _, other := range j.runs {
		if other.Order < r.Order && other.counts() {
			before = other
		}
	}
	if before == nil || age < period/10 {
		return false
	}
	return (millis(r.At-before.At) + age - 2*period).Abs() < period/20
}

// MaxTickAhead is how far a tick may be ahead of the nodes' clocks. A host whose clock is wrong by more would record a
// tick that turns all hosts away until then.
const MaxTickAhead = 5 * time.Minute

// checkTick refuses a tick that is too far from the nodes' clocks. Of a tick that is older than the longest period the
// record may have expired.
func (j *Job) checkTick() error {
	tick := j.want.Tick
	if tick.IsZero() || !j.isKnown() {
		return nil
	}
	text := tick.UTC().Format(time.RFC3339)
	if ahead := j.ahead(tick.UnixMilli()); ahead > MaxTickAhead {
		return diag.Wrong("tick", text, fmt.Sprintf("is %v ahead of the nodes' clocks, and may be %v at most; set this host's clock, or the nodes'", ahead.Round(time.Second), MaxTickAhead))
	}
	if time.UnixMilli(j.now()).Sub(tick) > MaxPeriod {
		return diag.Wrong("tick", text, "is more than 366 days old by the nodes' clocks, so its run record may have expired; check the schedule and the clocks")
	}
	return nil
}

// ahead returns how far a time in ms is ahead of the nodes' clocks.
func (v *view) ahead(ms int64) time.Duration {
	return time.UnixMilli(ms).Sub(time.UnixMilli(v.now() + v.late - v.early))
}

// Overdue is a holder that keeps a job from its next run.
type Overdue struct {
	Since time.Time // zero if that is not known
	Label string
}

// overdue returns the lock's holder if it has held the lock since before the caller's period or tick, or is no run of
// this library at all. Else it returns nil.
func (j *Job) overdue() *Overdue {
	var holder string
	for i := range j.answers {
		if r := recordOf(&j.answers[i]); r != nil && j.countNodes(func(s *backend.Recorded) bool { return s.Holder == r.Holder }) >= j.set.Majority {
			holder = r.Holder
		}
	}
	run := &Run{ID: holder, At: token.Since(holder).UnixMilli()}
	for _, r := range j.runs {
		if r.Holder == holder && r.Outcome == "" {
			run = r
		}
	}
	var late bool
	switch tick := j.want.tick(); {
	case run.At <= 0: // a token without a date is that of readers, or of another library
		late = holder != "" && j.refusal("") == nil
	case tick != 0 && run.Tick != 0:
		late = run.Tick < tick
	case tick != 0:
		late = run.At < tick-Tolerance.Milliseconds()
	default:
		late = millis(j.now()-run.At) >= j.want.Period
	}
	if !late {
		return nil
	}
	return &Overdue{token.Since(run.ID), run.Label}
}
