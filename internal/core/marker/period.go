package marker

import "time"

// This file lets a period be as long as the interval of the job's scheduler. Starts are never equally punctual, so the
// next one often comes just before the period ends. Such a caller is early: it may wait for the rest, and then run.

// Earliness bounds how much of a period may be left when the scheduler's next start comes after a punctual run.
func Earliness(period time.Duration) time.Duration { return min(period/10, Tolerance) }

// periodOf returns for how long r refuses the caller, whose own period applies if it is shorter.
func (j *Job) periodOf(r *Run) time.Duration {
	if r.Period == 0 {
		return j.want.Period // data of 0.2
	}
	return min(millis(r.Period), j.want.Period)
}

// isNextStart reports whether a caller that came when r had the given age is the start after r's own. A run that had to
// wait began late, and the next start seems early by as much. But one that is nearer to r than to the end of r's period
// never counts, or a job that cannot keep up would collect waiters.
func (j *Job) isNextStart(r *Run, age time.Duration) bool {
	period := j.periodOf(r)
	return age > max(period/2, period-Earliness(period)-millis(r.Late))
}

// NoteWait records that the caller waits for the end of the period that has refused it.
func (j *Job) NoteWait(refusal *Refusal) { j.awaited = &refusal.Run }

// maxWakeUp is the longest time that a caller is taken to need from the end of a period to its run.
const maxWakeUp = time.Second

// datePeriod dates the caller's run, which begins now, and notes how late it is.
func (j *Job) datePeriod(r *Run) {
	r.At = j.now()
	if r.Period == 0 {
		return
	}
	due := r.At - (j.since(j.calledAt) + j.want.Queued).Milliseconds()

	if last := j.awaited; last != nil {
		// The new period follows the old one without a gap. Otherwise each run would be later than the last by its
		// wake-up, until a start no longer counted as early.
		period := j.periodOf(last)
		end := last.At + period.Milliseconds()
		wakeUp := millis(r.At - end)
		if wakeUp.Abs() <= min(maxWakeUp, Earliness(period)) { //mutant:GrowingDelay false
			r.At = end
			j.began = j.began.Add(-wakeUp)
		}

		// To come early is not to be due early, or callers that poll would wait longer for each run.
		due = max(due, end-last.Late)
	}
	r.Late = max(0, r.At-due)
}
