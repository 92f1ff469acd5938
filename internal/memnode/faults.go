package memnode

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Kill makes the node refuse connections and cuts those that it has. Its memory
// is kept, as with an append-only file.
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

// sortedSessions are the sessions, the oldest first: who learns first that one is gone shall be
// the same in every run.
func (n *Node) sortedSessions() []*Session {
	return slices.SortedFunc(maps.Keys(n.sessions), func(a, b *Session) int { return cmp.Compare(a.id, b.id) })
}

// Reset cuts all connections, as a proxy that restarts. The process lives on.
func (n *Node) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closeAllSessions()
}

// Sever cuts one connection.
func (n *Node) Sever(s *Session) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closeSession(s)
}

// Start lets a killed node serve again, as a new process with what the old one
// had in memory. A node that serves is left alone.
func (n *Node) Start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		n.down = false
		n.startProcess()
	}
}

// Forget restarts the node with empty memory; a killed one starts.
func (n *Node) Forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down, n.hung = false, false
	n.closeAllSessions()
	n.data = make(map[string]entry)
	n.startProcess()
}

// Flush empties the memory under the live connections: FLUSHALL.
func (n *Node) Flush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data = make(map[string]entry)
}

// FlushScripts is SCRIPT FLUSH: a call that runs as a script is unfinished, until one of its kind brings the source.
// With ops only their scripts are gone, as when another client has loaded the rest again.
func (n *Node) FlushScripts(ops ...backend.Op) {
	if len(ops) == 0 {
		ops = []backend.Op{
			backend.Acquire, backend.Extend, backend.Release, backend.Raise, backend.Leave, backend.Claim,
			backend.Register, backend.Yield, backend.Notify, backend.Read, backend.Inspect, backend.Break, backend.Lists, backend.Rights,
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, op := range ops {
		n.flushed[op] = true
	}
}

// checkNoScript returns whether a call meets NOSCRIPT, and keeps the script of one that brings it.
func (n *Node) checkNoScript(c *backend.Call) bool {
	if !n.flushed[c.Op] || isPlainWrite(c) && !c.Repeated && c.From == "" {
		return false
	}
	n.flushed[c.Op] = c.Resumes&backend.NoScript == 0
	return n.flushed[c.Op]
}

// Hang stops the node as SIGSTOP does: connections and calls are taken, and
// executed when it resumes, also for clients that have given up by then. A
// killed node has no process that could hang.
func (n *Node) Hang() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hung = !n.down
}

// Resume ends Hang and executes, in order, what came meanwhile, except for
// sessions that a CLIENT KILL among it ended first.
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

// RefuseNew makes the node take no new connections, as with maxclients, and serve those that it has; false ends that.
func (n *Node) RefuseNew(refuse bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.full = refuse
}

// Delay makes every reply late by d, although the call is executed at once; 0
// ends that.
func (n *Node) Delay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// LoseReplies makes the node execute calls without answering.
func (n *Node) LoseReplies(lose bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lose = lose
}

// Refuse makes the node answer calls of one op with an error; nil ends that.
func (n *Node) Refuse(op backend.Op, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuse[op] = err
}

// RefuseAll makes the node answer every call with an error; nil ends that.
func (n *Node) RefuseAll(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuseAll = err
}

// SkewClock puts the node's clock at offset from true time and lets it run at
// rate from now on. Keys expire by that clock.
func (n *Node) SkewClock(offset time.Duration, rate float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base, n.offset, n.rate = n.now(), offset, rate
}

// DriftClock lets the node's clock run at rate from what it shows now.
func (n *Node) DriftClock(rate float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.now()
	n.offset += time.Duration(float64(now.Sub(n.base))*n.rate) - now.Sub(n.base)
	n.base, n.rate = now, rate
}

// StepClock moves the node's clock by d, as an administrator or NTP would; its
// rate stays.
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

// Promote makes it a master again, with a new replication history.
func (n *Node) Promote() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replica, n.promoted = false, true
	n.newHistory(n.replid)
}

// MinReplicas makes the node a server of Redis 6.2.6 with min-replicas-to-write. Where too
// few are good plain commands may not write, and scripts do.
func (n *Node) MinReplicas(good bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hasMinReplicas, n.lacksReplicas = true, !good
}

// Cut lets the node hear no more of its replica, from now on; false ends that. A server gives
// such a replica up after a minute.
func (n *Node) Cut(cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silentSince = time.Time{}
	if cut {
		n.silentSince = n.now()
	}
}

// silence is for how long its replica was silent, in whole seconds.
func (n *Node) silence() time.Duration {
	if d := n.now().Sub(n.silentSince); !n.silentSince.IsZero() && d < time.Minute {
		return d.Truncate(time.Second)
	}
	return 0
}

// isPlainWrite says that a call writes without a script.
func isPlainWrite(c *backend.Call) bool {
	return c.Op == backend.Try || c.Op == backend.Check && c.TryKey != "" ||
		c.Op == backend.Acquire && c.LabelKey == "" && c.FenceKey == "" && !c.InTurn && !c.Shared && len(c.Also) == 0
}

// Snapshot is a copy of the data set.
type Snapshot struct {
	data   map[string]entry
	replid string
}

// Snapshot copies the data set, as a replica has it that lags from now on.
func (n *Node) Snapshot() Snapshot {
	n.mu.Lock()
	defer n.mu.Unlock()
	return Snapshot{copyOf(n.data), n.replid}
}

// Restore is REPLICAOF a lagging copy and back: the copy's data under a new
// replication history. Connections, their ids and the run_id stay.
func (n *Node) Restore(s Snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data = copyOf(s.data)
	n.newHistory(s.replid)
	n.fork = s
}

// MoveTo gives another node all keys, with what is left of their time, as MIGRATE does.
func (n *Node) MoveTo(other *Node) {
	n.mu.Lock()
	n.tick()
	data, then := n.data, n.millis()
	n.data = make(map[string]entry)
	n.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	other.tick()
	for key, e := range data {
		if e.expiresAt != 0 {
			e.expiresAt += other.millis() - then
		}
		other.data[key] = e
	}
}

// SetMaxMemory sets maxmemory and its policy, as INFO shows them.
func (n *Node) SetMaxMemory(bytes int64, policy string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.maxMemory, n.policy = bytes, policy
}

// Evict deletes a key to make room.
func (n *Node) Evict(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, ok := n.get(key); ok {
		delete(n.data, key)
		n.evicted++
	}
}

// KeepSnapshots makes the node one without an append-only file, as INFO shows it: what it
// has after a restart may be old.
func (n *Node) KeepSnapshots() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.snapshots = true
}
