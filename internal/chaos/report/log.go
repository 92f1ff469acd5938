package report

import (
	"fmt"
	"time"
)

// This file words the page for a run that is known only from a program's work log: see Run.FromLog and Run.Untimed.

// line is the number of the line that a time of an untimed log stands for.
func line(t time.Duration) string { return number(int(t / time.Second)) }

// lineSteps is steps for an axis of lines.
func lineSteps(yield func(time.Duration) bool) {
	for d := time.Second; ; d *= 10 {
		if !yield(d) || !yield(2*d) || !yield(5*d) || d == 1e9*time.Second { // ten times that overflows
			return
		}
	}
}

// grants counts the acquisitions. A log shows no grant, only the hold that follows it.
func (r *Run) grants(n int) string {
	if r.FromLog {
		return count(n, "hold", "holds")
	}
	return count(n, "grant", "grants")
}

// logTip describes a hold by what a program's log shows of it.
func (d *drawing) logTip(h *hold) string {
	s := fmt.Sprintf("%s held %s from %s to %s (hold %s", clean(h.client, 60), clean(h.name, 60),
		d.moment(h.from), d.moment(h.to), clean(h.token.token, 40))
	if h.fence != 0 {
		s += fmt.Sprintf(", fencing token %d", h.fence)
	}
	return s + ")"
}
