package redlock

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file admits a caller that has won the lock: it runs the admission steps, and then checks the validity.
// If a step or the check fails, the lock is released. There are three optional steps: the crash pause, the run record
// of a job, and the lengthening of a long lease.

// admitOrRelease returns a lease that was just won, if the admission steps allow that. Otherwise it releases the lease.
func (r *request) admitOrRelease(ctx context.Context, lease *Lease) (*Lease, failure) {
	if !r.hasSteps() {
		return lease, failure{}
	}

	// A job's period may have ended during an outage that the call has spent in its line. That period must still
	// refuse the call, or the job would run twice.
	if r.limits.hasHolderWait && r.limits.holder.metOutage { //mutant:OutwaitedInLine false
		r.noteOutage() // not earlier, since the job's watcher uses r.job until the wait ends
	}

	unfinished, err := r.admit(ctx, lease)
	if err == nil {
		if r.job != nil {
			r.reportGaps()
		}
		return lease, failure{}
	}

	lease.releaseUnused(ctx)

	// Only a QuorumError is worth another try: it reports a missing quorum, an expired lease or a crash pause.
	if _, isTransient := asQuorum(err); !isTransient || isFinal(err) {
		return nil, failure{err: err}
	}

	// If the lease expired after a run was recorded, that record may have refused the other hosts. That is worth
	// a second try even for a caller that does not wait.
	r.unadmitted++
	return nil, failure{err: err, backoff: r.opts.pauseAfter(r.unadmitted), mustRetry: unfinished && r.unadmitted == 1}
}

// hasSteps reports whether the call has any admission steps.
func (r *request) hasSteps() bool {
	lengthens := r.l.settings.isLong(r.opts.ttl) && !r.takesOverKeys()
	return r.job != nil || r.crash != nil || lengthens
}

// takesOverKeys reports whether the call makes its lease from existing keys. Such a call lengthens them within its
// attempt, because a failure must not release the lock.
func (r *request) takesOverKeys() bool { return r.kind == kindRedeem || r.kind == kindAdopt }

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
	refusal, err := r.job.Check(ctx)
	if refusal != nil {
		return limit, r.doneError(refusal)
	}
	return limit, err
}

// lastTryFor returns when the wait for a quorum has to end so as not to hold up the run of the next tick, or the zero time.
func (r *request) lastTryFor(tick time.Time) time.Time {
	if r.opts.schedule == nil || r.opts.acquireQuorumWait() == 0 {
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

// needsWatchers reports whether the call, while it waits, asks the holders to release (WithAsking), or has to notice
// that its job has run elsewhere.
func (r *request) needsWatchers() bool { return r.opts.asking || r.job != nil }

// waitWithWatchers runs waitForLock alongside the goroutines that ask the holders and watch the job's run record.
func (r *request) waitWithWatchers(ctx context.Context) (lease *Lease, err error) {
	waits, stop := context.WithCancelCause(ctx)
	var watchers sync.WaitGroup
	var asked map[string]string // by lock name: the token of the last holder that was asked to release

	if r.opts.asking {
		r.joined = make(chan struct{}, 1)
		names := r.namesToAsk(ctx)
		watchers.Go(func() { asked = r.askHolders(waits, names) })
	}

	if r.job != nil {
		watchers.Go(func() {
			if refusal := r.job.Await(waits); refusal != nil {
				stop(r.doneError(refusal))
			}
		})
	}

	// The cleanup is deferred, since the caller's Backoff may panic.
	defer func() {
		stop(nil)
		watchers.Wait()
		r.withdrawRequests(ctx, lease, asked)
	}()

	lease, err = r.waitForLock(waits)
	if _, ended := errtype.As[*diag.Ended](err); ended && ctx.Err() == nil {
		err = context.Cause(waits) // the job's watcher has ended the wait, with a DoneError
	}
	return lease, err
}

// admit runs the admission steps under a lease that was just won, and then checks that the lease is still valid. On
// failure it withdraws what the steps have written. unfinished reports that the lease expired before a recorded run
// could be withdrawn.
func (r *request) admit(ctx context.Context, lease *Lease) (unfinished bool, err error) {
	l := r.l
	h := &lease.hold
	l.admissions.enter()
	defer l.admissions.leave()

	// The hooks must not hear of the loss or the release of a lease that no caller has received.
	hasCrashMarker := h.setReported(false)
	if !l.isStopping() {
		err = r.runSteps(ctx, lease.Token(), hasCrashMarker)
		if err == nil {
			err = h.lengthen(ctx)
		}
	}

	// The steps take round trips, and the process may have been paused, so the lease may have expired meanwhile.
	lost := lease.Err()
	stillValid := lost == nil //mutant:LateAdmission true
	switch {
	case l.isStopping():
		err = ErrClosed
	case err == nil && stillValid:
		if r.crash != nil {
			h.markCrash()
		}
		lease.job = r.job
		lease.rerun = r.opts.rerun
		h.setReported(true)
		return false, nil
	case err == nil:
		err = l.lateError(r.name, "record")
	}

	// No work was done, so neither a crash pause nor a used-up period may follow. A crash marker that came with a
	// hand-over is left to the release.
	if r.crash != nil && !hasCrashMarker {
		h.forbidHandOver() //mutant:UndoneHandOver skip
		r.crash.Withdraw(lease.Token())
	}

	if r.job == nil {
		return false, err
	}
	wasRecorded := r.job.Withdraw(lease.Token())
	return wasRecorded && lost != nil, err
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

// pauseUntil sleeps before the next try of a call whose last one has ended with verdict. It returns an error if ctx ends
// or the Locker stops.
func (r *request) pauseUntil(ctx context.Context, verdict error, retryAt time.Time) error {
	timer := time.NewTimer(time.Until(retryAt))
	defer timer.Stop()

	select {
	case <-timer.C:
	case <-ctx.Done():
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: verdict}
	case <-r.l.stopping:
		return ErrClosed
	}

	r.verdict = verdict
	r.split = nil // the next split vote gets a deadline of its own
	return nil
}

// releaseUnused releases a lease that no caller has received. The min hold does not apply to such a lease.
func (le *Lease) releaseUnused(ctx context.Context) {
	le.hold.waiveMinHold()
	_ = le.Release(ctx)
}
