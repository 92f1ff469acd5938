package memnode

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sort"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// Node is one server. All methods are safe for concurrent use.
type Node struct {
	name string
	now  func() time.Time

	mu             sync.Mutex
	data           map[string]entry
	processCount   int // the number of processes started so far
	history        int // the number of replication histories so far
	runID          string
	replid         string
	former         string   // master_replid2
	fork           Snapshot // the data at the moment when the node left the former history
	syncedRun      string   // the run_id under which the node last got a replica
	replicaAddrs   []string // the addresses of the node's replicas
	replica        bool
	promoted       bool      // the node was promoted from a replica
	silentSince    time.Time // since when the replica has been silent, in true time; zero if it is not
	hasMinReplicas bool      // min-replicas-to-write is set
	lacksReplicas  bool      // there are fewer good replicas than min-replicas-to-write
	refusesScripts bool      // lacksReplicas also stops the writes of scripts, as from Redis 7.0 on
	outOfMemory    bool
	hasWritten     bool // the running command or script has written
	inCluster      bool
	down           bool
	hung           bool
	sessions       map[*Session]struct{}
	lastID         int64      // the last client ID of this process
	accepted       int        // the number of connections accepted by all processes so far
	backlog        []*request // the requests that arrived while the node hung, in order
	commands       int

	// The node's clock shows base + offset + rate * (true time since base).
	base      time.Time
	offset    time.Duration
	rate      float64
	micros    int64     // the node's TIME at the last tick
	startedAt time.Time // true time at which the process started

	delay     time.Duration
	slowOp    backend.Op
	opDelay   time.Duration // of a batch with slowOp
	lose      bool
	refuse    map[backend.Op]error
	refuseAll error
	full      bool              // the node refuses new connections
	flushed   [backend.Ops]bool // by op: the script is not loaded
	maxMemory int64
	evicted   int64 // the number of keys that this process has evicted
	policy    string
	snapshots bool // INFO reports no append-only file
	clients   int  // how many INFO reports
	lockers   int  // of ShowLockers

	subscriptions map[string][]*subscription // by channel; guarded by mu
}

// entry is one key.
type entry struct {
	value     string
	other     string // the type, if it is neither a string nor a sorted set
	expiresAt int64  // in ms of the node's time; 0 for no TTL

	set *zset // nil for any other type
}

// New starts an empty node. now returns true time; if it is nil, time.Now is used.
func New(name string, now func() time.Time) *Node {
	if now == nil {
		now = time.Now
	}
	n := &Node{
		name: name, now: now, data: make(map[string]entry), sessions: make(map[*Session]struct{}),
		refuse: make(map[backend.Op]error), subscriptions: make(map[string][]*subscription), rate: 1, policy: "noeviction", base: now(),
	}
	n.startProcess()
	shipped() // takes milliseconds, which no call should have to wait
	return n
}

// startProcess models the start of a server process, with a new run_id and a new replication history.
func (n *Node) startProcess() {
	n.processCount++
	n.startedAt = n.now()
	n.runID = ident("run", n.name, n.processCount)
	n.lastID = 0
	n.replica, n.promoted, n.evicted, n.replicaAddrs = false, false, 0, nil
	n.newHistory("")
}

// newHistory starts a replication history that continues the one with the ID former, or none if former is "".
func (n *Node) newHistory(former string) {
	n.history++
	n.former, n.fork = former, Snapshot{}
	n.replid = ident("repl", n.name, n.history)
}

// ident returns an ID of 40 hex digits that looks like a server's, but is the same in every run.
func ident(kind, name string, count int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", kind, name, count))
	return hex.EncodeToString(sum[:20])
}

// tick reads the clock. A whole call happens at that one moment, as in a Redis script: a key that GET has seen cannot
// have expired by the following PEXPIRE.
func (n *Node) tick() {
	since := clock.Scale(n.now().Sub(n.base), n.rate)
	n.micros = n.base.Add(since + n.offset).UnixMicro()
}

func (n *Node) millis() int64 { return n.micros / 1000 }

// get returns the entry at key, unless it has expired. As in Redis, a key with a PTTL of 0 still exists, and expires in
// the next millisecond.
func (n *Node) get(key string) (entry, bool) {
	e, ok := n.data[key]
	if ok && e.expiresAt != 0 && n.millis() > e.expiresAt {
		delete(n.data, key)
		return entry{}, false
	}
	return e, ok
}

// pttl models PTTL: it returns -1 for a key without a TTL, and -2 for a missing key.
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

// Put sets a string key, as another client would. A ttl of 0 means no TTL.
func (n *Node) Put(key, value string, ttl time.Duration) { n.putEntry(key, entry{value: value}, ttl) }

// PutList sets a key that is a list, without a TTL.
func (n *Node) PutList(key string) { n.PutType(key, "list", 0) }

// PutMember adds member to the sorted set at key, with the score 0, and sets the key's TTL.
func (n *Node) PutMember(key, member string, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()

	// Both fail on a replica, as they do on a server.
	_, _ = client{Node: n}.do([]string{"zadd", key, "0", member})
	_, _ = client{Node: n}.do([]string{"pexpire", key, backend.Millis(ttl)})
}

// DeleteMember removes member from the sorted set at key.
func (n *Node) DeleteMember(key, member string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	_, _ = client{Node: n}.do([]string{"zrem", key, member}) // fails on a replica, as it does on a server
}

// PutType sets a key of a type that the lock never writes, such as "hash". A ttl of 0 means no TTL.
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

// Get returns a key's value and its remaining TTL, which is -1 ns if it has none. Only a string has a value.
func (n *Node) Get(key string) (value string, ttl time.Duration, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	e, ok := n.get(key)
	if !ok {
		return "", 0, false
	}
	return e.value, backend.PTTL(n.pttl(key)), true
}

// Keys returns all unexpired keys, sorted.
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

// Commands returns the number of calls executed so far.
func (n *Node) Commands() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.commands
}

// RunID returns the run_id of the current process.
func (n *Node) RunID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runID
}

// Replid returns the master_replid.
func (n *Node) Replid() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.replid
}

// ShowClients makes INFO report so many connected clients, whatever connections are open.
func (n *Node) ShowClients(clients int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clients = clients
}

// ShowLockers makes the node show so many clients, and count them all as Lockers.
func (n *Node) ShowLockers(lockers int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clients = lockers
	n.lockers = lockers
}

// Connections returns how many connections the node has accepted so far, and how many of them are open.
func (n *Node) Connections() (accepted, open int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.accepted, len(n.sessions)
}
