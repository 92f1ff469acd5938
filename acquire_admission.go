package redlock

import (
	"context"
)

// This file admits a caller that has won the lock: it runs the admission steps, and then checks the validity.
// If a step or the check fails, the lock is released. There are three optional steps: the crash pause, the run record
// of a job (both in acquire_steps.go), and the lengthening of a long lease.

// admitOrRelease returns a lease that was just won, if the admission steps allow that. Otherwise it releases the lease.
func (r *request) admitOrRelease(ctx context.Context, lease *Lease) (*Lease, failure) {
	if !r.hasSteps() {
		return lease, failure{}
	}

	// A job's period may have ended during an outage. Unless the call is within its WithWait, that period must still
	// refuse it, or the job would run twice.
	outwaited := r.opts.holderWait.isSet || !r.limits.queues //mutant:OutwaitedInLine !r.limits.queues
	if outwaited && r.limits.holder.metOutage && r.job != nil {
		r.job.NoteOutage() // not earlier, since the job's watcher uses r.job until the wait ends
	}

	// The release is deferred, since the caller's Schedule may panic, and a lease that nobody has is still renewed.
	admitted := false
	defer func() {
		if !admitted {
			lease.releaseUnused(ctx)
		}
	}()

	unfinished, err := r.admit(ctx, lease)
	if err == nil {
		admitted = true
		if r.job != nil {
			r.reportGaps()
		}
		return lease, failure{}
	}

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

// releaseUnused releases a lease that no caller has received. The min hold does not apply to such a lease.
func (le *Lease) releaseUnused(ctx context.Context) {
	le.hold.waiveMinHold()
	_ = le.Release(ctx)
}
