package chaos

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestSharedProbes_EndpointHasOneHolder is redlock chaos --as endpoint on one node, which no other can outvote, and whose
// clients share their probes. The faults are scripted, so that a record has confirmed the master before each.
func TestSharedProbes_EndpointHasOneHolder(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	// For only has to leave room for the fault-free end, which follows the last fault in any case.
	c := Config{Nodes: 1, Deployment: testbed.Endpoint, Clients: 8, Workers: 2, NodeTimeout: 250 * time.Millisecond, For: 40 * time.Second}.withDefaults()
	faults := []fault.Fault{
		{Kind: fault.HoldUp, For: trust.ConfirmationTTL, OneSide: true}, // turns and reports arrive late
		{Kind: fault.FailoverByHand},
		{Kind: fault.LaggingReplica, For: c.quarantine() + trust.ConfirmationTTL}, // the old master keeps its clients
		{Kind: fault.StopMaster, For: trust.ConfirmationTTL},
		{Kind: fault.KillMaster, For: trust.ConfirmationTTL},
	}

	masters := make(map[string]bool)
	out, err := withRun(t.Context(), c, c.testbedSpec(), func(ctx context.Context, r *run) (Result, error) {
		stop := crowdServers(ctx, t, r)
		defer stop()

		return r.playRandomFaults(ctx, func(ctx context.Context, r *run) {
			for _, f := range faults {
				masters[awaitSharing(ctx, t, r)] = true
				f.Nodes = []int{0}
				r.injectAndUndo(ctx, &f)
			}
			masters[awaitSharing(ctx, t, r)] = true
		})
	})

	require.NoError(t, err)
	t.Logf("%d grants, records of %d masters, faults %+v", out.Grants, len(masters), out.Faults)
	require.Equal(t, Clean, out.Verdict, "%s %v; the history is in %s", out.Reason, out.Violations, out.Kept)
	require.True(t, out.ProgressJudged)
	require.Greater(t, len(masters), 1, "no failover has happened")
}

// awaitSharing waits until a probe of the run's clients confirms the master for one more Locker, and until they get locks.
// It returns the run_id of that master.
func awaitSharing(ctx context.Context, t *testing.T, r *run) (runID string) {
	const poll = 5 * time.Millisecond // a Locker that gets a turn with its read soon has a newer probe of its own
	patience := r.c.progressBound().All + redisproc.Patience

	nodes, err := r.testbed.Routes[0][0].Nodes()
	require.NoError(t, err)
	witness, err := redlock.New(nodes, r.c.settings(r.testbed.Prefix).Options()...)
	require.NoError(t, err)
	defer witness.Close()

	grants := r.clients.grants()
	require.Eventually(t, func() bool { return r.clients.grants() > grants }, patience, poll, "the clients get no lock")
	require.Eventually(t, func() bool {
		if lease, err := witness.TryAcquire(ctx, "witness"); err == nil {
			_ = lease.Release(ctx) // or it expires
		}
		runID = locktest.ConfirmedByRecord(witness)
		return runID != ""
	}, patience, poll, "no record confirms the master")
	return runID
}

// crowdServers gives each server of the run's node a crowd. A client reads the number of connections when it connects, so the
// replicas need theirs before they are promoted.
func crowdServers(ctx context.Context, t *testing.T, r *run) (stop func()) {
	var leaves []func()
	for _, addr := range serversOf(ctx, t, r) {
		leaves = append(leaves, redistest.Crowd.JoinAt(t, redis.Options{Addr: addr}))
	}

	return func() {
		for _, leave := range leaves {
			leave()
		}
	}
}

// serversOf returns the addresses of the servers of the run's node, without their proxies.
func serversOf(ctx context.Context, t *testing.T, r *run) []string {
	master := masterOf(t, r, 0)
	addrs := []string{master.Options().Addr}

	replication := master.InfoMap(ctx, "replication")
	for i := range 2 {
		var ip, port string
		for field := range strings.SplitSeq(replication.Item("Replication", "slave"+strconv.Itoa(i)), ",") {
			switch name, value, _ := strings.Cut(field, "="); name {
			case "ip":
				ip = value
			case "port":
				port = value
			}
		}
		require.NotEmpty(t, port, "the master lacks a replica")

		config, err := clientOf(t, net.JoinHostPort(ip, port)).ConfigGet(ctx, "port").Result()
		require.NoError(t, err)
		addrs = append(addrs, net.JoinHostPort(ip, config["port"]))
	}
	return addrs
}
