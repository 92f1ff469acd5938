package locktest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
)

// This file is a network of several fake Clusters, in which an address may lead to any of their members.

// AddrIn returns the address of server i in a network. FakeAddr has those of network 0.
func AddrIn(network, i int) string { return fmt.Sprintf("10.0.%d.%d:6379", network, i+1) }

// NewOtherCluster returns a Cluster with other node IDs than NewFakeCluster's, and higher epochs. Its masters announce
// addresses in the given network.
func NewOtherCluster(masters, network int) *FakeCluster {
	const firstEpoch = 50
	f := NewFakeCluster(masters, masters)
	f.Rewrite = strings.NewReplacer("id", fmt.Sprintf("other%d-", network), "10.0.0.", fmt.Sprintf("10.0.%d.", network)).Replace
	for i := range masters {
		f.Give(f.Those(i), i, int64(firstEpoch+i))
	}
	return f
}

// NewEmptyMember returns a server in cluster mode that knows no other, and no slots.
func NewEmptyMember() *FakeCluster {
	f := NewFakeCluster(1, 1)
	f.Rewrite = func(string) string { return "empty :6379@16379 myself,master - 0 0 0 connected\n" }
	return f
}

// ClusterNet is such a network, as some clients see it.
type ClusterNet struct {
	mu    sync.Mutex
	leads map[string][]netMember // by address; new connections take turns
	dials int
}

type netMember struct {
	cluster *FakeCluster
	index   int
}

// NewClusterNet returns a network in which clusters[i] has the addresses of network i.
func NewClusterNet(clusters ...*FakeCluster) *ClusterNet {
	n := &ClusterNet{leads: make(map[string][]netMember)}
	for network, f := range clusters {
		for i := range f.Mems {
			n.Lead(AddrIn(network, i), f, i)
		}
	}
	return n
}

// Lead lets new connections to addr reach the given members of f in turn, or nobody. Open connections stay.
func (n *ClusterNet) Lead(addr string, f *FakeCluster, members ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.leads[addr] = nil
	for _, i := range members {
		n.leads[addr] = append(n.leads[addr], netMember{f, i})
	}
}

func (n *ClusterNet) takeNext(addr string) (netMember, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.dials++
	members := n.leads[addr]
	if len(members) == 0 {
		return netMember{}, syscall.ECONNREFUSED
	}
	n.leads[addr] = append(members[1:], members[0])
	return members[0], nil
}

// Dials returns how many connections were tried.
func (n *ClusterNet) Dials() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials
}

// Dial connects to the member to which addr leads.
func (n *ClusterNet) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	m, err := n.takeNext(addr)
	if err != nil {
		return nil, err
	}
	return m.cluster.Dial(ctx, FakeAddr(m.index), timeout)
}

// Listen subscribes at the member to which addr leads.
func (n *ClusterNet) Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	m, err := n.takeNext(addr)
	if err != nil {
		return nil, err
	}
	return m.cluster.Listen(ctx, FakeAddr(m.index), channel, timeout)
}

// Votes returns the nodes of a Cluster that is configured with the given addresses.
func (n *ClusterNet) Votes(votes int, addrs ...string) []redlock.Node {
	return ClusterVotes(&cluster.Cluster{Votes: votes, Wire: n, Addrs: addrs})
}
