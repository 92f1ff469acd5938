package redlock

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// This file is runs that are aimed at one guard: something happens in them that the
// ordinary ones have not, or seldom, and with the guard nothing comes of it.

// every does something again and again while there are faults.
func (g *game) every(most time.Duration, do func()) {
	g.After(time.Duration(g.Rand.Int64N(int64(most))), func() {
		if g.lossy() {
			do()
			g.every(most, do)
		}
	})
}

// edgeClocks run as far apart as the drift allows, and who waits does so to the end of
// the holder's keys.
func edgeClocks(g *game) {
	g.sharp = true
	for _, n := range g.Nodes {
		n.DriftClock(1.0045)
	}
	for _, c := range g.clients {
		c.Drift(0.9955)
	}
}

// evicting lets one server drop keys, those of locks and those that guard it.
func evicting(g *game) {
	n := g.Nodes[0]
	n.SetMaxMemory(1<<20, "allkeys-lru")
	g.every(2*simTTL, func() { n.Evict([]string{"lock:x", "redlock:quarantine:lock:", "redlock:seal:lock:"}[g.Rand.IntN(3)]) })
}

// somebody is nobody's token.
const somebody = "somebody"

// staleKey puts a key of nobody's on the node through which clients are woken, again
// whenever it is lost.
func staleKey(g *game) {
	g.zombie = true
	n := g.Nodes[g.clients[0].favourite()]
	put := func() {
		if _, _, ok := n.Get("lock:x"); !ok {
			n.Put("lock:x", somebody, 0)
		}
	}
	put()
	g.every(simTTL/10, put)
}

// favourite is the node through which this client is woken while all are well.
func (c *simClient) favourite() (best int) {
	for i, n := range c.nodes {
		if waiters.Rank(n.Name, "x") > waiters.Rank(c.nodes[best].Name, "x") {
			best = i
		}
	}
	return best
}

// deletes lets somebody delete keys by hand. Two may hold the name then, but who lost
// it must not go on with it.
func deletes(g *game) {
	g.deletes, g.zombie = true, true
	withoutLemma(g)
	for _, c := range g.clients {
		c.fenced = false // of two holders one has the lower number
	}
	g.every(simTTL, func() {
		for range 1 + g.Rand.IntN(len(g.Nodes)-1) {
			g.Nodes[g.Rand.IntN(len(g.Nodes))].Delete("lock:x")
		}
	})
}

// alternately lets processes take the name in turn, with fences, and hold it for moments: who comes
// back has numbers left.
func alternately(g *game) {
	g.brief = true
	for _, c := range g.clients {
		c.fenced, c.idle = true, 1
	}
}

// both has the one and the other in it.
func both(a, b func(g *game)) func(g *game) { return func(g *game) { a(g); b(g) } }

// lapse lets every lease end by its time, with somebody who waits for just that.
func lapse(g *game) { g.sharp, g.lapses = true, true }

// stops lets processes stand still in a phase, for about as long as a lease lasts.
func stops(phase string) func(g *game) {
	return func(g *game) {
		lapse(g)
		g.brief = phase == "handing over" // else the lease is over by then
		g.every(simTTL/8, func() {
			for _, c := range g.running() {
				if c.Phase() == phase && g.Rand.IntN(2) == 0 {
					g.Pause(c.id, simTTL*9/10+time.Duration(g.Rand.Int64N(int64(simTTL))))
				}
			}
		})
	}
}

// overtaken lets copies that lag take the place of all nodes at once. Two may not hold the
// name then either.
func overtaken(g *game) {
	g.forgives = true
	var again func()
	again = func() {
		if !g.lossy() {
			return
		}
		for i, n := range g.Nodes {
			copied := n.Snapshot()
			g.After(time.Duration(g.Rand.Int64N(int64(simTTL))), func() { g.Nodes[i].Restore(copied) })
		}
		g.After(seal.Quarantine(simTTL)+2*simTTL, again)
	}
	g.After(simTTL/2, again)
}

// rebooted lets all nodes restart without their data, and find then that their clocks are late.
func rebooted(g *game) {
	g.forgives = true
	var again func()
	again = func() {
		if !g.lossy() {
			return
		}
		for _, n := range g.Nodes {
			n.Forget()
			g.After(time.Duration(g.Rand.Int64N(int64(simTTL/4))), func() { n.StepClock(2 * seal.Quarantine(simTTL)) })
		}
		g.After(seal.Quarantine(simTTL)+2*simTTL, again)
	}
	g.After(simTTL/2, again)
}

// withoutLemma lets a run that breaks an assumption go on until two hold the lock.
func withoutLemma(g *game) { g.Invariant = nil }

// survives is a run in which no lease is lost.
func survives(g *game) { g.keeps, g.mixed = true, false }

// farRun has nodes that are so far away that answers often come late.
var farRun = sim.Settings{Far: 20 * time.Millisecond}

// calmRun has nothing of its own that matters.
var calmRun = sim.Settings{Only: "connections reset", Steady: true}

// fencedRun is one in which clocks are near enough for fences.
var fencedRun = sim.Settings{Only: "connections reset", Steady: true, Clocks: 350 * time.Millisecond}

// calmThree is that with three nodes, where two majorities meet in one.
var calmThree = sim.Settings{Only: "connections reset", Steady: true, Nodes: 3}

// restartRun has restarts of one node at a time, of which a lease survives any number.
var restartRun = sim.Settings{Only: "restart empty", Steady: true}

// managedRun has three nodes that refuse CLIENT KILL, and connections that are often reset.
var managedRun = sim.Settings{Only: "connections reset", Nodes: 3, NoKill: true, Steady: true, Resets: 20}

// distantRun has nodes so far away that a grant may arrive long after the others.
var distantRun = sim.Settings{Only: "connections reset", Nodes: 3, Steady: true, Far: 15 * time.Millisecond}

// contended has leases with mixed TTLs, and rivals that ask all nodes again and again. Only the lemma and two
// holders are looked for.
func contended(g *game) {
	g.mixed, g.forgives, g.backoff = true, true, 40
	eagerly(g)
}

// detours is contended, and delays half of the batches to node 0 that have a call of op for a token that can
// still win, by up to the given time.
func detours(most time.Duration, op backend.Op) func(g *game) {
	return func(g *game) {
		contended(g)
		g.Detour = func(client, node int, calls []backend.Call) time.Duration {
			aimedAt := func(k backend.Call) bool { return k.Op == op && g.clients[client].mayWin(k.Token) }
			if node > 0 || !slices.ContainsFunc(calls, aimedAt) || g.Rand.IntN(2) == 0 {
				return 0
			}
			return time.Duration(g.Rand.Int64N(int64(most)))
		}
	}
}

// forgetsVotes pauses a client in an attempt that node 0 has granted, and restarts that node empty.
func forgetsVotes(g *game) {
	var sound time.Duration // when the last quarantine is over
	g.every(10*time.Millisecond, func() {
		for _, c := range g.running() {
			if c.try != nil && c.try.Nodes[0].Confirmed && g.Now() > sound {
				g.Pause(c.id, simTTL)
				g.Nodes[0].Forget()
				sound = g.Now() + seal.Quarantine(simTTL)
			}
		}
	})
}

// refusesChecks lets node 0 refuse the closing check half of the time, so that its grants do not count.
func refusesChecks(g *game) {
	refusals := []error{nil, errors.New("BUSY Redis is busy running a script")}
	g.every(simTTL/5, func() { g.Nodes[0].Refuse(backend.Check, refusals[g.Rand.IntN(2)]) })
	g.After(g.trouble, func() { g.Nodes[0].Refuse(backend.Check, nil) })
}

// oneReader lets the first client read, beside callers of AcquireAll, which remove a reader whose time is up.
func oneReader(g *game) {
	severally(g)
	g.clients[0].wish, g.clients[0].fenced = &simWish{reads: true}, false
}

// cutRun has two Sentinel groups among the votes, whose masters are cut off, in a network
// whose connections live long. alone is how long a master without a replica takes writes.
func cutRun(alone time.Duration) sim.Settings {
	return sim.Settings{Groups: 2, Alone: alone, Only: sim.Isolated, Steady: true}
}

// togetherRun is one of three votes, where that happens to both groups at the same time.
func togetherRun(alone time.Duration) sim.Settings {
	set := cutRun(alone)
	set.Nodes, set.Together = 3, true
	return set
}

// swiftRun is such a run in which leases outlive the change of masters.
func swiftRun() sim.Settings {
	set := togetherRun(node.DeposedFor)
	set.Swift = true
	return set
}

// endures lets who has the name keep it for long.
func endures(g *game) { g.endures = true }

// others adds a client that lists three of the five nodes.
func others(g *game) { g.stranger(3, simTTL) }

// mutantRuns is from how many first seeds medianSeeds looks for a fault.
var mutantRuns = flag.Int("mutant.runs", 1, "from how many starts the simulator looks for a mutant; the median is printed")

// medianSeeds looks from several starts for the first seed that shows a fault, and says how many it took.
func medianSeeds(look func(run int) int) string {
	counts := make([]int, *mutantRuns)
	for run := range counts {
		counts[run] = look(run)
	}
	sort.Ints(counts)
	return fmt.Sprintf("median %d seeds, at most %d", counts[len(counts)/2], counts[len(counts)-1])
}
