package sim

import (
	"container/heap"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Client is one simulated process.
type Client interface {
	// Pump does what the client's machines want now. It is called after every
	// event of the client's.
	Pump()
	// Phase is what the client is doing: it tells which fault met which phase.
	Phase() string
	// Cancel ends an attempt that is under way, as a context that ends.
	Cancel()
	// Drift lets the process' clocks run at another rate from now on.
	Drift(rate float64)
	// StepWall moves its wall clock.
	StepWall(d time.Duration)
	// Restart ends the process, with all that it knows, and begins another in its place.
	Restart()
}

// Settings are what a run is made of.
type Settings struct {
	Nodes int
	TTL   time.Duration // the max TTL of the seal
	Q     time.Duration // the quarantine
	Calm  bool          // no faults, and no message takes long
	// NoKill: the nodes let nobody kill a connection, as managed services do.
	NoKill bool
	// Clocks bounds how far a node's clock is from true time at the beginning; 0
	// for a second. With a bound no clock is ever set.
	Clocks time.Duration
	// Phases are what Client.Phase may say: faults are aimed at them in turn, so
	// that those which last for milliseconds are met, too.
	Phases []string
	// Repeats lets some requests arrive twice, as no TCP does but a proxy might.
	Repeats bool
	// Only is the one fault that befalls nodes, or groups; "" for all.
	Only string
	// Steady leaves the network and the clients alone, so that connections live long.
	Steady bool
	// Resets is in one of how many batches a connection is reset; 0 to draw it.
	Resets int
	// Far is what a message takes on average; 0 for 2 ms.
	Far time.Duration
	// Groups is how many of the nodes are Sentinel groups…
	Groups int
	// …or slots of a Cluster; no run has both…
	Slots int
	// …which abstain for so much longer than Q once they forgot…
	Lag time.Duration
	// …and whose master takes no writes any more when it has heard of no replica for
	// so long, as min-replicas-to-write has it; 0 for never.
	Alone time.Duration
	// Together lets what befalls one group befall all.
	Together bool
	// Endpoint gives groups an address that leads to their master, in place of sentinels.
	Endpoint bool
	// Swift lets groups have a successor before a lease ends.
	Swift bool
	// Lagging lets the planned failovers of groups promote replicas that have not caught up.
	Lagging bool
	// Everyday adds backups, evictions and planned failovers, and leaves time between faults for quarantines to end.
	Everyday bool
}

// World is one run. It is not safe for concurrent use.
type World struct {
	Rand  *rand.Rand
	Nodes []*memnode.Node
	// Broken is the first violation, "" while there is none.
	Broken string
	// Met counts how often a fault met a phase, as "hang/held".
	Met map[string]int
	// Executing, when set, is called before a server executes a batch, and what it returns, unless nil, right after.
	Executing func(host *memnode.Node, calls []backend.Call) (after func())
	// Executed, when set, hears what a node made of a batch that was sent so long ago.
	Executed func(client, node int, calls []backend.Call, replies []backend.Reply, age time.Duration)
	// Detour, when set, returns how much longer a batch takes to its node while there are faults.
	Detour func(client, node int, calls []backend.Call) time.Duration
	// Invariant, when set, is checked after every event.
	Invariant func()
	// Trace, when set, gets every line of the log.
	Trace func(line string)

	set     Settings
	odds    swarm
	clients []Client
	paused  []time.Duration // until when a client's process is stopped
	ended   []bool          // a client's process is over
	hung    []time.Duration // until when a node's process is stopped
	trouble []time.Duration // until when a node may disagree with what it granted
	links   [][]link        // by client and node
	groups  []*group        // by node, nil for a server of its own
	slots   []*slot         // …which may be a slot of a Cluster instead
	arms    [3]arm          // faults that wait for their phase: a node's, a client's, a group's
	serial  map[*memnode.Session]int
	streams map[*memnode.Session][]*message // the batches of a connection that are not executed yet
	host    map[*memnode.Session]*memnode.Node
	newest  map[[2]int]int     // the youngest connection that a node heard of a client on
	saved   []memnode.Snapshot // what a node had on its disk when it was saved last
	revived []time.Duration    // when a node got the data of a copy that lagged
	now     time.Duration
	queue   queue
	order   int
	log     hash.Hash
	line    []byte
	calm    bool
	touched []int // the clients that the present event was one of
}

type event struct {
	at    time.Duration
	order int
	soon  bool // a message that is slow, or the end of a fault: over when the trouble is
	do    func()
}

// link is the way between a client and a node.
type link struct{ requests, replies time.Duration } // until when they are swallowed

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

// Push and Pop are for container/heap.
func (q *queue) Push(x any) { *q = append(*q, x.(event)) }

// Pop is for container/heap.
func (q *queue) Pop() any {
	old := *q
	e := old[len(old)-1]
	old[len(old)-1] = event{}
	*q = old[:len(old)-1]
	return e
}

// New makes the world of a seed. Nodes' clocks differ, and run at rates within
// what the lock's drift allows.
func New(seed uint64, set Settings) *World {
	w := &World{
		Rand: rand.New(rand.NewPCG(seed, 1)), Met: make(map[string]int), set: set, log: sha256.New(),
		hung: make([]time.Duration, set.Nodes), trouble: make([]time.Duration, set.Nodes),
		revived: make([]time.Duration, set.Nodes), calm: set.Calm,
		streams: make(map[*memnode.Session][]*message), serial: make(map[*memnode.Session]int), newest: make(map[[2]int]int),
		host: make(map[*memnode.Session]*memnode.Node), groups: make([]*group, set.Nodes), slots: make([]*slot, set.Nodes),
	}
	w.odds = w.swarm()
	skew := set.Clocks
	if skew == 0 {
		skew = time.Second
	}
	server := func(name string) *memnode.Node {
		n := memnode.New(name, w.Wall)
		n.SkewClock(time.Duration(w.Rand.Int64N(2*int64(skew)))-skew, w.Rate())
		if set.NoKill {
			n.Refuse(backend.Kill, errNoKill)
		}
		if set.Everyday {
			n.SetMaxMemory(1<<20, "allkeys-lru")
		}
		return n
	}
	for i := range set.Nodes {
		w.Nodes = append(w.Nodes, server(fmt.Sprint("node", i)))
		w.saved = append(w.saved, w.Nodes[i].Snapshot())
	}
	for i := range set.Groups {
		w.groups[i] = newGroup(w.Nodes[i], server(fmt.Sprint("replica", i)))
	}
	for i := range set.Slots {
		w.slots[i] = newSlot(w.Nodes[i], server(fmt.Sprint("other", i)), server(fmt.Sprint("replica", i)))
		if set.Everyday {
			w.slots[i].replicate()
		}
	}
	return w
}

var errNoKill = errors.New("NOPERM this user has no permissions to run the 'client|kill' command")

// Add makes a client one of the world.
func (w *World) Add(c Client) {
	w.clients = append(w.clients, c)
	w.paused = append(w.paused, 0)
	w.ended = append(w.ended, false)
	w.links = append(w.links, make([]link, w.set.Nodes))
}

// End is the end of client c's process: nothing happens in it any more. What it sent is on
// its way.
func (w *World) End(c int) { w.ended[c] = true }

// Pause stops client c's process for a while.
func (w *World) Pause(c int, d time.Duration) { w.paused[c] = w.now + d }

// Save keeps what node i has, for a restart with old data.
func (w *World) Save(i int) { w.saved[i] = w.Nodes[i].Snapshot() }

// Now is the true time since the beginning.
func (w *World) Now() time.Duration { return w.now }

// Wall is the true time as a date.
func (w *World) Wall() time.Time { return time.Unix(1_700_000_000, 0).Add(w.now) }

// Rate is a clock's rate within the bound: the drift allows one percent between
// any two.
func (w *World) Rate() float64 { return 1 + (w.Rand.Float64()-0.5)*0.009 }

// After puts an event into the queue.
func (w *World) After(d time.Duration, do func()) {
	w.push(d, false, do)
}

// soon puts an event into the queue that happens with the end of the trouble at
// the latest.
func (w *World) soon(d time.Duration, do func()) { w.push(d, true, do) }

func (w *World) push(d time.Duration, soon bool, do func()) {
	w.order++
	heap.Push(&w.queue, event{w.now + max(d, 0), w.order, soon, do})
}

// Carry is a message to client c, which takes its time.
func (w *World) Carry(c int, do func()) {
	w.soon(w.Delay(), func() { w.when(c, do) })
}

// For puts an event of client c into the queue: while its process is stopped
// nothing happens in it.
func (w *World) For(c int, d time.Duration, do func()) {
	w.After(d, func() { w.when(c, do) })
}

func (w *World) when(c int, do func()) {
	if w.ended[c] {
		return
	}
	if w.now >= w.paused[c] {
		do()
		w.touch(c)
		return
	}
	w.soon(w.paused[c]-w.now, func() { w.when(c, do) })
}

// touch lets a client do what the event made it want.
func (w *World) touch(c int) {
	if w.now >= w.paused[c] && !w.ended[c] {
		w.touched = append(w.touched, c)
	}
}

// Note writes to the log, of which Digest is the hash.
func (w *World) Note(format string, args ...any) {
	w.line = fmt.Appendf(w.line[:0], "%d ", w.now)
	w.line = fmt.Appendf(w.line, format, args...)
	w.line = append(w.line, '\n')
	_, _ = w.log.Write(w.line) // a hash takes everything
	if w.Trace != nil {
		w.Trace(string(w.line[:len(w.line)-1]))
	}
}

// Digest is the hash of everything that happened.
func (w *World) Digest() string { return hex.EncodeToString(w.log.Sum(nil)) }

// Violated records the first violation, which ends the run.
func (w *World) Violated(format string, args ...any) {
	if w.Broken == "" {
		w.Broken = fmt.Sprintf("at %v: ", w.now) + fmt.Sprintf(format, args...)
		w.Note("%s", w.Broken)
	}
}

// Run plays until the given time, or until something is violated.
func (w *World) Run(until time.Duration) {
	for w.Broken == "" {
		if len(w.queue) == 0 || w.queue[0].at > until {
			w.now = until
			return
		}
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		e.do()
		for len(w.touched) > 0 {
			last := len(w.touched) - 1
			c := w.touched[last]
			w.touched = w.touched[:last]
			if w.ended[c] {
				continue
			}
			w.clients[c].Pump()
			w.aim(c)
		}
		if w.Invariant != nil {
			w.Invariant()
		}
	}
}
