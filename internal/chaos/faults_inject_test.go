package chaos

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// runSchedule is a run whose schedule is faults, for up to a minute.
func runSchedule(t *testing.T, c Config, faults ...fault.Fault) (Result, error) {
	t.Helper()
	testmain.NeedRedis(t)

	c.For = 2 * time.Second
	c.Quiet = time.Second
	c.Clients = 2
	c.NodeTimeout = nodeTimeout
	c.Dir = t.TempDir()

	return runTest(t.Context(), c, func(ctx context.Context, r *run) {
		require.Eventually(t, func() bool { return r.clients.grants() > 0 }, time.Minute, 10*time.Millisecond)
		r.schedule = faults
		r.c.For = time.Minute
		r.injectSchedule(ctx)
		r.c.For = c.For
	})
}

// Two successors of one client would leave one that nobody stops, whose keys look like leftovers.
func TestFaultsOfOneTargetTakeTurns(t *testing.T) {
	testmain.Long(t)
	kill := fault.Fault{Kind: fault.KillClient}
	hang := fault.Fault{Kind: fault.StopServer, Nodes: []int{0}, For: 100 * time.Millisecond}
	out, err := runSchedule(t, Config{Nodes: 3}, kill, kill, kill, kill, hang, hang, hang)
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "%+v", out.Violations)
	require.Len(t, out.Faults, 7)

	free := make(map[string]int64)
	for _, f := range out.Faults {
		require.Empty(t, f.Error)
		require.GreaterOrEqual(t, f.AtMillis+f.Millis, free[f.Target()], "%+v", out.Faults)
		if f.Kind == fault.StopServer {
			require.GreaterOrEqual(t, f.AtMillis, free[f.Target()], "%+v", out.Faults)
		}
		free[f.Target()] = f.AtMillis + f.Millis
	}
}

func TestAFaultThatIsTooLateIsLeftOut(t *testing.T) {
	r := &run{c: Config{For: time.Second, Quiet: time.Second}, schedule: []fault.Fault{{Kind: fault.KillClient}, {Kind: fault.KillClient, At: time.Hour}}}
	r.began = r.clock.Now()
	r.injectSchedule(t.Context())
	require.Equal(t, 2, r.skipped)
	require.Empty(t, r.done)
}

// userNodesWithCommand returns three servers of a user, and a command that runs script and then pauses or resumes one.
// The command notes its actions in a file.
func userNodesWithCommand(t *testing.T, script string) (c Config, actions func() string) {
	t.Helper()
	dir := t.TempDir()
	for _, s := range redistest.Start(t, 3, redisproc.Options{}) {
		c.URLs = append(c.URLs, s.Addr())
	}

	c.NodeCommand = `cd ` + dir + `; echo "$REDLOCK_ACTION$REDLOCK_INDEX" >>log
		test -e $REDLOCK_PORT || redis-cli -p $REDLOCK_PORT info server | sed -n 's/process_id:\([0-9]*\).*/\1/p' >$REDLOCK_PORT
		` + script + `
		case $REDLOCK_ACTION in stop) kill -STOP $(cat $REDLOCK_PORT);; cont|start) kill -CONT $(cat $REDLOCK_PORT);; esac`
	return c, func() string {
		text, err := os.ReadFile(filepath.Join(dir, "log"))
		require.NoError(t, err)
		return strings.Join(strings.Fields(string(text)), " ")
	}
}

func stopOf(node int) fault.Fault { return fault.Fault{Kind: fault.CommandStop, Nodes: []int{node}} }

func TestUserNodesAreHarmedOneAtATime(t *testing.T) {
	testmain.Long(t)
	c, actions := userNodesWithCommand(t, "")
	out, err := runSchedule(t, c, stopOf(0), stopOf(1), stopOf(2))
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, out.Reason)
	require.Equal(t, "stop1 cont1 stop2 cont2 stop3 cont3", actions())
}

func TestTheNextNodeIsHarmedOnceTheLastVotesAgain(t *testing.T) {
	testmain.Long(t)
	c, _ := userNodesWithCommand(t, `test $REDLOCK_ACTION$REDLOCK_INDEX != cont1 || { kill -CONT $(cat $REDLOCK_PORT); redis-cli -p $REDLOCK_PORT flushall; }`)
	out, err := runSchedule(t, c, stopOf(0), stopOf(1))
	require.NoError(t, err)
	require.GreaterOrEqual(t, out.Faults[1].AtMillis-out.Faults[0].AtMillis, c.withDefaults().quarantine().Milliseconds())
}

func TestACommandThatHarmsNothingShowsNothing(t *testing.T) {
	testmain.Long(t)
	for script, says := range map[string]string{"exit 0": "the same server still answers", "test $REDLOCK_ACTION = cont || exit 3": "exit status 3"} {
		c, _ := userNodesWithCommand(t, script)
		out, err := runSchedule(t, c, stopOf(0), fault.Fault{Kind: fault.Reset, Nodes: []int{1}})
		require.NoError(t, err)
		require.Equal(t, Nothing, out.Verdict)
		require.Contains(t, out.Reason, says)
	}
}

// A run is clean even if the node command's stop takes effect only after 2 s, or if its cont fails the first nine times.
func TestACommandMayTakeItsTime(t *testing.T) {
	testmain.Long(t)
	for _, script := range []string{
		`test $REDLOCK_ACTION = cont || { (sleep 2; kill -STOP $(cat $REDLOCK_PORT)) >/dev/null 2>&1 & exit 0; }`,
		`test $REDLOCK_ACTION = stop || test $(grep -c cont log) -gt 9 || exit 1`,
	} {
		c, _ := userNodesWithCommand(t, script)
		out, err := runSchedule(t, c, stopOf(0))
		require.NoError(t, err)
		require.Equal(t, Clean, out.Verdict, out.Reason)
	}
}

// docker knows stop and start, but not cont.
func TestANodeThatCannotBeResumedIsStarted(t *testing.T) {
	testmain.Long(t)
	c, actions := userNodesWithCommand(t, `test $REDLOCK_ACTION != cont || { echo "unknown command"; exit 1; }`)
	_, err := runSchedule(t, c, stopOf(0), stopOf(1))
	require.ErrorContains(t, err, "could not be undone")
	require.ErrorContains(t, err, "unknown command")
	require.ErrorContains(t, err, "--node-faults kill")
	require.Regexp(t, `^stop1( cont1)+ start1$`, actions())
}

func TestAKillLeavesOtherUsersTheirQuorum(t *testing.T) {
	c := Config{URLs: []string{"a", "b", "c", "d", "e"}, NodeCommand: "true", For: 10 * time.Minute}
	votes := time.Duration(0)
	kills := 0
	for _, f := range Schedule(1, c) {
		if f.Kind.IsByCommand() {
			require.GreaterOrEqual(t, f.At, votes)
		}
		if f.Kind == fault.CommandKill {
			votes = f.At + f.For + 12*time.Second // the quarantine of the default max TTL
			kills++
		}
	}
	require.Greater(t, kills, 5)
}
