package redlock

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A simulator that never sees a violation may be blind. Here the lock's assumptions
// (docs/safety.md) are broken one at a time, and it has to see two holders at once;
// and where the lock claims to need no assumption, it must see none.

// beyond is a run with something in it that the ordinary faults have not.
type beyond struct {
	name  string
	m     mutant.Mutant
	begin func(g *game)                      // once, before anything happens
	hit   func(g *game) (next time.Duration) // again and again, while there are faults
	holds bool                               // nevertheless
	back  bool                               // keys come back that were deleted
	nodes int                                // 0 for three or five
}

var beyonds = []beyond{
	{name: "no quarantine", m: mutant.NoQuarantine},
	{name: "key deleted by hand", hit: func(g *game) time.Duration {
		for _, n := range g.Nodes {
			n.Delete("lock:x")
		}
		return simTTL
	}},
	{name: "clocks of a majority step", hit: func(g *game) time.Duration {
		for _, i := range g.most() {
			g.Nodes[i].StepClock(simTTL/4 + time.Duration(g.Rand.Int64N(int64(simTTL))))
		}
		return simTTL
	}},
	{name: "clocks of a majority faster than the drift allows", begin: func(g *game) {
		for _, i := range g.most() {
			g.Nodes[i].SkewClock(0, 1.5+g.Rand.Float64())
		}
	}},
	{name: "a client's clock slower than the drift allows", begin: func(g *game) {
		g.clients[0].rate = 0.3 + 0.3*g.Rand.Float64()
	}},
	{name: "data of a majority from a copy that lags, and no seal", m: mutant.NoSeal, hit: func(g *game) time.Duration {
		for _, i := range g.most() {
			copied := g.Nodes[i].Snapshot()
			g.After(simTTL/5, func() { g.Nodes[i].Restore(copied) })
		}
		return simTTL
	}},
	{name: "a client lists three of five nodes, and its votes count", nodes: 5, m: mutant.ForeignCounts, begin: func(g *game) { g.stranger(3, simTTL) }},
	{name: "a client lists three of five nodes", nodes: 5, holds: true, begin: func(g *game) { g.stranger(3, simTTL) }},
	{name: "a client has a longer max TTL", holds: true, begin: func(g *game) { g.stranger(len(g.Nodes), 5*simTTL) }},
	{name: "a client has a shorter max TTL", holds: true, begin: func(g *game) { g.stranger(len(g.Nodes), simTTL/2) }},
	// The lock needs no majority that remembers: who forgot is silent for a quarantine.
	{name: "all nodes lose their data at once", holds: true, hit: func(g *game) time.Duration {
		for _, n := range g.Nodes {
			if g.Rand.IntN(2) == 0 {
				n.Flush()
			} else {
				n.Forget()
			}
		}
		return seal.Quarantine(simTTL) + simTTL
	}},
	{name: "all nodes are replaced by copies that lag", holds: true, back: true, hit: func(g *game) time.Duration {
		for i, n := range g.Nodes {
			copied := n.Snapshot()
			g.After(time.Duration(g.Rand.Int64N(int64(simTTL))), func() { g.Nodes[i].Restore(copied) })
		}
		return seal.Quarantine(simTTL) + simTTL
	}},
	{name: "all nodes are down for a while", holds: true, hit: func(g *game) time.Duration {
		down := time.Duration(g.Rand.Int64N(int64(simTTL / 2)))
		for _, n := range g.Nodes {
			n.Kill()
			g.After(down+time.Duration(g.Rand.Int64N(int64(simTTL/2))), n.Start)
		}
		return seal.Quarantine(simTTL) + 2*simTTL
	}},
}

// stranger adds a client that is configured otherwise: it lists fewer nodes, or has
// another max TTL. It must never hold the name, and never keep the others from it.
func (g *game) stranger(nodes int, maxTTL time.Duration) {
	var names []string
	for i := range nodes {
		names = append(names, fmt.Sprint("node", i))
	}
	c := newSimClient(g, names)
	c.deployment.MaxTTL, c.deployment.Quarantine = maxTTL, seal.Quarantine(maxTTL)
	c.foreign = true
	g.clients = append(g.clients, c)
	for range c.idle {
		g.For(c.id, 0, c.next)
	}
}

// most are a majority of the nodes, drawn.
func (g *game) most() []int {
	n := len(g.Nodes)
	return g.Rand.Perm(n)[:majority(n)+g.Rand.IntN(n-majority(n)+1)]
}

// game makes the run of a seed. Only two holders are looked for: what is broken on
// purpose may break fences first, or leave keys.
func (b *beyond) game(seed uint64) *game {
	g := newGame(seed, sim.Settings{Nodes: b.nodes})
	for _, c := range g.clients {
		c.fenced = false
	}
	g.forgives = b.back || !b.holds
	if !b.holds {
		withoutLemma(g)
	}
	if b.begin != nil {
		b.begin(g)
	}
	if b.hit != nil {
		g.After(time.Duration(g.Rand.Int64N(int64(simTTL))), func() { g.beyond(b) })
	}
	return g
}

func (g *game) beyond(b *beyond) {
	if !g.lossy() {
		return
	}
	g.Note("beyond: %s", b.name)
	g.After(b.hit(g)+time.Duration(g.Rand.Int64N(int64(simTTL))), func() { g.beyond(b) })
}

// Violated shadows the world's. A run that forgives cares only about two holders, and about the lemma if
// that is asserted.
func (g *game) Violated(format string, args ...any) {
	if !g.forgives || strings.Contains(format, "was promised") || strings.Contains(format, "backs both") {
		g.World.Violated(format, args...)
	}
}

// TestSimulationBeyond breaks the assumptions: go test -run TestSimulationBeyond -sim.seeds 10000 .
func TestSimulationBeyond(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	t.Parallel()
	for i := range beyonds {
		if b := &beyonds[i]; b.m == 0 { // TestMutants plays the others
			t.Run(b.name, b.test)
		}
	}
}

func (b *beyond) test(t *testing.T) {
	if b.holds {
		grants, seeds := 0, max(*simSeeds/10, 1)
		for seed := range seeds {
			g := b.game(uint64(*simFirst + seed))
			g.play()
			require.Empty(t, g.Broken, "seed %d", *simFirst+seed)
			grants += g.grants
		}
		require.Greater(t, grants, seeds)
		t.Logf("%d seeds, %d grants, nothing violated", seeds, grants)
		return
	}
	const budget = 1000
	t.Log(medianSeeds(func(run int) int {
		n := b.firstSeed(*simFirst+run*budget, budget)
		require.LessOrEqual(t, n, budget, "two never held the name at once")
		return n
	}))
}

// firstSeed is how many seeds it takes until two hold the name.
func (b *beyond) firstSeed(from, budget int) int {
	for n := range budget {
		g := b.game(uint64(from + n))
		if g.play(); g.Broken != "" {
			return n + 1
		}
	}
	return budget + 1
}
