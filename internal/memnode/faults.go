package memnode

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// Kill makes the node refuse new connections, and closes the open ones. The data is kept, as with an append-only file.
func (n *Node) Kill() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = true
	n.hung = false
	n.closeAllSessions()
}

func (n *Node) closeAllSessions() {
	n.backlog = nil
	for _, s := range n.sortedSessions() {
		n.closeSession(s)
	}
}

// sortedSessions returns the sessions, oldest first, so that they are closed in the same order in every run.
func (n *Node) sortedSessions() []*Session {
	return slices.SortedFunc(maps.Keys(n.sessions), func(a, b *Session) int { return cmp.Compare(a.id, b.id) })
}

// Reset closes all connections, as a restarting proxy would. The server process keeps running.
func (n *Node) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closeAllSessions()
}

// DropSilently loses all further replies on the connections that are open, as a firewall that has forgotten them would.
func (n *Node) DropSilently() { n.DelayOpen(never) }

// DelayOpen delays the replies on the connections that are open, and not those on later ones.
func (n *Node) DelayOpen(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.sessions {
		s.delay = d
	}
}

// Start restarts a killed node as a new process with the old data. It does nothing to a running node.
func (n *Node) Start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		n.down = false
		n.startProcess()
	}
}

// Forget restarts the node without its data. It also starts a killed node.
func (n *Node) Forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down, n.hung = false, false
	n.closeAllSessions()
	n.data = make(map[string]entry)
	n.startProcess()
}

// Flush deletes all data and keeps the connections open, like FLUSHALL.
func (n *Node) Flush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data = make(map[string]entry)
}

// FlushScripts models SCRIPT FLUSH: a call that runs a script fails with NOSCRIPT until a call with the same op sends the
// source. If ops are given, only their scripts are flushed, as if another client had reloaded the rest.
func (n *Node) FlushScripts(ops ...backend.Op) {
	if len(ops) == 0 {
		for op := range backend.Op(backend.Ops) {
			if op != backend.Hello && op != backend.Seal { // these always send the source
				ops = append(ops, op)
			}
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, op := range ops {
		n.flushed[op] = true
	}
}

// Hang stops the node as SIGSTOP does. Connections and calls are accepted, and the calls are executed when the node
// resumes, even for clients that have given up by then. Hang does nothing to a killed node.
func (n *Node) Hang() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hung = !n.down
}

// Resume ends Hang and executes the waiting calls in order, except those of sessions that an earlier CLIENT KILL among
// them has closed.
func (n *Node) Resume() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.hung {
		return
	}
	n.hung = false
	backlog := n.backlog
	n.backlog = nil
	for _, r := range backlog {
		n.run(r)
		close(r.done)
	}
	for _, s := range n.sortedSessions() {
		if s.clientClosed {
			n.closeSession(s)
		}
	}
}

// RefuseNew sets whether the node refuses new connections, as at maxclients. It keeps serving the open ones.
func (n *Node) RefuseNew(refuse bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.full = refuse
}

// Delay delays every reply by d, although the call is executed at once. Delay(0) ends the fault.
func (n *Node) Delay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// DelayOp is like Delay, but only for batches that contain op.
func (n *Node) DelayOp(op backend.Op, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slowOp, n.opDelay = op, d
}

// LoseReplies sets whether the node executes calls without replying.
func (n *Node) LoseReplies(lose bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lose = lose
}

// Refuse makes the node answer calls of one op with err. A nil err ends the fault.
func (n *Node) Refuse(op backend.Op, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuse[op] = err
}

// RefuseAll makes the node answer every call with err. A nil err ends the fault.
func (n *Node) RefuseAll(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuseAll = err
}

// SkewClock sets the node's clock to true time plus offset, and lets it run at rate from now on. Keys expire by that
// clock.
func (n *Node) SkewClock(offset time.Duration, rate float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base, n.offset, n.rate = n.now(), clock.Bound(offset), rate
}

// DriftClock lets the node's clock run at rate, starting from its current time.
func (n *Node) DriftClock(rate float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.now()
	n.offset += time.Duration(float64(now.Sub(n.base))*n.rate) - now.Sub(n.base)
	n.base, n.rate = now, rate
}

// StepClock moves the node's clock by d, as an administrator or NTP would. The rate is unchanged.
func (n *Node) StepClock(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.offset += d
}

// Demote makes the node a replica, which refuses writes.
func (n *Node) Demote() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replica = true
}

// Promote makes the node a master again, with a new replication history.
func (n *Node) Promote() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replica, n.promoted = false, true
	n.newHistory(n.replid)
}

// MinReplicas makes the node a Redis 6.2.6 server with min-replicas-to-write. good says whether it has enough good
// replicas. If not, plain commands cannot write, but scripts still can.
func (n *Node) MinReplicas(good bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hasMinReplicas, n.lacksReplicas = true, !good
}

// LackReplicas makes the node a Redis 7.0 server with fewer good replicas than min-replicas-to-write. It refuses all
// writes, those of scripts too.
func (n *Node) LackReplicas() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hasMinReplicas = true
	n.lacksReplicas = true
	n.refusesScripts = true
}

// FillMemory makes the node refuse the commands that need memory, as above maxmemory with nothing to evict. Deletes and
// new expiries still work.
func (n *Node) FillMemory() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.outOfMemory = true
}

// JoinCluster makes INFO report the cluster mode.
func (n *Node) JoinCluster() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.inCluster = true
}

// Cut sets whether the node is cut off from its replica, which then appears silent. Like Redis, the node stops
// reporting that silence after a minute, when a server would drop the replica. A node without a replica gets one.
func (n *Node) Cut(cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silentSince = time.Time{}
	if cut {
		n.silentSince = n.now()
	}
	if len(n.replicaAddrs) == 0 {
		n.replicaAddrs = []string{"replica:6379"}
	}
}

// silence returns how long the node's replica has been silent, in whole seconds.
func (n *Node) silence() time.Duration {
	if d := n.now().Sub(n.silentSince); !n.silentSince.IsZero() && d < time.Minute {
		return d.Truncate(time.Second)
	}
	return 0
}

// Snapshot is a copy of the data set.
type Snapshot struct {
	data   map[string]entry
	replid string
}

// Snapshot returns a copy of the data set, as held by a replica that stops replicating now.
func (n *Node) Snapshot() Snapshot {
	n.mu.Lock()
	defer n.mu.Unlock()
	return Snapshot{copyOf(n.data), n.replid}
}

// Restore replaces the node's data with s under a new replication history, as if the node had replicated from a lagging
// copy and been promoted again. The connections, their IDs and the run_id are unchanged.
func (n *Node) Restore(s Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data = copyOf(s.data)
	n.newHistory(s.replid)
	n.fork = s
}

// MoveTo moves the keys with a prefix to another node with their remaining TTLs, as MIGRATE does.
func (n *Node) MoveTo(other *Node, prefix string) {
	moved, then := n.takeKeys(prefix)
	other.mu.Lock()
	defer other.mu.Unlock()
	other.tick()
	for key, e := range moved {
		if e.expiresAt != 0 {
			e.expiresAt += other.millis() - then
		}
		other.data[key] = e
	}
}

// takeKeys removes and returns the keys with a prefix, and returns the node's time in ms. It locks n.mu itself.
func (n *Node) takeKeys(prefix string) (taken map[string]entry, now int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	taken = make(map[string]entry)
	for key, e := range n.data {
		if strings.HasPrefix(key, prefix) {
			taken[key] = e
			delete(n.data, key)
		}
	}
	return taken, n.millis()
}

// SetMaxMemory sets maxmemory and its policy, as INFO shows them.
func (n *Node) SetMaxMemory(bytes int64, policy string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.maxMemory, n.policy = bytes, policy
}

// Evict deletes a key and counts it as evicted.
func (n *Node) Evict(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, ok := n.get(key); ok {
		delete(n.data, key)
		n.evicted++
	}
}

// EvictAll evicts every key that the policy allows. A node that would evict nothing becomes a full cache with the policy
// volatile-lru.
func (n *Node) EvictAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.maxMemory == 0 || n.policy == "noeviction" {
		n.maxMemory, n.policy = 1<<20, "volatile-lru"
	}
	n.tick()
	for key := range n.data {
		if e, ok := n.get(key); ok && (e.expiresAt != 0 || strings.HasPrefix(n.policy, "allkeys-")) {
			delete(n.data, key)
			n.evicted++
		}
	}
}

// KeepSnapshots makes INFO report that the node has no append-only file, so its data after a restart may be old.
func (n *Node) KeepSnapshots() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.snapshots = true
}
