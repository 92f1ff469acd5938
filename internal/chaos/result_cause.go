package chaos

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// Most bugs show in several scenarios. When all have been played, this file leaves each bug in the row of the scenario
// with the simplest fault, and lets the other rows refer to that one.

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

// reportEachBugOnce leaves each bug in one row. A scenario that was asked for by name keeps what it has seen.
func (t table) reportEachBugOnce(isNamed func(scenario string) bool) {
	var withBug []*Row
	for i := range t {
		if t[i].Cause == Bug && !isNamed(t[i].Name) {
			withBug = append(withBug, &t[i])
		}
	}

	// First take the violations out of the rows whose fault did not cause them.
	for _, row := range withBug {
		switch gap := t.named(withAcquireGap); {
		case row.run.isRace && gap.hasBugFromOwnFault():
			// This row has met by chance the race that the sweep brings about every time.
			row.withdraw(gap)
			row.Note = "two copies acquired the lock at once, which the bug of " + gap.Name + " explains; mend that first"
		case row.run.isBeforeFault:
			t.moveToSimplerScenario(row)
		}
	}

	// All origins are found before a row changes, since an origin may itself repeat another.
	origins := make(map[*Row]*Row)
	for _, row := range withBug {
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

// hasBugFromOwnFault reports whether the row's own fault has shown a bug. The row may be nil.
func (row *Row) hasBugFromOwnFault() bool {
	if row == nil || row.Cause != Bug {
		return false
	}
	return !row.run.isRace && !row.run.isBeforeFault
}

// moveToSimplerScenario handles a violation that came before the row's fault. It belongs to "crash" if a copy had been
// killed by then, and else to "long-work".
func (t table) moveToSimplerScenario(row *Row) {
	simpler := t.named(withoutFault)
	if row.run.hadCrashBy(row.Violations[0]) {
		simpler = t.named(withCrash)
	}
	if simpler == nil || simpler == row {
		return
	}

	// The simpler scenario may have passed by luck, as with a race. It then gets this row's run as its evidence.
	if simpler.Verdict != Violated {
		simpler.run = row.run
		simpler.run.Scenario = simpler.Name
		simpler.run.Reason = fmt.Sprintf("seen in a play of %s, before its fault", row.Name)
		simpler.copyResult()
		simpler.Counts = true
		simpler.SameAs = ""
	}
	row.withdraw(simpler)
}

// hadCrashBy reports whether a copy was killed before a violation.
func (r *Result) hadCrashBy(v Violation) bool {
	return slices.ContainsFunc(r.Faults, func(f FaultRecord) bool { return f.Kind == fault.KillClient && f.AtMillis <= v.AtMillis })
}

// originOf returns the row whose bug explains that of another, or nil.
func (t table) originOf(row *Row) *Row {
	if row.Cause != Bug {
		return nil
	}

	simpler := append([]string{withoutFault}, row.scenario.includes...)

	// Any scenario may kill a holder that keeps the lock. A key that then stays is the bug of a crash, even in long-work.
	switch {
	case row.symptom() == judge.RuleNeverFree:
		simpler[0] = withCrash
	case isOfProgress(row.Violations[0].Rule) && row.Name != withoutFault:
		simpler = append(simpler, withCrash)
	}

	for _, name := range simpler {
		origin := t.named(name)
		if origin == nil || origin == row || origin.Cause != Bug {
			continue
		}

		// If the sweep passed an earlier request, the bug is a separate one: a bug that any pause shows would have
		// shown there too. That does not hold for an acquire, before which a copy has no lease to lose.
		isSeparateBug := row.passedEarlierRequest && row.scenario.part.operation != sweep.Acquire
		if origin.symptom() == row.symptom() && !isSeparateBug {
			return origin
		}
	}
	return nil
}

// symptom returns the rule that a row has found broken. "Granted twice" counts as an overlap, since only chance decides
// whether a second grant leads to one. A lock that a living copy keeps closed has another bug than a key that stays by itself.
func (row *Row) symptom() string {
	if row.run.isKeptByACopy {
		return "kept by a copy"
	}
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
