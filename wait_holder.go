package redlock

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file measures for how long a call has waited for a holder, from its findings: the attempts and polls that showed
// either a holder or an outage. acquire_deadlines.go decides what follows from that.

// WithHolderWait limits how long Acquire waits for a holder. Unlike with [WithWait], an outage does not count, so callers
// that have queued up in a quarantine still have time to wait for each other. The call returns [ErrHeld] once it has found
// the lock held for d in all. With 0 it waits for no holder, and for the nodes unless it has [WithMinHold].
//
// While no quorum votes, the call goes on until its context is done. [WithQuorumWait] ends it sooner, that long after the
// last quorum. To limit the whole call, give the context a deadline. A job's next tick ends the wait as [WithSchedule] says.
//
// WithWait and WithHolderWait are one setting: the last one given applies, and that of a call replaces the Locker's.
// Whatever ignores WithWait ignores this option too, as TryAcquire, Redeem, elections and schedulers do.
//
// A waiter learns of an outage only when a request fails. So a stall of up to about 2 s may count, and a wait that runs out
// in the first second of an outage may end with ErrHeld. Behind a holder of the same Locker, an outage can count too.
// So does the time behind other waiters, and behind the key of a release that failed. The option does not make Release wait
// for the nodes; WithQuorumWait does.
func WithHolderWait(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.wait = Forever
		s.holderWait = holderWait{isSet: true, limit: d}
		s.given = s.given&^optWait | optHolderWait
	})
}

// holderWait is the setting of WithHolderWait.
type holderWait struct {
	isSet bool
	limit time.Duration
}

// obstacle is what keeps a call from the lock.
type obstacle uint8

const (
	unknownObstacle obstacle = iota // no node has answered yet
	aHolder
	anOutage
)

// obstacleOf returns the obstacle that an error reports.
func obstacleOf(verdict error) obstacle {
	switch {
	case errors.Is(verdict, ErrHeld):
		return aHolder
	case lacksQuorum(verdict):
		return anOutage
	}
	return unknownObstacle
}

// holderTimer counts down the budget for a holder. Only the time between two findings of a holder is used up for good. The time
// since the last one is given back if an outage is found next, since nobody knows when that began.
type holderTimer struct {
	left   time.Duration // what was left at leftAt
	leftAt time.Time     // when the call began, or last found a holder

	obstacle  obstacle  // the last finding
	foundAt   time.Time // the time of that finding; a line's finding may be from before the call
	metOutage bool      // some finding has been an outage
}

// note records a finding, unless a later one is known.
func (t *holderTimer) note(found obstacle, at time.Time) {
	if at.IsZero() || at.Before(t.foundAt) {
		return
	}

	if found == aHolder && at.After(t.leftAt) {
		t.advance(at)
	}

	t.obstacle = found
	t.foundAt = at
	t.metOutage = t.metOutage || found == anOutage
}

// advance moves leftAt to a later time, from which an outage then counts.
func (t *holderTimer) advance(to time.Time) {
	t.left = t.leftBy(to)
	t.leftAt = to
}

// noteVerdict records the error of one of the call's own attempts.
func (t *holderTimer) noteVerdict(verdict error, at time.Time) {
	if found := obstacleOf(verdict); found != unknownObstacle {
		t.note(found, at)
	}
}

// noteFindings records the findings of the call's line, in their order.
func (t *holderTimer) noteFindings(f waiters.Findings) {
	// note ignores a finding that is older than the last. So an outage that is over comes before the holder, and one
	// that lasts comes after it.
	if f.Outage == nil {
		t.note(anOutage, f.FailedAt)
	}
	t.note(aHolder, f.HeldFrom)
	t.note(aHolder, f.HeldAt)
	if f.Outage != nil {
		t.note(anOutage, f.FailedAt)
	}
}

// leftBy returns what is left at the given time, if the last finding still applies then.
func (t *holderTimer) leftBy(at time.Time) time.Duration {
	if t.obstacle != aHolder {
		return t.left
	}
	return t.left - at.Sub(t.leftAt)
}

// findingLife is for how long a finding is believed. The next poll is overdue by then, so the nodes may have gone, or
// come back. It is no network timeout: on a slow link it only costs a last try.
const findingLife = waiters.PollEvery * 3 / 2

// confirms reports whether the last finding is recent, and agrees with verdict.
func (t *holderTimer) confirms(verdict error, now time.Time) bool {
	return obstacleOf(verdict) == t.obstacle && now.Sub(t.foundAt) <= findingLife
}
