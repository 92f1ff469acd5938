package redlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is the loop in which a call of any kind waits between attempts. The callers of one Locker that wait for the
// same lock form a line, which has one entry in the lock's queue on the nodes. Package waiters decides when a caller
// tries.
//
// A caller blocks in awaitWakeUp. For the path from a release to that wake-up, see "How a waiter is woken" in
// internal/core/waiters/doc.go.

// want describes what the call waits for, which selects its line.
func (r *request) want() waiters.Want {
	w := waiters.Want{Locks: max(1, len(r.names)), Bucket: r.failedIn, Fair: r.opts.fair, Asking: r.opts.asking, NoWait: !r.limits.queues}
	switch r.kind {
	case kindSemaphore:
		w.Kind = waiters.Permit
	case kindMulti:
		w.Kind = waiters.Multi
	case kindShared:
		w.Kind = waiters.Shared
	}
	return w
}

// expiresAfter returns the time after which the call's lock is meant to expire instead of being released, or 0.
func (r *request) expiresAfter() time.Duration {
	if r.opts.minHold > 0 || r.opts.renew {
		return r.opts.minHold
	}
	return r.opts.ttl
}

// waitForLock makes attempts until one wins or the wait ends.
func (r *request) waitForLock(ctx context.Context) (*Lease, error) {
	// Readers and multi-locks join a line only after a refusal. A multi-lock learns from it which lock to wait for.
	if r.kind == kindShared || r.kind == kindMulti {
		lease, err := r.attempt(ctx, r.firstTurn())
		if err == nil || isFinal(err) {
			return lease, err
		}

		r.limits.holder.noteVerdict(err, time.Now())
		if err := r.checkWaitOver(ctx); err != nil {
			return nil, err
		}
	}

	return r.waitInLine(ctx)
}

// errOtherBucket ends the wait in a line whose queue is not where the call was refused. No caller sees it.
var errOtherBucket = errors.New("redlock: refused in another bucket")

// waitInLine waits at the own keys, or at the copies of WithBucket while those are what the call does not get.
func (r *request) waitInLine(ctx context.Context) (*Lease, error) {
	for {
		lease, err := r.followLine(ctx)
		if !errors.Is(err, errOtherBucket) {
			return lease, err
		}

		// Callers that change lines refuse each other with the own key, which each holds for a moment. Without a pause they
		// would chase each other from line to line.
		retryAt := time.Now().Add(min(r.backoff(), r.limits.waitLeft(time.Now())))
		if err := r.pauseUntil(ctx, r.verdict, retryAt); err != nil {
			return nil, err
		}
		if err := r.checkWaitOver(ctx); err != nil {
			return nil, err
		}
	}
}

// followLine joins a line and carries out the moves that the line returns, until the call has a lease or the wait ends.
// It is a loop within one try, because a return gives up the caller's place.
func (r *request) followLine(ctx context.Context) (lease *Lease, err error) {
	lines := r.l.lines
	bucket := r.failedIn
	r.waiter = lines.Enter(r.name, r.names, r.want(), waiters.CallerData[*leaseDriver, *lockSettings]{
		Options: &r.opts, Label: r.opts.label, Blocker: r.blocker, Joined: r.joined,
		ExpiresEarly: !r.opts.renew && r.opts.ttl < waiters.PollEvery, ExpiresAfter: r.expiresAfter(),
	})

	// The exit is deferred, since the caller's Backoff may panic.
	defer func() {
		if handed := lines.Exit(r.waiter, lease != nil); handed != nil {
			handed.Lease.declineHandOver() // the lease arrived just as the call gave up
		}
		r.waiter = nil
	}()

	var outage error // of the last attempt, until the call has paused for it
	for {
		m := lines.NextMove(r.waiter)
		r.readFindings() // before the move, since after a win they would show the call's own lease as a holder

		switch {
		case m.HandedLease != nil:
			ld := m.HandedLease.Lease
			if accepted := ld.acceptHandOver(ctx, r.waiter, r.withWaitDeadline); accepted {
				r.attempts++
				return r.l.newLease(ctx, ld), nil
			}
		case m.Try:
			lease, err = r.tryInLine(ctx, m)
			if err == nil || isFinal(err) || r.isLastTry(err) {
				return lease, err
			}
			if r.failedIn != bucket { //mutant:StaysInLine false
				return nil, errOtherBucket
			}
			outage = r.handleLoss(err)
		case m.Full > 0:
			return nil, &QueueFullError{Name: r.name, Places: lines.Capacity, N: len(r.l.nodes.Voters), Full: m.Full, verdict: r.l.heldError(r.name, 0)}
		case m.Report != nil:
			if err := r.readReport(ctx, m.Report); err != nil {
				return nil, err
			}
		case outage != nil:
			_ = r.turns.pause(ctx, outage, r.limits.turnDeadline(time.Now()), r.waiter.Data.Signal) // checkWaitOver builds the error
			lines.EndPause(r.waiter)
			outage = nil
		default:
			if err := r.awaitWakeUp(ctx); err != nil {
				return nil, err
			}
			continue // a move that is ready, such as a hand-over, comes before the limits
		}

		if err := r.checkWaitOver(ctx); err != nil {
			return nil, err
		}
	}
}

// readFindings tells the call's limits what its line has found.
func (r *request) readFindings() {
	lim := &r.limits
	if !lim.queues || r.waiter == nil {
		return
	}

	lim.holder.noteFindings(r.l.lines.Findings(r.waiter))
	if lim.mayEndSooner {
		lim.checkAt = earlier(lim.checkAt, lim.nextCheck(time.Now())) // a finding may have used up a budget
	}
}

// tryInLine makes the attempt that the line has asked for.
func (r *request) tryInLine(ctx context.Context, m waiters.Move[*leaseDriver]) (*Lease, error) {
	if r.kind == kindSemaphore {
		return r.tryPermit(ctx, m.Permit, m.Turn)
	}
	return r.attempt(ctx, m.Turn)
}

// handleLoss tells the line of a failed attempt. It returns err if the call now has to wait out an outage.
func (r *request) handleLoss(err error) (outage error) {
	r.l.logOutage(err)
	r.turns.report(err)

	loss := waiters.Loss{RetryAfter: retryAfter(err), Backoff: r.backoff()}
	if q, ok := asQuorum(err); ok {
		loss.Refused = q.isHeld()
		loss.Paused = q.paused
		loss.Late = q.late
	}

	// A call whose wait is over has no time for a pause, and would leave the next caller waiting for one.
	loss.Outage = lacksQuorum(err) && !loss.Late && r.limits.waitLeft(time.Now()) > 0
	r.l.lines.HandleLoss(r.waiter, err, loss)
	if loss.Outage {
		return err
	}
	return nil
}

// isLastTry reports whether err ends a call that does not wait, because trying another permit would not help.
func (r *request) isLastTry(err error) bool {
	if r.limits.queues {
		return false
	}
	return !errors.Is(err, ErrHeld) || r.permitsTried >= len(r.names)
}

// readReport turns the result of a poll into an error that explains the wait, and passes it to the line. For a call
// that does not wait it returns that error instead, except the first time that it has cleared the obstacle.
func (r *request) readReport(ctx context.Context, report *waiters.Report) error {
	bounded, cancel := r.withWaitDeadline(ctx)
	defer cancel()
	verdict, cleared := r.explainPoll(bounded, report)
	r.verdict = verdict

	newlyCleared := cleared && !r.obstacleGone
	if !r.limits.queues && !newlyCleared {
		return verdict
	}
	r.obstacleGone = r.obstacleGone || cleared

	// A line that can expect a wake-up needs only its slow poll. The first report asks the Backoff in any case, since
	// the subscription may still fail.
	pause := waiters.PollEvery
	if report.NeedsBackoff || r.pauses == 0 {
		pause = r.backoff()
	}
	r.l.lines.AckReport(r.waiter, verdict, pause, cleared)
	return nil
}

// backoff calls the caller's Backoff function for the next pause. No mutex may be held, because that function may be
// slow, use the Locker, or panic.
func (r *request) backoff() time.Duration {
	r.pauses++
	//mutant:RaceLockedBackoff r.l.lines.Mutex().Lock(); defer r.l.lines.Mutex().Unlock()
	return r.opts.pauseAfter(r.pauses)
}

// awaitWakeUp blocks until the line signals the call, which Lines.advance and Lines.SignalCaller in package waiters do.
// If the wait ends first, it returns the reason.
func (r *request) awaitWakeUp(ctx context.Context) error {
	var limit <-chan time.Time
	switch left := time.Until(r.limits.checkAt); {
	case r.limits.checkAt.IsZero():
	case left <= 0: // see clock.AfterFunc on timers that are already due
		over := make(chan time.Time)
		close(over)
		limit = over
	default:
		t := r.l.getTimer(left)
		defer r.l.putTimer(t)
		limit = t.C
	}

	select {
	case <-r.waiter.Data.Signal:
		return nil
	case <-ctx.Done():
		return r.contextError(ctx)
	case <-r.l.stopping:
		return ErrClosed
	case <-r.armSampler():
		r.sampleWait()
		return nil
	case <-limit:
		return r.handleDeadline()
	}
}

// withWaitDeadline returns a child of ctx with the deadline of WithWait, if there is one.
func (r *request) withWaitDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	end := r.limits.waitEnd
	if !r.limits.queues || end.IsZero() || r.countsTries() { // a call that counts tries may wait beyond that deadline (redsync_tries.go)
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end)
}

// checkWaitOver returns an error if ctx has ended, the Locker is stopping or the call's limits end its wait.
func (r *request) checkWaitOver(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return r.contextError(ctx)
	case r.l.isStopping():
		return ErrClosed
	case r.limits.isCheckDue(time.Now()):
		return r.handleDeadline()
	}
	return nil
}

// handleDeadline returns the error for a call that has reached limits.checkAt, or nil if its wait goes on.
func (r *request) handleDeadline() error {
	r.readFindings()
	verdict := r.latestVerdict()

	if r.countsTries() {
		if goesOn := r.prolongWait(verdict); goesOn {
			return nil
		}
	}
	return r.limits.reviewWait(verdict, time.Now())
}

// contextError returns the error of a wait that ctx has ended.
func (r *request) contextError(ctx context.Context) error {
	return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: r.latestVerdict()}
}

// latestVerdict returns the latest error that explains why the call is waiting, or nil if there is none yet. It prefers
// a holder in this Locker, then the line's latest error, then the call's own.
func (r *request) latestVerdict() error {
	if r.waiter == nil {
		return r.verdict
	}

	own, verdict := r.l.lines.Verdict(r.waiter)

	// The line's latest error may be from a poll that proves no holder. That of a semaphore even passes on a server that
	// refuses writes, and has a RetryAfter only if all permits are held.
	mayHaveFreePermit := r.kind == kindSemaphore && retryAfter(verdict) == 0
	if r.limits.mayEndSooner || mayHaveFreePermit {
		if outage := r.l.lines.Findings(r.waiter).Outage; outage != nil {
			return r.withOwnNames(outage)
		}
	}

	switch {
	case own != nil:
		taken := r.l.heldError(r.name, 0)
		taken.Holder = own.Label
		return taken
	case verdict != nil:
		return r.withOwnNames(verdict)
	}
	return r.verdict
}

// withOwnNames returns the verdict of a line with the names of this call, since multi-locks share their polls.
func (r *request) withOwnNames(verdict error) error {
	shared, ok := verdict.(*QuorumError) //nolint:errorlint // the verdict of a poll is not wrapped
	if !ok || r.kind != kindMulti {
		return verdict
	}

	own := *shared
	own.Name = strings.Join(r.names, ", ")
	if !slices.Contains(r.names, own.heldName) {
		own.heldName = ""
	}
	return &own
}
