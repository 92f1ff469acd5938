// Package redlocktest runs the real lock on in-memory nodes, so that you can test your code without a server and inject
// node failures.
//
//	locker, nodes := redlocktest.NewLocker(t, 3)
//	nodes.At(0).Kill()
//	lease, err := locker.Acquire(ctx, "job") // two of three still vote
//
// Inside a testing/synctest bubble the clock is virtual, so an hour under the lock takes no time. The nodes behave like
// redis-server 7.0, and a test of this module checks that.
//
// For a throw-away Redis or miniredis, use [redlock.WithUnsafeTestMode] instead.
package redlocktest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
)

// NewLocker returns a Locker on n new, initialised nodes. The Locker is closed when the test ends. An invalid option
// fails the test.
func NewLocker(tb testing.TB, n int, opts ...redlock.Option) (*redlock.Locker, *Nodes) {
	tb.Helper()
	nodes := NewNodes(n)
	l := nodes.NewLocker(tb, opts...)

	// These nodes never held a lock, so they need no quarantine.
	if err := l.InitForce(context.Background()); err != nil {
		tb.Fatalf("redlocktest: init: %v", err)
	}
	return l, nodes
}

// Nodes is a set of in-memory nodes, which the Lockers of a test share. The nodes outlive the Lockers.
type Nodes struct{ nodes []*Node }

// NewNodes returns n new nodes, for Lockers that you create yourself. Like new servers, they begin with a quarantine. To skip
// it, call [redlock.Locker.InitForce] before the first lock.
func NewNodes(n int) *Nodes { return NewNamedNodes("mem", n) }

// NewNamedNodes is like NewNodes, but names the nodes prefix0, prefix1 and so on. Use it for the groups of a
// [redlock.Sharded], whose nodes must have different names.
func NewNamedNodes(prefix string, n int) *Nodes {
	ns := &Nodes{}
	for i := range n {
		ns.nodes = append(ns.nodes, &Node{mem: memnode.New(fmt.Sprint(prefix, i), nil)})
	}
	return ns
}

// Len returns the number of nodes.
func (ns *Nodes) Len() int { return len(ns.nodes) }

// At returns node i, counted from 0, for injecting faults.
func (ns *Nodes) At(i int) *Node { return ns.nodes[i] }

// Nodes returns the argument for [redlock.New]. Call it once for each Locker; all of them then share the same nodes.
func (ns *Nodes) Nodes() []redlock.Node {
	var out []redlock.Node
	for _, n := range ns.nodes {
		out = append(out, redlock.NodeOver(n.mem.Dialer()))
	}
	return out
}

// NewLocker returns another Locker on the same nodes, to simulate a second process. It is closed when the test ends. It
// needs the same max TTL as the other Lockers, unless all have [redlock.WithUnsafeTestMode].
func (ns *Nodes) NewLocker(tb testing.TB, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	l, err := redlock.New(ns.Nodes(), opts...)
	if err != nil {
		tb.Fatalf("redlocktest: %v", err)
	}

	tb.Cleanup(func() { _ = l.Close() })
	return l
}

// Node is one in-memory node, with methods that inject faults. It is safe for concurrent use.
type Node struct{ mem *memnode.Node }

// Kill stops the node, which closes its connections and refuses new ones. It keeps its data, as with an append-only file.
func (n *Node) Kill() { n.mem.Kill() }

// Start restarts a killed node. Like a restarted server it has a new replication ID, and so enters quarantine.
func (n *Node) Start() { n.mem.Start() }

// Forget restarts the node without its data.
func (n *Node) Forget() { n.mem.Forget() }

// Flush deletes the node's data while it runs, as FLUSHALL does.
func (n *Node) Flush() { n.mem.Flush() }

// Hang pauses the node, as SIGSTOP does. It still accepts connections and calls, and executes them after Resume, even
// for clients that have given up.
func (n *Node) Hang() { n.mem.Hang() }

// Resume ends Hang.
func (n *Node) Resume() { n.mem.Resume() }

// Delay delays every reply by d. Zero removes the delay.
func (n *Node) Delay(d time.Duration) { n.mem.Delay(d) }

// LoseReplies sets whether the node executes calls without replying.
func (n *Node) LoseReplies(lose bool) { n.mem.LoseReplies(lose) }

// SkewClock shifts the node's clock by offset, and runs it at rate from now on. Keys expire by that clock. An offset of 0
// and a rate of 1 give the true time.
func (n *Node) SkewClock(offset time.Duration, rate float64) { n.mem.SkewClock(offset, rate) }

// Demote makes the node a replica, which rejects writes and does not vote.
func (n *Node) Demote() { n.mem.Demote() }

// Promote makes the node a master again, with a new replication ID.
func (n *Node) Promote() { n.mem.Promote() }

// Evict deletes a key and counts an eviction, as a server does when it runs out of memory.
func (n *Node) Evict(key string) { n.mem.Evict(key) }

// EvictAll evicts every key that the node's maxmemory-policy allows, as a spike of memory does: those with a TTL, and
// with an allkeys-* policy the others, too. A node that would evict nothing gets the policy volatile-lru first.
// Locks go on only with [redlock.WithCacheMode].
func (n *Node) EvictAll() { n.mem.EvictAll() }

// SetMaxMemory sets the node's maxmemory and maxmemory-policy.
func (n *Node) SetMaxMemory(bytes int64, policy string) { n.mem.SetMaxMemory(bytes, policy) }

// Put sets a string key. A ttl of 0 means no expiry.
func (n *Node) Put(key, value string, ttl time.Duration) { n.mem.Put(key, value, ttl) }

// PutList sets a key of type list. At a lock's key, that counts as a foreign client's lock.
func (n *Node) PutList(key string) { n.mem.PutList(key) }

// Delete deletes a key, as DEL does.
func (n *Node) Delete(key string) { n.mem.Delete(key) }

// Get returns the value of a string key and its remaining TTL.
func (n *Node) Get(key string) (value string, ttl time.Duration, ok bool) { return n.mem.Get(key) }

// Keys returns all keys of the node, including the lock's internal ones.
func (n *Node) Keys() []string { return n.mem.Keys() }
