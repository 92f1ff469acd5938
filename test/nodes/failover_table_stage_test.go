package nodes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file has the deployments and the events of failover_table_test.go.

// tableEvent is what happens to a master. docs/design/failovers.md describes each.
type tableEvent string

const (
	onCrash         tableEvent = "crash"
	onPlanned       tableEvent = "planned failover"
	onPartition     tableEvent = "partition"
	onRunsOn        tableEvent = "old primary runs on"
	onCutOff        tableEvent = "holder cut off with the primary"
	onCutOffGuarded tableEvent = "holder cut off with min-replicas-to-write"
	onEmpty         tableEvent = "empty server"
	onEmptyFromLone tableEvent = "empty server after one without replicas"
	onReshard       tableEvent = "reshard"
	onIdleSlots     tableEvent = "slots without locks move"
)

// tableStage is a running deployment.
type tableStage struct {
	url, holderURL string
	strike         func()              // plays the event, and returns when the new master is in place
	masters        []*redisproc.Server // all that are or may become one
}

// startCrowd starts clients at each URL, and waits until they act as a crowd. A process that starts later joins it with its first count.
func (s tableStage) startCrowd(t *testing.T) {
	for _, url := range slices.Compact([]string{s.url, s.holderURL}) {
		bystander := startBystanders(t, func() []redlock.Node {
			nodes, err := redlock.ParseNodes(url)
			require.NoError(t, err)
			return nodes
		})
		requireCrowd(t, bystander.Locker)
	}
}

var tableStages = map[string]func(*testing.T, tableEvent) tableStage{
	"NewClient":         func(t *testing.T, e tableEvent) tableStage { return stageAddress(t, e, "redis://") },
	"Endpoint":          func(t *testing.T, e tableEvent) tableStage { return stageAddress(t, e, "redis+endpoint://") },
	"NewFailoverClient": stageSentinel,
	"NewClusterClient":  stageCluster,
}

var severed = faultproxy.Fault{BlackholeUp: true, BlackholeDown: true}

func proxyBefore(t *testing.T, target string) *faultproxy.Proxy {
	t.Helper()
	p, err := faultproxy.New(target)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func tellServer(t *testing.T, s *redisproc.Server, command string) {
	t.Helper()
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	require.NoError(t, redistest.Admin(t, s).WithTimeout(redisproc.Patience).Do(t.Context(), args...).Err(), command)
}

// awaitReplication waits until a server's INFO replication has a text n times.
func awaitReplication(t *testing.T, s *redisproc.Server, text string, n int) {
	t.Helper()
	admin := redistest.Admin(t, s)
	require.Eventually(t, func() bool { return strings.Count(admin.Info(t.Context(), "replication").Val(), text) == n },
		tablePatience, 50*time.Millisecond, text)
}

func hostAndPort(addr string) string { return strings.Replace(addr, ":", " ", 1) }

// stageAddress is a managed primary with two replicas. Its provider acts at once, which leaves holders the least time.
func stageAddress(t *testing.T, event tableEvent, scheme string) tableStage {
	// A primary that has dropped its replicas votes again, which is documented to allow two holders. On a busy machine a
	// row outlasts the default repl-timeout of a minute.
	args := []string{"--repl-diskless-sync-delay", "0", "--repl-timeout", "3600"}
	if event == onCutOffGuarded {
		args = append(args, "--min-replicas-to-write", "1")
	}
	servers := redistest.Start(t, 3, redisproc.Options{Args: args})
	old, next, replicas := servers[0], servers[1], servers[1:]
	switch event {
	case onEmpty:
		replicas = servers[2:]
	case onEmptyFromLone:
		replicas = nil
	}

	// Replication passes through network, which a partition cuts. Clients dial address, which the event moves to next.
	network := proxyBefore(t, old.Addr())
	address := proxyBefore(t, network.Addr())
	for _, r := range replicas {
		tellServer(t, r, "replicaof "+hostAndPort(network.Addr()))
	}
	awaitReplication(t, old, "state=online", len(replicas))

	holderAddr := address.Addr()
	if event == onCutOff || event == onCutOffGuarded {
		holderAddr = old.Addr()
	}

	return tableStage{scheme + address.Addr(), scheme + holderAddr, func() {
		defer address.MoveTo(next.Addr())
		switch event {
		case onEmpty, onEmptyFromLone:
			return
		case onPlanned:
			tellServer(t, old, "failover to "+hostAndPort(next.Addr()))
			awaitReplication(t, next, "role:master", 1)
			return
		case onCrash:
			old.Kill()
		case onPartition, onCutOff, onCutOffGuarded:
			network.Set(severed)
		}
		tellServer(t, next, "replicaof no one")
		tellServer(t, servers[2], "replicaof "+hostAndPort(next.Addr()))
	}, []*redisproc.Server{old, next}}
}

// stageSentinel is a master with two replicas and three sentinels.
func stageSentinel(t *testing.T, event tableEvent) tableStage {
	var network *faultproxy.Proxy

	// Only the first server, the master, is behind the proxy.
	g, err := redisproc.StartGroupBehind(t.Context(), "main", 2, 3, func(server string) (string, error) {
		if network != nil {
			return server, nil
		}
		network = proxyBefore(t, server)
		return network.Addr(), nil
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, g.Close()) })

	for _, s := range g.Sentinels { // back to Redis' defaults, but a split election is not to take six minutes
		tellServer(t, s, "sentinel set main down-after-milliseconds 30000 failover-timeout 15000")
		tellServer(t, s, "sentinel debug info-period 10000 publish-period 2000 ask-period 1000")
	}

	require.NoError(t, g.Settled(t.Context()))
	require.Equal(t, network.Addr(), g.Master.Known(), "the events must hit the master")

	url := "redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/main"
	return tableStage{url, url, func() {
		switch event {
		case onCrash:
			g.Master.Kill()
		case onPlanned:
			require.NoError(t, g.OrderFailover(t.Context(), 0))
		case onPartition:
			network.Set(severed)
		case onRunsOn: // only the clients keep their connections
			network.Set(faultproxy.Fault{RefuseNew: true})
			tellServer(t, g.Master, "client kill type replica")
			for line := range strings.Lines(redistest.Admin(t, g.Master).ClientList(t.Context()).Val()) {
				if strings.Contains(line, " name=sentinel-") {
					tellServer(t, g.Master, "client kill id "+strings.TrimPrefix(strings.Fields(line)[0], "id="))
				}
			}
		}

		require.Eventually(t, func() bool {
			named, err := g.Named(t.Context(), 0)
			return err == nil && named != g.Master.Known()
		}, tablePatience, 200*time.Millisecond, "the sentinels name no other master")
	}, append([]*redisproc.Server{g.Master}, g.Replicas...)}
}

// stageCluster is three masters with a replica each.
func stageCluster(t *testing.T, event tableEvent) tableStage {
	c := locktest.StartCluster(t, 3, 1)
	for _, s := range c.Servers() {
		tellServer(t, s, "config set cluster-node-timeout 15000") // Redis' default, with which joining takes longer
	}

	swap := func(ofFirst, ofSecond []int) {
		for from, slots := range [][]int{ofFirst, ofSecond} {
			for _, slot := range slots {
				require.NoError(t, c.Migrate(t.Context(), slot, c.Masters[from], c.Masters[1-from], nil))
			}
			require.NoError(t, c.Settled(t.Context()))
		}
	}

	url := "redis+cluster://" + strings.Join(c.Addrs(), ",")
	return tableStage{url, url, func() {
		switch event {
		case onCrash:
			c.Masters[0].Kill()
		case onPlanned:
			require.NoError(t, c.Failover(t.Context(), c.Replicas[0][0]))
		case onPartition: // a proxy cannot cut the bus, and to all others a stopped process looks the same
			c.Masters[0].Stop()
		case onIdleSlots:
			swap([]int{1}, []int{cluster.BucketSlot(cluster.Buckets/2) + 1})
			return
		case onReshard: // a swap, because 0.1 and 0.2 need each vote on a master of its own
			var slots [3][]int
			for bucket := range cluster.Buckets {
				vote := 3 * bucket / cluster.Buckets
				slots[vote] = append(slots[vote], cluster.BucketSlot(bucket))
			}
			swap(slots[0], slots[1])
			return
		}

		awaitReplication(t, c.Replicas[0][0], "role:master", 1)
	}, append([]*redisproc.Server{c.Replicas[0][0]}, c.Masters...)}
}
