package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file decides for how long an acquire goes on; its caller is the retry loop in redlock.go. A call has a budget for
// a holder and one for an outage, and newLimits sets them from its options. The file does no I/O and reads no clock.

// limits has all time limits of one call, apart from its context. The retry loop calls beginTry before each try, and
// planRetry after one that has failed. A try that waits in a line also calls reviewWait whenever checkAt is reached.
type limits struct {
	holder holderTimer   // the budget for a holder, and what the nodes have shown so far
	outage time.Duration // the budget for an outage, which counts from holder.leftAt

	// These never change.
	waitEnd      time.Time // the end of WithWait, or the job's next tick if that is sooner; zero if there is neither
	lastTryAt    time.Time // ends the wait for a quorum just before the job's next tick; zero if there is none
	mayEndSooner bool      // a budget can end the wait in a line before waitEnd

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
func (r *request) newLimits(tick tickLimits, now time.Time) limits {
	opts := &r.opts
	lim := limits{holder: holderTimer{left: Forever, leftAt: now}, outage: r.outageBudget(), lastTryAt: tick.lastTryAt}
	if opts.holderWait.isSet {
		lim.holder.left = opts.holderWait.limit
	}

	// The tries of a mutex of package redsync end by their number.
	limitsOutage := opts.hasQuorumWait && !r.countsTries()
	lim.mayEndSooner = opts.holderWait.isSet || limitsOutage

	wait := opts.wait
	if tick.wait > 0 {
		wait = min(wait, tick.wait)
	}
	if wait != Forever {
		lim.waitEnd = now.Add(clock.Bound(wait))
	}
	return lim
}

// outageBudget returns for how long an acquire goes on without a quorum.
func (r *request) outageBudget() time.Duration {
	opts := &r.opts
	isOwn := opts.given&optQuorumWait != 0
	switch {
	case opts.scheduled != nil && !opts.isJob():
		return 0 //mutant:SpreadWaits opts.scheduled.QuorumWait // only a run record keeps a late host from repeating the run
	case opts.scheduled != nil && !isOwn:
		return opts.scheduled.QuorumWait
	case r.reliesOnMinHold() && !isOwn:
		return 0 // a wait could outlast the min hold that was to refuse the try
	case opts.holderWait.isSet && !opts.hasQuorumWait:
		return Forever
	}
	return opts.quorumWait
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

// holderCheck is how often a call with mayEndSooner reads the findings of its line, which costs no request.
const holderCheck = 250 * time.Millisecond

// nextCheck returns when a try that stays in its line has to call reviewWait, or the zero time for never.
func (lim *limits) nextCheck(now time.Time) time.Time {
	if !lim.mayEndSooner {
		return lim.waitEnd
	}

	pause := min(holderCheck, lim.waitLeft(now))
	if lim.holder.obstacle != aHolder && pause > 0 {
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

	// A budget must not take an outage that nobody has noticed yet for a holder, nor miss the end of one.
	needsLastTry := lim.mayEndSooner && !lim.holder.confirms(verdict, now) && lim.untilWaitEnd(now) > 0
	if verdict == nil || needsLastTry {
		return errNoVerdict
	}
	return verdict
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

	// A last try that finds the outage over gives the call back its budget for a holder.
	metHolder := !lim.queues && errors.Is(f.err, ErrHeld) && !isFinal(f.err)

	switch {
	case errors.Is(f.err, errNoVerdict):
		return retryAtOnce, now // the wait is over, so this try only gets the caller a result
	case f.mustRetry, mayBeAdmitted:
		return retryLater, now.Add(max(f.backoff, min(blockedFor, pausePoll)))
	case metHolder && lim.waitLeft(now) > 0:
		return retryLater, now.Add(max(f.backoff, time.Millisecond))
	case lacksQuorum(f.err) && now.Before(lim.quorumEnd()):
		lim.settleBy = time.Time{} // all callers try at once after an outage, so a split vote needs its whole time
		return retryInTurn, lim.turnDeadline(now)
	}
	return giveUp, now
}

// turnDeadline returns when a call without a quorum stops waiting for its turn.
func (lim *limits) turnDeadline(now time.Time) time.Time {
	if lim.waitLeft(now) <= 0 {
		return lim.quorumEnd()
	}

	// The calls ahead may fail for reasons of their own, as on another bucket. So one that may wait for ever stays
	// behind them only for as long as its own outage has lasted.
	sinceQuorum := now.Sub(lim.holder.leftAt)
	return now.Add(min(sinceQuorum+firstOutagePause, lim.outageLeft(now)))
}

// waitLeft returns for how much longer the call may wait in a line, unless it hears something new.
func (lim *limits) waitLeft(now time.Time) time.Duration {
	if lim.holder.obstacle == anOutage {
		return min(lim.outageLeft(now), lim.holder.left)
	}
	return min(lim.untilWaitEnd(now), lim.holder.leftBy(now))
}

// outageLeft returns for how much longer an outage may keep the call in a line.
func (lim *limits) outageLeft(now time.Time) time.Duration {
	if !lim.mayEndSooner {
		return lim.untilWaitEnd(now)
	}
	return min(lim.untilWaitEnd(now), lim.quorumEnd().Sub(now))
}

// untilWaitEnd returns the time until waitEnd, or Forever if there is none.
func (lim *limits) untilWaitEnd(now time.Time) time.Duration {
	if lim.waitEnd.IsZero() {
		return Forever
	}
	return lim.waitEnd.Sub(now)
}

// quorumEnd returns when the wait for a quorum is over, or the zero time if the call has no such wait. It counts from
// the last finding of a holder: a mere poll would never end the call on a server that answers polls and refuses locks.
func (lim *limits) quorumEnd() time.Time {
	end := quorumDeadline(lim.holder.leftAt, lim.outage)
	if lim.lastTryAt.IsZero() {
		return end
	}
	return earlier(end, lim.lastTryAt)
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
