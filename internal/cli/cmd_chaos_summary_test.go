package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// Rows of a table of scenarios.
var (
	twoHolders   = []chaos.Violation{{Rule: judge.RuleOverlap, Name: "job"}}
	passedRow    = chaos.Row{Name: "crash", Verdict: chaos.Clean, Counts: true}
	notRunRow    = chaos.Row{Name: "failover", Verdict: chaos.NotRun, Note: "needs replicas"}
	nothingRow   = chaos.Row{Name: "cut-off", Verdict: chaos.Nothing, Counts: true}
	bugRow       = chaos.Row{Name: "pause", Verdict: chaos.Violated, Counts: true, Cause: chaos.Bug, Violations: twoHolders}
	plainLockRow = chaos.Row{Name: "restart", Verdict: chaos.Violated, Counts: true, Cause: chaos.PlainLock, Violations: twoHolders}
)

// afterScenarios returns the result of a test without random faults.
func afterScenarios(verdict chaos.Verdict, rows ...chaos.Row) *chaos.Result {
	return &chaos.Result{Profile: chaos.Assume, Deployment: testbed.Masters, Nodes: 1, Verdict: verdict, Scenario: rows[0].Name, Scenarios: rows}
}

// reported returns the text and the page that a command line makes of a result. The line may end in a program.
func reported(t *testing.T, line string, out *chaos.Result) (text, page string) {
	t.Helper()
	flags, program, dashes := strings.Cut(line, "-- ")
	a, cmd := parse(t, nil, append([]string{"chaos"}, strings.Fields(flags)...)...)
	a.command, a.dashes = strings.Fields(program), dashes
	_, err := cmd.prepare(a)
	require.NoError(t, err)

	var printed, written strings.Builder
	a.out = &output{w: &printed}
	a.stdout = &printed
	cmd.print(a, out)
	require.NoError(t, cmd.write(&written, out))
	return printed.String(), written.String()
}

func TestChaosSummary_ComesLast(t *testing.T) {
	out := afterScenarios(chaos.Violated, bugRow, passedRow, plainLockRow, notRunRow)
	out.Kept = "kept"

	text, _ := reported(t, "--html page.html -- go", out)

	require.Regexp(t, `(?s)^SCENARIO.*\(1\) needs replicas\n\npause: two holders.*\n\nrestart: two holders.*`+
		`\n\nthe history is in kept\nthe report is in page.html\n\nnodes `, text)
	_, end, _ := strings.Cut(text, "\nverdict")
	require.Equal(t, `  VIOLATED in pause, restart
bugs     pause: a correct lock would pass; 3 of 4 scenarios tested the lock
limits   restart: every plain Redis lock fails here, since the servers lose its key
advice   run the test again after a fix, since a second bug can hide behind the first
`, end)
}

func TestChaosSummary_CountsOnlyScenariosThatTestedTheLock(t *testing.T) {
	out := afterScenarios(chaos.Violated, plainLockRow, passedRow, notRunRow, nothingRow)

	text, page := reported(t, "-- go", out)
	alone, _ := reported(t, "--scenario crash -- go", afterScenarios(chaos.Clean, passedRow))

	require.Contains(t, text, "\nbugs     none found in 2 of 4 scenarios\n")
	require.Contains(t, page, "2 of 4 scenarios tested the lock.")
	require.Contains(t, alone, "\nbugs     none found in 1 of 1 scenario\n")
}

func TestChaosSummary_NamesTheRunForACIAfterADefaultRunWithoutABug(t *testing.T) {
	for _, c := range []struct {
		line    string
		out     *chaos.Result
		advises bool
	}{
		{"-- go", afterScenarios(chaos.Violated, plainLockRow), true},
		{"-- go", afterScenarios(chaos.Clean, passedRow), true},
		{"-- go", afterScenarios(chaos.Violated, plainLockRow, bugRow), false},
		{"--scenario bugs -- go", afterScenarios(chaos.Clean, passedRow), false},
		{"--scenario all", afterScenarios(chaos.Clean, passedRow), false}, // redlock's own client has no such limits
	} {
		text, page := reported(t, c.line, c.out)

		require.Equal(t, c.advises, strings.Contains(text, "in a CI, run --scenario bugs"), text)
		require.Equal(t, c.advises, strings.Contains(page, "In a CI, run --scenario bugs"), text)
	}
}

func TestChaosSummary_AdvisesAPlainServerIfOthersLeftScenariosOut(t *testing.T) {
	for flags, want := range map[string]string{
		"--as sentinel":                    "--as\n",
		"--as cluster --scenario bugs":     "--as\n",
		"--as endpoint --scenario bugs":    "--as\n",
		"--nodes a:1 --scenario bugs":      "--nodes\n",
		"--as cluster --scenario failover": "",
		"--self-hosted 1":                  "",
		"--self-hosted 5":                  "",
	} {
		out := afterScenarios(chaos.Clean, passedRow)
		out.Theirs = strings.Contains(flags, "--nodes")

		text, _ := reported(t, flags+" -- go", out)

		_, without, _ := strings.Cut(text, "also run --self-hosted 1, without ")
		require.Equal(t, want, without, flags)
	}
}

func TestChaosSummary_TellsALimitOfTheRandomFaultsFromABug(t *testing.T) {
	const line = "--scenario bugs --for 10s -- go"
	out := afterScenarios(chaos.Violated, passedRow)
	out.Scenario = ""
	out.Violations = twoHolders

	bug, _ := reported(t, line, out)
	out.KeyLoss = &chaos.FaultRecord{Kind: fault.FlushAll, AtMillis: 1250}
	limit, page := reported(t, line, out)

	require.Regexp(t, `\nbugs +under the random faults; none in 1 of 1 scenario\nadvice +run the test again`, bug)
	require.Regexp(t, `\nbugs +none found in .*\nlimits +random faults: every plain Redis lock fails .* flushall at 1.25 s.*\nadvice +to look only for bugs`, limit)
	require.Contains(t, limit, "to run it again: redlock chaos --self-hosted 1 --scenario bugs --for 10s")
	require.Contains(t, page, "flushall at 1.25 s")
}

func TestChaosStories_RepeatTheNodeCommandOnlyForAScenarioThatUsesIt(t *testing.T) {
	out := afterScenarios(chaos.Violated, bugRow, plainLockRow)
	out.Theirs = true

	text, _ := reported(t, "--nodes a:1,b:1,c:1 --allow-node-faults true --scenario bugs,restart --for 10s -- go", out)

	require.Contains(t, text, "chaos --scenario pause -- go")
	require.Contains(t, text, "chaos --allow-node-faults … --node-faults kill,stop --scenario restart -- go")
}
