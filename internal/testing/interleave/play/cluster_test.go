//go:build instrumented

package play

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the Cluster of the storms. One of its shards is a group (group_test.go), and fails over like one. The two
// other masters take the part of the sentinels that learn of a failover first. The Lockers run the shipped package cluster.

// The Cluster has three masters. Its last member is the replica of the group.
const (
	clusterMasters = 3
	replicaMember  = clusterMasters
)

// strangerNet is the network of the other Cluster.
const strangerNet = 1

// stormBucket is the WithBucket of one process, whose leases therefore have two parts.
const stormBucket = "storm"

// stormCluster is a Cluster around a group.
type stormCluster struct {
	*locktest.FakeCluster
	votes   int
	bucket  int    // of the contested lock or the first permit, in the first vote
	servers [2]int // the members that are the group's servers
	peers   []int  // the other masters

	stranger *locktest.FakeCluster // another Cluster, of one master
}

// addCluster replaces the storm's nodes with a Cluster. With one vote the group's master decides alone, and with three each master has one.
func (s *storm) addCluster() {
	c := &stormCluster{FakeCluster: locktest.NewFakeCluster(clusterMasters+1, clusterMasters), votes: []int{1, clusterMasters}[s.rand.IntN(2)]}
	c.stranger = locktest.NewOtherCluster(1, strangerNet)
	name := contested
	if slices.Equal(s.workload.wishes, []wish{permit}) {
		name = "s#0"
	}
	c.bucket = cluster.BucketFor(keyPrefix+name, 0, c.votes)
	home := c.bucket * clusterMasters / cluster.Buckets
	c.servers, c.peers = [2]int{home, replicaMember}, []int{(home + 1) % clusterMasters, (home + 2) % clusterMasters}
	c.ListReplica(replicaMember, home)
	s.nodes = []*memnode.Node{c.Mems[home], c.Mems[c.peers[0]], c.Mems[c.peers[1]]}[:c.votes]
	s.addGroup(c.Mems[replicaMember])
	s.group.cluster = c
}

func (s *storm) isOnCluster() bool { return s.group != nil && s.group.cluster != nil }

// connect returns a connection to a member, which redirects the keys of the others.
func (c *stormCluster) connect(ctx context.Context, member *memnode.Node, timeout time.Duration) (backend.Conn, error) {
	if member == c.stranger.Mems[0] {
		return c.stranger.Dial(ctx, locktest.FakeAddr(0), timeout)
	}
	return c.Dial(ctx, locktest.FakeAddr(slices.Index(c.Mems, member)), timeout)
}

// elect gives the shard's slots to one of the group's servers, in the eyes of all members but the old master.
func (c *stormCluster) elect(named naming) {
	heir, old := c.servers[named.master], c.servers[1-named.master]
	c.ListDeposed(heir, 0) // as a master
	c.Give(c.Those(old), heir, clusterMasters+named.epoch, heir, c.peers[0], c.peers[1])
}

// depose tells the old master of its successor, whose replica it becomes.
func (c *stormCluster) depose(named naming) {
	heir, old := c.servers[named.master], c.servers[1-named.master]
	c.Give(c.Those(heir), heir, clusterMasters+named.epoch)
	c.ListReplica(old, heir)
}

// moveSlots is a resharding. The bucket of the locks moves to another master, and then back or on to the third. In between,
// a copy that lacks the lock may replace its master. The bucket then stays for a quarantine, as docs/design/rare-cases.md requires.
func (s *storm) moveSlots() {
	c := s.group.cluster
	interleave.Sleep(s.upTo(stormTTL))
	s.moveBucket(c.peers[0])
	if s.rand.IntN(2) == 0 {
		master := s.nodes[0]
		master.Delete(cluster.BucketTags()[c.bucket] + keyPrefix + contested)
		master.Restore(master.Snapshot())
		interleave.Sleep(groupQuarantine)
	}
	interleave.Sleep(s.upTo((groupQuarantine + stormTTL) >> s.rand.IntN(4)))
	s.moveBucket([]int{c.servers[0], c.peers[1]}[s.rand.IntN(2)])
	s.wait()
}

func (s *storm) moveBucket(to int) {
	c := s.group.cluster
	c.Migrate([]int{c.bucket}, to)
	s.nodes[0] = c.Mems[to]
}

// loseAddress breaks the master's connections. For some processes its address then leads to another Cluster, for longer
// than a quarantine there would last. The other masters may be out of their reach for a moment.
func (s *storm) loseAddress() {
	g := s.group
	interleave.Sleep(s.upTo(stormTTL))
	misled := s.misleadSome(locktest.FakeAddr(g.cluster.servers[0]), g.cluster.stranger.Mems[0])
	g.servers[0].Reset()

	for _, v := range misled {
		isCut := s.rand.IntN(2) == 0
		v.cutSentinels = [3]bool{false, isCut, isCut}
	}
	interleave.Sleep(s.upTo(stormTTL))
	for _, v := range misled {
		clear(v.cutSentinels[:])
	}

	interleave.Sleep(groupQuarantine + stormTTL)
	if keys := g.cluster.stranger.Mems[0].Keys(); len(keys) > 0 {
		s.violated("another Cluster has got %d keys", len(keys))
	}
	for _, v := range misled {
		v.staleAddr = ""
	}
}

// misleadToOldMaster replaces the master, which is not told. For some processes the successor's address leads to it.
func (s *storm) misleadToOldMaster() {
	g := s.group
	interleave.Sleep(s.upTo(stormTTL))
	misled := s.misleadSome(locktest.FakeAddr(replicaMember), g.servers[0])
	g.servers[0].Cut(true)
	g.promote(g.servers[0].Snapshot())

	interleave.Sleep(groupQuarantine + 2*stormTTL)
	g.depose()
	for _, v := range misled {
		v.staleAddr = ""
	}
}

// misleadSome lets addr lead one or two of the three competing processes to a wrong server, and returns their views.
func (s *storm) misleadSome(addr string, to *memnode.Node) []*view {
	misled := s.group.views[:1+s.rand.IntN(2)]
	for _, v := range misled {
		v.staleAddr = addr
		v.staleServer = to
	}
	return misled
}

// clusterView is the Cluster as one process reaches it.
type clusterView struct{ *view }

// nodes returns the Cluster's votes, as the nodes of the process.
func (v clusterView) nodes() []redlock.Node {
	c := &cluster.Cluster{Votes: v.g.cluster.votes, Wire: v}
	for member := range clusterMasters {
		c.Addrs = append(c.Addrs, locktest.FakeAddr(member))
	}
	return locktest.ClusterVotes(c)
}

// route leads to the member at addr.
func (v clusterView) route(addr string) route {
	c := v.g.cluster
	switch addr {
	case v.staleAddr:
		return route{dialer{v.staleServer, new(bool)}, v.g.s}
	case locktest.AddrIn(strangerNet, 0):
		return route{dialer{c.stranger.Mems[0], new(bool)}, v.g.s}
	}

	for i, peer := range c.peers {
		if addr == locktest.FakeAddr(peer) {
			return route{dialer{c.Mems[peer], &v.cutSentinels[1+i]}, v.g.s}
		}
	}
	if addr == locktest.FakeAddr(replicaMember) {
		return v.routeTo(1)
	}
	return v.routeTo(0)
}

func (v clusterView) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	return v.route(addr).Dial(ctx, timeout)
}

func (v clusterView) Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return v.route(addr).Listen(ctx, channel, timeout)
}
