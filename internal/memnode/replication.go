package memnode

import (
	"maps"
	"slices"
	"time"
)

// This file models how replication changes a server's replication IDs.

// BackUp gives the node a new replication ID and no former one. Redis does this when its first replica connects, as
// redis-cli --rdb does, and when it frees its backlog.
func (n *Node) BackUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.promoted = false
	n.newHistory("")
}

// TakeOver promotes the node as if it were a replica that had replicated up to the snapshot.
func (n *Node) TakeOver(s Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data, n.replica, n.promoted, n.replicaAddrs = copyOf(s.data), false, true, nil
	n.newHistory(s.replid)
	n.fork = s
}

// Follow makes the node a replica of master, which lists it at addr. If the node has exactly the data with which master
// took over, it resynchronizes partially, and both report that history as their former one. Otherwise it loads all data
// again, and reports no former history.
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

// addReplica records a replica, and returns the node's current data and the data with which it took over.
func (n *Node) addReplica(addr string) (now, fork Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicaAddrs, n.syncedRun = append(n.replicaAddrs, addr), n.runID
	return Snapshot{copyOf(n.data), n.replid}, n.fork
}

// DropReplicas drops all the node's replicas at once, including silent ones, as Redis does when an output buffer is full.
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
