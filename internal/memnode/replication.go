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
	n.data, n.replica, n.promoted, n.listed = copyOf(s.data), false, true, nil
	n.newHistory(s.replid)
	n.fork = s
}

// Follow makes the node a replica of master, which lists it at addr. If the node has nothing but what master took over,
// it goes on from there, and both show that history as their former one. Else it loads all anew, and shows none.
func (n *Node) Follow(master *Node, addr string) {
	now, fork := master.list(addr)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	n.former = ""
	if fork.replid == n.replid && n.has(fork) {
		n.former = fork.replid
	}
	n.data, n.replid, n.replica = now.data, now.replid, true
}

// list records a replica, and returns the data as it is and as it was taken over.
func (n *Node) list(addr string) (now, fork Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listed = append(n.listed, addr)
	return Snapshot{copyOf(n.data), n.replid}, n.fork
}

// DropReplicas gives up the node's replicas at once, silent ones too, as a full output buffer makes a server do.
func (n *Node) DropReplicas() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listed, n.unheard = nil, time.Time{}
}

// has reports whether nothing was written since the snapshot.
func (n *Node) has(s Snapshot) bool {
	live := func(data map[string]entry) map[string]entry {
		data = maps.Clone(data)
		maps.DeleteFunc(data, func(_ string, e entry) bool { return e.at != 0 && n.millis() > e.at })
		return data
	}
	return maps.EqualFunc(live(n.data), live(s.data), func(a, b entry) bool {
		return a.value == b.value && a.at == b.at && slices.Equal(a.set.all(), b.set.all())
	})
}

// identify says which server this is. Offsets are not counted: all who have left a history did so at the same one.
func (n *Node) identify(c *backend.Call) backend.Reply {
	r := backend.Reply{
		Code: backend.OK, Master: !n.replica, Replid: n.replid, Former: n.former, Values: slices.Clone(n.listed),
		Facts: &backend.Facts{RunID: n.runID, Silence: n.silence(), ForkOffset: -1, UptimeSecond: int64(n.now().Sub(n.born).Seconds())},
	}
	r.Facts.Silences = make(map[string]time.Duration)
	for _, addr := range n.listed {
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
