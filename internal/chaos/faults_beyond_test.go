package chaos

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestBeyondProfilesShowTwoHolders breaks one assumption of the lock at a time, on a majority: a judge that passes that
// would pass anything. A random run shows two holders only by luck. So the profile's first fault meets a lease that
// outlasts the test, and the rival starts after the fault.
func TestBeyondProfilesShowTwoHolders(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	for _, c := range []Config{
		{Profile: BeyondForget, Nodes: 5},
		{Profile: BeyondClock, Nodes: 5},
		{Profile: BeyondDeletes, Nodes: 5},
		{Profile: BeyondForget, Nodes: 3, Deployment: testbed.Sentinel},
		{Profile: BeyondForget, Nodes: 3, Deployment: testbed.Cluster},
	} {
		t.Run(strings.TrimPrefix(string(c.Deployment)+" "+string(c.Profile), " "), func(t *testing.T) {
			c.Clients = 1
			c.Workers = 1
			c.Names = 1
			c.Seed = 1
			c.Dir = t.TempDir()
			c.TTL = 5 * time.Minute
			c.For = time.Hour
			c.NodeTimeout = 2 * time.Second

			c = c.withDefaults()
			servers := c.testbedSpec()
			servers.IsCalm = true // no master is replaced before the test does that

			out, err := withRun(t.Context(), c, servers, func(ctx context.Context, r *run) (Result, error) {
				return injectWhileHeld(ctx, t, r)
			})
			require.NoError(t, err)
			require.True(t, out.AsExpected(), "verdict %s: an assumption was broken, and the judge saw no two holders", out.Verdict)
			require.Positive(t, out.Grants)
			requireTwoHolders(t, out)
		})
	}
}

// injectWhileHeld makes the first fault of the run's schedule while this process holds the lock. It then lets a client
// process acquire that lock, and judges both histories.
func injectWhileHeld(ctx context.Context, t *testing.T, r *run) (Result, error) {
	if r.c.Profile == BeyondClock {
		require.NoError(t, r.testbed.NoClocks)
	}

	r.schedule = Schedule(r.c.Seed, r.c)[:1]
	f := &r.schedule[0]
	var release func() judge.History
	if f.Kind == fault.LaggingReplica {
		end := r.beginFault(ctx, f)
		release = holdOnAllNodes(ctx, t, r)
		promoteInGroups(ctx, t, r, f)
		end()
	} else {
		release = holdOnAllNodes(ctx, t, r)
		r.injectAndUndo(ctx, f)
	}
	require.NoError(t, r.stopped(ctx))
	require.Empty(t, r.done[0].Error)

	require.NoError(t, r.startClients(ctx))
	require.Eventually(t, func() bool { return r.clients.grants() > 0 }, redisproc.Patience, 10*time.Millisecond, "no second holder")
	rival, err := r.clients.stopAll()
	require.NoError(t, err)
	h := judge.Merge(release(), rival)
	return r.result(h, judge.Judge(h, judge.Options{TTL: r.c.TTL}), judge.Window{}, r.clock.Now())
}

// holdOnAllNodes acquires the run's lock, and records that as a client does. It returns once every node has the key,
// since a request that arrived after the fault would write the key again.
func holdOnAllNodes(ctx context.Context, t *testing.T, r *run) (release func() judge.History) {
	var nodes []redlock.Node
	for _, route := range r.testbed.Routes[0] {
		some, err := route.Nodes()
		require.NoError(t, err)
		nodes = append(nodes, some...)
	}
	l, err := redlock.New(nodes, append(r.c.settings(r.testbed.Prefix).Options(), redlock.WithoutRenewal())...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })

	name := builtin.LockName(0)
	l.Check(ctx) // connects, since an acquire that a majority has decided skips a node that is still connecting
	op := judge.Op{Client: "holder", Kind: judge.Acquire, Name: name, Start: r.clock.Now(), Outcome: judge.OK}
	lease, err := l.Acquire(ctx, op.Name, redlock.WithWait(redisproc.Patience))
	require.NoError(t, err)
	op.End = r.clock.Now()
	op.Token = lease.Token()
	op.Until = r.clock.Of(lease.Until())

	for i := range r.testbed.Members {
		master := masterOf(t, r, i)
		key := r.testbed.Prefix + op.Name
		if r.testbed.Members[i].IsShard() {
			key = "{b*}" + key
		}
		require.Eventually(t, func() bool { return len(master.Keys(ctx, key).Val()) > 0 }, redisproc.Patience, 10*time.Millisecond)
	}

	return func() judge.History {
		// The hold ends with the start of its release, whatever the nodes answer after the fault.
		end := judge.Op{Client: op.Client, Kind: judge.Release, Name: name, Token: op.Token, Start: r.clock.Now(), Outcome: judge.Unknown}
		_ = lease.Release(ctx)
		end.End = r.clock.Now()
		return judge.History{op, end}
	}
}

// promoteInGroups has a replica promoted in each Sentinel group of a fault, while the master is still cut off from it.
// A Cluster's replica is promoted when the fault ends.
func promoteInGroups(ctx context.Context, t *testing.T, r *run, f *fault.Fault) {
	if r.c.Deployment != testbed.Sentinel {
		return
	}

	for _, i := range f.Nodes {
		a, err := config.Parse(r.testbed.Routes[0][i].URL)
		require.NoError(t, err)
		sentinel := clientOf(t, a.Group.SentinelAddrs[0])
		askForMaster := func() ([]string, error) {
			return sentinel.Do(ctx, "sentinel", "get-master-addr-by-name", a.Group.MasterName).StringSlice()
		}
		old, err := askForMaster()
		require.NoError(t, err)

		require.NoError(t, r.apply(ctx, &fault.Fault{Kind: fault.FailoverByHand}, i))
		require.Eventually(t, func() bool {
			named, err := askForMaster()
			return err == nil && !slices.Equal(named, old)
		}, redisproc.Patience, 10*time.Millisecond)
	}
}

// requireTwoHolders requires that the judge has found two holders, and that the evidence was saved.
func requireTwoHolders(t *testing.T, out Result) {
	t.Helper()
	rules := make(map[string]int)
	for _, v := range out.Violations {
		rules[v.Rule]++
	}
	require.Contains(t, rules, "overlap")
	require.Contains(t, rules, "porcupine")
	require.NotContains(t, rules, "malformed", "the recorder is at fault")

	for _, name := range []string{"history.jsonl", "result.json"} {
		info, err := os.Stat(filepath.Join(out.Kept, name))
		require.NoError(t, err)
		require.Positive(t, info.Size(), name)
	}
	pages, _ := filepath.Glob(filepath.Join(out.Kept, "*.html"))
	require.NotEmpty(t, pages, "no porcupine page was kept")
}
