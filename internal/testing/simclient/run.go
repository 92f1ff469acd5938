package simclient

import (
	"cmp"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// The times of a run.
const (
	TTL        = time.Second
	simTimeout = 100 * time.Millisecond
	simFaults  = 10 * time.Second // for so long something goes wrong…
	// …and with Sentinel groups, whose failovers take long, so that two can come.
	simGroupFaults = 70 * time.Second
	briefHold      = TTL / 20
)

// lockKey is the key of the lock that all clients want.
const lockKey = "lock:x"

// mostCallers is how many callers a process may have.
const mostCallers = 3

// The seeds that the tests play.
var (
	Seeds     = flag.Int("sim.seeds", 150, "how many seeds TestSimulation plays")
	FirstSeed = flag.Int("sim.first", 0, "the first of them")
)

// Simulation is one run: a world, and clients that want one name for ever.
type Simulation struct {
	*sim.World
	clients []*simClient
	grants  int
	last    time.Duration // the latest grant
	stop    bool          // all calls have ended
	closing bool          // the faults are over, and no holder takes its time
	zombie  bool          // a request may be executed late, and nobody knows

	fence     int64               // the latest fencing token
	kept      time.Duration       // the lock must not be granted before
	minima    map[string]*minimum // by token
	faultless bool                // nothing goes wrong, and no wake-up is lost
	released  time.Duration       // when the latest release began; 0 if a lease was lost since
	roundTrip time.Duration       // what the lines take a round trip to be
	forgives  bool                // looks for two holders only
	deletes   bool                // keys are deleted by hand: two may hold the name, but not go on
	keeps     bool                // nothing happens that a lease would not survive
	brief     bool                // no lease is held for long
	endures   bool                // who has the name wants it for long
	lapses    bool                // no lease is renewed, and who has one keeps it to its end, or hands it on late
	mixed     bool                // attempts have TTLs of their own, and holders call Extend with others
	backoff   int                 // ms that a caller who polls waits at most
	latest    string              // the token that was granted last
	trouble   time.Duration       // for so long something goes wrong
	apart     time.Duration       // how much longer than a quarantine wall clocks that differ keep a young process waiting
	sometimes map[string]int      // what happened how often, of what has to happen sometimes
}

// lossy says whether messages get lost yet.
func (g *Simulation) lossy() bool { return g.Now() < g.trouble && !g.faultless }

// drawTTL returns the TTL of an attempt or of an Extend.
func (g *Simulation) drawTTL() time.Duration {
	if !g.mixed {
		return TTL
	}
	return []time.Duration{TTL * 3 / 20, TTL * 2 / 5, TTL}[g.Rand.IntN(3)]
}

// New makes a run of 3 or 5 nodes and two to four clients, whose clocks
// differ.
func New(seed uint64, set sim.Settings) *Simulation {
	if set.Nodes == 0 {
		set.Nodes = 3 + 2*int(seed%2)
	}
	if set.Groups == someGroups {
		set.Groups = 1 + int(seed/2)%set.Nodes
	}
	set.NoKill = set.NoKill || seed%4 == 3
	set.Repeats = seed%8 == 2
	set.Phases = simPhases
	fenced := seed%3 == 1 || set.Clocks > 0
	if fenced || set.Groups+set.Slots > 0 {
		// A fence promises nothing over clocks that are worse than a part of Q, and a
		// copy's keys expire by the clock of another server.
		set.Clocks = 350 * time.Millisecond
	}
	if set.TTL, set.Q, set.Lag = TTL, seal.Quarantine(TTL), node.DeposedFor; set.Slots > 0 {
		set.Lag = simLag
	}
	g := &Simulation{World: sim.New(seed, set), zombie: set.NoKill || set.Repeats, sometimes: make(map[string]int), trouble: simFaults, backoff: 200,
		minima: make(map[string]*minimum)}
	if set.Groups > 0 {
		// A key of which the owner knows nothing may stand in a copy, or at an old master.
		g.trouble, g.zombie = simGroupFaults, true
	}
	if set.Slots > 0 {
		g.trouble, g.zombie = simSlotFaults, true
		if set.Everyday {
			g.trouble *= 2 // its faults are further apart
		}
	}
	g.Executing, g.faultless, g.roundTrip = g.watchPolls, set.Calm, cmp.Or(set.Far, 2*time.Millisecond)
	g.Executed, g.Invariant, g.mixed = g.executed, g.checkLemma, seed%5 < 2
	var names []string
	for i := range g.Nodes {
		names = append(names, fmt.Sprint("node", i))
	}
	for range 2 + g.Rand.IntN(3) {
		c := newSimClient(g, names)
		c.fenced = fenced && g.Rand.IntN(4) > 0
		g.clients = append(g.clients, c)
	}
	for i, node := range g.Nodes { // declared empty, as by Init
		var r [1]backend.Reply
		w := g.clients[0].deployment
		seal := backend.Call{
			Op: backend.Seal, Value: w.Spec(0).Text(0, node.Replid()),
			SealKeys: backend.SealKeys{SealKey: w.SealKey, QuarantineKey: w.QuarantineKey},
		}
		if g.Slot(i) {
			seal = g.clients[0].firstSeal(i)
		}
		_ = node.Exec(node.NewSession(), []backend.Call{seal}, r[:])
		if r[0].Code != backend.OK {
			panic(fmt.Sprintf("node %d was not sealed", i))
		}
	}
	for _, c := range g.clients {
		for range c.idle {
			g.For(c.id, time.Duration(g.Rand.IntN(10))*time.Millisecond, c.next)
		}
	}
	return g
}

// Play is a whole run: trouble, then quiet with a progress check, then the end,
// after which nothing may be left, and one client alone must get every node to vote.
func (g *Simulation) Play() {
	g.Faults(g.trouble)
	if !g.zombie {
		g.After(0, g.audit) // else a late SET may stand for a TTL (promise P8)
	}
	g.Run(g.trouble)
	g.Calm()
	// Progress: who holds the name may go on (3 TTL at most), and then, or at once
	// when nobody does, another grant is due.
	calmed, idle := g.Now(), g.Now()
	for g.last <= calmed && g.Broken == "" {
		if g.Run(g.Now() + TTL/20); g.held() {
			idle = g.Now()
		}
		if bound := g.patience(); g.Now() > idle+bound {
			g.Violated("no progress: nobody got the name in %v after the faults had stopped", bound)
			break
		}
	}
	g.everyone()
	g.stop = true
	for _, c := range g.running() {
		g.For(c.id, 0, func() {
			for len(c.callers) > 0 {
				c.Cancel()
			}
		})
	}
	g.Run(g.Now() + 5*TTL) // the longest hold, and two TTLs
	g.unqueued()
	for i, n := range g.Nodes {
		if token, _, ok := n.Get(lockKey); ok && token != somebody && g.Broken == "" {
			g.Violated("node %d still has the key of %s, two TTLs after the end", i, token)
		}
	}
	g.regainVotes()
}

// held says whether somebody has the name.
func (g *Simulation) held() bool {
	for _, c := range g.clients {
		if c.h != nil && c.holding && c.h.IsPromised(c.moment().Instant) {
			return true
		}
	}
	return false
}

// audit looks, all the time, whether a key stands somewhere that its owner has
// given up and believes to have cleaned up (hazard H1).
func (g *Simulation) audit() {
	for i, n := range g.Nodes {
		if token, _, ok := n.Get(lockKey); ok && !g.Revived(i) && !strings.HasPrefix(token, backend.Reserved) {
			g.auditToken(i, token)
		}
	}
	g.After(37*time.Millisecond, g.audit)
}

func (g *Simulation) auditToken(node int, token string) {
	var owner int
	if _, err := fmt.Sscanf(token, "%d-", &owner); err != nil {
		g.Violated("a key of nobody's: %q", token)
		return
	}
	c := g.clients[owner]
	if c.gone {
		return // its keys end with their TTL
	}
	mine := func(h *protocol.State) bool { return h != nil && h.ID == token && !h.IsDeletable() }
	if !mine(c.h) && !mine(c.try) && c.owesNothing(node) {
		g.Violated("node %d has the key of %s, whose owner thinks that it cleaned up", node, token)
	}
}

// PlaySeeds plays many seeds on all cores, and stops at the first violation.
func PlaySeeds(from, n int, set sim.Settings, prepare ...func(*Simulation)) (played int, broken string, seed uint64, met map[string]int, grants int) {
	var next, done atomic.Int64
	var mu sync.Mutex
	met = make(map[string]int)
	seed = ^uint64(0)
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				i := next.Add(1) - 1
				if i >= int64(n) {
					return
				}
				g := New(uint64(from)+uint64(i), set)
				for _, do := range prepare {
					do(g)
				}
				g.Play()
				done.Add(1)
				mu.Lock()
				grants += g.grants
				for k, v := range g.Met {
					met[k] += v
				}
				for k, v := range g.sometimes {
					met[k] += v
				}
				if g.Broken != "" && uint64(i) < seed {
					broken, seed = g.Broken, uint64(i)
					stop.Store(true)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return int(done.Load()), broken, uint64(from) + seed, met, grants
}
