package redlock

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has what surrounds the retry loop of redlock.go: the hooks of a call, and the setup of each attempt. wait.go
// waits between attempts, acquire_refusal.go handles an attempt that lost, and acquire_admission.go one that won.

// TryAcquire acquires the lock on name if it is free, and does not wait for a holder. Otherwise it is like
// [Locker.Acquire]. Of several simultaneous callers exactly one acquires a free lock.
func (l *Locker) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.usesDefaults = len(opts) == 0
	r.noWait = true
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}

	// Package redsync also calls TryAcquire to extend a mutex of which it knows only the value (redsync_support.go).
	if terms := r.opts.byValue; terms != nil && terms.Adopts {
		r.kind = kindAdopt
	}
	return r.dispatch(ctx)
}

// dispatch runs a call whose options have been checked, and reports its start and end to the hooks.
func (r *request) dispatch(ctx context.Context) (*Lease, error) {
	l := r.l

	// Reentry comes first, since a holder may need it to finish its work during a Shutdown.
	if r.outer != nil && ctx.Err() == nil {
		if lease, err := r.nest(ctx); lease != nil || err != nil {
			return lease, err
		}
	}

	// This check precedes waiting.enter, so that a flood of new calls cannot hold up Shutdown.
	if l.isStopping() {
		return nil, ErrClosed
	}
	l.waiting.enter()
	defer l.waiting.leave()
	l.lists.RecordUse() // now, since a call that waits on the wrong server never returns

	if l.settings.hooks == nil {
		return r.acquire(ctx)
	}

	var few [4]context.Context // saves an allocation
	started := l.notifyAcquireStart(ctx, r.name, few[:0])
	start := clock.Quick(l.settings.clock).Mono
	lease, err := r.acquire(ctx)
	r.finishSampling(err)

	e := AcquireEvent{Name: r.name, Shared: r.kind == kindShared, Attempts: r.attempts, Waited: clock.Quick(l.settings.clock).Mono - start, Err: err}
	switch {
	case r.kind != kindSemaphore:
		e.Names = r.names
	case lease != nil:
		e.Name = lease.hold.name() // the permit that the semaphore has acquired
	}
	l.notifyAcquireDone(started, e)
	return lease, err
}

// firstTurn returns the turn for an attempt that is made outside a line. A nil turn means a plain SET NX; with any
// other, the attempt does not overtake queued waiters.
func (r *request) firstTurn() *token.Turn {
	if r.respectsQueue() {
		return &token.Turn{}
	}
	return r.turn
}

// respectsQueue reports whether even the call's first attempt must let queued waiters go first.
func (r *request) respectsQueue() bool {
	if r.opts.fair || r.kind == kindShared {
		return true
	}

	// A multi-lock makes its first attempt outside a line. It must not take back a lock that this process has just left
	// to other processes.
	return r.kind == kindMulti && r.l.lines.HasYielded(r.name)
}

// prepareNodes makes the nodes ready for an attempt.
func (l *Locker) prepareNodes(ctx context.Context) {
	// A failover client needs seconds to find its sentinels, which must not count against the first lease's validity.
	sentinel.Prepare(ctx, l.nodes.Groups, len(l.nodes.Voters)-l.nodes.Majority)

	// An operator may have replaced a foreign seal since the last attempt.
	if foreign := l.nodes.Deployment.ForeignNodes(); len(foreign) > 0 {
		l.nodes.Recheck(ctx, foreign)
	}

	// A Locker that only inspects writes no seals, and an idle one leaves an empty server alone. An acquire ends both
	// restrictions, since a node needs a seal to vote.
	l.nodes.Deployment.EnableSealing()
	if l.settings.cacheMode {
		// A server evicts unused keys first, so even a Cluster's idle buckets have to keep their ledgers in use.
		// WithCacheMode explains the ledger.
		l.nodes.StartAll()
	}
}

// planAttempt counts a new attempt, and returns what that has to know of the call.
func (r *request) planAttempt(turn *token.Turn) attemptPlan {
	r.attempts++
	p := attemptPlan{
		name: r.name, ticket: r.ticket, turn: turn, split: r.split,
		shared: r.kind == kindShared, noWait: !r.limits.queues, hidden: r.hasSteps(),
	}
	if r.kind == kindMulti {
		p.several = r.names
	}
	return p
}

// runAttempt makes an attempt with a new token. If that has several parts, it returns the first, or the one that failed.
func (r *request) runAttempt(ctx context.Context, turn *token.Turn) (a *attempt, err error) {
	p := r.planAttempt(turn)
	if places := r.places(); places != nil {
		a, err = r.newParts(p, places).runRounds(ctx, r.limits.settleBy)
	} else {
		a = r.l.newAttempt(&p, r.leaseSettings())
		err = a.runRound(ctx, r.limits.settleBy)
	}

	r.failedIn = a.bucket()
	if p.noWait {
		r.last = a // acquireNoWait and redeem examine the attempt after a failure
	}
	return a, err
}

// leaseSettings returns the settings that the lease keeps. Calls without options share the Locker's, which saves
// an allocation.
func (r *request) leaseSettings() *lockSettings {
	if r.usesDefaults {
		return &r.l.settings.lock
	}
	opts := r.opts
	return &opts
}

// startLease starts renewing a lease that was won, and returns the Lease for the caller.
func (r *request) startLease(ctx context.Context, a *attempt) (*Lease, error) {
	if err := a.startParts(ctx, r.waiter, r.takesOverKeys()); err != nil {
		return nil, r.explainLoss(ctx, a, err)
	}
	return r.l.newLease(ctx, a.asDriver()), nil
}
