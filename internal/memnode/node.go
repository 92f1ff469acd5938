package memnode

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sort"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Node is one server. All methods are safe for concurrent use.
type Node struct {
	name string
	now  func() time.Time

	mu             sync.Mutex
	data           map[string]entry
	processCount   int // processes so far
	history        int // replication histories so far
	runID          string
	replid         string
	former         string   // master_replid2
	fork           Snapshot // the data with which it left that history
	replicaAddrs   []string // the addresses of its replicas
	replica        bool
	promoted       bool      // it was promoted
	silentSince    time.Time // since when its replica is silent, in true time; zero for never
	hasMinReplicas bool      // it has min-replicas-to-write…
	lacksReplicas  bool      // …and not enough replicas
	down           bool
	hung           bool
	sessions       map[*Session]struct{}
	lastID         int64      // client ids of this process so far
	accepted       int        // connections of all processes so far
	backlog        []*request // what came while it hung, in order
	commands       int

	// The clock: true time since base, at rate, plus offset.
	base      time.Time
	offset    time.Duration
	rate      float64
	micros    int64     // the node's TIME at the last tick
	startedAt time.Time // true time at which the process started

	delay     time.Duration
	lose      bool
	refuse    map[backend.Op]error
	refuseAll error
	full      bool              // it takes no new connections
	flushed   [backend.Ops]bool // the scripts that the node has forgotten
	maxMemory int64
	evicted   int64 // keys of this process so far
	policy    string
	snapshots bool // it says that it has no append-only file

	subscriptions map[string][]*subscription // by channel; guarded by mu
}

// entry is one key.
type entry struct {
	value     string
	other     string // the type, if it is neither a string nor a sorted set
	expiresAt int64  // ms of the node's time; 0 = no TTL

	set *zset // nil for any other type
}

// New starts a node with empty memory. now is true time; nil for time.Now.
func New(name string, now func() time.Time) *Node {
	if now == nil {
		now = time.Now
	}
	n := &Node{
		name: name, now: now, data: make(map[string]entry), sessions: make(map[*Session]struct{}),
		refuse: make(map[backend.Op]error), subscriptions: make(map[string][]*subscription), rate: 1, policy: "noeviction", base: now(),
	}
	n.startProcess()
	return n
}

// startProcess is a new process: new run_id, new replication history, no sessions.
func (n *Node) startProcess() {
	n.processCount++
	n.startedAt = n.now()
	n.runID = ident("run", n.name, n.processCount)
	n.lastID = 0
	n.replica, n.promoted, n.evicted, n.replicaAddrs = false, false, 0, nil
	n.newHistory("")
}

// newHistory is one that goes on from another, or from none.
func (n *Node) newHistory(former string) {
	n.history++
	n.former, n.fork = former, Snapshot{}
	n.replid = ident("repl", n.name, n.history)
}

// ident is an id of 40 hex digits that looks like a server's and is the same in
// every run.
func ident(kind, name string, count int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", kind, name, count))
	return hex.EncodeToString(sum[:20])
}

// tick reads the clock. All that one call does happens at one moment, as in a
// script of Redis: a key that GET has seen cannot be gone at the PEXPIRE.
func (n *Node) tick() {
	since := time.Duration(float64(n.now().Sub(n.base)) * n.rate)
	n.micros = n.base.Add(since + n.offset).UnixMicro()
}

func (n *Node) millis() int64 { return n.micros / 1000 }

// get is the entry at a key, unless its time is up. With a PTTL of 0 it still
// stands, as in Redis, and goes with the next millisecond.
func (n *Node) get(key string) (entry, bool) {
	e, ok := n.data[key]
	if ok && e.expiresAt != 0 && n.millis() > e.expiresAt {
		delete(n.data, key)
		return entry{}, false
	}
	return e, ok
}

// pttl is PTTL: -1 without TTL, -2 without key.
func (n *Node) pttl(key string) int64 {
	e, ok := n.get(key)
	switch {
	case !ok:
		return -2
	case e.expiresAt == 0:
		return -1
	}
	return e.expiresAt - n.millis()
}

// Put sets a string key from outside; a ttl of 0 sets none.
func (n *Node) Put(key, value string, ttl time.Duration) { n.putEntry(key, entry{value: value}, ttl) }

// PutList sets a key that is a list, without a TTL.
func (n *Node) PutList(key string) { n.PutType(key, "list", 0) }

// PutType sets a key of a type that the lock never writes, such as "hash"; a ttl of 0 sets none.
func (n *Node) PutType(key, kind string, ttl time.Duration) { n.putEntry(key, entry{other: kind}, ttl) }

func (n *Node) putEntry(key string, e entry, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	if ttl > 0 {
		e.expiresAt = n.millis() + ttl.Milliseconds()
	}
	n.data[key] = e
}

// Delete removes a key.
func (n *Node) Delete(key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.data, key)
}

// Get reads a key and the time it has yet: -1 ns without TTL. A list has no
// value.
func (n *Node) Get(key string) (value string, ttl time.Duration, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	e, ok := n.get(key)
	if !ok {
		return "", 0, false
	}
	return e.value, pttlOf(n.pttl(key)), true
}

// Keys lists the keys that stand, sorted.
func (n *Node) Keys() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	var keys []string
	for key := range n.data {
		if _, ok := n.get(key); ok {
			keys = append(keys, key)
		}
	}
	sort.Strings(keys)
	return keys
}

// Commands is how many calls were executed.
func (n *Node) Commands() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.commands
}

// RunID is the run_id of the process.
func (n *Node) RunID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runID
}

// Replid is the master_replid.
func (n *Node) Replid() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.replid
}

// pttlOf keeps PTTL's -1 and -2 as they are.
func pttlOf(ms int64) time.Duration {
	if ms < 0 {
		return time.Duration(ms)
	}
	return time.Duration(ms) * time.Millisecond
}

// Connections returns how many connections the node has accepted so far, and how many of them are open.
func (n *Node) Connections() (accepted, open int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.accepted, len(n.sessions)
}
