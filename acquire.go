package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file acquires a lock. A call (request) makes attempts until one wins or the wait ends. Each attempt is one run of
// the Redlock algorithm: see runRound in attempt.go. wait.go waits between attempts, contend.go handles an attempt that
// lost, and admit.go one that won.

// Acquire waits for the lock on name and returns its lease. It keeps waiting while the lock is held, no quorum answers
// or nodes are in quarantine, until ctx ends or the timeout of [WithWait] expires. ctx bounds the call, not the lease,
// which lasts until it is released or lost, it reaches its max hold, or the Locker is closed. The lease's Context
// carries the values of ctx.
//
// Keep a reference to the Lease. An unreachable Lease is not renewed after the next garbage collection, and expires
// with its TTL. For a lock that lasts as long as the process, use [Locker.Do] or package election.
//
// Processes acquire the lock in the order of their arrival. The callers of one Locker share one entry in the lock's
// queue on the nodes. A release reserves the lock for the first entry and wakes that process. A poll every 667 ms
// covers a lost wake-up, and a waiter that has died delays the others by at most 2 s. See [Lease.Release] for the
// hand-over between callers of one Locker, and [WithFair] for a strict order among all callers.
//
// Errors:
//   - a *[QuorumError] that matches [ErrHeld] or [ErrNoQuorum] when the timeout of WithWait expires, and the same
//     joined with ctx.Err() when ctx has ended;
//   - [ErrConfig], at once, for a bad argument or deployment;
//   - [ErrClosed].
func (l *Locker) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.defaults = len(opts) == 0
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
}

// TryAcquire acquires the lock on name if it is free, and does not wait for a holder. Otherwise it is like
// [Locker.Acquire]. Of several simultaneous callers exactly one acquires a free lock.
func (l *Locker) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.defaults, r.noWait = len(opts) == 0, true
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	if terms := r.opts.byValue; terms != nil && terms.Adopts {
		r.kind = kindAdopt
	}
	return r.dispatch(ctx)
}

// dispatch runs a call whose options have been checked, and reports its start and end to the hooks.
func (r *request) dispatch(ctx context.Context) (*Lease, error) {
	l := r.l
	if r.outer != nil && ctx.Err() == nil { // also during a Shutdown, since the caller is a holder
		if lease, err := r.nest(ctx); lease != nil || err != nil {
			return lease, err
		}
	}
	if l.isStopping() {
		return nil, ErrClosed // before waiting.enter, so that a flood of new calls cannot hold up Shutdown
	}
	l.waiting.enter()
	defer l.waiting.leave()
	if l.settings.hooks == nil {
		return r.acquire(ctx)
	}
	var few [4]context.Context // saves an allocation
	started := l.notifyAcquireStart(ctx, r.name, few[:0])
	start := clock.Quick(l.settings.clock).Mono
	lease, err := r.acquire(ctx)
	e := AcquireEvent{Name: r.name, Shared: r.kind == kindShared, Attempts: r.attempts, Waited: clock.Quick(l.settings.clock).Mono - start, Err: err}
	switch {
	case r.kind != kindSemaphore:
		e.Names = r.names
	case lease != nil:
		e.Name = lease.hold.name()
	}
	l.notifyAcquireDone(started, e)
	return lease, err
}

// acquire is the retry loop of every kind of call. It tries until the caller has the lock, or the call's limits end it.
func (r *request) acquire(ctx context.Context) (lease *Lease, err error) {
	tick, err := r.prepareSteps(ctx)
	if err != nil {
		return nil, err
	}

	now := time.Now() // shared with the first try, so that even the shortest wait enters a line
	r.limits = newLimits(&r.opts, tick, now)
	turns := r.l.newQuorumWait(r.l.stopping)
	defer func() { turns.end(err) }()

	for {
		r.limits.beginTry(now)
		won, failed := r.try(ctx)
		if won != nil {
			won.hold.quorumWait = r.opts.quorumWait
			return won, nil
		}

		switch retry, retryAt := r.limits.planRetry(failed, time.Now()); retry {
		case giveUp:
			err = r.withAdvice(failed.err)
		case retryAtOnce:
		case retryLater:
			err = r.pauseUntil(ctx, failed.err, retryAt)
		case retryInTurn:
			err = r.awaitTurn(ctx, &turns, failed.err, retryAt)
		}
		if err != nil {
			return nil, err
		}
		now = time.Now()
	}
}

// try wins the lock, and then runs the admission steps, if the call has any (admit.go).
func (r *request) try(ctx context.Context) (*Lease, failure) {
	var lease *Lease
	var err error
	switch {
	case ctx.Err() != nil:
		err = r.contextError(ctx) // before anything is sent
	case r.kind == kindRedeem:
		lease, err = r.redeem(ctx)
	case r.kind == kindAdopt:
		lease, err = r.adopt(ctx)
	case r.limits.queues && r.needsWatchers():
		lease, err = r.waitWithWatchers(ctx)
	case r.limits.queues:
		lease, err = r.waitForLock(ctx) // an attempt whenever the lock may be free (wait.go)
	case r.kind == kindSemaphore:
		lease, err = r.waitInLine(ctx) // only a line's poll finds a free permit
	default:
		lease, err = r.acquireNoWait(ctx) // one attempt, unless the vote is split (contend.go)
	}
	if err != nil {
		return nil, failure{err: r.explainOverdue(ctx, err)}
	}

	return r.admitOrRelease(ctx, lease)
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
	return r.kind == kindMulti && r.l.lines.HasYielded(r.name)
}

// attempt runs one round, and returns the lease or the reason for the failure. If it finds that an obstacle has gone
// (request.cleared), it runs a second round, at most once per call.
func (r *request) attempt(ctx context.Context, turn *token.Turn) (*Lease, error) {
	for !r.l.isStopping() {
		r.l.prepareNodes(ctx)
		a := r.newAttempt(turn)
		err := a.runRound(ctx, r.limits.settleBy)
		if err == nil {
			return r.startLease(ctx, a)
		}

		a.awaitUndo(ctx)
		wasCleared := r.cleared
		err = r.explainLoss(ctx, a, err)
		if wasCleared || !r.cleared {
			return nil, err
		}
	}
	return nil, ErrClosed
}

// prepareNodes allows nodes that need a seal to be sealed. It also rereads foreign seals, since an operator may have
// replaced them since the last attempt. The first attempt waits here for the sentinels of failover clients.
func (l *Locker) prepareNodes(ctx context.Context) {
	sentinel.Prepare(ctx, l.nodes.Groups, len(l.nodes.Voters)-l.nodes.Majority)
	if foreign := l.nodes.Deployment.ForeignNodes(); len(foreign) > 0 {
		l.nodes.Recheck(ctx, foreign)
	}
	l.nodes.Deployment.EnableSealing()
	if l.settings.cacheMode {
		l.nodes.StartAll() // a bucket of a Cluster that nobody uses would lose its ledger first
	}
}

// newAttempt returns an attempt with a new token, set up for the kind of call.
func (r *request) newAttempt(turn *token.Turn) *attempt {
	r.attempts++
	p := attemptPlan{
		name: r.name, ticket: r.ticket, turn: turn, split: r.split,
		shared: r.kind == kindShared, noWait: !r.limits.queues, hidden: r.hasSteps(),
	}
	if r.kind == kindMulti {
		p.several = r.names
	}
	a := r.l.newAttempt(&p, r.leaseSettings())
	if p.noWait {
		r.last = a
	}
	return a
}

// leaseSettings returns the settings that the lease keeps. Calls without options share the Locker's, which saves
// an allocation.
func (r *request) leaseSettings() *lockSettings {
	if r.defaults {
		return &r.l.settings.lock
	}
	opts := r.opts
	return &opts
}

// startLease starts renewing a lease that was won, and returns the Lease for the caller.
func (r *request) startLease(ctx context.Context, a *attempt) (*Lease, error) {
	if err := a.start(ctx, r.waiter, r.takesOverKeys()); err != nil {
		return nil, r.explainLoss(ctx, a, err)
	}
	return r.l.newLease(ctx, a.asOwner()), nil
}
