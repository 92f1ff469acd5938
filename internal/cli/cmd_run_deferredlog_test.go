package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/events"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// While nodes do not vote, only a host that ran the job or failed prints anything for cron to mail.
func TestRun_PrintsNoOutageWarningIfTheJobIsSkipped(t *testing.T) {
	f := longFleet(t)
	f.env = append(f.env, "REDLOCK_NODE_TIMEOUT=2s")
	job := func(name, wait string) said {
		return run(t, f.env, "run", "--once-per", "1h", "--wait", wait, "--exit-held", "0", name, "--", "true")
	}
	f.servers[0].Kill()
	require.Contains(t, job("backup", "1m").err, outageWarnings[0], "who runs the job")
	require.Equal(t, said{}, job("backup", "1m"))
	for _, s := range f.servers {
		require.NoError(t, s.Restart(t.Context(), true))
	}
	failed := job("report", "0s")
	require.Equal(t, exitNoQuorum, failed.code)
	require.Contains(t, failed.err, "this ends by itself") // which warning says so depends on the order of the answers
}

// run defers its log only if its wait is bounded and a skip is silent. The deferred log holds back warnings of an outage
// until flush, and prints other warnings at once.
func TestDeferredLogDefersOnlyOutages(t *testing.T) {
	require.False(t, (&runCmd{}).shouldDeferLog(), "it may wait for ever")
	require.False(t, (&runCmd{ExitHeld: exitHeld, Wait: new(duration)}).shouldDeferLog(), "it speaks anyway")
	require.False(t, (&runCmd{HolderWait: new(duration)}).shouldDeferLog(), "it outlasts any outage")
	require.True(t, (&runCmd{ExitHeld: exitHeld, Quiet: true, Wait: new(duration)}).shouldDeferLog())
	require.True(t, (&runCmd{HolderWait: new(duration), quorumWait: new(duration)}).shouldDeferLog())
	require.True(t, (&runCmd{HolderWait: new(duration), schedule: struct{ redlock.Schedule }{}}).shouldDeferLog())
	var out strings.Builder
	h := &deferredLog{w: lineWriter{&out}}
	log := logTo(h)
	log.Warn(outageWarnings[1])
	log.Warn(outageWarnings[1])
	require.Empty(t, out.String())
	log.Warn("redlock: another client votes on other servers, so both may hold the same lock")
	require.Contains(t, out.String(), "both may hold")
	h.flush()
	log.Warn(outageWarnings[0])
	require.Regexp(t, "(?s)"+outageWarnings[1]+".*"+outageWarnings[0], out.String())
	require.Equal(t, 4, strings.Count(out.String(), "\n"), "each warning has its own line")
}

func TestDeferredLogDefersANodesOutageDataLossAndRecovery(t *testing.T) {
	var out strings.Builder
	log := events.NewLog(logTo(&deferredLog{w: &out}), clock.System())
	c := node.Config{Deployment: &node.Deployment{}}

	for name, isCertain := range map[string]bool{"a": true, "b": false} {
		n := log.ForNode(name)
		n.ReportNoVote(name, io.EOF)
		n.ReportLoss(c, node.Event{Loss: "a restart", IsLossCertain: isCertain})
		n.ReportVote(name)
	}
	require.Empty(t, out.String())
}

func TestDeferredLog_KeepsAfterASuccessOnlyWhatNeedsAnOperator(t *testing.T) {
	var out strings.Builder
	h := &deferredLog{w: &out}
	log := events.NewLog(logTo(h), clock.System())
	log.ForNode("down").ReportNoVote("down", io.EOF)
	const vote = "redis+cluster://back?votes=3#1"
	back := log.ForNode(vote)
	back.ReportNoVote(vote, io.EOF)
	h.endWait()
	back.ReportVote(vote + " bucket 7")

	h.dropOvercome()
	h.flush()

	require.Regexp(t, `^.*does not vote" node=down .*\n$`, out.String())
}

func TestDeferredLog_ReportsAtTheGrantThatALockMayHaveTwoHolders(t *testing.T) {
	var out strings.Builder
	h := &deferredLog{w: &out}
	unguarded := node.Config{Name: "a", Deployment: &node.Deployment{Settings: seal.Settings{Mode: seal.BestEffort}}}
	events.NewLog(logTo(h), clock.System()).ForNode("a").ReportLoss(unguarded, node.Event{Loss: "a restart"})

	h.endWait()

	require.Contains(t, out.String(), "two holders")
}

func TestRun_MentionsAQuarantineThatItWaitedOutOnlyIfTheJobFails(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	afterRestart := func(line string) said {
		for _, s := range f.servers {
			require.NoError(t, s.Restart(t.Context(), true))
		}
		return f.job(t, line, "--wait", "1m", "--exit-held", "0")
	}

	require.Equal(t, said{}, afterRestart("sleep 0.5"))
	require.Contains(t, afterRestart("false").err, "quarantine")
}
