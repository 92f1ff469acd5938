package marker

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file decides from the records whether a caller may run a job, for Job.Check and Job.Begin. It also finds two
// mishaps that would otherwise look like an ordinary refusal: a run off schedule, whose period swallows the next
// scheduled run, and a holder that is overdue.

// Refusal describes the run because of which a caller must not run the job.
type Refusal struct {
	Run         Run
	ByTick      bool          // Run has the caller's tick or a later one; if false, Run's period refuses the caller
	Left        time.Duration // the remainder of the period; 0 with ByTick, or if it ended while the caller waited
	IsEarly     bool          // the caller is the start after Run's, and may run when Left is over
	OffSchedule bool          // Run seems to belong to an earlier scheduled time than the caller

	midPeriod bool // the caller came too late for Run's scheduled time, and too early for the next
}

// refusal returns why the caller must not run the job, or nil. own is the token of the caller's lease, or "".
func (j *Job) refusal(own string) *Refusal {
	// A later tick refuses the caller too. Otherwise a host that was paused, or whose clock is behind, would run an old
	// tick again.
	if tick := j.want.tick(); tick != 0 {
		r := j.lastTick(j.run)
		laterRan := r != nil && r.Tick > tick //mutant:EarlierTick false
		sameRan := r != nil && r.Tick == tick && r.counts()
		if laterRan || sameRan {
			return &Refusal{Run: j.resolve(r, own), ByTick: true}
		}
	}

	if j.want.Period == 0 {
		return nil
	}
	for _, p := range j.periods() {
		// The caller's period may be shorter than the one that the run has recorded, and then applies instead.
		age := j.ageOf(p)
		if left := min(p.left, j.want.Period-age); p.run != j.run && left > 0 {
			age -= j.since(j.calledAt) // the age when the call began
			off := j.isOffSchedule(p.run, age)

			// Within the first tenth of the period, the caller counts as one of the hosts that started with the run.
			midPeriod := !off && age >= j.want.Period/10
			return &Refusal{Run: j.resolve(p.run, own), Left: left, IsEarly: j.isNextStart(p.run, age), OffSchedule: off && !p.run.Polled, midPeriod: midPeriod}
		}
	}

	for _, r := range j.runs {
		if j.hasWaitedPastPeriod(r) {
			return &Refusal{Run: *r}
		}
	}
	return nil
}

// hasWaitedPastPeriod reports whether the caller arrived in r's period, and has waited since: for the outcome of a run
// with Rerun, or for a quorum. The marker has expired by now, but the run still refuses that caller, which would
// otherwise run the job a second time.
func (j *Job) hasWaitedPastPeriod(r *Run) bool {
	if r == j.run || !r.counts() || r.Reset || slices.Contains(j.endedBefore, r.ID) {
		return false
	}

	cameInPeriod := func(arrival int64) bool { return r.Period > 0 && !j.isNextStart(r, millis(arrival-r.At)) }
	if j.metOutage && j.isKnown() { //mutant:OutwaitedPeriod false
		// The first read may have failed in the outage, so the arrival is computed back from the nodes' present time.
		return cameInPeriod(j.now() - j.since(j.calledAt).Milliseconds())
	}
	return r.Rerun && j.calledAtNodes > 0 && cameInPeriod(j.calledAtNodes)
}

// ageOf returns how long ago the run of p began. Data of 0.2 does not record the length of a period, so
// the caller's period is assumed. If more than that is left, the only evidence is the clock of the run's host.
func (j *Job) ageOf(p period) time.Duration {
	switch {
	case p.run.Period > 0:
		return millis(p.run.Period) - p.left
	case p.left > j.want.Period && p.run.At > 0:
		return max(0, millis(j.now()-p.run.At))
	}
	return max(0, j.want.Period-p.left)
}

// isOffSchedule reports whether r, which has the given age, seems to belong to an earlier scheduled time than the caller.
// It assumes that the hosts start close together. So r is earlier if half its period has passed, or a whole one since it
// was due. It is also if the caller comes one or two periods after the run before r, and r came clearly sooner. The
// result only affects what is reported.
func (j *Job) isOffSchedule(r *Run, age time.Duration) bool {
	period := j.want.Period
	isDueAgain := age+millis(r.Late) > period-Earliness(period)
	if age > period/2 || isDueAgain {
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

	sinceRunBefore := millis(r.At-before.At) + age
	return min((sinceRunBefore-period).Abs(), (sinceRunBefore-2*period).Abs()) < period/20
}

// MaxTickAhead is how far a tick may be ahead of the nodes' clocks. Without a limit, a host whose clock is fast would
// record a future tick, which would refuse all hosts until that time.
const MaxTickAhead = 5 * time.Minute

// checkTick returns an error if the caller's tick is too far from the nodes' clocks. The record of a tick older than
// MaxPeriod may have expired. Any tick passes until a majority has shown its clocks (isKnown).
func (j *Job) checkTick() error {
	tick := j.want.Tick
	if tick.IsZero() || !j.isKnown() {
		return nil
	}

	text := tick.UTC().Format(time.RFC3339)
	if ahead := j.ahead(tick.UnixMilli()); ahead > MaxTickAhead { //mutant:TickAhead false
		return diag.Wrong("tick", text, fmt.Sprintf("is %v ahead of the nodes' clocks, and may be %v at most; set this host's clock, or the nodes'", ahead.Round(time.Second), MaxTickAhead))
	}
	if time.UnixMilli(j.now()).Sub(tick) > MaxPeriod {
		return diag.Wrong("tick", text, "is more than 366 days old by the nodes' clocks, so its run record may have expired; check the schedule and the clocks")
	}
	return nil
}

// ahead returns how far a time in Unix milliseconds is ahead of the nodes' clocks.
func (v *view) ahead(ms int64) time.Duration {
	// The nodes' time is the median of their clocks. Of an even number, v.now uses the earlier of the two middle ones.
	// The later one applies here, so that one slow clock refuses no tick.
	return time.UnixMilli(ms).Sub(time.UnixMilli(v.now() + v.late - v.early))
}

// Overdue describes a holder that is blocking the next run of a job.
type Overdue struct {
	Since time.Time // when the holder acquired the lock; zero if unknown
	Label string
}

// overdue returns the lock's holder if it has held the lock since before the caller's period or tick, or if it cannot
// be dated and no run refuses the caller. Otherwise it returns nil.
func (j *Job) overdue() *Overdue {
	var holder string
	for i := range j.answers {
		if r := recordOf(&j.answers[i]); r != nil && j.countNodes(func(s *Recorded) bool { return s.Holder == r.Holder }) >= j.set.Majority {
			holder = r.Holder
		}
	}

	// A holder without a recorded run is dated by its token.
	run := &Run{ID: holder, At: token.Since(holder).UnixMilli()}
	for _, r := range j.runs {
		if r.Holder == holder && r.Outcome == "" {
			run = r
		}
	}

	var late bool
	switch tick := j.want.tick(); {
	case run.At <= 0:
		// A token without a timestamp belongs to readers, or to another library.
		late = holder != "" && j.refusal("") == nil
	case tick != 0 && run.Tick != 0:
		late = run.Tick < tick
	case tick != 0:
		// A host may start this much before its tick.
		late = run.At < tick-Tolerance.Milliseconds()
	default:
		late = millis(j.now()-run.At) >= j.want.Period
	}

	if !late {
		return nil
	}
	return &Overdue{token.Since(run.ID), run.Label}
}
