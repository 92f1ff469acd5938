package chaos

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// This file charges each bug to one scenario: the one with the simplest fault that shows it.

// Cause is who is to blame for the violation in a scenario.
type Cause string

// The causes.
const (
	Bug       Cause = "bug"        // a correct lock passes
	PlainLock Cause = "plain lock" // the servers have lost the key, so every plain Redis lock fails
	Repeat    Cause = "repeat"     // the bug of the scenario in [Row.SameAs] explains it
)

// The scenarios whose bugs may show in any other.
const (
	withoutFault   = "long-work"
	withCrash      = "crash"
	withAcquireGap = "stall-acquire"
)

// chargeOnce leaves each bug in one row. A scenario that was asked for by name keeps what it has seen.
func (t table) chargeOnce(isNamed func(scenario string) bool) {
	var accused []*Row
	for i := range t {
		if t[i].Cause == Bug && !isNamed(t[i].Name) {
			accused = append(accused, &t[i])
		}
	}

	for _, row := range accused {
		switch gap := t.named(withAcquireGap); {
		case row.run.isRace && gap.hasProvokedBug(): // the sweep brings about every time what this row has met by chance
			row.withdraw(gap)
			row.Note = "two copies acquired the lock at once, which the bug of " + gap.Name + " explains; mend that first"
		case row.run.isUnprovoked:
			t.rehome(row)
		}
	}

	// All origins are found before a row changes, since an origin may itself repeat another.
	origins := make(map[*Row]*Row)
	for _, row := range accused {
		origins[row] = t.originOf(row)
	}
	for row, origin := range origins {
		for origins[origin] != nil {
			origin = origins[origin]
		}
		if origin != nil {
			row.referTo(origin)
		}
	}
}

func (t table) named(name string) *Row {
	if i := slices.IndexFunc(t, func(row Row) bool { return row.Name == name }); i >= 0 {
		return &t[i]
	}
	return nil
}

// hasProvokedBug reports whether the row's own fault has shown a bug. The row may be nil.
func (row *Row) hasProvokedBug() bool {
	if row == nil || row.Cause != Bug {
		return false
	}
	return !row.run.isRace && !row.run.isUnprovoked
}

// rehome hands a violation that came before the row's fault to the scenario that has only what had happened by then.
func (t table) rehome(row *Row) {
	home := t.named(withoutFault)
	if row.run.hadCrashBy(row.Violations[0]) {
		home = t.named(withCrash)
	}
	if home == nil || home == row {
		return
	}

	if home.Verdict != Violated { // a race that its own play has not met
		home.run = row.run
		home.run.Scenario = home.Name
		home.run.Reason = fmt.Sprintf("seen in a play of %s, before its fault", row.Name)
		home.copyResult()
		home.Counts = true
		home.SameAs = ""
	}
	row.withdraw(home)
}

// hadCrashBy reports whether a copy was killed before a violation.
func (r *Result) hadCrashBy(v Violation) bool {
	return slices.ContainsFunc(r.Faults, func(f FaultRecord) bool { return f.Kind == KillClient && f.AtMillis <= v.AtMillis })
}

// originOf returns the row whose bug explains that of another, or nil.
func (t table) originOf(row *Row) *Row {
	if row.Cause != Bug {
		return nil
	}

	simpler := append([]string{withoutFault}, row.scenario.includes...)
	if row.symptom() == judge.RuleNeverFree { // that rule needs a dead holder, in any scenario
		simpler = []string{withCrash}
	}

	for _, name := range simpler {
		origin := t.named(name)
		if origin == nil || origin == row || origin.Cause != Bug {
			continue
		}
		// A bug that a pause anywhere shows would have shown at the operation's first request, too.
		// That does not hold for an acquire, before which a copy has no lease to lose.
		isOfOwn := row.needsGap && row.scenario.part.operation != sweep.Acquire
		if origin.symptom() == row.symptom() && !isOfOwn {
			return origin
		}
	}
	return nil
}

// symptom is the rule that a row has found broken. Whether a second grant leads to an overlap is chance.
func (row *Row) symptom() string {
	if rule := row.Violations[0].Rule; rule != judge.RuleTwice {
		return rule
	}
	return judge.RuleOverlap
}

// referTo marks a violation as one that the bug of another row explains.
func (row *Row) referTo(origin *Row) {
	if origin.Name == withoutFault {
		row.withdraw(origin)
		return
	}
	row.Cause = Repeat
	row.SameAs = origin.Name
	row.Note = fmt.Sprintf("the bug of %s explains this too; mend that first, or name this scenario to get its own story", origin.Name)
}

// withdraw takes back a violation that needs none of the row's faults.
func (row *Row) withdraw(origin *Row) {
	row.Verdict = Nothing
	row.Counts = false
	row.Cause = ""
	row.SameAs = origin.Name
	row.Violations = nil
	row.WithoutHolder = nil
	row.Note = fmt.Sprintf("the lock fails without this fault, so the result cannot be told from the bug of %s; mend that first", origin.Name)
}
