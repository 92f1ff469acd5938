package simclient

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// This file is runs that are aimed at one guard: something happens in them that the
// ordinary ones have not, or seldom, and with the guard nothing comes of it.

// every does something again and again while there are faults.
func (g *Simulation) every(most time.Duration, do func()) {
	g.After(time.Duration(g.Rand.Int64N(int64(most))), func() {
		if g.lossy() {
			do()
			g.every(most, do)
		}
	})
}

// EdgeClocks run as far apart as the drift allows.
func EdgeClocks(g *Simulation) {
	for _, n := range g.Nodes {
		n.DriftClock(1.0045)
	}
	for _, c := range g.clients {
		c.Drift(0.9955)
	}
}

// AtExpiry has rivals that ask often enough to meet the few milliseconds by which a key may expire early. Callers that
// wait in a line seldom do.
func AtExpiry(g *Simulation) {
	EdgeClocks(g)
	Lapse(g)
	Eagerly(g)
	g.backoff = 40
}

// Evicting lets one server drop keys, those of locks and those that guard it.
func Evicting(g *Simulation) {
	n := g.Nodes[0]
	n.SetMaxMemory(1<<20, "allkeys-lru")
	g.every(2*TTL, func() { n.Evict([]string{lockKey, "redlock:quarantine:lock:", "redlock:seal:lock:"}[g.Rand.IntN(3)]) })
}

// somebody is nobody's token.
const somebody = "somebody"

// Deletes lets somebody delete keys by hand. Two may hold the name then, but who lost
// it must not go on with it.
func Deletes(g *Simulation) {
	g.deletes, g.zombie = true, true
	withoutLemma(g)
	for _, c := range g.clients {
		c.fenced = false // of two holders one has the lower number
	}
	g.every(TTL, func() {
		for range 1 + g.Rand.IntN(len(g.Nodes)-1) {
			g.Nodes[g.Rand.IntN(len(g.Nodes))].Delete(lockKey)
		}
	})
}

// Alternately lets processes take the name in turn, with fences, and hold it for moments.
func Alternately(g *Simulation) {
	g.brief = true
	for _, c := range g.clients {
		c.fenced, c.idle = true, 1
	}
}

// HandsOverAhead has hand-overs of fenced leases, and counters that are ahead of the clocks. Otherwise the next grant
// takes its fencing token from a clock, which hides what the counters have stored.
func HandsOverAhead(g *Simulation) {
	Alternately(g)
	for _, c := range g.clients {
		c.idle = mostCallers
	}
	ahead := strconv.FormatInt(g.Wall().Add(time.Hour).UnixMicro(), 10)
	for _, n := range g.Nodes {
		n.Put(backend.FencePrefix+lockKey, ahead, time.Hour)
	}
}

// Both has the one and the other in it.
func Both(a, b func(g *Simulation)) func(g *Simulation) { return func(g *Simulation) { a(g); b(g) } }

// Lapse lets every lease end by its time, with somebody who waits for just that.
func Lapse(g *Simulation) { g.lapses = true }

// Stops lets processes stand still in a phase, for about as long as a lease lasts.
func Stops(phase string) func(g *Simulation) {
	return func(g *Simulation) {
		Lapse(g)
		g.brief = phase == "handing over" // else the lease is over by then
		g.every(TTL/8, func() {
			for _, c := range g.running() {
				if c.Phase() == phase && g.Rand.IntN(2) == 0 {
					g.Pause(c.id, TTL*9/10+time.Duration(g.Rand.Int64N(int64(TTL))))
				}
			}
		})
	}
}

// Overtaken lets copies that lag take the place of all nodes at once. Two may not hold the
// name then either.
func Overtaken(g *Simulation) {
	g.forgives = true
	var again func()
	again = func() {
		if !g.lossy() {
			return
		}
		for i, n := range g.Nodes {
			copied := n.Snapshot()
			g.After(time.Duration(g.Rand.Int64N(int64(TTL))), func() { g.Nodes[i].Restore(copied) })
		}
		g.After(seal.Quarantine(TTL)+2*TTL, again)
	}
	g.After(TTL/2, again)
}

// Rebooted lets all nodes restart without their data, and find then that their clocks are late.
func Rebooted(g *Simulation) {
	g.forgives = true
	var again func()
	again = func() {
		if !g.lossy() {
			return
		}
		for _, n := range g.Nodes {
			n.Forget()
			g.After(time.Duration(g.Rand.Int64N(int64(TTL/4))), func() { n.StepClock(2 * seal.Quarantine(TTL)) })
		}
		g.After(seal.Quarantine(TTL)+2*TTL, again)
	}
	g.After(TTL/2, again)
}

// withoutLemma lets a run that breaks an assumption go on until two hold the lock.
func withoutLemma(g *Simulation) { g.Invariant = nil }

// Survives is a run in which no lease is lost.
func Survives(g *Simulation) { g.keeps, g.mixed = true, false }

// FarRun has nodes that are so far away that answers often come late.
var FarRun = sim.Settings{Far: 20 * time.Millisecond}

// CalmRun has nothing of its own that matters.
var CalmRun = sim.Settings{Only: "connections reset", Steady: true}

// FencedRun is one in which clocks are near enough for fences.
var FencedRun = sim.Settings{Only: "connections reset", Steady: true, Clocks: 350 * time.Millisecond}

// CalmThree is CalmRun with three nodes, where two majorities meet in one.
var CalmThree = sim.Settings{Only: "connections reset", Steady: true, Nodes: 3}

// RestartRun has restarts of one node at a time, of which a lease survives any number.
var RestartRun = sim.Settings{Only: "restart empty", Steady: true}

// ManagedRun has three nodes that refuse CLIENT KILL, and connections that are often reset.
var ManagedRun = sim.Settings{Only: "connections reset", Nodes: 3, NoKill: true, Steady: true, Resets: 20}

// DistantRun has nodes so far away that a grant may arrive long after the others.
var DistantRun = sim.Settings{Only: "connections reset", Nodes: 3, Steady: true, Far: 15 * time.Millisecond}

// Contended has leases with mixed TTLs, and rivals that ask all nodes again and again. Only the lemma and two
// holders are looked for.
func Contended(g *Simulation) {
	g.mixed, g.forgives, g.backoff = true, true, 40
	Eagerly(g)
}

// Detours is contended, and delays half of the batches to node 0 that have a call of op for a token that can
// still win, by up to the given time.
func Detours(most time.Duration, op backend.Op) func(g *Simulation) {
	return func(g *Simulation) {
		Contended(g)
		g.Detour = func(client, node int, calls []backend.Call) time.Duration {
			aimedAt := func(k backend.Call) bool { return k.Op == op && g.clients[client].mayWin(k.Token) }
			if node > 0 || !slices.ContainsFunc(calls, aimedAt) || g.Rand.IntN(2) == 0 {
				return 0
			}
			return time.Duration(g.Rand.Int64N(int64(most)))
		}
	}
}

// ForgetsVotes pauses a client in an attempt that node 0 has granted, and restarts that node empty.
func ForgetsVotes(g *Simulation) {
	var sound time.Duration // when the last quarantine is over
	g.every(10*time.Millisecond, func() {
		for _, c := range g.running() {
			if c.try != nil && c.try.Nodes[0].Confirmed && g.Now() > sound {
				g.Pause(c.id, TTL)
				g.Nodes[0].Forget()
				sound = g.Now() + seal.Quarantine(TTL)
			}
		}
	})
}

// RefusesChecks lets node 0 refuse the closing check half of the time, so that its grants do not count.
func RefusesChecks(g *Simulation) {
	refusals := []error{nil, errors.New("BUSY Redis is busy running a script")}
	g.every(TTL/5, func() { g.Nodes[0].Refuse(backend.Check, refusals[g.Rand.IntN(2)]) })
	g.After(g.trouble, func() { g.Nodes[0].Refuse(backend.Check, nil) })
}

// CutRun has two Sentinel groups among the votes, whose masters are cut off, in a network
// whose connections live long. alone is how long a master without a replica takes writes.
func CutRun(alone time.Duration) sim.Settings {
	return sim.Settings{Groups: 2, Alone: alone, Only: sim.Isolated, Steady: true}
}

// TogetherRun is one of three votes, where that happens to both groups at the same time.
func TogetherRun(alone time.Duration) sim.Settings {
	set := CutRun(alone)
	set.Nodes, set.Together = 3, true
	return set
}

// SwiftRun is such a run in which leases outlive the change of masters.
func SwiftRun() sim.Settings {
	set := TogetherRun(node.DeposedFor)
	set.Swift = true
	return set
}

// Endures lets who has the name keep it for long.
func Endures(g *Simulation) { g.endures = true }

// Outlasts has a holder that reaches a new master in time to renew there, and rivals that ask the old master as soon as
// the holder's key has expired on it.
func Outlasts(g *Simulation) {
	Endures(g)
	Eagerly(g)
	Reconnects(g)
}

// Reconnects resets the connections to the groups' masters again and again. An extend counts on a new master only after
// a second confirmation by the sentinels. A lease of one TTL ends before that is due, but each dial asks them at once.
func Reconnects(g *Simulation) {
	g.every(TTL/2, func() {
		for i, n := range g.Nodes {
			if g.Group(i) {
				n.Reset()
			}
		}
	})
}

// Others adds a client that lists three of the five nodes.
func Others(g *Simulation) { g.stranger(3, TTL) }

// InTestMode adds a client in the unsafe test mode, which must never get a lock.
func InTestMode(g *Simulation) {
	g.stranger(len(g.Nodes), TTL)
	g.clients[len(g.clients)-1].deployment.Mode = seal.Test
}

// mutantRuns is from how many first seeds MedianSeeds looks for a fault.
var mutantRuns = flag.Int("mutant.runs", 1, "from how many starts the simulator looks for a mutant; the median is printed")

// MedianSeeds looks from several starts for the first seed that shows a fault, and says how many it took.
func MedianSeeds(look func(run int) int) string {
	counts := make([]int, *mutantRuns)
	for run := range counts {
		counts[run] = look(run)
	}
	sort.Ints(counts)
	return fmt.Sprintf("median %d seeds, at most %d", counts[len(counts)/2], counts[len(counts)-1])
}
