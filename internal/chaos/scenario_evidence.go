package chaos

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has what the work log says about one play of a scenario. It does no I/O.

// nothingShownError says why a play is no evidence for a pass.
type nothingShownError struct {
	why             string
	isBadLuck       bool // another attempt may do better
	isNotApplicable bool // the scenario does not apply to the program
}

func (e *nothingShownError) Error() string { return e.why }

// nothingShown ends a play with the verdict "nothing shown".
func nothingShown(format string, args ...any) error {
	return &nothingShownError{why: fmt.Sprintf(format, args...)}
}

// missedByChance is like nothingShown, and lets the scenario be played again.
func missedByChance(format string, args ...any) error {
	return &nothingShownError{why: fmt.Sprintf(format, args...), isBadLuck: true}
}

// notApplicable is like nothingShown, for a scenario that cannot test this program.
func notApplicable(format string, args ...any) error {
	return &nothingShownError{why: fmt.Sprintf(format, args...), isNotApplicable: true}
}

// attempt is what one play of a scenario has seen.
type attempt struct {
	ttl    time.Duration
	fault  fault.Kind
	target worklog.Hold   // the hold at which the fault is aimed
	holds  []worklog.Hold // the holds of that lock with two lines or more
	began  time.Duration  // when the fault began; 0 before that
	ended  time.Duration  // when the fault ended; 0 while it is on

	paused, resumed time.Duration // when the holder stood still for a fault within its lease; else 0

	isRenewing bool // another play has shown that the program works for longer than a TTL
}

// update takes in the holds of the log.
func (a *attempt) update(all []worklog.Hold) {
	a.holds = slices.DeleteFunc(all, func(h worklog.Hold) bool { return h.Lock != a.target.Lock || !h.Counts() })
	if i := slices.IndexFunc(a.holds, func(h worklog.Hold) bool { return h.ID == a.target.ID }); i >= 0 {
		a.target = a.holds[i]
	}
}

func (a *attempt) isOfHolder(h worklog.Hold) bool { return h.Client == a.target.Client }

// next returns the first hold that began after the target.
func (a *attempt) next() (worklog.Hold, bool) {
	return a.later(func(worklog.Hold) bool { return true })
}

// rival is like next, for the holds of other clients.
func (a *attempt) rival() (worklog.Hold, bool) {
	return a.later(func(h worklog.Hold) bool { return h.Client != a.target.Client })
}

func (a *attempt) later(matches func(worklog.Hold) bool) (worklog.Hold, bool) {
	for _, h := range a.holds {
		if h.First > a.target.First && matches(h) {
			return h, true
		}
	}
	return worklog.Hold{}, false
}

func (a *attempt) hasNext() bool {
	_, has := a.next()
	return has
}

func (a *attempt) hasRival() bool {
	_, has := a.rival()
	return has
}

// stoodStill reports whether the holder has done nothing since its hold had so many lines. One more line may have been
// under way. A holder that has begun another hold has released this one, even if its key looks the same.
func (a *attempt) stoodStill(lines int) bool {
	next, _ := a.next()
	return a.target.Lines <= lines+1 && next.Client != a.target.Client
}

// hasPassed reports whether two clients have held the lock.
func (a *attempt) hasPassed() bool {
	return slices.ContainsFunc(a.holds, func(h worklog.Hold) bool { return h.Client != a.target.Client })
}

// longest is the longest time that the lines of a hold prove, apart from a hold that was paused.
func (a *attempt) longest() (length time.Duration) {
	for _, h := range a.holds {
		if a.fault != fault.PauseClient || h.ID != a.target.ID {
			length = max(length, h.Proven-h.First)
		}
	}
	return length
}

// hasLongHold reports whether the program holds a lock for long enough to meet a fault. One that does not renew has to
// stop before the TTL.
func (a *attempt) hasLongHold() bool { return a.longest() >= a.ttl/2 }

// checkLongHold returns an error unless the program has a long hold.
func (a *attempt) checkLongHold() error {
	if a.hasLongHold() {
		return nil
	}
	return nothingShown("the fault missed the hold, since no hold of %q logged for longer than %.2f s; hold the lock for $CHAOS_HOLD seconds, "+
		"or for more than half the TTL if you do not renew it, and write an unbuffered line at each step", a.target.Lock, a.longest().Seconds())
}

// checkLoss returns an error unless a rival acquired the lock soon after a fault that keeps the holder from renewing.
// If the rival came later, the holder did not lose its lock while it was at work.
func (a *attempt) checkLoss() error {
	// The holder's key expires within a TTL, and the rival is due just before the fault ends at 1.5 TTLs. With a short
	// TTL the rival gets a second for its retry, but must still come before the holder would release, at two TTLs.
	due := min(max(a.ttl*29/20, a.ttl+time.Second), a.ttl*19/10)
	if rival, came := a.rival(); came && rival.First <= a.began+due {
		return nil
	}
	return missedByChance("the holder did not lose its lock in time; ask for a TTL of $CHAOS_TTL seconds, and retry a refused lock several times within it")
}

// isComplete reports whether the holder and a rival have had the time to write beside each other.
func (a *attempt) isComplete(now time.Duration) bool {
	rival, came := a.rival()
	if !came || a.ended == 0 || now < max(a.ended, rival.First)+a.ttl/3 {
		return false
	}

	// If no hold has been long yet, the rival's gets a TTL to become so.
	return a.hasLongHold() || now > rival.First+a.ttl
}

// isEndless reports whether the target is an endless hold.
func (a *attempt) isEndless() bool { return a.isEndlessHold(a.target) }

// isEndlessHold reports whether a hold lasts much longer than the usual two TTLs.
func (a *attempt) isEndlessHold(h worklog.Hold) bool { return h.Last-h.First > a.ttl*5/2 }

// ignoresSignal reports whether the holder has worked on for a TTL while it should have been paused or dead.
func (a *attempt) ignoresSignal() bool {
	isPaused := a.fault == fault.PauseClient && a.ended == 0
	isDown := isPaused || a.fault == fault.KillClient
	hasWorkedOn := a.target.Proven > a.began+a.ttl*5/4
	return isDown && hasWorkedOn && !a.hasRival()
}

// withoutHolder returns the time from the end of the target to the next hold.
func (a *attempt) withoutHolder() (gap time.Duration, known bool) {
	next, known := a.next()
	if !known {
		// The target may be the later of two overlapping holds. The lock then had a holder all the time.
		return 0, slices.ContainsFunc(a.holds, func(h worklog.Hold) bool { return h.ID != a.target.ID && h.Last >= a.target.First })
	}

	// If a holder gives up right after its pause, the pause counts as time without a holder. Whether it logs some more
	// steps before it notices the loss is chance.
	end := a.target.Proven
	if hasGivenUp := a.resumed != 0 && end < a.resumed+a.ttl/10; hasGivenUp && next.First > a.resumed {
		end = min(end, a.paused)
	}
	return max(0, next.First-end), known
}
