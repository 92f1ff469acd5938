package chaos

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// failedIn returns a whole table in which some scenarios have two holders. Words after a name change that.
func failedIn(failures string) table {
	rows, _ := Config{Nodes: 3, Scenarios: []string{AllScenarios}}.planTable()
	for failure := range strings.SplitSeq(failures, ", ") {
		name, how, _ := strings.Cut(failure, " ")
		row := rows.named(name)
		row.run = Result{Verdict: Violated, Scenario: name, cause: Bug, Violations: []Violation{{Rule: judge.RuleOverlap}}}
		switch how {
		case judge.RuleTwice, judge.RuleNeverFree, judge.RuleStuck, judge.RuleNeedsAll:
			row.run.Violations[0].Rule = how
		case "kept by a copy":
			row.run.Violations[0].Rule = judge.RuleNeverFree
			row.run.isKeptByACopy = true
		case "before its fault":
			row.run.isBeforeFault = true
		case "after a crash":
			row.run.isBeforeFault = true
			row.run.Faults = []FaultRecord{{Kind: fault.KillClient}}
		case "by a race":
			row.run.isRace = true
			row.run.isBeforeFault = true
		case "in a gap":
			row.passedEarlierRequest = true
		case "by a lost key":
			row.run.cause = PlainLock
		}
		row.copyResult()
	}
	return rows
}

func TestABugIsReportedInTheSimplestScenario(t *testing.T) {
	for failures, want := range map[string]string{
		"long-work before its fault, restart by a lost key, restart-aof":       "long-work: bug; restart: plain lock; restart-aof: nothing shown long-work",
		"long-work, crash-acquire never free":                                  "long-work: bug; crash-acquire: bug",
		"restart before its fault":                                             "long-work: bug; restart: nothing shown long-work",
		"stall-acquire after a crash":                                          "crash: bug; stall-acquire: nothing shown crash",
		"pause, cut-off granted twice, stall-release":                          "pause: bug; cut-off: repeat pause; stall-release: repeat pause",
		"pause, stall-release in a gap":                                        "pause: bug; stall-release: bug",
		"pause, stall-acquire in a gap":                                        "pause: bug; stall-acquire: repeat pause",
		"long-work by a race, stall-acquire":                                   "long-work: nothing shown stall-acquire; stall-acquire: bug",
		"long-work by a race, stall-acquire by a race":                         "long-work: bug; stall-acquire: nothing shown long-work",
		"pause, minority-waiter":                                               "pause: bug; minority-waiter: bug",
		"late-grant, stall-acquire":                                            "late-grant: repeat stall-acquire; stall-acquire: bug",
		"long-work never free, crash never free":                               "long-work: repeat crash; crash: bug",
		"crash-acquire never free, fail-acquire never free":                    "crash-acquire: bug; fail-acquire: repeat crash-acquire",
		"long-work kept by a copy, crash kept by a copy":                       "long-work: bug; crash: nothing shown long-work",
		"crash stuck, lost-reply, fail-acquire stuck, rolling-restart stuck":   "crash: bug; lost-reply: bug; rolling-restart: repeat crash; fail-acquire: repeat crash",
		"minority-dead needs every server, minority-silent needs every server": "minority-dead: bug; minority-silent: repeat minority-dead",
		"long-work, lost-reply":                                                "long-work: bug; lost-reply: bug", // which is named
	} {
		rows := failedIn(failures)
		rows.reportEachBugOnce(func(name string) bool { return name == "lost-reply" })

		var got []string
		for _, row := range rows {
			switch row.Verdict {
			case Violated:
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s: %s %s", row.Name, row.Cause, row.SameAs)))
			case Nothing:
				got = append(got, fmt.Sprintf("%s: %s %s", row.Name, row.Verdict, row.SameAs))
			case Clean, NotRun:
			}
		}
		require.Equal(t, want, strings.Join(got, "; "), failures)
		require.Equal(t, Bug, rows.named(rows.deciding().Scenario).Cause, failures)
	}
}
