package chaos

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// maintenance makes one fault after the other on the first vote, without waiting for quarantines, and reads on the
// servers what came of each.
type maintenance struct {
	t *testing.T
	r *run
}

// runMaintenance is a run with clients, whose faults are made by work.
func runMaintenance(t *testing.T, c Config, work func(maintenance)) {
	t.Helper()
	testmain.Long(t)
	testmain.NeedRedis(t)

	c.Nodes = 3
	c.Clients = 2
	c.For = 2 * time.Second
	c.Quiet = time.Second
	c.NodeTimeout = nodeTimeout

	out, err := runTest(t.Context(), c, func(ctx context.Context, r *run) {
		require.Eventually(t, func() bool { return r.clients.grants() > 0 }, time.Minute, 10*time.Millisecond)
		work(maintenance{t, r})
		require.NoError(t, context.Cause(ctx))
	})
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "kept in %s: %+v", out.Kept, out.Violations)
}

// info is the INFO of a server.
func (d maintenance) info(s *redisproc.Server) map[string]string {
	fields := make(map[string]string)
	require.NoError(d.t, withClient(&redis.Options{Addr: s.Addr()}, func(c *redis.Client) error {
		text, err := c.Info(d.t.Context()).Result()
		for line := range strings.Lines(text) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
			fields[name] = value
		}
		return err
	}))
	return fields
}

func (d maintenance) master() *redisproc.Server {
	m := d.r.testbed.members[0]
	if m.replicaSet == nil {
		return m.server
	}
	master, _, err := m.replicaSet.servers(d.t.Context())
	require.NoError(d.t, err)
	return master
}

// inject makes a fault, and returns its error.
func (d maintenance) inject(k fault.Kind) string {
	d.r.injectAndUndo(d.t.Context(), &fault.Fault{Kind: k, Nodes: []int{0}})
	return d.r.done[len(d.r.done)-1].Error
}

// injectUntilShown makes a fault until the INFO of the master before it and of the master after it show it. On a busy
// machine a failover that nobody ordered may come between.
func (d maintenance) injectUntilShown(k fault.Kind, shown func(old *redisproc.Server, before, after map[string]string) bool) {
	var failed string
	for range 5 {
		old := d.master()
		before := d.info(old)
		failed = d.inject(k)
		if failed == "" && shown(old, before, d.info(d.master())) {
			return
		}
	}
	require.Fail(d.t, "the servers do not show "+string(k), failed)
}

func (d maintenance) backups() {
	d.injectUntilShown(fault.Backup, func(_ *redisproc.Server, before, after map[string]string) bool {
		return before["run_id"] == after["run_id"] && before["sync_full"] != after["sync_full"]
	})
	d.injectUntilShown(fault.FreeBacklog, func(_ *redisproc.Server, before, after map[string]string) bool {
		return before["run_id"] == after["run_id"] && before["master_replid"] != after["master_replid"]
	})
}

// plannedFailover demands that the history of the new master begins at the byte at which that of the old one ends.
func (d maintenance) plannedFailover() {
	d.injectUntilShown(fault.PlannedFailover, func(old *redisproc.Server, before, after map[string]string) bool {
		return before["run_id"] != after["run_id"] && before["master_replid"] == after["master_replid2"] &&
			d.info(old)["second_repl_offset"] == after["second_repl_offset"]
	})
}

// newServer is a redis-server whose INFO tells it from the others.
func newServer(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "new-server")
	testmain.WriteProgram(t, path, "#!/bin/sh\nexec redis-server \"$@\" --hz 11\n")
	return path
}

func (d maintenance) upgrade(servers []*redisproc.Server) {
	d.injectUntilShown(fault.RollingUpgrade, func(_ *redisproc.Server, before, after map[string]string) bool {
		return before["tcp_port"] != after["tcp_port"] && before["master_replid"] == after["master_replid2"]
	})
	for _, s := range servers {
		require.Equal(d.t, "11", d.info(s)["configured_hz"], s.Addr())
	}
}

// cluster demands that the Cluster has so many shards, and which master has the first slot.
func (d maintenance) cluster(shards, first int) {
	c := d.r.testbed.cluster
	require.NoError(d.t, withClient(&redis.Options{Addr: d.master().Addr()}, func(cl *redis.Client) error {
		info, err := cl.ClusterInfo(d.t.Context()).Result()
		require.Contains(d.t, info, fmt.Sprintf("cluster_known_nodes:%d\r\ncluster_size:%d\r\n", 2*shards, shards))
		return err
	}))
	require.Contains(d.t, append(c.Replicas[first], c.Masters[first]), c.Owner(d.t.Context(), 0))
}

func TestMaintenanceOfMasters(t *testing.T) { runMaintenance(t, Config{}, maintenance.backups) }

func TestMaintenanceOfSentinelGroups(t *testing.T) {
	testmain.ReleaseOnly(t)
	runMaintenance(t, Config{Deployment: Sentinel, UpgradeTo: newServer(t)}, func(d maintenance) {
		d.backups()
		d.plannedFailover()
		d.upgrade(d.r.testbed.members[0].replicaSet.(*group).Servers())
	})
}

func TestMaintenanceOfACluster(t *testing.T) {
	testmain.ReleaseOnly(t)
	runMaintenance(t, Config{Deployment: Cluster, UpgradeTo: newServer(t)}, func(d maintenance) {
		d.backups()
		d.plannedFailover()
		require.Empty(t, d.inject(fault.AddMaster))
		d.cluster(4, 3)
		require.Len(t, d.r.testbed.added(), 1, "it is searched for leftovers, too")
		d.upgrade(d.r.testbed.cluster.Servers())
		require.Empty(t, d.inject(fault.RemoveMaster))
		d.cluster(3, 0)
	})
}
