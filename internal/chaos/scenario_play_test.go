package chaos

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

func inSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func holdOf(id string, from, to float64) worklog.Hold {
	return worklog.Hold{Lock: "job", ID: id, Client: id[:1], Lines: 9, First: inSeconds(from), Proven: inSeconds(to), Last: inSeconds(to)}
}

// attemptOf has a TTL of 10 s, and a fault from 0 to ended that was aimed at the first of the holds.
func attemptOf(kind fault.Kind, ended float64, holds ...worklog.Hold) *attempt {
	a := &attempt{ttl: 10 * time.Second, fault: kind, target: holds[0], ended: inSeconds(ended)}
	a.update(holds)
	return a
}

// endingOf names what a script's error makes of an attempt.
func endingOf(err error) string {
	inconclusive, isInconclusive := errtype.As[*nothingShownError](err)
	switch {
	case !isInconclusive:
		return "pass"
	case inconclusive.isBadLuck:
		return "repeat"
	}
	return "nothing"
}

func TestAttempt_PassesOnlyIfThePausedHolderLostALongHold(t *testing.T) {
	twoLines := holdOf("b.1", 10, 30)
	twoLines.Proven = twoLines.First

	for name, c := range map[string]struct {
		holds   []worklog.Hold
		ending  string
		without float64
	}{
		"the rival came after a TTL":           {[]worklog.Hold{holdOf("a.1", 0, 0.1), holdOf("b.1", 10.1, 19)}, "pass", 10},
		"its TTL outlasts the pause":           {[]worklog.Hold{holdOf("a.1", 0, 20), holdOf("b.1", 20, 26)}, "repeat", 0},
		"its key expired only after the pause": {[]worklog.Hold{holdOf("a.1", 0, 0.1), holdOf("b.1", 17, 24)}, "repeat", 16.9},
		"only the pause made a hold long":      {[]worklog.Hold{holdOf("a.1", 0, 15), holdOf("b.1", 10, 11)}, "nothing", 0},
		"all holds are short":                  {[]worklog.Hold{holdOf("a.1", 0, 0.5), holdOf("b.1", 10, 11)}, "nothing", 9.5},
		"only a last line made a hold long":    {[]worklog.Hold{holdOf("a.1", 0, 0.5), twoLines}, "nothing", 9.5},
	} {
		a := attemptOf(fault.PauseClient, 15, c.holds...)
		require.Equal(t, c.ending, endingOf(cmp.Or(a.checkLongHold(), a.checkLoss())), name)

		without, _ := a.withoutHolder()
		require.InDelta(t, c.without, without.Seconds(), 0.001, name)
	}
}

func TestAScenarioWhoseFaultFailedShowsNothing(t *testing.T) {
	out := Result{Verdict: Clean, Faults: []FaultRecord{{Kind: fault.KillEmpty, Node: "n", Error: "no"}}}
	(&scenarioPlay{attempt: *attemptOf(fault.KillEmpty, 1, holdOf("a.1", 0, 20), holdOf("b.1", 20, 24))}).completeResult(&out, nil)
	require.Equal(t, Nothing, out.Verdict)
	require.Equal(t, "kill_restart_empty of n failed: no", out.Reason)
	require.True(t, out.mayRepeat)
}

func TestAPlayThatPassesIsRepeatedOnlyIfItsEndingWasLate(t *testing.T) {
	for _, isLate := range []bool{false, true} {
		out := Result{Verdict: Clean}
		(&scenarioPlay{r: new(run), isEndingLate: isLate}).completeResult(&out, nil)

		require.Equal(t, Clean, out.Verdict)
		require.Equal(t, isLate, out.mayRepeat)
	}
}

// How far a script gets before it sees a violation is chance, so its notes of that must not reach the row.
func TestOnlyAPassSaysWhatWasLeftUntested(t *testing.T) {
	const clue = "stopped at a request"
	const untested = "its release was not checked"

	for verdict, want := range map[Verdict]string{Clean: clue + "; " + untested, Violated: clue} {
		s := &scenarioPlay{r: &run{c: Config{scenario: &scenario{name: withoutFault}}}}
		s.noteClue(clue)
		s.addNote(untested)

		out := Result{Verdict: verdict}
		if verdict == Violated {
			out.Judged.Violations = []judge.Violation{{Rule: judge.RuleFence}}
		}
		s.completeResult(&out, nil)

		require.Equal(t, want, out.Reason)
	}
}

func TestAPauseCountsAsTimeWithoutAHolderIfTheHolderThenGivesUp(t *testing.T) {
	for lastLine, want := range map[float64]float64{0.4: 12.6, 7.6: 12.5, 12: 1} {
		a := attemptOf(fault.KillEmpty, 1, holdOf("a.1", 0, lastLine), holdOf("b.1", 13, 20))
		a.paused = inSeconds(0.5)
		a.resumed = inSeconds(7.5)
		without, _ := a.withoutHolder()
		require.InDelta(t, want, without.Seconds(), 0.001)
	}
}

func TestAHolderThatWorksOrLocksAgainHasNotStoodStill(t *testing.T) {
	first := holdOf("a.1", 0, 0.3)
	require.True(t, attemptOf(fault.KillEmpty, 1, first, holdOf("b.1", 1, 2)).stoodStill(first.Lines-1))
	require.False(t, attemptOf(fault.KillEmpty, 1, first, holdOf("b.1", 1, 2)).stoodStill(first.Lines-2))
	require.False(t, attemptOf(fault.KillEmpty, 1, first, holdOf("a.2", 0.3, 0.4)).stoodStill(first.Lines))
}

// A violation is put down to the limits of a plain lock only after the scenario has lost the key; otherwise it is a bug. A
// restart does not excuse redlock itself, except in best-effort mode.
func TestOnlyALostKeyExcusesAViolation(t *testing.T) {
	causeOf := func(name string, c Config, violated float64) Cause {
		c.scenario = scenarios[slices.Index(ScenarioNames(), name)]
		return (&scenarioPlay{attempt: attempt{began: inSeconds(20)}, r: &run{c: c}}).causeOf(inSeconds(violated))
	}
	program := Config{Program: []string{"worker"}}
	require.Equal(t, PlainLock, causeOf("restart", program, 21))
	require.Equal(t, Bug, causeOf("restart", program, 10), "the server had not restarted yet")
	require.Equal(t, Bug, causeOf("restart-aof", program, 21))
	require.Equal(t, Bug, causeOf("restart", Config{}, 21), "redlock promises more")
	require.Equal(t, PlainLock, causeOf("restart", Config{BestEffort: true}, 21))
	require.Equal(t, PlainLock, causeOf("delete-key", Config{}, 21))
}

func TestAScenarioThatDoesNotApplyCountsOnlyByName(t *testing.T) {
	for isNamed, want := range map[bool]Verdict{true: Nothing, false: NotRun} {
		row := Row{Counts: true, run: Result{Verdict: Nothing, isNotApplicable: true}}
		require.NoError(t, row.fill(isNamed))
		require.Equal(t, want, row.Verdict)
		require.Equal(t, isNamed, row.Counts)
	}
}

func TestAttempt_IsCompleteOnceHolderAndRivalCouldBothWrite(t *testing.T) {
	first := holdOf("a.1", 0, 0.1)
	rival := holdOf("b.1", 10, 19)
	require.False(t, attemptOf(fault.PauseClient, 0, first, rival).isComplete(inSeconds(16)), "the holder is still paused")
	require.False(t, attemptOf(fault.PauseClient, 15, first, rival).isComplete(inSeconds(16)))
	require.True(t, attemptOf(fault.PauseClient, 15, first, rival).isComplete(inSeconds(19)))
	require.False(t, attemptOf(fault.PauseClient, 15, first, holdOf("a.2", 15, 30)).isComplete(inSeconds(30)), "no other client came")
	require.False(t, attemptOf(fault.KillClient, 0.1, first, holdOf("b.1", 10, 14)).isComplete(inSeconds(14)), "its holds may be short")
}

func TestAttempt_DetectsAClientThatKeepsTheLock(t *testing.T) {
	require.True(t, attemptOf("", 0.1, holdOf("a.1", 0, 20), holdOf("a.2", 20, 21)).keepsTheLock("a", 0))
	require.True(t, attemptOf("", 0.1, holdOf("a.1", 0, 26)).keepsTheLock("a", 0))
	require.False(t, attemptOf("", 0.1, holdOf("a.1", 0, 20)).keepsTheLock("a", 0))
	require.False(t, attemptOf("", 0.1, holdOf("a.1", 0, 20), holdOf("b.1", 20, 21), holdOf("a.2", 22, 23)).keepsTheLock("a", inSeconds(21)))
}

func TestAHolderThatSignalsDoNotReachIsSeen(t *testing.T) {
	require.True(t, attemptOf(fault.PauseClient, 0, holdOf("a.1", 0, 13)).ignoresSignal())
	require.True(t, attemptOf(fault.KillClient, 0.1, holdOf("a.1", 0, 13)).ignoresSignal())
	require.False(t, attemptOf(fault.PauseClient, 0, holdOf("a.1", 0, 8)).ignoresSignal(), "a watchdog ended the job in time")
	require.False(t, attemptOf(fault.PauseClient, 15, holdOf("a.1", 0, 16)).ignoresSignal(), "it was resumed")
}

// The worst scenario among those that count decides the verdict, even if the random faults passed. A violation in a scenario
// that does not count is ignored.
func TestOnlyRowsThatCountDecide(t *testing.T) {
	row := func(name string, v Verdict, counts bool) Row {
		return Row{Name: name, Verdict: v, Counts: counts, Note: "why", run: Result{Scenario: name, Verdict: v, Profile: Assume}}
	}
	clean := row("pause", Clean, true)
	beyond := row("delete-key", Violated, false)
	require.Equal(t, "pause", table{beyond, clean}.deciding().Scenario)
	require.Equal(t, "restart", table{clean, row("crash", Nothing, true), row("restart", Violated, true)}.deciding().Scenario)

	out, err := Config{Dir: t.TempDir()}.conclude(Result{Verdict: Clean, Profile: Assume}, table{clean, row("crash", Nothing, true), beyond})
	require.NoError(t, err)
	require.Equal(t, Nothing, out.Verdict, "though the random faults passed")
	require.Equal(t, "scenario crash: why", out.Reason)
}

func TestNoTimeWithoutAHolderWhenTheLaterOfTwoHoldersComesFirst(t *testing.T) {
	earlier := worklog.Hold{ID: "client1.1", First: 20 * time.Millisecond, Last: 340 * time.Millisecond}
	later := worklog.Hold{ID: "client2.1", First: 40 * time.Millisecond, Last: 490 * time.Millisecond}
	gap, known := (&attempt{target: later, holds: []worklog.Hold{earlier, later}}).withoutHolder()
	require.True(t, known)
	require.Zero(t, gap)
	_, known = (&attempt{target: later, holds: []worklog.Hold{later}}).withoutHolder()
	require.False(t, known)
}
