package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

func TestARowCountsOnlyThePlacesThatShowedSomething(t *testing.T) {
	passed := outcome{run: Result{Verdict: Clean}}
	violated := outcome{run: Result{Verdict: Violated}}
	inconclusive := outcome{run: Result{Verdict: Nothing}}
	blocked := outcome{run: Result{Verdict: Nothing, isBlocked: true}}

	for name, c := range map[string]struct {
		plays                [][]outcome
		want                 Verdict
		tried                int
		passedEarlierRequest bool
	}{
		"one play was missed":    {[][]outcome{{passed, inconclusive}, {passed}}, Clean, 1, false},
		"all were missed":        {[][]outcome{{inconclusive}, {inconclusive}}, Nothing, 0, false},
		"a place blocks":         {[][]outcome{{passed}, {blocked}}, Nothing, 1, false},
		"the first place fails":  {[][]outcome{{inconclusive, violated}, {passed}}, Violated, 2, false},
		"the second place fails": {[][]outcome{{passed}, {violated}}, Violated, 2, true},
	} {
		row := Row{Places: new(sweep.Coverage)}
		require.Equal(t, c.want, row.sumUp(make([]sweep.Place, 2), c.plays).run.Verdict, name)
		require.Len(t, row.Places.Tried, c.tried, name)
		require.Len(t, row.Places.LeftOut, 2-c.tried, name)
		require.Equal(t, c.passedEarlierRequest, row.passedEarlierRequest, name)
	}
}

func TestAKeyIsFoundInAnyRequest(t *testing.T) {
	r, _ := runOn(t)
	finder := keyFinder{r: r, hold: worklog.Hold{Lock: "job"}, stored: lockkeys.Keys{{Name: "5f3a"}}, positions: make(map[commandShape]int)}
	for _, c := range []struct {
		request wire.Command
		want    int
	}{
		{wire.Command{"PING"}, 0},
		{wire.Command{"SETNX", "guard", "1"}, 1},
		{wire.Command{"EVAL", "-- job", "1", "p:job", "token"}, 3},
		{wire.Command{"EVAL", "return 1", "0", "5f3a"}, 3},
		{wire.Command{"GET", "redlock:seal:lock:"}, 0},
	} {
		require.Equal(t, c.want, finder.find(t.Context(), c.request), c.request)
	}
}

func TestSweep_CountsIfItsProgramNeverLocked(t *testing.T) {
	for programErr, want := range map[*ProgramError]Verdict{{Problem: "the program never locked"}: Nothing, nil: NotRun} {
		w := &sweeper{alone: outcome{run: Result{Verdict: Nothing, programErr: programErr}}}
		w.recordOnce.Do(func() {})
		row := Row{Counts: true}
		require.NoError(t, w.play(t.Context(), &row))
		require.Equal(t, want, row.Verdict)
		require.Equal(t, programErr != nil, row.Counts)
	}
}

func TestSweep_CountsWithoutAPlaceIfItsRecordingsWereDisturbed(t *testing.T) {
	for isDisturbed, want := range map[bool]Verdict{true: Nothing, false: NotRun} {
		w := &sweeper{alone: outcome{run: Result{Verdict: Clean}}, solo: soloRun{isDisturbed: isDisturbed}}
		w.recordOnce.Do(func() {})
		row := Row{Counts: true, scenario: &scenario{part: failsIn(sweep.Renewal)}}

		require.NoError(t, w.play(t.Context(), &row))

		require.Equal(t, want, row.Verdict)
		require.Equal(t, isDisturbed, row.Counts)
		require.Equal(t, isDisturbed, strings.Contains(row.Note, disturbed))
	}
}

func TestSweep_FailsARequestInEachWayOnOneServerAndOnAll(t *testing.T) {
	onOne := []failure{{way: sweep.LosesRequest}, {way: sweep.LosesReply}, {way: sweep.GetsError}}
	onAll := []failure{
		{way: sweep.LosesRequest, isOnAll: true, isWithinLease: true},
		{way: sweep.LosesReply, isOnAll: true, isWithinLease: true},
		{way: sweep.GetsError, isOnAll: true, isWithinLease: true},
		{way: sweep.LosesReply, isOnAll: true},
	}

	for servers, want := range map[int][]failure{1: onAll, 3: slices.Concat(onOne, onAll)} {
		recording := sweep.Recording{Lock: "job", First: time.Second, FirstKey: func(wire.Command) int { return 1 }}
		for server := range servers {
			recording.Requests = append(recording.Requests, sweep.Request{Server: server, Commands: []wire.Command{{"SET", "job"}}})
		}
		plan := sweep.Find(recording)
		places, _ := plan.Choose(sweep.Acquire, failsIn(sweep.Acquire).moments, 1)

		require.Equal(t, want, failuresAt(places[0]))
	}
}

func TestSweep_TellsNoBugsApartByAFailureThatPassed(t *testing.T) {
	passedThenViolated := [][]outcome{{{run: Result{Verdict: Clean}}}, {{run: Result{Verdict: Violated}}}}
	row := Row{Places: new(sweep.Coverage)}

	row.sumUp([]sweep.Place{{Moment: sweep.InFailure}, {Moment: sweep.InFailure}}, passedThenViolated)

	require.False(t, row.passedEarlierRequest)
}
