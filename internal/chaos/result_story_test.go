package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

func TestAStoryHasTheHoldsAndTheFaultsBetween(t *testing.T) {
	const s = time.Second
	h := judge.History{held("c", "early", 0, 0, s), held("a", "one", 5*s, 5*s, 9*s), held("b", "two", 7*s, 7*s, 10*s)}
	out := Result{History: h, TTLMillis: 10_000, Faults: []FaultRecord{
		{AtMillis: 1000, Millis: 500, Kind: fault.Reset, Node: "n1"},
		{AtMillis: 4000, Millis: 2000, Kind: fault.Refuse, Node: "n3", OneSide: true},
		{AtMillis: 6000, Millis: 100, Kind: fault.FlushAll, Node: "n1"},
		{AtMillis: 8000, Kind: fault.Reset, Node: "n2"},
	}}
	out.setViolations(judge.Judge(h, judge.Options{}), worklog.Seconds)

	var lines []string
	for _, step := range out.Violations[0].Story {
		lines = append(lines, step.When+" "+step.Text)
	}
	require.Equal(t, []string{
		"4.00 to 6.00 s n3, for half of the clients: connections to the node are reset, and new ones refused",
		`5.00 to 9.00 s a holds "chaos-0"`,
		"6.00 to 6.10 s n1: FLUSHALL: the server loses all keys",
		`7.00 to 10.00 s b holds "chaos-0"`,
	}, lines)
	require.Equal(t, judge.RulePorcupine, out.Violations[1].Rule)
	require.Empty(t, out.Violations[1].Story)
}

func TestTheStoryOfAScenarioHasEveryHoldAndTheFault(t *testing.T) {
	const s = time.Second
	h := judge.History{held("a", "one", s, s, 2*s), held("b", "two", 11*s, 11*s, 18*s), held("a", "three", 17*s, 17*s, 18*s), held("c", "later", 19*s, 19*s, 20*s)}
	out := Result{Scenario: "pause", History: h, TTLMillis: 10_000, Faults: []FaultRecord{
		{AtMillis: 1500, Millis: 100, Kind: fault.Reset, Node: "n1", Client: "b", OneSide: true},
		{AtMillis: 2000, Millis: 15_000, Kind: fault.PauseClient, Client: "a"},
	}}
	out.setViolations(judge.Judge(h, judge.Options{}), worklog.Seconds)

	var lines []string
	for _, step := range out.Violations[0].Story {
		lines = append(lines, step.Text)
	}
	require.Equal(t, []string{
		`a holds "chaos-0" (hold 1)`, "n1, for b: all connections to the node are reset", "a: a client process is paused (SIGSTOP)",
		`b holds "chaos-0" (hold 2)`, `a holds "chaos-0" (hold 3)`,
	}, lines)
}
