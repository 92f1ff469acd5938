package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/chaos"
)

// This file has the summary of chaos. It is printed last, so that the end of a CI's log has the verdict, the bugs, and
// what to do.

// summary returns the rows that end the output.
func (c *chaosCmd) summary(out *chaos.Result) [][]string {
	rows := append(c.facts(out), []string{"verdict", verdict(out)})
	add := func(label string, texts ...string) {
		for _, text := range texts {
			if text != "" {
				rows = append(rows, []string{label, text})
			}
		}
	}

	add("bugs", bugsOf(out))
	add("limits", limitsOfScenarios(out), limitOfRandomFaults(out))
	add("advice", c.advice(out)...)
	return rows
}

// verdict summarizes the result in one sentence.
func verdict(out *chaos.Result) string {
	switch {
	case out.Profile != chaos.Assume && out.AsExpected():
		return fmt.Sprintf("as expected: with the assumptions broken, %d violations were detected", len(out.Violations))
	case out.Profile != chaos.Assume:
		return "NOT as expected: the assumptions were broken, but no lock was seen with two holders"
	case out.Verdict == chaos.Nothing:
		return "NOTHING SHOWN: " + out.Reason
	case out.AsExpected():
		return "no violation"
	case out.Scenario == "" && len(out.Violations) == 1: // the violations are from random faults or a judged file
		return "VIOLATED: 1 violation"
	case out.Scenario == "":
		return fmt.Sprintf("VIOLATED: %d violations", len(out.Violations))
	}

	var failed []string
	for _, row := range failedRows(out) {
		failed = append(failed, row.Name)
	}
	return "VIOLATED in " + strings.Join(failed, ", ")
}

// failedRows returns the scenarios whose violations count, apart from those that repeat another.
func failedRows(out *chaos.Result) []chaos.Row {
	return slices.DeleteFunc(slices.Clone(out.Scenarios), func(row chaos.Row) bool { return !row.Counts || row.Verdict != chaos.Violated || row.SameAs != "" })
}

// causedBy returns the names of the scenarios whose violation has that cause.
func causedBy(cause chaos.Cause, failed []chaos.Row) (names []string) {
	for _, row := range failed {
		if row.Cause == cause {
			names = append(names, row.Name)
		}
	}
	return names
}

// coverage says how many of the table's scenarios have tested the lock. One that showed nothing has not.
func coverage(out *chaos.Result) string {
	tested := 0
	for _, row := range out.Scenarios {
		if row.Verdict == chaos.Clean || row.Verdict == chaos.Violated {
			tested++
		}
	}

	if len(out.Scenarios) == 1 {
		return fmt.Sprintf("%d of 1 scenario", tested)
	}
	return fmt.Sprintf("%d of %d scenarios", tested, len(out.Scenarios))
}

// bugsOf names the failed scenarios that a correct lock passes. It returns "" for a run without scenarios.
func bugsOf(out *chaos.Result) string {
	if len(out.Scenarios) == 0 {
		return ""
	}

	if found := causedBy(chaos.Bug, failedRows(out)); len(found) > 0 {
		return fmt.Sprintf("%s: a correct lock would pass; %s tested the lock", strings.Join(found, ", "), coverage(out))
	}
	if hasBugUnderRandomFaults(out) {
		return fmt.Sprintf("under the random faults; none in %s", coverage(out))
	}
	return "none found in " + coverage(out)
}

// hasBugUnderRandomFaults reports whether the random faults have shown a violation that no lost key excuses.
func hasBugUnderRandomFaults(out *chaos.Result) bool {
	return out.Scenario == "" && out.Verdict == chaos.Violated && out.KeyLoss == nil
}

// limitsOfScenarios names the failed scenarios that every plain Redis lock fails, or returns "".
func limitsOfScenarios(out *chaos.Result) string {
	limits := causedBy(chaos.PlainLock, failedRows(out))
	if len(limits) == 0 {
		return ""
	}
	return strings.Join(limits, ", ") + ": every plain Redis lock fails here, since the servers lose its key"
}

// limitOfRandomFaults names the random fault that may excuse the violations, or returns "". Its time lets the reader
// see whether it does.
func limitOfRandomFaults(out *chaos.Result) string {
	if out.KeyLoss == nil {
		return ""
	}
	return fmt.Sprintf("random faults: every plain Redis lock fails those that lose its key, such as the %s at %.2f s, before the first violation",
		out.KeyLoss.Kind, float64(out.KeyLoss.AtMillis)/1000)
}

// advice says what to run next.
func (c *chaosCmd) advice(out *chaos.Result) (advice []string) {
	cfg := &c.chosen
	hasBug := len(causedBy(chaos.Bug, failedRows(out))) > 0 || hasBugUnderRandomFaults(out)
	playsAll := slices.Contains(cfg.Scenarios, chaos.AllScenarios)
	switch {
	case hasBug && len(out.Scenarios) > 0:
		advice = append(advice, "run the test again after a fix, since a second bug can hide behind the first")
	case out.KeyLoss != nil:
		advice = append(advice, "to look only for bugs, run --scenario bugs without random faults")
	case playsAll && cfg.MayBePlainLock():
		advice = append(advice, "in a CI, run --scenario bugs, which every correct lock passes")
	}

	if cfg.PlaysMoreOnAPlainServer() {
		without := "--as"
		if out.Theirs {
			without = "--nodes"
		}
		advice = append(advice, "these servers leave scenarios out; also run --self-hosted 1, without "+without)
	}
	return advice
}
