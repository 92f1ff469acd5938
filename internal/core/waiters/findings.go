package waiters

import "time"

// This file records when a line has waited for a holder, and when for a quorum. Most callers of a line send nothing, so
// they learn here which of their limits the time counts against.

// Findings say since when a line has found its lock held, and when it last found no quorum. A time is zero if there was
// no such finding.
type Findings struct {
	HeldFrom, HeldAt time.Time // the first and the last of the latest findings of a holder that have no outage between them
	FailedAt         time.Time // the last finding of no quorum
	IsHeld           bool      // the last finding was a holder
}

// add records a holder, or else that no quorum has voted.
func (f *Findings) add(isHeld bool, at time.Time) {
	switch {
	case !isHeld:
		f.FailedAt = at
	case f.IsHeld:
		f.HeldAt = at
	default:
		f.HeldFrom, f.HeldAt = at, at
	}
	f.IsHeld = isHeld
}

// lastAt returns the time of the last finding.
func (f *Findings) lastAt() time.Time {
	if f.IsHeld {
		return f.HeldAt
	}
	return f.FailedAt
}

// addFinding records a finding of li, also for the multi-locks that follow it. ls.mu must be held.
func (ls *Lines[L, W]) addFinding(li *line[L, W], isHeld bool, now time.Duration) {
	at := ls.began.Add(now)
	li.findings.add(isHeld, at)
	if li.group != nil {
		li.group.findings.add(isHeld, at)
	}
}

// recordWin records that a caller of li has acquired the lock, so that the others now wait for a holder. ls.mu must be held.
func (ls *Lines[L, W]) recordWin(li *line[L, W], now time.Duration) {
	ls.addFinding(li, true, now)
	if h := ls.holderOf(li); h != nil {
		h.inUse = true // after a hand-over
	}
}

// RecordOutage records that no quorum has confirmed a lease that was handed to w.
func (ls *Lines[L, W]) RecordOutage(w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.addFinding(w.Data.line, false, ls.now())
}

// Findings returns what the line of w has found so far.
func (ls *Lines[L, W]) Findings(w *Waiter[L, W]) Findings {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := w.Data.line

	found := li.findings
	if li.group != nil && li.group.findings.lastAt().After(found.lastAt()) {
		found = li.group.findings
	}

	// A holder in this process needs no confirmation by the nodes. Once it has let go, the line waits only for them.
	if h := ls.holderOf(li); h != nil && h.inUse {
		found.add(true, time.Now())
	}
	return found
}
