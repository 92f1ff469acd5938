package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is the Redlock algorithm, from an acquire to its release. Begin with runRound, which has its five steps.
//
//	Acquire
//	└─ acquire                   the retry loop; acquire_deadlines.go decides for how long it goes on
//	   └─ try                    waits for a holder, if the call may (wait.go)
//	      └─ attempt             draws a new token
//	         └─ runRound
//	            ├─ askNodes      the fan-out: SET key token NX PX ttl, to all nodes at once
//	            ├─ countVotes    the quorum: n/2 + 1 nodes must grant the lock (rules.Judge in quorum.go)
//	            ├─ decide        the validity: TTL - drift - elapsed time (rules.ValidFor in clock.go)
//	            └─ undo          after a failure, deletes the key wherever it may have been set
//	Release
//	└─ sendDeletes               a compare-and-delete, to all nodes at once
//
// The SET itself is in writeAcquire, in internal/core/redisconn/locks.go. A script takes its place if the call needs
// more, such as a label, a fencing token or the queue. The compare-and-delete is internal/core/scripts/release.lua.
//
// Between the acquire and the release, lease_renewal.go keeps the lease alive. locker.go has the Locker and New.

// Acquire waits for the lock on name and returns its lease. It keeps waiting while the lock is held, no quorum answers
// or nodes are in quarantine, until ctx ends or the limit of [WithWait] or [WithHolderWait] is reached. ctx bounds the
// call, not the lease, which lasts until it is released or lost, it reaches its max hold, or the Locker is closed. The
// lease's Context carries the values of ctx.
//
// A Lease that the program drops is still renewed, and the Locker logs it as a leak. For a lock that lasts as long as the
// process, use [Locker.Do] or package election, which also stop the work if the lock is lost.
//
// Processes acquire the lock in the order of their arrival. The callers of one Locker share one entry in the lock's
// queue on the nodes. A release reserves the lock for the first entry and wakes that process. A poll every 667 ms
// covers a lost wake-up, and a waiter that has died delays the others by at most 2 s. See [Lease.Release] for the
// hand-over between callers of one Locker, and [WithFair] for a strict order among all callers.
//
// Errors:
//   - a *[QuorumError] that matches [ErrHeld] or [ErrNoQuorum] when that limit is reached, and the same
//     joined with ctx.Err() when ctx has ended;
//   - [ErrConfig], at once, for a bad argument or deployment;
//   - [ErrClosed].
func (l *Locker) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindExclusive, name)
	r.usesDefaults = len(opts) == 0
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}

	return r.dispatch(ctx) // calls r.acquire, between the hooks
}

// acquire is the retry loop of every kind of call. It tries until the caller has the lock, or the call's limits end it.
func (r *request) acquire(ctx context.Context) (*Lease, error) {
	tick, err := r.prepareSteps(ctx)

	// The first try uses the same reading of the clock as the limits, so that even the shortest wait enters a line.
	now := time.Now()
	r.limits = r.newLimits(tick, now)
	if err != nil {
		if err := r.outwaitPeriod(ctx, err); err != nil {
			return nil, err
		}
		now = time.Now()
	}

	for {
		r.limits.beginTry(now)
		won, failed := r.try(ctx)
		r.turns.report(failed.err)
		if won != nil {
			// The lease gets its quorum wait only now, so that the release of a lease that was not admitted does not
			// wait through an outage.
			won.hold.quorumWait = r.opts.quorumWait
			return won, nil
		}

		switch retry, retryAt := r.limits.planRetry(failed, time.Now()); retry {
		case giveUp:
			err = r.outwaitPeriod(ctx, r.withAdvice(failed.err))
		case retryAtOnce:
		case retryLater:
			r.l.logOutage(failed.err)
			err = r.pauseUntil(ctx, failed.err, retryAt)
		case retryInTurn:
			r.l.logOutage(failed.err)
			err = r.awaitTurn(ctx, failed.err, retryAt)
		}
		if err != nil {
			return nil, err
		}

		now = time.Now()
	}
}

// try wins the lock, and then runs the admission steps, if the call has any (acquire_admission.go).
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
		lease, err = r.acquireNoWait(ctx) // one attempt, unless the vote is split (acquire_refusal.go)
	}
	if err != nil {
		return nil, failure{err: r.explainOverdue(ctx, err)}
	}

	return r.admitOrRelease(ctx, lease)
}

// attempt runs one round, and returns the lease or the reason for the failure.
func (r *request) attempt(ctx context.Context, turn *token.Turn) (*Lease, error) {
	for !r.l.isStopping() {
		r.l.prepareNodes(ctx)
		a, err := r.runAttempt(ctx, turn) // calls runRound
		if err == nil {
			return r.startLease(ctx, a)
		}

		a.awaitUndo(ctx)

		// explainLoss may find that the obstacle has gone: it has deleted a dead ticket's keys, or a quarantine has
		// ended. That is worth another round, but only once in a call.
		wasGone := r.obstacleGone
		err = r.explainLoss(ctx, a, err)
		if wasGone || !r.obstacleGone {
			return nil, err
		}
	}
	return nil, ErrClosed
}

// runRound runs the Redlock algorithm: one attempt, with its own token. It returns nil if the lease was won. settleBy
// is the deadline of the caller's wait, or zero if there is none.
func (a *attempt) runRound(ctx context.Context, settleBy time.Time) error {
	// 1. Take the time. The validity counts from here, before the first byte is sent.
	a.state.RoundStart = clock.Read(a.l.settings.clock)

	// 2. Ask all nodes at once: SET key token NX PX ttl.
	proposeFence(a.state.RoundStart, a)
	a.askNodes(ctx)

	// 3. Count the votes until a quorum has granted the lock, or no longer can (quorum.go).
	ctxErr := a.countVotes(ctx, settleBy)
	if ctxErr == nil {
		ctxErr = a.commitFence(ctx) // WithFencing: a second round, if the nodes' numbers differ
	}

	// 4. Check the validity: the TTL, less the drift and the time since step 1, must be above zero (clock.go).
	err := a.decide(ctx, ctxErr)

	// 5. After a failure, delete the key on every node that may have set it, including those that did not answer.
	if err != nil {
		a.undo()
	}
	return err
}

// askNodes sends SET NX PX to every node, each over its own connection, so that a slow node holds up no other. The
// votes arrive in leaseDriver.Answered.
func (a *attempt) askNodes(ctx context.Context) {
	nodes := a.l.nodes

	// If too few nodes are up for a quorum, the call could only fail. So it has the others dialed at once, despite
	// their backoff, and waits for that (Patient). It asks for at most the max TTL, so that an attempt that fails
	// leaves no long key.
	calls := nodes.CallSet()
	ask := node.Call{Op: backend.Acquire, Token: &a.state.Token, TTL: a.state.TTL, Sink: a, Patient: nodes.Serving() < nodes.Majority}
	//mutant:LongAttempt ask.TTL = a.opts.ttl

	// With a single node the caller's goroutine does the I/O itself, which saves two goroutine switches, unless that
	// could overrun the deadline of ctx.
	inline := a.hasOneNode() && !endsSoon(ctx, a.l.settings.nodeTimeout)
	for i, v := range nodes.Voters {
		v.Submit(calls.Put(i, ask), a.state.RoundStart, inline)
	}
}

// Release releases the lock, and reports whether the lease had been lost. It uses the values of ctx but ignores its
// cancellation. It takes at most the node timeout, plus the time to connect to any node that is disconnected. The lease
// of a job first records the outcome of its run, which takes one more round. With [WithQuorumWait], Release tries again
// while no quorum answers, for at most that time and while the lock's keys last.
//
// If the next waiter in the same Locker asked for the same TTL, label, bucket, renewal, fencing and crash pause,
// Release may hand the lease over to that waiter without contacting the nodes, at most eight times in a row. Once the
// Locker has had the lock for 20 round trips (at least 20 ms), the waiter first asks the nodes, and gives way if others
// wait. Fair leases, shared leases and multi-locks are never handed over, nor is a lease within its min hold, or after
// a hold of more than a second.
//
// Release returns:
//   - nil if the lease was valid until now;
//   - a *[LostError] if the lease had already ended or its keys were gone, so work may have overlapped with another
//     holder's. A lost reply is no such case; docs/design/protocol.md#what-a-release-finds has the limits. Keys that
//     outlast the max TTL are deleted all the same, as soon as the nodes answer and while the Locker is open;
//   - a *[QuorumError] if no quorum answered. The holder may no longer use the lease, the deletes are still pending,
//     and another call to Release retries them;
//   - [ErrReleased] if the lease was already released.
func (le *Lease) Release(ctx context.Context) error {
	deadline := le.hold.quorumDeadline()

	// A job's outcome is written first, since the nodes accept it only from the holder of the lock.
	if le.ownsRun() {
		le.endRun(ctx, deadline)
	}

	// This ends the lease. Unless it is handed over, lease_release.go then calls sendDeletes, and waits for a quorum.
	return le.hold.release(ctx, deadline)
}

// sendDeletes runs release.lua on every node, which deletes the key only if it still has this lease's token. A node that
// did not vote gets it too, since only its answer may have been lost. Before and after that, the lines send the calls
// that determine the next holder. If inline is set, the caller's goroutine may do the I/O. ld.mu must not be held.
func (ld *leaseDriver) sendDeletes(seq uint32, now clock.Moment, inline bool) {
	ld.mu.Lock()
	asked := ld.asked
	ld.mu.Unlock()
	if !ld.isCopy() {
		ld.l.lines.BeforeRelease(&ld.inLine, asked)
	}

	calls := ld.l.nodes.CallSet()
	release := node.Call{Op: backend.Release, Seq: seq, Token: &ld.state.Token, Sink: ld, Patient: ld.shouldRedial()}
	for i, v := range ld.l.nodes.Voters {
		release.Trace = &ld.traces[i]
		v.Submit(calls.Put(i, release), now, inline)
	}

	ld.l.lines.AfterRelease(&ld.inLine, ld.bucket())
}
