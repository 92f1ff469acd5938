package chaos

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// maintenance makes one fault after the other on the first vote, without waiting for quarantines, and reads on the
// servers what came of each.
type maintenance struct {
	t *testing.T
	r *run
}

// runMaintenance is a run with clients, whose faults are made by work. It requires that the run's verdict is Clean.
func runMaintenance(t *testing.T, c Config, work func(maintenance)) {
	t.Helper()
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
func (d maintenance) info(server *redis.Client) map[string]string {
	text, err := server.Info(d.t.Context()).Result()
	require.NoError(d.t, err)

	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields
}

func (d maintenance) master() *redis.Client { return masterOf(d.t, d.r, 0) }

// inject makes a fault, and returns its error.
func (d maintenance) inject(k fault.Kind) string {
	d.r.injectAndUndo(d.t.Context(), &fault.Fault{Kind: k, Nodes: []int{0}})
	return d.r.done[len(d.r.done)-1].Error
}

// injectUntilShown makes a fault until the INFO of the master before it and of the master after it show it. On a busy
// machine a failover that nobody ordered may come between.
func (d maintenance) injectUntilShown(k fault.Kind, shown func(old *redis.Client, before, after map[string]string) bool) {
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
	d.injectUntilShown(fault.Backup, func(_ *redis.Client, before, after map[string]string) bool {
		return before["run_id"] == after["run_id"] && before["sync_full"] != after["sync_full"]
	})
	d.injectUntilShown(fault.FreeBacklog, func(_ *redis.Client, before, after map[string]string) bool {
		return before["run_id"] == after["run_id"] && before["master_replid"] != after["master_replid"]
	})
}

// plannedFailover demands that the history of the new master begins at the byte at which that of the old one ends.
func (d maintenance) plannedFailover() {
	d.injectUntilShown(fault.PlannedFailover, func(old *redis.Client, before, after map[string]string) bool {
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

func (d maintenance) upgrade(addrs []string) {
	d.injectUntilShown(fault.RollingUpgrade, func(_ *redis.Client, before, after map[string]string) bool {
		return before["tcp_port"] != after["tcp_port"] && before["master_replid"] == after["master_replid2"]
	})
	for _, addr := range addrs {
		require.Equal(d.t, "11", d.info(clientOf(d.t, addr))["configured_hz"], addr)
	}
}

// groupServers returns the addresses of the first group's master and replicas.
func (d maintenance) groupServers() []string {
	master := d.master()
	addrs := []string{master.Options().Addr}
	replica := regexp.MustCompile(`(?m)^slave\d:ip=([^,]+),port=(\d+)`)
	for _, found := range replica.FindAllStringSubmatch(master.Info(d.t.Context(), "replication").Val(), -1) {
		addrs = append(addrs, net.JoinHostPort(found[1], found[2]))
	}
	require.Len(d.t, addrs, 3)
	return addrs
}

// firstSlot says whether the shard of the first vote serves slot 0.
type firstSlot bool

const (
	firstSlotAtHome firstSlot = true
	firstSlotMoved  firstSlot = false
)

// requireCluster requires that the Cluster has so many shards, and that slot 0 is where slot says. It returns the
// addresses of all servers.
func (d maintenance) requireCluster(shards int, slot firstSlot) (addrs []string) {
	master := d.master()
	info, err := master.ClusterInfo(d.t.Context()).Result()
	require.NoError(d.t, err)
	require.Contains(d.t, info, fmt.Sprintf("cluster_known_nodes:%d\r\ncluster_size:%d\r\n", 2*shards, shards))

	nodes, err := master.ClusterNodes(d.t.Context()).Result()
	require.NoError(d.t, err)
	require.Equal(d.t, slot == firstSlotAtHome, regexp.MustCompile(`myself.* connected 0-`).MatchString(nodes), nodes)
	for line := range strings.Lines(nodes) {
		addr, _, _ := strings.Cut(strings.Fields(line)[1], "@")
		addrs = append(addrs, addr)
	}
	return addrs
}

func TestMaintenanceOfMasters_LeavesTheVerdictClean(t *testing.T) {
	testmain.Long(t)
	runMaintenance(t, Config{}, maintenance.backups)
}

func TestMaintenanceOfSentinelGroups_LeavesTheVerdictClean(t *testing.T) {
	testmain.Long(t)
	runMaintenance(t, Config{Deployment: testbed.Sentinel, UpgradeTo: newServer(t)}, func(d maintenance) {
		d.backups()
		d.plannedFailover()
		d.upgrade(d.groupServers())
	})
}

func TestMaintenanceOfACluster_LeavesTheVerdictClean(t *testing.T) {
	testmain.Long(t)
	runMaintenance(t, Config{Deployment: testbed.Cluster, UpgradeTo: newServer(t)}, func(d maintenance) {
		d.backups()
		d.plannedFailover()
		require.Empty(t, d.inject(fault.AddMaster))
		servers := d.requireCluster(4, firstSlotMoved)
		require.Len(t, d.r.testbed.ReplicationIDs(t.Context()), 4, "the added shard is watched, too")
		d.upgrade(servers)
		require.Empty(t, d.inject(fault.RemoveMaster))
		d.requireCluster(3, firstSlotAtHome)
	})
}
