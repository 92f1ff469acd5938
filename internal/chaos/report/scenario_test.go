package report

import (
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// The page shows the scenarios, then the stories, then the details. The page of a run without scenarios has none of these
// sections.
func TestScenariosAndStories(t *testing.T) {
	rest := write(t, program())
	for _, want := range []string{ // in this order
		"(scenario restart).", `<tr class="ok">`, `<tr class="unsure">`, "never acquired the lock", `<tr class="bad">`, `<tr class="aside">`,
		`<li class="fault"><span class="when">0.01 to 1.20 s`, `<li><span class="when">0.61 to 1.68 s`, "--scenario restart",
		"Details of scenario restart", `<dl class="facts">`,
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is not in its place", want)
		}
	}
	omits(t, write(t, small()), "Scenarios", "What happened", "Details")
}

// The run that is drawn may be clean although another one is not.
func TestFailedScenarioIsNoPass(t *testing.T) {
	r := cleanProgram()
	r.Scenarios = []Scenario{{Verdict: "two holders"}}
	says(t, write(t, r), "<title>No overlap seen")
	r.Scenarios[0].Class = "bad"
	says(t, write(t, r), "<title>A scenario failed")
}

func TestTheHeadlineCountsAllScenarios(t *testing.T) {
	r := program()
	r.Scenarios = []Scenario{
		{Name: "pause", Class: "bad"}, {Name: "crash", Class: "ok"}, {Name: "failover"},
		{Name: "restart", Class: "bad"}, {Name: "eviction", Class: "bad"},
	}
	r.Limits = []string{"restart", "eviction"}
	const tally = "3 scenarios failed. A correct lock would pass pause. Every plain Redis lock fails restart, eviction."
	says(t, write(t, r), "A lock had two holders at once. "+tally)
	r.Verdict.Violations = []judge.Violation{{Rule: judge.RuleTwice}}
	says(t, write(t, r), "<title>Exclusion violated", "A lock was granted again within its lease. "+tally)
}
