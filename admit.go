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

// This file holds the outer loop of every acquire: win the lock, run the admission steps, and then check the validity.
// If a step or the check fails, the lock is released. There are three optional steps: the crash pause, the run record
// of a job, and the lengthening of a long lease.

// acquireAndAdmit runs a call that is not nested.
func (r *request) acquireAndAdmit(ctx context.Context) (lease *Lease, err error) {
	if err := r.prepareSteps(ctx); err != nil {
		return nil, err
	}
	wait := r.opts.acquireQuorumWait()
	if wait > 0 {
		lease, err = r.acquireThroughOutage(ctx, wait)
	} else {
		lease, err = r.winAndAdmit(ctx)
	}
	if err != nil && r.mayWaitForQuorum() {
		return nil, withQuorumAdvice(err, quorumDeadline(r.votedAt, wait))
	}
	if lease != nil {
		lease.hold.quorumWait = r.opts.quorumWait
	}
	return lease, err
}

// mayWaitForQuorum reports whether the call's program could give it WithQuorumWait.
func (r *request) mayWaitForQuorum() bool {
	hasOnlySpread := r.opts.scheduled != nil && !r.opts.isJob()
	return !hasOnlySpread && r.opts.byValue == nil
}

// winAndAdmit wins the lock and runs the admission steps, and retries both while the call may wait for a holder.
func (r *request) winAndAdmit(ctx context.Context) (*Lease, error) {
	if !r.hasSteps() {
		return r.winLock(ctx)
	}
	until := r.opts.deadline()
	for tries := 1; ; tries++ {
		lease, err := r.winLock(ctx)
		if err != nil {
			return nil, r.explainOverdue(ctx, err)
		}
		unfinished, err := r.admit(ctx, lease)
		if err == nil {
			if r.job != nil {
				r.reportGaps()
			}
			return lease, nil
		}
		lease.releaseUnused(ctx)
		// If the lease expired after a run was recorded, the run can be withdrawn only under a new lease. That is worth
		// a second try even for a caller that does not wait.
		again := unfinished && tries == 1
		if err := r.pauseBeforeRetry(ctx, err, tries, until, again); err != nil {
			return nil, err
		}
	}
}

// hasSteps reports whether the call has any admission steps.
func (r *request) hasSteps() bool {
	lengthens := r.l.settings.isLong(r.opts.ttl) && !r.takesOverKeys()
	return r.job != nil || r.crash != nil || lengthens
}

// takesOverKeys reports whether the call makes its lease from existing keys. Such a call lengthens them within its
// attempt, because a failure must not release the lock.
func (r *request) takesOverKeys() bool { return r.kind == kindRedeem || r.kind == kindAdopt }

// prepareSteps sets up the admission steps that the options ask for. If the call is for a job that has already run, it
// returns an error at once.
func (r *request) prepareSteps(ctx context.Context) error {
	opts := &r.opts
	if opts.crashPause > 0 && r.kind != kindRedeem && r.kind != kindSemaphore {
		r.crash = marker.NewCrash(r.l.nodes, r.name, opts.bucket)
	}
	if err := r.checkRecordsKept(ctx); err != nil {
		return err
	}
	if !opts.isJob() {
		return nil
	}
	if ctx.Err() != nil {
		return r.contextError(ctx) // before anything is sent
	}
	tick := opts.tick
	if tick.IsZero() && opts.schedule != nil {
		now := r.l.settings.clock.Now()
		if tick = marker.TickAt(opts.schedule, now); tick.IsZero() {
			return &ConfigError{"schedule", "", "has no tick now, and had none in the last 366 days; check the schedule and this host's clock"}
		}
		if next := opts.schedule.Next(tick); next.After(now) {
			opts.wait = min(opts.wait, next.Sub(now))
		}
		r.limitInterval(tick)
	}
	r.limitQuorumWait(tick)
	r.job = marker.NewJob(r.l.nodes, r.name, opts.bucket, marker.Want{Period: opts.period, Tick: tick, Schedule: opts.schedule, Rerun: opts.rerun, Label: opts.label})
	refusal, err := r.job.Check(ctx)
	if refusal != nil {
		return r.doneError(refusal)
	}
	return err
}

// limitQuorumWait ends the wait for a quorum in time for the job's next tick, whose run it would otherwise hold up.
func (r *request) limitQuorumWait(tick time.Time) {
	if r.opts.schedule == nil || r.opts.acquireQuorumWait() == 0 {
		return
	}
	if next := r.opts.schedule.Next(tick); next.After(tick) {
		left := clock.Bound(next.Sub(r.l.settings.clock.Now()))
		r.lastTryAt = time.Now().Add(left - r.l.settings.nodeTimeout)
	}
}

// limitInterval gives a period to a job whose schedule is an interval, such as "@every 1h" of robfig/cron. Every caller
// gets a tick of its own from such a schedule, so the ticks alone would refuse nobody. The period lets a caller be as
// early as a schedule does.
func (r *request) limitInterval(tick time.Time) {
	interval := marker.IntervalOf(r.opts.schedule, tick)
	if interval == 0 || r.opts.period != 0 {
		return
	}
	r.opts.period = clock.CeilMillis(interval - min(marker.Tolerance, interval/2))
	r.l.log.Warn(r.name+" interval", "redlock: a job's schedule is an interval, which gives the hosts no ticks in common, so a period limits its runs; "+
		"give WithSchedule fixed times, or use WithOncePer instead", "name", r.name, "interval", interval, "period", r.opts.period)
}

// winLock waits for the lock. Meanwhile it asks the holders to release (WithAsking), and ends the wait if the call's
// job has run elsewhere.
func (r *request) winLock(ctx context.Context) (*Lease, error) {
	needsWatchers := r.opts.asking || r.job != nil
	if r.opts.wait == 0 || !needsWatchers {
		return r.wait(ctx)
	}
	return r.waitWithWatchers(ctx)
}

// waitWithWatchers runs r.wait alongside the goroutines that ask the holders and watch the job's run record.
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
	defer func() { // also when the caller's Backoff panics
		stop(nil)
		watchers.Wait()
		r.withdrawRequests(ctx, lease, asked)
	}()
	lease, err = r.wait(waits)
	if _, ended := errtype.As[*diag.Ended](err); ended && ctx.Err() == nil {
		err = context.Cause(waits)
	}
	return lease, err
}

// admit runs the admission steps under a lease that was just won, and then checks that the lease is still valid. On
// failure it withdraws what the steps have written. unfinished reports that the lease expired before a recorded run
// could be withdrawn.
func (r *request) admit(ctx context.Context, lease *Lease) (unfinished bool, err error) {
	l, h := r.l, &lease.hold
	l.admissions.enter()
	defer l.admissions.leave()
	marked := h.setReported(false)
	if !l.isStopping() {
		if err = r.runSteps(ctx, lease.Token(), marked); err == nil {
			err = h.lengthen(ctx)
		}
	}
	lost := lease.Err()
	stillValid := lost == nil //mutant:LateAdmission true
	switch {
	case l.isStopping():
		err = ErrClosed
	case err == nil && stillValid:
		if r.crash != nil {
			h.markCrash()
		}
		lease.job, lease.rerun = r.job, r.opts.rerun
		h.setReported(true)
		return false, nil
	case err == nil:
		err = l.lateError(r.name, "record")
	}
	if r.crash != nil && !marked {
		r.crash.Withdraw(lease.Token())
	}
	return r.job != nil && r.job.Withdraw(lease.Token()) && lost != nil, err
}

// runSteps runs the steps that may refuse, and returns an error if the caller must not keep the lock. marked reports that the
// lease was handed over together with its crash marker.
func (r *request) runSteps(ctx context.Context, token string, marked bool) error {
	if err := r.checkRecordsKept(ctx); err != nil { // the nodes may have been down when the call began
		return err
	}
	if r.crash != nil && !marked {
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

// pausePoll is how often a waiter checks whether an operator has ended a crash pause. It is not a network timeout.
const pausePoll = 5 * time.Second

// pauseBeforeRetry sleeps before the next try of a call that was not admitted. If the call is not to be retried, it
// returns the call's error. until is the deadline of WithWait; if again is set, the call is retried even beyond it.
func (r *request) pauseBeforeRetry(ctx context.Context, verdict error, tries int, until time.Time, again bool) error {
	q, ok := asQuorum(verdict)
	if !ok || isFinal(verdict) {
		return verdict
	}
	pause := r.opts.pauseAfter(tries)
	if !until.IsZero() && time.Until(until) < max(pause, q.RetryAfter) && !again {
		return verdict
	}
	timer := time.NewTimer(max(pause, min(q.RetryAfter, pausePoll)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: verdict}
	case <-r.l.stopping:
		return ErrClosed
	}
	r.verdict, r.split = verdict, nil
	if !until.IsZero() {
		r.opts.wait = max(0, time.Until(until))
	}
	return nil
}

// releaseUnused releases a lease that no caller has received. The min hold does not apply to such a lease.
func (le *Lease) releaseUnused(ctx context.Context) {
	le.hold.waiveMinHold()
	_ = le.Release(ctx)
}
