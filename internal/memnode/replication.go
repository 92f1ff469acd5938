package memnode

import (
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is what replication does to a server's ids.

// BackUp is a first replica, as redis-cli --rdb is one, or a backlog that is freed: a new id, and none before it.
func (n *Node) BackUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.promoted = false
	n.newHistory("")
}

// TakeOver makes the node a replica that has come as far as the snapshot, and promotes it.
func (n *Node) TakeOver(s Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data, n.replica, n.promoted, n.replicaAddrs = copyOf(s.data), false, true, nil
	n.newHistory(s.replid)
	n.fork = s
}

// Follow makes the node a replica of master, which lists it at addr. If the node has nothing but what master took over,
// it goes on from there, and both show that history as their former one. Else it loads all anew, and shows none.
func (n *Node) Follow(master *Node, addr string) {
	now, fork := master.addReplica(addr)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	n.former = ""
	if fork.replid == n.replid && n.isUnchangedSince(fork) {
		n.former = fork.replid
	}
	n.data, n.replid, n.replica = now.data, now.replid, true
}

// addReplica records a replica, and returns the data as it is and as it was taken over.
func (n *Node) addReplica(addr string) (now, fork Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicaAddrs = append(n.replicaAddrs, addr)
	return Snapshot{copyOf(n.data), n.replid}, n.fork
}

// DropReplicas gives up the node's replicas at once, silent ones too, as a full output buffer makes a server do.
func (n *Node) DropReplicas() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicaAddrs, n.silentSince = nil, time.Time{}
}

// isUnchangedSince reports whether nothing was written since the snapshot.
func (n *Node) isUnchangedSince(s Snapshot) bool {
	live := func(data map[string]entry) map[string]entry {
		data = maps.Clone(data)
		maps.DeleteFunc(data, func(_ string, e entry) bool { return e.expiresAt != 0 && n.millis() > e.expiresAt })
		return data
	}
	return maps.EqualFunc(live(n.data), live(s.data), func(a, b entry) bool {
		return a.value == b.value && a.expiresAt == b.expiresAt && slices.Equal(a.set.all(), b.set.all())
	})
}

// identify says which server this is. Offsets are not counted: all who have left a history did so at the same one.
func (n *Node) identify(c *backend.Call) backend.Reply {
	r := backend.Reply{
		Code: backend.OK, Master: !n.replica, Replid: n.replid, Former: n.former, Values: slices.Clone(n.replicaAddrs),
		Facts: &backend.Facts{RunID: n.runID, Silence: n.silence(), ForkOffset: -1, UptimeSecond: int64(n.now().Sub(n.startedAt).Seconds())},
	}
	r.Facts.Silences = make(map[string]time.Duration)
	for _, addr := range n.replicaAddrs {
		r.Facts.Silences[addr] = n.silence()
	}
	if n.former != "" {
		r.Facts.ForkOffset = 1
	}
	if c.Evictions {
		r.Evicted, r.Time = n.evicted, n.micros
	}
	return r
}
