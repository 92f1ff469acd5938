package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// line is the number of the line that a time of an untimed log stands for.
func line(t time.Duration) string { return number(int(t / time.Second)) }

// lineSteps are the distances that a reader counts lines in.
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

// logged describes a hold by what a program's log shows of it.
func (d *drawing) logged(h *hold) string {
	s := fmt.Sprintf("%s held %s from %s to %s (hold %s", clean(h.client, 60), clean(h.name, 60),
		d.moment(h.from), d.moment(h.to), clean(h.token.token, 40))
	if h.fence != 0 {
		s += fmt.Sprintf(", fencing token %d", h.fence)
	}
	return s + ")"
}

// logText describes a violation in a program's log. The judge's own text is about
// releases, leases and seconds, which a log need not have.
func (d *drawing) logText(v *judge.Violation) string {
	var lead string
	switch v.Rule {
	case judge.RuleOverlap:
		lead = "The lines of two holds interleave."
	case judge.RuleFence:
		lead = "The fencing token did not increase from one hold to a later one."
	case judge.RulePorcupine:
		return "No order of these holds is one that a lock allows."
	case judge.RuleTimeout:
		return "The check for linearizability ran out of time."
	default:
		return v.Text
	}
	var parts []string
	ops, _ := bothEnds(v.Ops, maxOps)
	for i := range ops {
		hs := d.named[ops[i].Name]
		at := slices.IndexFunc(hs, func(h *hold) bool { return h.token.token == ops[i].Token })
		if at >= 0 && ops[i].Kind == judge.Acquire {
			parts = append(parts, d.logged(hs[at])+".")
		}
	}
	return strings.TrimSpace(lead + " " + strings.Join(parts, " "))
}
