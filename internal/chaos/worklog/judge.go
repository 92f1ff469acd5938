package worklog

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file turns a log into a history, so that package judge can apply its rules to it.

// Span formats the span between two times of a log: [Lines] or [Seconds].
type Span func(from, to time.Duration) string

// Acquire returns the operation that stands for the hold's beginning.
func (h Hold) Acquire() judge.Op {
	return judge.Op{
		Client: h.Client, Kind: judge.Acquire, Name: h.Lock, Token: h.ID, Outcome: judge.OK, Start: h.First, End: h.First, Fence: h.Fence,
		Until: h.Proven + 1, // the end of a judge's interval is not part of it
	}
}

// History returns an acquire and a release for each hold that counts.
func (l *Log) History() judge.History {
	var all judge.History
	for _, h := range l.holds {
		if !h.Counts() {
			continue
		}

		acquire := h.Acquire()
		release := judge.Op{Client: h.Client, Kind: judge.Release, Name: h.Lock, Token: h.ID, Outcome: judge.OK, Start: acquire.Until, End: acquire.Until}
		all = append(all, acquire, release)
	}
	return judge.Merge(all)
}

// Judge applies the rules that all locks share: one holder at a time, and fencing tokens that increase.
func (l *Log) Judge(span Span) judge.Verdict {
	h := l.History()
	v := judge.Count(h)
	v.Violations = slices.Concat(judge.Overlaps(h), judge.FenceOrder(h))
	for i := range v.Violations {
		v.Violations[i].Text = l.explain(&v.Violations[i], span)
	}
	return v
}

// CouldShowOverlap reports whether some lock has passed from one client to another, and one of those two holds [Hold.Spans].
// Any other log passes whatever the lock does.
func (l *Log) CouldShowOverlap() bool {
	last := make(map[string]Hold)
	for _, h := range l.holds {
		if !h.Counts() {
			continue
		}

		earlier, wasHeld := last[h.Lock]
		hasPassed := wasHeld && earlier.Client != h.Client
		if hasPassed && (earlier.Spans() || h.Spans()) {
			return true
		}
		last[h.Lock] = h
	}
	return false
}

// explain words a violation for a log, which knows nothing of leases and releases.
func (l *Log) explain(v *judge.Violation, span Span) string {
	holdOf := func(o judge.Op) Hold { return l.holds[l.index[holdKey{o.Name, o.Token}]] }
	a, b := holdOf(v.Ops[0]), holdOf(v.Ops[len(v.Ops)-1])

	if v.Rule == judge.RuleOverlap {
		return fmt.Sprintf("two holders of %q: the lines of %s (%s) and of %s (%s) interleave",
			v.Name, a.ID, span(a.First, a.Proven), b.ID, span(b.First, b.Proven))
	}
	return fmt.Sprintf("%s (%s) holds %q with the fencing token %d, but %s (%s) had %d before",
		b.ID, span(b.First, b.Proven), v.Name, b.Fence, a.ID, span(a.First, a.Proven), a.Fence)
}
