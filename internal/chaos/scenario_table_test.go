package chaos

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// One server cannot play minority-holder. CheckScenarios would refuse that name, but here it stands for a choice of
// which no scenario fits.
func TestPlayScenarios_FailsIfNoScenarioCounts(t *testing.T) {
	c := Config{Nodes: 1, Scenarios: []string{"minority-holder"}}

	_, err := playScenarios(t.Context(), c)

	require.ErrorContains(t, err, "no scenario could test the lock; minority-holder: needs three")
}

func TestOutcome_APlayThatHasPassedYieldsOnlyToARepeatThatShowsMore(t *testing.T) {
	late := outcome{run: Result{Verdict: Clean, Reason: "the ending was late"}}
	passed := outcome{run: Result{Verdict: Clean}}
	missed := outcome{run: Result{Verdict: Nothing, Reason: "the fault missed the hold", mayRepeat: true}}
	failed := outcome{run: Result{Verdict: Nothing, Reason: "no server started"}, err: errors.New("chaos: no server started")}
	unrepeated := outcome{run: Result{Verdict: Clean, Reason: "the ending was late; a repeat could not be played: no server started"}}
	violated := outcome{run: Result{Verdict: Violated}}
	blocked := outcome{run: Result{Verdict: Nothing, isBlocked: true, mayRepeat: true}}
	crashed := outcome{run: Result{Verdict: Nothing, programErr: new(ProgramError)}}
	crashedAndMissed := outcome{run: Result{Verdict: Nothing, programErr: new(ProgramError), mayRepeat: true}}
	stuck := outcome{run: Result{Verdict: Nothing, Reason: "no other client acquired the lock"}}

	for name, c := range map[string]struct{ first, repeat, want outcome }{
		"the repeat passes":                     {late, passed, late},
		"the repeat misses the hold":            {late, missed, late},
		"the repeat cannot be played":           {late, failed, unrepeated},
		"the repeat finds a violation":          {late, violated, violated},
		"the repeat leaves a key without a TTL": {late, blocked, blocked},
		"the program fails in the repeat":       {late, crashed, crashed},
		"the program fails, as does the fault":  {late, crashedAndMissed, crashedAndMissed},
		"the lock stands still in the repeat":   {late, stuck, stuck},
		"a miss is followed by a pass":          {missed, passed, passed},
		"a miss is followed by a failure":       {missed, failed, failed},
	} {
		var got outcome
		got.add(c.first.run, c.first.err)
		got.add(c.repeat.run, c.repeat.err)

		require.Equal(t, outcome{run: c.want.run, err: c.want.err, attempts: 2}, got, name)
	}
}
