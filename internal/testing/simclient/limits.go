package simclient

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// A simulator that never sees a violation may be blind. Here the lock's assumptions
// (docs/design/safety.md) are broken one at a time, and it has to see two holders at once;
// and where the lock claims to need no assumption, it must see none.

// limit is a run with something in it that the ordinary faults have not.
type limit struct {
	Name  string
	M     mutant.Mutant
	begin func(g *Simulation)                      // once, before anything happens
	hit   func(g *Simulation) (next time.Duration) // again and again, while there are faults
	holds bool                                     // nevertheless
	back  bool                                     // keys come back that were deleted
	nodes int                                      // 0 for three or five
}

// Limits are the runs that go beyond the assumptions.
var Limits = []limit{
	{Name: "no quarantine", M: "NoQuarantine"},
	{Name: "key deleted by hand", hit: func(g *Simulation) time.Duration {
		for _, n := range g.Nodes {
			n.Delete(lockKey)
		}
		return TTL
	}},
	{Name: "clocks of a majority step", hit: func(g *Simulation) time.Duration {
		for _, i := range g.most() {
			g.Nodes[i].StepClock(TTL/4 + time.Duration(g.Rand.Int64N(int64(TTL))))
		}
		return TTL
	}},
	{Name: "clocks of a majority faster than the drift allows", begin: func(g *Simulation) {
		for _, i := range g.most() {
			g.Nodes[i].SkewClock(0, 1.5+g.Rand.Float64())
		}
	}},
	{Name: "a client's clock slower than the drift allows", begin: func(g *Simulation) {
		g.clients[0].rate = 0.3 + 0.3*g.Rand.Float64()
	}},
	{Name: "data of a majority from a copy that lags, and no seal", M: "NoSeal", hit: func(g *Simulation) time.Duration {
		for _, i := range g.most() {
			copied := g.Nodes[i].Snapshot()
			g.After(TTL/5, func() { g.Nodes[i].Restore(copied) })
		}
		return TTL
	}},
	{Name: "a client lists three of five nodes, and its votes count", nodes: 5, M: "ForeignCounts", begin: func(g *Simulation) { g.stranger(3, TTL) }},
	{Name: "a client lists three of five nodes", nodes: 5, holds: true, begin: func(g *Simulation) { g.stranger(3, TTL) }},
	{Name: "a client has a longer max TTL", holds: true, begin: func(g *Simulation) { g.stranger(len(g.Nodes), 5*TTL) }},
	{Name: "a client has a shorter max TTL", holds: true, begin: func(g *Simulation) { g.stranger(len(g.Nodes), TTL/2) }},
	// The lock needs no majority that remembers: who forgot is silent for a quarantine.
	{Name: "all nodes lose their data at once", holds: true, hit: func(g *Simulation) time.Duration {
		for _, n := range g.Nodes {
			if g.Rand.IntN(2) == 0 {
				n.Flush()
			} else {
				n.Forget()
			}
		}
		return seal.Quarantine(TTL) + TTL
	}},
	{Name: "all nodes are replaced by copies that lag", holds: true, back: true, hit: func(g *Simulation) time.Duration {
		for i, n := range g.Nodes {
			copied := n.Snapshot()
			g.After(time.Duration(g.Rand.Int64N(int64(TTL))), func() { g.Nodes[i].Restore(copied) })
		}
		return seal.Quarantine(TTL) + TTL
	}},
	{Name: "all nodes are down for a while", holds: true, hit: func(g *Simulation) time.Duration {
		down := time.Duration(g.Rand.Int64N(int64(TTL / 2)))
		for _, n := range g.Nodes {
			n.Kill()
			g.After(down+time.Duration(g.Rand.Int64N(int64(TTL/2))), n.Start)
		}
		return seal.Quarantine(TTL) + 2*TTL
	}},
}

// stranger adds a client that is configured otherwise: it lists fewer nodes, or has
// another max TTL. It must never hold the name, and never keep the others from it.
func (g *Simulation) stranger(nodes int, maxTTL time.Duration) {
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
func (g *Simulation) most() []int {
	n := len(g.Nodes)
	return g.Rand.Perm(n)[:majority(n)+g.Rand.IntN(n-majority(n)+1)]
}

// simulation makes the run of a seed. Only two holders are looked for: what is broken on
// purpose may break fences first, or leave keys.
func (b *limit) simulation(seed uint64) *Simulation {
	g := New(seed, sim.Settings{Nodes: b.nodes})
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
		g.After(time.Duration(g.Rand.Int64N(int64(TTL))), func() { g.exceedLimit(b) })
	}
	return g
}

func (g *Simulation) exceedLimit(b *limit) {
	if !g.lossy() {
		return
	}
	g.Note("beyond: %s", b.Name)
	g.After(b.hit(g)+time.Duration(g.Rand.Int64N(int64(TTL))), func() { g.exceedLimit(b) })
}

// Violated shadows the world's. A run that forgives cares only about two holders, and about the lemma if
// that is asserted.
func (g *Simulation) Violated(format string, args ...any) {
	if !g.forgives || strings.Contains(format, "was promised") || strings.Contains(format, "backs both") {
		g.World.Violated(format, args...)
	}
}

func (b *limit) Test(t *testing.T) {
	if b.holds {
		grants, seeds := 0, max(*Seeds/10, 1)
		for seed := range seeds {
			g := b.simulation(uint64(*FirstSeed + seed))
			g.Play()
			require.Empty(t, g.Broken, "seed %d", *FirstSeed+seed)
			grants += g.grants
		}
		require.Greater(t, grants, seeds)
		t.Logf("%d seeds, %d grants, nothing violated", seeds, grants)
		return
	}
	const budget = 1000
	t.Log(MedianSeeds(func(run int) int {
		n := b.firstSeed(*FirstSeed+run*budget, budget)
		require.LessOrEqual(t, n, budget, "two never held the name at once")
		return n
	}))
}

// firstSeed is how many seeds it takes until two hold the name.
func (b *limit) firstSeed(from, budget int) int {
	for n := range budget {
		g := b.simulation(uint64(from + n))
		if g.Play(); g.Broken != "" {
			return n + 1
		}
	}
	return budget + 1
}
