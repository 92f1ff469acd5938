package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// headline is the verdict at the top of the page. Class picks the colour, and Sign says the same to a reader who sees
// no colours.
type headline struct{ Class, Sign, Word, Counts, Line string }

// newHeadline words the verdict. It claims no more than was found: only some rules are about two holders, and others
// only say that the history could not be checked.
func newHeadline(r *Run) headline {
	v := &r.Verdict
	h := headline{Counts: counts(r)}
	held := "Exclusion held"
	if r.FromLog { // a log shows only what the program wrote down
		held = "No overlap seen"
	}

	rules := v.Rules()
	broke := func(some ...string) bool {
		return slices.ContainsFunc(some, func(rule string) bool { return slices.Contains(rules, rule) })
	}
	failures := tallyScenarios(r)

	// The gravest finding comes first, and decides.
	switch {
	case broke(judge.RuleOverlap):
		h.Class = "bad"
		h.Word = "Exclusion violated"
		h.Line = "A lock had two holders at once. " + cmp.Or(failures, tally(v))
	case broke(judge.RuleTwice):
		h.Class = "bad"
		h.Word = "Exclusion violated"
		h.Line = "A lock was granted again within its lease. " + cmp.Or(failures, tally(v))
	case broke(judge.RulePorcupine):
		h.Class = "bad"
		h.Word = "Exclusion violated"
		h.Line = "The history of a lock is not linearizable. " + tally(v)
	case failures != "":
		h.Class = "bad"
		h.Word = "A scenario failed"
		h.Line = failures
	case broke(judge.RuleMalformed, judge.RuleTimeout):
		h.Class = "unsure"
		h.Word = "Exclusion not shown"
		h.Line = "No two holders at once were found, but part of the history could not be checked. " + tally(v)
	case len(rules) > 0:
		h.Class = "bad"
		h.Word = held + ", other rules broken"
		h.Line = "No two holders at once were found. " + tally(v)
	case r.Unshown != "":
		h.Class = "unsure"
		h.Word = "Nothing shown"
		h.Line = "No rule was broken, but the run is no evidence: " + strings.TrimSuffix(clean(r.Unshown, 500), ".") + "."
	case v.Grants == 0 && r.FromLog:
		h.Class = "unsure"
		h.Word = "Nothing shown"
		h.Line = "No rule was broken, but the log has no hold of three lines or more, so it says nothing about exclusion."
	case v.Grants == 0:
		h.Class = "unsure"
		h.Word = "Nothing shown"
		h.Line = "No rule was broken, but nobody was ever granted a lock, so the run says nothing about exclusion."
	case r.FromLog:
		h.Class = "ok"
		h.Word = held
		h.Line = "The log shows no two holders of a lock at once. That is evidence, not proof: another run may find an overlap."
	default:
		h.Class = "ok"
		h.Word = held
		h.Line = "No two clients held a lock at once, and no other rule was broken."
	}

	h.Sign = signs[h.Class]
	return h
}

// counts says how much the run that is drawn did.
func counts(r *Run) string {
	s := fmt.Sprintf("%s by %s on %s", r.grants(r.Verdict.Grants), countClients(r), count(r.Verdict.Names, "lock", "locks"))
	if !r.Untimed {
		s += ", " + count(len(r.Faults), "fault", "faults")
	}

	failed := 0
	for i := range r.Faults {
		if r.Faults[i].Error != "" {
			failed++
		}
	}
	if failed > 0 {
		s += ", of which " + number(failed) + " failed"
	}

	if r.Drawn != "" {
		s += " (" + clean(r.Drawn, 120) + ")"
	}
	return s + "."
}

// countClients words the number of clients. To the judge, each worker of a process is a client, also in a process that
// replaced a killed one. If that makes more than the run was set up with, both numbers are given.
func countClients(r *Run) string {
	if r.FromLog || r.Clients <= 0 || r.Clients >= r.Verdict.Clients {
		return count(r.Verdict.Clients, "client", "clients")
	}
	return fmt.Sprintf("%s of %s", count(r.Verdict.Clients, "worker", "workers"), count(r.Clients, "client process", "client processes"))
}

// tallyScenarios counts the scenarios that failed, and tells bugs from limits. It returns "" if none failed.
func tallyScenarios(r *Run) string {
	var bugs, limits []string
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		switch {
		case s.Class != "bad":
		case slices.Contains(r.Limits, s.Name):
			limits = append(limits, s.Name)
		default:
			bugs = append(bugs, s.Name)
		}
	}

	if len(bugs)+len(limits) == 0 {
		return ""
	}

	text := count(len(bugs)+len(limits), "scenario", "scenarios") + " failed."
	if len(bugs) > 0 {
		text += " A correct lock would pass " + clean(strings.Join(bugs, ", "), 300) + "."
	}
	if len(limits) > 0 {
		text += " Every plain Redis lock fails " + clean(strings.Join(limits, ", "), 300) + "."
	}
	return text
}

// tally counts the violations of each rule.
func tally(v *judge.Verdict) string {
	n := make(map[string]int)
	for i := range v.Violations {
		n[v.Violations[i].Rule]++
	}

	var parts []string
	for i, rule := range v.Rules() {
		if i == 12 { // judge has no more rules; this only bounds bad input
			parts = append(parts, "…")
			break
		}
		parts = append(parts, ruleName(rule)+" × "+number(n[rule]))
	}
	return count(len(v.Violations), "violation", "violations") + ": " + strings.Join(parts, ", ") + "."
}
