package pods

import (
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	slotCount      = 16384
	clusterEnabled = "cluster-enabled yes"
)

// ClusterShape describes a Cluster.
type ClusterShape struct {
	Masters, Replicas int  // replica i follows master i
	Failovers         int  // raises the config epochs, as that many failovers would have
	AnnouncesIP       bool // sets cluster-announce-ip
}

// StartCluster starts a Cluster with the settings of docs/topologies.md. With TLS its members announce their host names.
func (n *Network) StartCluster(app string, shape ClusterShape) *Deployment {
	var all []*Pod
	for i := range shape.Masters + shape.Replicas {
		p := n.startMember(HostName(app, i), shape)
		p.Tell("cluster", "set-config-epoch", shape.Failovers+i+1)
		if i < shape.Masters {
			p.Tell("cluster", "addslotsrange", slotCount*i/shape.Masters, slotCount*(i+1)/shape.Masters-1)
		}

		// Gossip would take seconds to introduce them.
		for _, earlier := range all {
			p.Meet(earlier)
		}
		all = append(all, p)
	}

	for i, replica := range all[shape.Masters:] {
		replica.Tell("cluster", "replicate", all[i].nodeID())
	}

	return awaitSettled(all, func() {
		for _, p := range all {
			await(n.t, func(c *assert.CollectT) { p.requireMembers(c, all, shape) })
		}
	})
}

func (n *Network) startMember(name string, shape ClusterShape) *Pod {
	lines := []string{saveAtStop, syncAtOnce, clusterEnabled, "cluster-node-timeout 10000", "cluster-require-full-coverage no"}
	if shape.AnnouncesIP {
		lines = append(lines, "cluster-announce-ip "+ownIP)
	}
	if n.HasTLS() {
		lines = append(lines, "cluster-announce-hostname "+name, "cluster-preferred-endpoint-type hostname")
	}
	return n.startPod(name, lines...)
}

// Meet tells a Cluster's member where another one is. Two members that have moved at once do not find each other.
func (p *Pod) Meet(other *Pod) { p.Tell("cluster", "meet", other.IP, ServerPort) }

func (p *Pod) nodeID() string {
	id, _ := p.Server.Do(p.network.t.Context(), "cluster", "myid").Val().(string)
	return id
}

// requireMembers requires that p is connected to all other members at their present addresses, and knows nobody else.
func (p *Pod) requireMembers(c *assert.CollectT, all []*Pod, shape ClusterShape) {
	ctx := p.network.t.Context()
	info := p.Server.ClusterInfo(ctx).Val()
	require.Contains(c, info, "cluster_state:ok")
	require.Contains(c, info, "cluster_slots_ok:16384")
	require.NotContains(c, p.Server.Info(ctx, "replication").Val(), "master_link_status:down")

	shown := p.Server.ClusterNodes(ctx).Val()
	require.Equal(c, len(all), strings.Count(shown, "\n"), shown)
	require.Equal(c, shape.Replicas, strings.Count(shown, "slave"), shown)
	require.NotRegexp(c, "fail|disconnected", shown)

	for _, other := range all {
		// Without cluster-announce-ip, a member's own line keeps its first address.
		if other != p {
			require.Contains(c, shown, other.nodeID()+" "+other.IP+":")
		}
		if p.network.HasTLS() {
			require.Contains(c, shown, other.Name)
		}
	}
}
