package simjobs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func playJobs(t *testing.T, set JobSettings) map[string]int {
	t.Helper()
	return playSeeds(t, func(seed uint64) Result { return Jobs(t, seed, set) })
}

// [Jobs] finds no violation under faults. In the long form, most ticks must also run, and each listed event must occur.
func TestJobsOnTwentyHosts(t *testing.T) {
	if testmain.Short(t) {
		playJobs(t, JobSettings{Ticks: 15})
		return
	}
	counts := playJobs(t, JobSettings{Ticks: 500})
	require.Greater(t, counts["ticks run"], 3*counts["ticks missed"])
	for _, event := range []string{
		paused, crashed, deaf, cutOff, cancelled, withdrawn, "start by hand", "ticks missed", "refused: tick far ahead",
		"node killed", "node hangs", "node loses replies", "node refuses writes", "node restarts empty", "node restarts from a snapshot",
	} {
		require.Positive(t, counts[event], "never: %s", event)
	}
}

func TestJobsMissNoTickWithoutFaults(t *testing.T) {
	require.Zero(t, playJobs(t, JobSettings{Ticks: testmain.Share(t, 40), Calm: true})["ticks missed"])
}

// [Jobs] finds no violation with any of these options, and there are more than half as many runs as ticks.
func TestJobsWithOptions(t *testing.T) {
	for variant, set := range map[string]JobSettings{
		"rerun":        {Rerun: true},
		"period":       {OncePer: true},
		"period alone": {OncePer: true, NoSchedule: true},
		"crash pause":  {CrashPause: true},
	} {
		set.Ticks = testmain.Share(t, 30)
		t.Run(variant, func(t *testing.T) { require.Greater(t, playJobs(t, set)["runs"], set.Ticks/2) })
	}
}

// Beyond the assumption about lost memory a tick does run twice, and the simulation has to notice.
func TestJobsRejectBadInput(t *testing.T) {
	require.Regexp(t, "ran twice|ran on .* after tick", Jobs(t, 0, JobSettings{Ticks: 200, Forgetful: true}).Violation)
}

// A host records its run and loses the replies. Its record refuses another host, and then it withdraws the record.
func TestAWithdrawnRecordExplainsAMissedTick(t *testing.T) {
	play(t, 0, func(w *world) {
		j := &jobs{world: w, ledger: newLedger(w, JobSettings{})}
		unlucky, other := &host{label: "unlucky", p: w.start(0)}, &host{label: "other", p: w.start(0)}
		defer func() { _, _ = unlucky.p.Close(), other.p.Close() }()
		time.Sleep(time.Until(j.timeOf(0)))
		j.at(time.Now().Add(100*time.Millisecond), func() { j.call(other, &start{}) })
		j.call(unlucky, &start{trap: &trap{fault: deaf, atWrite: true, lasts: 200 * time.Millisecond}})
		w.tasks.Wait()
		time.Sleep(2 * withdrawalTime)
		status, err := other.p.Job(w.t.Context(), name)
		require.NoError(w.t, err)
		require.Empty(w.t, j.runs)
		require.Empty(w.t, status.Runs)
		require.Equal(w.t, "recorded and withdrawn, after "+deaf, j.cause(0, nil))

		j.noteRefusal(0, unlucky.label)
		require.Empty(w.t, j.cause(0, nil), "a withdrawn record must not go on refusing hosts")
	})
}

func TestRegainVotesRejectsBadInput(t *testing.T) {
	require.Contains(t, play(t, 0, func(w *world) {
		p := w.start(0)
		defer func() { _ = p.Close() }()
		refuseWrites(w.nodes[2], errDiskFull)
		w.nodes[2].Flush()
		w.regainVotes(p)
	}).Violation, "mem2 does not vote again")
}

// A host reads the records, and is paused while another host runs the tick. Its context ends while its own write is
// out, so it hears no refusal. Its withdrawal must not replace the run that it has never seen.
func TestWithdrawalKeepsAnUnseenRun(t *testing.T) {
	play(t, 0, func(w *world) {
		slow, other := w.start(0), w.start(0)
		defer func() { _, _ = slow.Close(), other.Close() }()
		tick := redlock.WithTick(time.Now())
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		do := func(ctx context.Context, p *process) error {
			return p.Do(ctx, name, func(context.Context) error { return nil }, tick, redlock.WithWait(0))
		}
		require.NoError(w.t, slow.Do(w.t.Context(), "warm", func(context.Context) error { return nil }))

		var first error
		slow.arm(&trap{fault: paused, requests: 3, lasts: 50 * time.Millisecond, sprung: func() {
			slow.arm(&trap{fault: cancelled, atWrite: true, sprung: cancel})
			w.tasks.Go(func() { first = do(w.t.Context(), other) })
		}})
		require.ErrorIs(w.t, do(ctx, slow), context.Canceled)
		w.tasks.Wait()
		require.NoError(w.t, first)

		time.Sleep(2 * ttl)
		synctest.Wait()
		require.ErrorIs(w.t, do(w.t.Context(), other), redlock.ErrDone)
	})
}
