package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file decides for how long an acquire goes on; its caller is the retry loop in redlock.go. A call has two waits:
// for a holder (WithWait or WithHolderWait), and for a quorum in an outage (WithQuorumWait). A job's next tick ends
// both. The file does no I/O and reads no clock.

// limits has all time limits of one call, apart from its context. The retry loop calls beginTry before each try, and
// planRetry after one that has failed. A try that waits in a line also calls reviewWait whenever checkAt is reached.
type limits struct {
	// These never change.
	waitEnd       time.Time     // the end of WithWait, or the job's next tick if that is sooner; zero if there is neither
	quorumWait    time.Duration // counts from the last quorum
	lastTryAt     time.Time     // ends the wait for a quorum just before the job's next tick; zero if there is none
	hasHolderWait bool          // the call has WithHolderWait, so an outage does not count as a wait for a holder

	// These record the nodes' answers so far.
	polledAt time.Time   // when the call began, or a quorum last answered a poll of its line
	holder   holderTimer // applies only with hasHolderWait

	// The current try.
	queues   bool      // the try waits for a holder, in a line
	checkAt  time.Time // when the try has to call reviewWait; zero for never
	settleBy time.Time // the deadline for a split vote; zero for none
}

// tickLimits are the limits that the next tick of a job's schedule sets. The zero value sets none.
type tickLimits struct {
	wait      time.Duration // the longest wait for a holder
	lastTryAt time.Time     // the latest end of a wait for a quorum
}

// newLimits returns the limits of a call that begins now.
func newLimits(opts *lockSettings, tick tickLimits, now time.Time) limits {
	lim := limits{quorumWait: opts.acquireQuorumWait(), lastTryAt: tick.lastTryAt, polledAt: now}
	if opts.holderWait.isSet {
		lim.hasHolderWait = true
		lim.holder = holderTimer{left: opts.holderWait.limit, leftAt: now}
	}

	wait := opts.wait
	if tick.wait > 0 {
		wait = min(wait, tick.wait)
	}
	if wait != Forever {
		lim.waitEnd = now.Add(clock.Bound(wait))
	}
	return lim
}

// forPermit returns the limits of a semaphore's try for one permit, which waits for nothing.
func (lim *limits) forPermit() limits { return limits{settleBy: lim.settleBy} }

// beginTry decides whether the try that begins now waits for a holder.
func (lim *limits) beginTry(now time.Time) {
	lim.queues = lim.waitLeft(now) > 0
	lim.checkAt = time.Time{}
	if lim.queues {
		lim.checkAt = lim.nextCheck(now)
		lim.settleBy = lim.waitEnd // a last try after the wait keeps this deadline, since it is late already
	}
}

// holderCheck is how often a call with WithHolderWait reads the findings of its line, which costs no request.
const holderCheck = 250 * time.Millisecond

// nextCheck returns when a try that stays in its line has to call reviewWait, or the zero time for never.
func (lim *limits) nextCheck(now time.Time) time.Time {
	if !lim.hasHolderWait {
		return lim.waitEnd
	}

	pause := min(holderCheck, lim.waitLeft(now))
	if lim.holder.obstacle != aHolder {
		// The time left is not counting down, so a tiny remainder would make this a busy loop.
		pause = max(pause, holderCheck/10)
	}
	return now.Add(pause)
}

// isCheckDue reports whether the try has reached checkAt.
func (lim *limits) isCheckDue(now time.Time) bool {
	return !lim.checkAt.IsZero() && !now.Before(lim.checkAt)
}

// postponeCheck moves checkAt for a call that counts its tries, and reports whether to is later.
func (lim *limits) postponeCheck(to time.Time) (isLater bool) {
	isLater = to.After(lim.checkAt)
	lim.checkAt = to
	return isLater
}

// errNoVerdict means that a wait has ended without an answer of the nodes that could be the call's result. planRetry
// handles it, so no caller sees it.
var errNoVerdict = errors.New("redlock: no verdict yet")

// reviewWait returns the error with which a try leaves its line, or nil if the try stays. verdict says why the try is
// waiting, and is nil if no node has answered yet.
func (lim *limits) reviewWait(verdict error, now time.Time) error {
	if lim.waitLeft(now) > 0 {
		lim.checkAt = lim.nextCheck(now)
		return nil
	}

	// WithHolderWait must not take an outage that nobody has noticed yet for a holder, nor miss the end of one.
	needsLastTry := lim.hasHolderWait && !lim.holder.confirms(verdict, now) && lim.untilWaitEnd(now) > 0
	if verdict == nil || needsLastTry {
		return errNoVerdict
	}
	return verdict
}

// notePoll records when a quorum has last answered a poll of the call's line.
func (lim *limits) notePoll(at time.Time) {
	if at.After(lim.polledAt) {
		lim.polledAt = at
	}
}

// failure is how a try has ended without a lease.
type failure struct {
	err error

	// These are set if the try won the lock and was not admitted, but a later try may be.
	backoff   time.Duration // the pause that the caller's Backoff asks for
	mustRetry bool          // the try has recorded a run under a lease that then expired
}

// retryKind is what a call does after a failure.
type retryKind uint8

const (
	giveUp      retryKind = iota
	retryAtOnce           // without a pause
	retryLater            // after a pause of its own
	retryInTurn           // in turn with the Locker's other calls that lack a quorum
)

// pausePoll is how often a waiter checks whether an operator has ended a crash pause. It is not a network timeout.
const pausePoll = 5 * time.Second

// planRetry returns how a call goes on whose try has just failed, and when its next try is due at the latest.
func (lim *limits) planRetry(f failure, now time.Time) (retryKind, time.Time) {
	lim.holder.noteVerdict(f.err, now)

	// A caller that was not admitted tries again only if its wait outlasts the obstacle, such as a crash pause.
	blockedFor := retryAfter(f.err)
	mayBeAdmitted := f.backoff > 0 && lim.waitLeft(now) >= max(f.backoff, blockedFor)

	switch {
	case errors.Is(f.err, errNoVerdict):
		return retryAtOnce, now // the wait is over, so this try only gets the caller a result
	case f.mustRetry, mayBeAdmitted:
		return retryLater, now.Add(max(f.backoff, min(blockedFor, pausePoll)))
	case lim.resumesHolderWait(f, now):
		return retryLater, now.Add(max(f.backoff, time.Millisecond))
	case lacksQuorum(f.err) && now.Before(lim.quorumEnd()):
		lim.settleBy = time.Time{} // all callers try at once after an outage, so a split vote needs its whole time
		return retryInTurn, lim.quorumEnd()
	}
	return giveUp, now
}

// resumesHolderWait reports whether a call with WithHolderWait goes back to its line, because the failure has shown that
// it has time left. Such a call takes no turn, which it would keep from the others while it waits for a holder.
func (lim *limits) resumesHolderWait(f failure, now time.Time) bool {
	if !lim.hasHolderWait || isFinal(f.err) || lim.waitLeft(now) <= 0 {
		return false
	}

	lastTryMetHolder := !lim.queues && errors.Is(f.err, ErrHeld)
	return lastTryMetHolder || lacksQuorum(f.err)
}

// waitLeft returns for how much longer the call may wait in a line, unless it hears something new.
func (lim *limits) waitLeft(now time.Time) time.Duration {
	left := lim.untilWaitEnd(now)
	if !lim.hasHolderWait {
		return left
	}

	if lim.holder.obstacle == anOutage {
		left = min(left, lim.quorumEnd().Sub(now))
	}
	return min(left, lim.holder.leftBy(now))
}

// untilWaitEnd returns the time until waitEnd, or Forever if there is none.
func (lim *limits) untilWaitEnd(now time.Time) time.Duration {
	if lim.waitEnd.IsZero() {
		return Forever
	}
	return lim.waitEnd.Sub(now)
}

// lineEnd returns when the current try leaves its line at the latest, or the zero time if no such time is known.
func (lim *limits) lineEnd() time.Time {
	if !lim.queues {
		return time.Time{}
	}
	return lim.waitEnd
}

// quorumEnd returns when the wait for a quorum is over, or the zero time if the call has no such wait.
func (lim *limits) quorumEnd() time.Time {
	if lim.lastTryAt.IsZero() {
		return lim.quorumOptionEnd()
	}
	return earlier(lim.quorumOptionEnd(), lim.lastTryAt)
}

// quorumOptionEnd is quorumEnd without regard to a job's schedule.
func (lim *limits) quorumOptionEnd() time.Time {
	if lim.hasHolderWait {
		// Nothing else would end the call on a server that answers polls and refuses locks, so a mere poll does not count.
		return quorumDeadline(lim.holder.leftAt, lim.quorumWait)
	}
	return quorumDeadline(lim.polledAt, lim.quorumWait)
}

// endsSoon reports whether the deadline of ctx is less than wait away.
func endsSoon(ctx context.Context, wait time.Duration) bool {
	end, ok := ctx.Deadline()
	return ok && time.Until(end) < wait
}

// pauseUntil sleeps before the next try of a call whose last one has ended with verdict. It returns an error if ctx ends
// or the Locker stops.
func (r *request) pauseUntil(ctx context.Context, verdict error, retryAt time.Time) error {
	var timer clock.Alarm // retryAt may have come already
	timer.Reset(time.Until(retryAt))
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
