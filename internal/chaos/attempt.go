package chaos

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has what the work log says about one play of a scenario. It does no I/O.

// unshownError is why an attempt is no evidence for a pass.
type unshownError struct {
	why       string
	isBadLuck bool // another attempt may do better
	isUnfit   bool // the scenario does not apply to the program
}

func (e *unshownError) Error() string { return e.why }

func unshown(format string, args ...any) error {
	return &unshownError{why: fmt.Sprintf(format, args...)}
}

func missed(format string, args ...any) error {
	return &unshownError{why: fmt.Sprintf(format, args...), isBadLuck: true}
}

func unfit(format string, args ...any) error {
	return &unshownError{why: fmt.Sprintf(format, args...), isUnfit: true}
}

// attempt is what one play of a scenario has seen.
type attempt struct {
	ttl   time.Duration
	fault Kind
	first worklog.Hold   // the hold at which the fault is aimed
	holds []worklog.Hold // all of that lock that count
	began time.Duration  // of the fault; 0 before it
	ended time.Duration  // of the fault; 0 while it is on

	paused, resumed time.Duration // the holder, for a fault within its lease; else 0
}

// update takes in the holds of the log.
func (a *attempt) update(all []worklog.Hold) {
	a.holds = slices.DeleteFunc(all, func(h worklog.Hold) bool { return h.Lock != a.first.Lock || !h.Counts() })
	if i := slices.IndexFunc(a.holds, func(h worklog.Hold) bool { return h.ID == a.first.ID }); i >= 0 {
		a.first = a.holds[i]
	}
}

// next returns the first hold that began after the one at which the fault is aimed.
func (a *attempt) next() (worklog.Hold, bool) {
	return a.later(func(worklog.Hold) bool { return true })
}

// rival is like next, for the holds of other clients.
func (a *attempt) rival() (worklog.Hold, bool) {
	return a.later(func(h worklog.Hold) bool { return h.Client != a.first.Client })
}

func (a *attempt) later(matches func(worklog.Hold) bool) (worklog.Hold, bool) {
	for _, h := range a.holds {
		if h.First > a.first.First && matches(h) {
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

// stoodStill reports whether the holder has done nothing since its hold had so many lines, but for one that was under way.
// If it has begun another hold, it has released this one, even if its key looks the same.
func (a *attempt) stoodStill(lines int) bool {
	next, _ := a.next()
	return a.first.Lines <= lines+1 && next.Client != a.first.Client
}

// hasPassed reports whether two clients have held the lock.
func (a *attempt) hasPassed() bool {
	return slices.ContainsFunc(a.holds, func(h worklog.Hold) bool { return h.Client != a.first.Client })
}

// longest is the longest time that the lines of a hold prove, apart from a hold that was paused.
func (a *attempt) longest() (length time.Duration) {
	for _, h := range a.holds {
		if a.fault != PauseClient || h.ID != a.first.ID {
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
	return unshown("the fault missed the hold, since no hold of %q logged for longer than %.2f s; hold the lock for $CHAOS_HOLD seconds, "+
		"or for more than half the TTL if you do not renew it, and write an unbuffered line at each step", a.first.Lock, a.longest().Seconds())
}

// checkLoss returns an error unless a rival came within a TTL and a retry of a fault that keeps the holder from
// renewing. If it came later, the holder did not lose its lock while it was at work.
func (a *attempt) checkLoss() error {
	due := min(max(a.ttl*29/20, a.ttl+time.Second), a.ttl*19/10)
	if rival, came := a.rival(); came && rival.First <= a.began+due {
		return nil
	}
	return missed("the holder did not lose its lock in time; ask for a TTL of $CHAOS_TTL seconds, and retry a refused lock several times within it")
}

// isComplete reports whether the holder and a rival have had the time to write beside each other.
func (a *attempt) isComplete(now time.Duration) bool {
	rival, came := a.rival()
	if !came || a.ended == 0 || now < max(a.ended, rival.First)+a.ttl/3 {
		return false
	}
	return a.hasLongHold() || now > rival.First+a.ttl
}

// isEndless reports whether the holder holds the lock much longer than it was asked to.
func (a *attempt) isEndless() bool { return a.first.Last-a.first.First > a.ttl*5/2 }

// keepsTheLock reports whether the holder leaves its rival no turn.
func (a *attempt) keepsTheLock() bool {
	if a.hasRival() {
		return false
	}
	return a.hasNext() || a.isEndless()
}

// ignoresSignal reports whether the holder has worked on for a TTL while it should have been paused or dead.
func (a *attempt) ignoresSignal() bool {
	isPaused := a.fault == PauseClient && a.ended == 0
	isDown := isPaused || a.fault == KillClient
	hasWorkedOn := a.first.Proven > a.began+a.ttl*5/4
	return isDown && hasWorkedOn && !a.hasRival()
}

// withoutHolder is the time from the first hold to the next. There is none if an earlier hold outlasts its beginning: the
// fault may be aimed at the later of two holders.
func (a *attempt) withoutHolder() (gap time.Duration, known bool) {
	next, known := a.next()
	if !known {
		return 0, slices.ContainsFunc(a.holds, func(h worklog.Hold) bool { return h.ID != a.first.ID && h.Last >= a.first.First })
	}
	end := a.first.Proven
	if hasGivenUp := a.resumed != 0 && end < a.resumed+a.ttl/10; hasGivenUp && next.First > a.resumed {
		end = min(end, a.paused) // whether it logs some more steps before it notices is chance
	}
	return max(0, next.First-end), known
}
