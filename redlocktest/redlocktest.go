// Package redlocktest lets you test your code under a real lock, without a server. The nodes are
// in memory, and the test decides when they fail.
//
//	locker, nodes := redlocktest.NewLocker(t, 3)
//	nodes.At(0).Kill()
//	lease, err := locker.Acquire(ctx, "job") // two of three still vote
//
// Inside a testing/synctest bubble the clock is virtual, so an hour under the lock takes no time.
// The nodes answer as redis-server 7.0 does, and a test of this module holds the two equal.
//
// For a throw-away Redis or miniredis use [redlock.WithUnsafeTestMode] instead.
package redlocktest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
)

// NewLocker makes a Locker over n new nodes, ready to lock. It is closed when the test ends. A bad
// option fails the test.
func NewLocker(tb testing.TB, n int, opts ...redlock.Option) (*redlock.Locker, *Nodes) {
	tb.Helper()
	nodes := NewNodes(n)
	l := nodes.NewLocker(tb, opts...)
	if err := l.Init(context.Background()); err != nil {
		tb.Fatalf("redlocktest: init: %v", err)
	}
	return l, nodes
}

// Nodes are the nodes in memory that Lockers of a test share. They outlive the Lockers.
type Nodes struct{ nodes []*Node }

// NewNodes makes n new nodes for Lockers that you make yourself, outside a test or with several of
// them. They need [redlock.Locker.Init] before the first lock, as new servers do.
func NewNodes(n int) *Nodes { return NewNamedNodes("mem", n) }

// NewNamedNodes is NewNodes with names: prefix and a number from 0. The groups of a
// [redlock.Sharded] need it, since their nodes must have different names.
func NewNamedNodes(prefix string, n int) *Nodes {
	ns := &Nodes{}
	for i := range n {
		ns.nodes = append(ns.nodes, &Node{mem: memnode.New(fmt.Sprint(prefix, i), nil)})
	}
	return ns
}

// Len is the number of nodes.
func (ns *Nodes) Len() int { return len(ns.nodes) }

// At gives node i, counted from 0, so that the test can break it.
func (ns *Nodes) At(i int) *Node { return ns.nodes[i] }

// Nodes gives the nodes to [redlock.New]. Call it once for each Locker: all of them meet on the
// same nodes.
func (ns *Nodes) Nodes() []redlock.Node {
	var out []redlock.Node
	for _, n := range ns.nodes {
		out = append(out, redlock.NodeOver(n.mem.Dialer()))
	}
	return out
}

// NewLocker makes one more Locker over the same nodes, as another process would. It is closed when
// the test ends. Like that process it needs the max TTL of the others, unless all have
// [redlock.WithUnsafeTestMode].
func (ns *Nodes) NewLocker(tb testing.TB, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	l, err := redlock.New(ns.Nodes(), opts...)
	if err != nil {
		tb.Fatalf("redlocktest: %v", err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	return l
}

// Node is one node and its faults. It is safe for concurrent use.
type Node struct{ mem *memnode.Node }

// Kill stops the node: it refuses connections and cuts those that it has. It keeps its data, as
// with an append-only file.
func (n *Node) Kill() { n.mem.Kill() }

// Start starts a killed node again. It abstains for the quarantine, as a restarted server does,
// because its replication id is new.
func (n *Node) Start() { n.mem.Start() }

// Forget restarts the node without its data.
func (n *Node) Forget() { n.mem.Forget() }

// Flush deletes the node's data while it runs, as FLUSHALL does.
func (n *Node) Flush() { n.mem.Flush() }

// Hang makes the node stand still, as SIGSTOP does. It still takes connections and calls. After
// Resume it carries them out, also for clients that gave up.
func (n *Node) Hang() { n.mem.Hang() }

// Resume ends Hang.
func (n *Node) Resume() { n.mem.Resume() }

// Delay makes every answer late by d. 0 ends that.
func (n *Node) Delay(d time.Duration) { n.mem.Delay(d) }

// LoseReplies makes the node carry out its calls without answering them.
func (n *Node) LoseReplies(lose bool) { n.mem.LoseReplies(lose) }

// SkewClock moves the node's clock by offset, and lets it run at rate from now on. Keys expire by
// that clock. 0 and 1 are the true time.
func (n *Node) SkewClock(offset time.Duration, rate float64) { n.mem.SkewClock(offset, rate) }

// Demote makes the node a replica, which refuses writes and has no vote.
func (n *Node) Demote() { n.mem.Demote() }

// Promote makes the node a master again, with a new replication id.
func (n *Node) Promote() { n.mem.Promote() }

// Evict deletes a key and counts that, as a server does that needs room.
func (n *Node) Evict(key string) { n.mem.Evict(key) }

// SetMaxMemory sets the node's maxmemory and maxmemory-policy.
func (n *Node) SetMaxMemory(bytes int64, policy string) { n.mem.SetMaxMemory(bytes, policy) }

// Put sets a string key. With a ttl of 0 it has none.
func (n *Node) Put(key, value string, ttl time.Duration) { n.mem.Put(key, value, ttl) }

// PutList sets a key that is a list. Under a lock's key it counts as a foreign client's lock.
func (n *Node) PutList(key string) { n.mem.PutList(key) }

// Delete removes a key, as somebody with redis-cli would.
func (n *Node) Delete(key string) { n.mem.Delete(key) }

// Get reads a string key, and how long it has to live.
func (n *Node) Get(key string) (value string, ttl time.Duration, ok bool) { return n.mem.Get(key) }

// Keys lists all keys of the node, with those that the lock keeps for itself.
func (n *Node) Keys() []string { return n.mem.Keys() }
