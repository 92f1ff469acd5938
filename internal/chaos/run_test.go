package chaos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// nodeTimeout lets a node of a busy machine pass for healthy, without which the next fault is not made.
const nodeTimeout = 250 * time.Millisecond

func TestAShortRunIsClean(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	var grants atomic.Int64
	out, err := Run(t.Context(), Config{
		Nodes: 5, For: 5 * time.Second, Quiet: time.Second, Seed: 7, NodeTimeout: nodeTimeout,
		Progress: func(s Snapshot) { grants.Store(int64(s.Grants)) },
	})
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "kept in %s: %+v", out.Kept, out.Violations)
	require.True(t, out.AsExpected())
	require.Positive(t, out.Grants)
	require.Positive(t, grants.Load(), "the progress tells of them")

	require.NotEmpty(t, out.Faults)
	require.Equal(t, len(Schedule(7, Config{Nodes: 5, For: 5 * time.Second, Quiet: time.Second})), len(out.Faults)+out.FaultsSkipped)
	for _, f := range out.Faults {
		require.Empty(t, f.Error, "%+v", f)
	}

	require.Positive(t, out.Handover.Count)
	require.Positive(t, out.LocalHandovers, "four workers share a process, and four names")
	require.Positive(t, out.Fenced, "each second name has fences, and the judge their order")
	require.Len(t, Holds(out.History), out.Grants)
}

func TestARunLeavesUserNodesUnchanged(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	servers, err := redisproc.StartN(context.Background(), 3, redisproc.Options{})
	require.NoError(t, err)
	c := Config{For: 4 * time.Second, Quiet: time.Second, Seed: 3, Clients: 2, NodeTimeout: nodeTimeout}
	pids := make([]int, len(servers))
	for i, s := range servers {
		t.Cleanup(func() { _ = s.Close() })
		c.URLs = append(c.URLs, s.Addr())
		pids[i] = s.PID()
		own := redis.NewClient(&redis.Options{Addr: s.Addr()})
		require.NoError(t, own.Set(t.Context(), "theirs", "kept", 0).Err())
		require.NoError(t, own.Close())
	}

	out, err := Run(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "kept in %s: %+v", out.Kept, out.Violations)
	require.Positive(t, out.Grants)
	require.NotEmpty(t, out.Faults)

	for i, s := range servers {
		require.Equal(t, pids[i], s.PID())
		own := redis.NewClient(&redis.Options{Addr: s.Addr()})
		require.Equal(t, []string{"theirs"}, own.Keys(t.Context(), "*").Val())
		require.NoError(t, own.Close())
	}
}

// A user's nodes are stopped and killed only by the user's command, which is told the node and the action.
func TestTheNodeCommandPausesUserNodes(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(context.Background(), 3, redisproc.Options{})
	require.NoError(t, err)

	dir := t.TempDir()
	// The test is the operator: it answers the command through a folder.
	t.Setenv("OPERATOR", dir)
	c := Config{
		For: 6 * time.Second, Quiet: time.Second, Clients: 2, NodeTimeout: nodeTimeout, NodeActions: []string{"stop"},
		NodeCommand: `kill -"$(echo "$REDLOCK_ACTION" | tr a-z A-Z)" "$(cat "$OPERATOR/$REDLOCK_PORT")" && echo "$REDLOCK_ACTION $REDLOCK_INDEX" >>"$OPERATOR/log"`,
	}
	for _, s := range servers {
		t.Cleanup(func() { _ = s.Close() })
		c.URLs = append(c.URLs, s.Addr())
		_, port, _ := strings.Cut(s.Addr(), ":")
		require.NoError(t, os.WriteFile(filepath.Join(dir, port), []byte(strconv.Itoa(s.PID())), 0o600))
	}
	for Schedule(c.Seed, c)[0].Kind != fault.CommandStop { // only the first fault waits for no other
		c.Seed++
	}

	out, err := Run(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "kept in %s: %+v", out.Kept, out.Violations)
	require.Positive(t, out.FaultCounts[fault.CommandStop])
	require.NotContains(t, out.FaultCounts, fault.CommandKill)
	for _, f := range out.Faults {
		require.Empty(t, f.Error, "%+v", f)
	}

	log, err := os.ReadFile(filepath.Join(dir, "log"))
	require.NoError(t, err)
	require.Equal(t, strings.Count(string(log), "stop "), strings.Count(string(log), "cont "), "%s", log)
	require.Equal(t, out.FaultCounts[fault.CommandStop], strings.Count(string(log), "stop "))
}

// A run that is cancelled amid its faults returns the cause of the cancellation.
// TestMain checks that no goroutine is left.
func TestRun_ReturnsTheCauseOfItsCancellation(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	gone := errors.New("enough")
	_, err := Run(ctx, Config{Nodes: 3, Clients: 2, For: time.Minute, Progress: func(s Snapshot) {
		if s.Faults > 1 && s.Grants > 0 {
			cancel(gone)
		}
	}})
	require.ErrorIs(t, err, gone)
}

func TestRunRefusesInvalidConfigs(t *testing.T) {
	dir := t.TempDir() // in which no server listens
	urls := []string{"unix://" + dir + "/a", "unix://" + dir + "/b", "unix://" + dir + "/c"}

	for _, c := range []struct {
		config Config
		says   string
	}{
		{Config{}, "set either self-hosted servers or URLs"},
		{Config{Nodes: 16}, "16 nodes are more than 15"},
		{Config{Nodes: 3, Scenarios: []string{"hope"}}, `"hope" is not a scenario`},
		{Config{Nodes: 3, Scenarios: []string{"failover"}}, "the scenario failover needs"},
		{Config{Nodes: 5, URLs: urls[:1]}, "set either self-hosted servers or URLs"},
		{Config{Nodes: 5, Profile: "hope"}, `unknown profile "hope"`},
		{Config{URLs: urls, Profile: Beyond}, "so it needs self-hosted servers"},
		{Config{URLs: urls, Profile: BeyondDeletes, NodeCommand: "true"}, "so it needs self-hosted servers"},
		{Config{Nodes: 5, NodeCommand: "true"}, "a command for node faults needs URLs"},
		{Config{Nodes: 5, For: time.Second}, "a run needs a length of 2s"},
		{Config{Nodes: 5, Deployment: "hope"}, `unknown deployment "hope"`},
		{Config{URLs: urls, Deployment: testbed.Cluster}, "a deployment can be chosen only for self-hosted servers"},
		{Config{Nodes: 3, Deployment: testbed.Sentinel, Profile: BeyondClock}, "needs plain masters"},
		{Config{URLs: []string{"hope://" + dir}}, "scheme"},
	} {
		_, err := Run(t.Context(), c.config)
		require.ErrorContains(t, err, c.says, "%+v", c.config)
	}
}

func TestHistory_GivesHoldsAndHandoverTimes(t *testing.T) {
	const ms = time.Millisecond
	op := func(k judge.Kind, token string, start, end, until time.Duration) judge.Op {
		return judge.Op{Client: "c-" + token, Kind: k, Name: "n", Token: token, Start: start, End: end, Until: until, Outcome: judge.OK}
	}
	h := judge.History{
		op(judge.Acquire, "a", 0, 10*ms, 1000*ms),
		op(judge.Release, "a", 50*ms, 60*ms, 0),
		op(judge.Acquire, "b", 40*ms, 70*ms, 500*ms), // waited 20 ms
		op(judge.Extend, "b", 300*ms, 310*ms, 800*ms),
		op(judge.Acquire, "c", 600*ms, 900*ms, 2000*ms), // b's promise ended at 800 ms
		op(judge.Release, "c", 950*ms, 960*ms, 0),
		op(judge.Acquire, "d", 970*ms, 980*ms, 2000*ms), // did not wait
		op(judge.Lost, "d", 990*ms, 990*ms, 0),
	}
	slices.Reverse(h)

	var r Result
	r.measure(h)
	require.Equal(t, Latency{1, 20, 20, 20}, r.Handover, "from a's release to b's grant")
	require.Equal(t, Latency{1, 100, 100, 100}, r.Loss, "from the end of b's lease to c's grant")
	require.Equal(t, 2, r.Losses)

	holds := Holds(h)
	require.Equal(t, Hold{"c-b", "n", "b", 40 * ms, 70 * ms, 800 * ms, false}, holds[1])
	require.Equal(t, 990*ms, holds[3].To, "d's hold ends with its loss")
}
