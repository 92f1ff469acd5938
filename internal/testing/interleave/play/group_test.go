//go:build instrumented

package play

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the node of the storms that fail over (failovers_test.go). Only its servers and sentinels are imitated:
// the Lockers follow its master with the shipped package sentinel.

var (
	serverAddrs   = []string{"server0:6379", "server1:6379"}
	sentinelAddrs = []string{"sentinel0:26379", "sentinel1:26379", "sentinel2:26379"}
)

// infoPeriod is how often a sentinel reads the run_id of its master.
const infoPeriod = 10 * time.Second

// group is a master and its replica, behind three sentinels, behind the address of an endpoint, or in a Cluster.
type group struct {
	s          *storm
	isEndpoint bool
	isPlain    bool          // the clients give the endpoint's address as host:port
	stopsAlone bool          // the master has min-replicas-to-write
	cluster    *stormCluster // nil unless the group is a shard
	servers    [2]*memnode.Node
	master     int       // the server that was promoted last
	sentinels  [3]naming // sentinel 0 is the last to learn of a failover
	views      []*view

	otherMaster *memnode.Node // of a group that has met this one; nil before meetStranger
}

// naming is what one sentinel says about the master.
type naming struct {
	master int
	epoch  int64
	since  time.Time

	blankFor     time.Duration // for how long after since it shows no run_id
	followedName bool          // it watches server 1 at the address of server 0 (moveName)
}

// addSentinels replaces the storm's nodes with one Sentinel group. Its master then decides alone, so that no other node
// can hide a vote that should not have counted.
func (s *storm) addSentinels() {
	s.nodes = s.nodes[:1]
	s.addGroup(memnode.New("replica", nil))
}

// addGroup makes a group of node 0 and a replica.
func (s *storm) addGroup(replica *memnode.Node) {
	replica.Follow(s.nodes[0], serverAddrs[1])
	s.group = &group{s: s, servers: [2]*memnode.Node{s.nodes[0], replica}}
	for i := range s.group.sentinels {
		s.group.sentinels[i].since = time.Now().Add(-time.Hour)
	}
}

// addAgedSentinels is addSentinels with servers that have run for so long that their uptime limits no quarantine.
func (s *storm) addAgedSentinels() {
	s.addSentinels()
	interleave.Sleep(2 * groupQuarantine)
}

// addEndpoint replaces the storm's nodes with one managed primary.
func (s *storm) addEndpoint() {
	s.addSentinels()
	s.group.isEndpoint = true
}

// addAddress is addEndpoint with clients that give it as host:port.
func (s *storm) addAddress() {
	s.addEndpoint()
	s.group.isPlain = true
}

// addView returns the group as the nodes of a new process.
func (g *group) addView(p *process) []redlock.Node {
	v := &view{g: g, p: p, nameMoved: g.sentinels[0].followedName}
	g.views = append(g.views, v)
	switch {
	case g.cluster != nil:
		return clusterView{v}.nodes()
	case g.isPlain:
		return []redlock.Node{redlock.NodeOver(endpoint{v})}
	case g.isEndpoint:
		return []redlock.Node{redlock.NodeOver(sentinel.Endpoint{Dialer: endpoint{v}})}
	}
	return []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "group", Addrs: slices.Clone(sentinelAddrs), Wire: v})}
}

// promote makes the replica the master, with the data in replicated.
func (g *group) promote(replicated memnode.Snapshot) {
	g.servers[1-g.master].TakeOver(replicated)
	g.switchMaster()
}

// switchMaster lets the endpoint and a majority of the sentinels name the other server. The old master is not told.
func (g *group) switchMaster() {
	g.master = 1 - g.master
	g.s.nodes[0] = g.servers[g.master]
	named := naming{master: g.master, epoch: g.sentinels[1].epoch + 1, since: time.Now()}
	named.blankFor = g.s.upTo(infoPeriod)
	g.sentinels[1], g.sentinels[2] = named, named
	if g.cluster != nil {
		g.cluster.elect(named)
	}
}

// depose ends all partitions, and makes the old master a replica.
func (g *group) depose() {
	old := 1 - g.master
	g.servers[old].Cut(false)
	g.servers[old].Follow(g.servers[g.master], serverAddrs[old])
	g.sentinels[0] = naming{master: g.master, epoch: g.sentinels[1].epoch, since: time.Now()}
	if g.cluster != nil {
		g.cluster.depose(g.sentinels[0])
	}
	for _, v := range g.views {
		clear(v.cutServers[:])
		clear(v.cutSentinels[:])
	}
}

// view is a group as one process reaches it. It implements sentinel.Wire.
type view struct {
	g            *group
	p            *process
	cutServers   [2]bool
	cutSentinels [3]bool
	nameMoved    bool // the address of server 0 leads to server 1

	staleAddr   string // in a Cluster, an address that leads to staleServer; "" for none
	staleServer *memnode.Node
}

func (v *view) resolve(addr string) route {
	if addr == otherMasterAddr {
		return route{dialer{v.g.otherMaster, new(bool)}, v.g.s}
	}
	if v.nameMoved {
		return v.routeTo(1)
	}
	return v.routeTo(slices.Index(serverAddrs, addr))
}

func (v *view) routeTo(server int) route {
	return route{dialer{v.g.servers[server], &v.cutServers[server]}, v.g.s}
}

func (v *view) Ask(_ context.Context, addr, _ string, timeout time.Duration) (sentinel.Report, error) {
	interleave.Stop()
	if slices.Contains(otherSentinelAddrs, addr) {
		return v.g.askStranger(addr), nil
	}

	i := slices.Index(sentinelAddrs, addr)
	if v.cutSentinels[i] {
		interleave.Sleep(timeout)
		return sentinel.Report{}, errCut
	}
	says := v.g.sentinels[i]
	report := sentinel.Report{ID: addr, Known: true, Master: serverAddrs[says.master], Epoch: says.epoch, Age: time.Since(says.since)}
	addPeers(&report, sentinelAddrs)
	if v.g.otherMaster != nil {
		addPeers(&report, otherSentinelAddrs[:1])
	}

	switch {
	case report.Age < says.blankFor:
		report.Sight = sentinel.Blank
	case says.followedName:
		report.RunID = v.g.servers[1].RunID()
	default:
		report.RunID = v.g.servers[says.master].RunID()
	}
	interleave.Sleep(v.g.s.drawDelay())
	return report, nil
}

// Listen fails, because safety must not depend on an announcement. The Lockers learn of a failover by asking.
func (*view) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	return nil, errCut
}

func (v *view) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	return v.resolve(addr).Dial(ctx, timeout)
}

func (v *view) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return v.resolve(addr).Listen(ctx, channel, timeout)
}

// endpoint is the address of a managed primary, as one process reaches it.
type endpoint struct{ v *view }

func (endpoint) Node() string { return "primary" }
func (endpoint) DB() int      { return 0 }

// route leads to the master. A process that is cut off from the master is still led to the old one.
func (e endpoint) route() route {
	master := e.v.g.master
	if e.v.cutServers[master] {
		return e.v.routeTo(1 - master)
	}
	return e.v.routeTo(master)
}

func (e endpoint) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	return e.route().Dial(ctx, timeout)
}

func (e endpoint) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	return e.route().Listen(ctx, channel, timeout)
}
