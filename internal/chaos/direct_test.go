package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

func inSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func holdOf(id string, from, to float64) worklog.Hold {
	return worklog.Hold{Lock: "job", ID: id, Client: id[:1], Lines: 9, First: inSeconds(from), Proven: inSeconds(to), Last: inSeconds(to)}
}

// attemptOf has a TTL of 10 s, and a fault from 0 to ended that was aimed at the first of the holds.
func attemptOf(kind Kind, ended float64, holds ...worklog.Hold) *attempt {
	a := &attempt{ttl: 10 * time.Second, fault: kind, onNodes: kind == KillEmpty, first: holds[0], ended: inSeconds(ended)}
	a.update(holds)
	return a
}

func TestAnAttemptWithoutAViolationIsWeighed(t *testing.T) {
	for name, c := range map[string]struct {
		a       *attempt
		verdict Verdict
		repeat  bool
		without float64
	}{
		"the holder went on":                   {attemptOf(KillEmpty, 1, holdOf("a.1", 0, 20), holdOf("b.1", 20.5, 24)), Clean, false, 0.5},
		"the lock stayed closed":               {attemptOf(KillEmpty, 1, holdOf("a.1", 0, 3), holdOf("b.1", 13, 22)), Clean, false, 10},
		"the holder stopped just in time":      {attemptOf(KillEmpty, 1, holdOf("a.1", 0, 1), holdOf("b.1", 2, 11)), Clean, true, 1},
		"a renewal came before the fault":      {attemptOf(KillEmpty, 5, holdOf("a.1", 0, 20), holdOf("b.1", 20, 24)), Clean, true, 0},
		"the hold ended before the fault":      {attemptOf(KillEmpty, 5, holdOf("a.1", 0, 3), holdOf("b.1", 5, 14)), Nothing, true, 2},
		"its TTL outlasts the pause":           {attemptOf(PauseClient, 15, holdOf("a.1", 0, 20), holdOf("b.1", 20, 24)), Nothing, true, 0},
		"it stops instead of renewing":         {attemptOf("", 0.1, holdOf("a.1", 0, 7), holdOf("b.1", 7, 14)), Clean, false, 0},
		"its key expired only after the pause": {attemptOf(PauseClient, 15, holdOf("a.1", 0, 0.1), holdOf("b.1", 17, 24)), Nothing, true, 16.9},
		"only the pause made a hold long":      {attemptOf(PauseClient, 15, holdOf("a.1", 0, 15), holdOf("b.1", 10, 11)), Nothing, true, 0},
		"a late fault freed the lock early":    {attemptOf(KillEmpty, 4, holdOf("a.1", 0, 4.2), holdOf("b.1", 5, 14)), Nothing, true, 0.8},
		"all holds are short":                  {attemptOf(PauseClient, 15, holdOf("a.1", 0, 0.5), holdOf("b.1", 10, 11)), Nothing, true, 9.5},
		"a crash ends a hold, as it should":    {attemptOf(KillClient, 0.1, holdOf("a.1", 0, 0.1), holdOf("b.1", 5.1, 14)), Clean, false, 5},
	} {
		out := Result{Verdict: Clean}
		out.weigh(c.a, "")
		require.Equal(t, c.verdict, out.Verdict, name)
		require.Equal(t, c.repeat, out.mayRepeat, name)
		require.InDelta(t, c.without, *out.withoutHolder, 0.001, name)
	}
}

func TestAScenarioWhoseFaultFailedShowsNothing(t *testing.T) {
	out := Result{Verdict: Clean, Faults: []FaultRecord{{Kind: KillEmpty, Node: "n", Error: "no"}}}
	out.weigh(attemptOf(KillEmpty, 1, holdOf("a.1", 0, 20), holdOf("b.1", 20, 24)), "")
	require.Equal(t, Nothing, out.Verdict)
	require.Equal(t, "kill_restart_empty of n failed: no", out.Reason)
}

func TestAnAttemptIsWatchedUntilBothCouldWrite(t *testing.T) {
	first, rival := holdOf("a.1", 0, 0.1), holdOf("b.1", 10, 19)
	require.False(t, attemptOf(PauseClient, 0, first, rival).isComplete(inSeconds(16)), "the holder is still paused")
	require.False(t, attemptOf(PauseClient, 15, first, rival).isComplete(inSeconds(16)))
	require.True(t, attemptOf(PauseClient, 15, first, rival).isComplete(inSeconds(19)))
	require.False(t, attemptOf(PauseClient, 15, first, holdOf("a.2", 15, 30)).isComplete(inSeconds(30)), "no other client came")
	require.False(t, attemptOf(KillClient, 0.1, first, holdOf("b.1", 10, 14)).isComplete(inSeconds(14)), "its holds may be short")
}

func TestAHolderThatLeavesNoTurnIsSeen(t *testing.T) {
	require.True(t, attemptOf("", 0.1, holdOf("a.1", 0, 20), holdOf("a.2", 20, 21)).keepsTheLock())
	require.True(t, attemptOf("", 0.1, holdOf("a.1", 0, 26)).keepsTheLock())
	require.False(t, attemptOf("", 0.1, holdOf("a.1", 0, 20)).keepsTheLock())
	require.False(t, attemptOf("", 0.1, holdOf("a.1", 0, 20), holdOf("b.1", 20, 21), holdOf("a.2", 22, 23)).keepsTheLock())
}

func TestAHolderThatSignalsDoNotReachIsSeen(t *testing.T) {
	require.True(t, attemptOf(PauseClient, 0, holdOf("a.1", 0, 13)).ignoresSignal())
	require.True(t, attemptOf(KillClient, 0.1, holdOf("a.1", 0, 13)).ignoresSignal())
	require.False(t, attemptOf(PauseClient, 0, holdOf("a.1", 0, 8)).ignoresSignal(), "a watchdog ended the job in time")
	require.False(t, attemptOf(PauseClient, 15, holdOf("a.1", 0, 16)).ignoresSignal(), "it was resumed")
}

func TestOnlyRowsThatCountDecide(t *testing.T) {
	row := func(name string, v Verdict, counts bool) Row {
		return Row{Name: name, Verdict: v, Counts: counts, Note: "why", run: Result{Scenario: name, Verdict: v, Profile: Assume}}
	}
	clean, beyond := row("pause", Clean, true), row("delete-key", Violated, false)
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
	gap, known := (&attempt{first: later, holds: []worklog.Hold{earlier, later}}).withoutHolder()
	require.True(t, known)
	require.Zero(t, gap)
	_, known = (&attempt{first: later, holds: []worklog.Hold{later}}).withoutHolder()
	require.False(t, known)
}
