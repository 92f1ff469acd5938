package pods

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The name of the group, and the ports of every pod.
const (
	GroupName    = "main"
	ServerPort   = "6379"
	SentinelPort = "26379"
)

// Group is a Sentinel group of pods. Its methods are for the test's own goroutine.
type Group struct {
	Pods [3]*Pod // the pods to which the names lead now

	t        *testing.T
	network  *Network
	app      string
	settings []string

	announcesIPs bool // the sentinels know each other by IP address, as by default, and not by name
}

// Start starts a settled group on loopback addresses, whose master is in the first pod. The settings are more lines for every
// server's configuration.
func Start(t *testing.T, settings ...string) *Group {
	t.Helper()
	g := &Group{t: t, network: newNetwork(t, "127.0.1.0"), app: "pod", settings: settings}
	g.start()
	return g
}

// StartGroup starts a Sentinel group, whose master is in the first pod.
func (n *Network) StartGroup(app string) *Deployment {
	g := &Group{t: n.t, network: n, app: app, settings: []string{saveAtStop}}
	return g.start()
}

// StartGroupOnIPs is [Network.StartGroup] with sentinels that announce their IP addresses. They go on greeting a peer at its
// old address, and so introduce themselves to whoever gets it.
func (n *Network) StartGroupOnIPs(app string) *Deployment {
	g := &Group{t: n.t, network: n, app: app, settings: []string{saveAtStop}, announcesIPs: true}
	return g.start()
}

func (g *Group) start() *Deployment {
	for i := range g.Pods {
		g.startServer(i, HostName(g.app, 0))
	}
	for i := range g.Pods {
		g.startSentinel(i, HostName(g.app, 0))
	}
	return awaitSettled(g.Pods[:], g.Settle)
}

// Replace starts a new pod under the name of pod i, and leaves the old pod's processes as they are. As in a chart, the new
// server is a master if the sentinels give its name for the master's. Replace does not wait for the group to settle.
func (g *Group) Replace(i int) *Pod {
	g.t.Helper()
	master := g.Master().Name
	g.startServer(i, master)
	g.startSentinel(i, master)
	return g.Pods[i]
}

// sentinelID stays with a pod's name, so a replaced sentinel leaves no dead entry in the others.
func sentinelID(p *Pod) string { return fmt.Sprintf("%040x", p.Name) }

func (g *Group) startServer(i int, master string) {
	name := HostName(g.app, i)
	lines := []string{`save ""`, syncAtOnce, "replica-announce-ip " + name}
	if name != master {
		lines = append(lines, "replicaof "+master+" "+ServerPort)
	}
	g.Pods[i] = g.network.startPod(name, append(lines, g.settings...)...)
}

func (g *Group) startSentinel(i int, master string) {
	pod := g.Pods[i]
	lines := []string{
		"sentinel resolve-hostnames yes",
		"sentinel announce-hostnames yes",
		"sentinel myid " + sentinelID(pod),
		fmt.Sprintf("sentinel monitor %s %s %s 2", GroupName, master, ServerPort),
		fmt.Sprintf("sentinel down-after-milliseconds %s 60000", GroupName),
	}
	if !g.announcesIPs {
		lines = append(lines, "sentinel announce-ip "+pod.Name)
	}

	for _, other := range g.Pods {
		if other != pod {
			lines = append(lines, fmt.Sprintf("sentinel known-sentinel %s %s %s %s", GroupName, g.sentinelHost(other), SentinelPort, sentinelID(other)))
		}
		if other.Name != master {
			lines = append(lines, fmt.Sprintf("sentinel known-replica %s %s %s", GroupName, other.Name, ServerPort))
		}
	}

	pod.sentinelLines = lines
	pod.startSentinel()
}

func (g *Group) sentinelHost(p *Pod) string {
	if g.announcesIPs {
		return p.IP
	}
	return p.Name
}

// Master returns the pod that the first running sentinel names.
func (g *Group) Master() *Pod {
	g.t.Helper()
	asked := slices.IndexFunc(g.Pods[:], func(p *Pod) bool { return !p.Sentinel.isStopped() })
	require.NotEqual(g.t, -1, asked, "no sentinel runs")
	addr, err := g.Pods[asked].Sentinel.Do(g.t.Context(), "sentinel", "get-master-addr-by-name", GroupName).StringSlice()
	require.NoError(g.t, err)

	named := slices.IndexFunc(g.Pods[:], func(p *Pod) bool { return p.Name == addr[0] })
	require.NotEqual(g.t, -1, named, "no pod is called %s", addr[0])
	return g.Pods[named]
}

// Settle waits until the replicas follow [Group.Master], and every sentinel watches the servers of all pods.
func (g *Group) Settle() {
	g.t.Helper()
	ctx, master := g.t.Context(), g.Master()
	await(g.t, func(c *assert.CollectT) {
		// A new replica is sent no writes until its first acknowledgement, which may take a second.
		replies, err := master.Server.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Publish(ctx, "settle", "")
			p.Do(ctx, "wait", len(g.Pods)-1, 100)
			return nil
		})
		require.NoError(c, err)
		require.EqualValues(c, len(g.Pods)-1, replies[1].(*redis.Cmd).Val(), "replicas in sync")

		for _, watched := range g.Pods {
			runID := watched.Server.InfoMap(ctx, "server").Item("Server", "run_id")
			list, flags := "replicas", "slave"
			if watched == master {
				list, flags = "master", "master"
			}
			for _, pod := range g.Pods {
				shown := pod.Sentinel.Do(ctx, "sentinel", list, GroupName).Val()
				require.Contains(c, fmt.Sprint(shown), fmt.Sprintf("runid %s flags %s ", runID, flags))
			}
		}
	})
}

// Options returns what a client of the group is given: the sentinels, by their host names.
func (g *Group) Options() *redis.FailoverOptions {
	options := &redis.FailoverOptions{MasterName: GroupName}
	for _, pod := range g.Pods {
		options.SentinelAddrs = append(options.SentinelAddrs, net.JoinHostPort(pod.Name, SentinelPort))
	}
	return options
}
