package waiters

import (
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"
)

// This file records when a line has waited for a holder, and when for a quorum, because WithHolderWait and
// WithQuorumWait limit these waits separately. Most callers of a line send nothing, so they learn here what the others
// have found. A finding is the result of one attempt or poll: a holder, or an outage, in which no quorum can grant the
// lock.

// Findings say since when a line has found its lock held, and when it last found no quorum. A time is zero if there was
// no such finding.
type Findings struct {
	HeldFrom, HeldAt time.Time // the first and the last of the latest findings of a holder that have no outage between them
	FailedAt         time.Time // the last finding of no quorum
	Outage           error     // the error of that finding; nil if a holder has been found since
}

// add records an outage, or a holder if outage is nil.
func (f *Findings) add(outage error, at time.Time) {
	switch {
	case outage != nil:
		f.FailedAt = at
	case f.Outage == nil && !f.HeldAt.IsZero():
		f.HeldAt = at
	default:
		f.HeldFrom = at
		f.HeldAt = at
	}

	f.Outage = outage
}

// lastAt returns the time of the last finding.
func (f *Findings) lastAt() time.Time {
	if f.Outage == nil {
		return f.HeldAt
	}
	return f.FailedAt
}

// addFinding is Findings.add for li, and for the multi-locks that follow it. ls.mu must be held.
func (ls *Lines[L, W]) addFinding(li *line[L, W], outage error, now time.Duration) {
	at := ls.began.Add(now)
	li.findings.add(outage, at)
	if li.group != nil {
		li.group.findings.add(outage, at)
	}
}

// recordBlocked records that a key or a waiter ahead keeps li from the lock. While the nodes refuse writes, that is part
// of the outage: a release may fail, and the waiter ahead cannot take its turn. ls.mu must be held.
func (ls *Lines[L, W]) recordBlocked(li *line[L, W], now time.Duration) {
	ls.addFinding(li, li.unwritable, now)
}

// watchWrites learns from the answers to the last poll whether the nodes refuse writes. An attempt that finds the lock
// taken writes nothing, and so cannot tell. ls.mu must be held.
func (ls *Lines[L, W]) watchWrites(li *line[L, W], now time.Duration) {
	var refusals *multierror.Error
	accepted := 0
	for i, v := range li.views {
		switch {
		case v == nil: // the node has not answered yet
		case v.Unwritable != nil:
			refusals = ls.set.Failed(refusals, ls.set.Names[i], "acquire", v.Unwritable)
		case v.Err == nil:
			accepted++
		}
	}

	switch {
	case len(refusals.WrappedErrors()) > li.nodes-li.quorum:
		li.unwritable = ls.set.NoMajority(li.subject(), 0, refusals)
		ls.addFinding(li, li.unwritable, now)
	case accepted >= li.quorum && li.hasEntry(): // a poll without an entry only reads
		li.unwritable = nil
	}
}

// subject returns the name that the errors of li have.
func (li *line[L, W]) subject() string {
	if li.Kind == Permit {
		return strings.TrimSuffix(li.name, PermitsQueue)
	}
	return li.name
}

// isReportAFinding reports whether a poll that has started no attempt counts as the finding of a holder. Outside an
// outage it always does. But a server may answer polls and refuse locks, so an outage ends only with a poll that shows
// the lock as taken. A waiter ahead is not enough.
func (li *line[L, W]) isReportAFinding(now time.Duration) bool {
	switch {
	case li.findings.Outage == nil:
		return true
	case li.trying > 0:
		return false // the attempt will tell
	case li.Kind == Permit:
		return len(li.freePermits(li.quorum, now)) == 0
	}
	return li.count(func(v *nodeView) bool { return len(v.Seen) > 0 }) > 0
}

// recordWin records that a caller of li has acquired the lock, so that the others now wait for a holder. ls.mu must be held.
func (ls *Lines[L, W]) recordWin(li *line[L, W], now time.Duration) {
	li.unwritable = nil
	ls.addFinding(li, nil, now)

	// NextWaiter has cleared inUse if the caller got its lease by a hand-over.
	if h := ls.holderOf(li); h != nil {
		h.inUse = true
	}
}

// RecordOutage records that no quorum has confirmed a lease that was handed to w.
func (ls *Lines[L, W]) RecordOutage(w *Waiter[L, W], outage error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.addFinding(w.Data.line, outage, ls.now())
}

// Findings returns what the line of w has found so far.
func (ls *Lines[L, W]) Findings(w *Waiter[L, W]) Findings {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := w.Data.line

	// A multi-lock that follows another sends no polls, so its group may know more.
	found := li.findings
	if li.group != nil && li.group.findings.lastAt().After(found.lastAt()) {
		found = li.group.findings
	}

	// A holder in this process needs no confirmation by the nodes. Once its release has begun, only the nodes can delay
	// the line.
	if h := ls.holderOf(li); h != nil && h.inUse {
		found.add(nil, time.Now())
	}
	return found
}
