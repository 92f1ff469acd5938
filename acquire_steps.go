package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file prepares and runs the admission steps that may refuse a caller: the crash pause, and the run record of a
// job. acquire_admission.go decides what follows from them.

// prepareSteps sets up the admission steps that the options ask for, and returns the limits that a job's schedule sets.
// If the call is for a job that has already run, it returns an error at once.
func (r *request) prepareSteps(ctx context.Context) (tickLimits, error) {
	// A ticket brings its own crash marker, and a semaphore has one for each permit (tryPermit).
	if r.opts.crashPause > 0 && r.kind != kindRedeem && r.kind != kindSemaphore {
		r.crash = marker.NewCrash(r.l.nodes, r.name, r.opts.bucket)
	}
	if err := r.checkRecordsKept(ctx); err != nil {
		return tickLimits{}, err
	}

	if !r.opts.isJob() {
		return tickLimits{}, nil
	}
	return r.prepareJob(ctx)
}

// prepareJob is the part of prepareSteps that finds a job's tick and reads its run records.
func (r *request) prepareJob(ctx context.Context) (limit tickLimits, err error) {
	if ctx.Err() != nil {
		return limit, r.contextError(ctx) // before anything is sent
	}

	opts := &r.opts
	want := marker.Want{Period: opts.period, Tick: opts.tick, Schedule: opts.schedule, Rerun: opts.rerun, Label: opts.label}
	if opts.due != nil && !opts.due.IsZero() {
		want.Queued = max(0, clock.Bound(time.Since(*opts.due)))
	}
	if want.Tick.IsZero() && opts.schedule != nil {
		now := r.l.settings.clock.Now()
		want.Tick = marker.TickAt(opts.schedule, now)
		if want.Tick.IsZero() {
			return limit, &ConfigError{"schedule", "", "has no tick now, and had none in the last 366 days; check the schedule and this host's clock"}
		}

		// The wait ends at the next tick, so that a missed tick is not run late.
		if next := opts.schedule.Next(want.Tick); next.After(now) {
			limit.wait = next.Sub(now)
		}
		want.Period = r.choosePeriod(want.Tick)
	}
	limit.lastTryAt = r.lastTryFor(want.Tick)

	// Read the records before the lock is asked for, so that a job that has run need not wait for its holder.
	r.job = marker.NewJob(r.l.nodes, r.name, opts.bucket, want)
	return limit, r.checkRecords(ctx)
}

// checkRecords reads the job's run records, and returns an error if they refuse the caller.
func (r *request) checkRecords(ctx context.Context) error {
	refusal, err := r.job.Check(ctx)
	if refusal != nil {
		return r.doneError(refusal)
	}
	return err
}

// lastTryFor returns when the wait for a quorum has to end so as not to hold up the run of the next tick, or the zero time.
func (r *request) lastTryFor(tick time.Time) time.Time {
	if r.opts.schedule == nil || r.outageBudget() == 0 {
		return time.Time{}
	}
	next := r.opts.schedule.Next(tick)
	if !next.After(tick) {
		return time.Time{}
	}

	// The schedule follows the Locker's Clock, but waits follow the system's. The last try gets a node timeout to
	// finish.
	left := clock.Bound(next.Sub(r.l.settings.clock.Now()))
	return time.Now().Add(left - r.l.settings.nodeTimeout)
}

// choosePeriod returns the period of a job with a schedule, or 0. It gives one to a job whose schedule is an interval,
// such as "@every 1h" of robfig/cron. Every caller gets a tick of its own from such a schedule, so the ticks alone would
// refuse nobody. The period lets a caller be as early as a schedule does.
func (r *request) choosePeriod(tick time.Time) time.Duration {
	interval := marker.IntervalOf(r.opts.schedule, tick)
	if interval == 0 || r.opts.period != 0 {
		return r.opts.period
	}

	period := clock.CeilMillis(interval - min(marker.Tolerance, interval/2))
	r.l.log.Warn(r.name+" interval", "redlock: a job's schedule is an interval, which gives the hosts no ticks in common, so a period limits its runs; "+
		"give WithSchedule fixed times, or use WithOncePer instead", "name", r.name, "interval", interval, "period", period)
	return period
}

// runSteps runs the steps that may refuse, and returns an error if the caller must not keep the lock. hasCrashMarker
// reports that the lease was handed over together with its crash marker.
func (r *request) runSteps(ctx context.Context, token string, hasCrashMarker bool) error {
	// prepareSteps has checked this too, but the nodes may have been down then.
	if err := r.checkRecordsKept(ctx); err != nil {
		return err
	}

	// The crash pause comes first, so that a caller that it refuses records no run.
	if r.crash != nil && !hasCrashMarker {
		left, err := r.crash.Enter(ctx, token, r.opts.crashPause)
		if err != nil {
			return err
		}
		if left > 0 {
			paused := r.l.heldError(r.name, left)
			paused.paused = true
			return paused
		}
	}

	if r.job == nil {
		return nil
	}
	refusal, err := r.job.Begin(ctx, token, r.l.token())
	if refusal != nil {
		return r.doneError(refusal)
	}
	return err
}
