package simclient

import (
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/sim"
)

// hazard is one of them. Nothing may be violated in it.
type hazard struct {
	name string
	set  sim.Settings
	with func(g *Simulation)
	open bool // something is, yet
}

var simOpen = flag.Bool("sim.open", false, "also the hazards that are open")

var hazards = []hazard{
	{name: "an old master is named again", set: sim.Settings{Groups: 2, Only: sim.Flapped, Steady: true}},
	{name: "sentinels are made anew", set: sim.Settings{Groups: 2, Only: sim.Forgotten, Steady: true}},
	{name: "slots are moved away and back", set: sim.Settings{Slots: 2, Only: sim.Moved, Steady: true}},
	{name: "leases have a minimum", with: holdsAtLeast},
	{name: "some processes have the list before this one", set: sim.Settings{Nodes: 5, Only: "restart empty"}, with: moved(true)},
	{name: "a node comes back with the seal before this one", set: sim.Settings{Nodes: 5, Only: "restart with old data"}, with: moved(false)},
	{name: "a clock that was an hour ahead has sealed, and no process lives long", set: sim.Settings{Only: "restart empty"}, with: hasty},
}

// holdsAtLeast lets leases have a minimum: a key stands after its release.
func holdsAtLeast(g *Simulation) {
	g.zombie = true
	for _, c := range g.clients {
		c.minHold = TTL/10 + time.Duration(g.Rand.Int64N(int64(TTL*9/10)))
	}
}

// moved makes a run one after a Reconfigure from the first three nodes to all five. With
// old set, processes that have the old list yet come and go.
func moved(old bool) func(g *Simulation) {
	return func(g *Simulation) {
		for i := range g.Nodes {
			if i < 3 {
				g.seal(i, seal.Spec{Mode: seal.Strict, N: 3, MaxTTL: TTL})
			}
			g.Save(i)
			g.seal(i, seal.Spec{Mode: seal.Strict, N: len(g.Nodes), List: 1, MaxTTL: TTL})
		}
		for _, c := range g.clients {
			c.deployment.List = 1
		}
		if !old {
			return
		}
		g.stranger(3, TTL)
		g.every(TTL, func() {
			for _, c := range g.running() {
				if c.foreign {
					c.Restart()
				}
			}
		})
	}
}

// hasty has machines whose wall clocks are an hour ahead until the trouble ends, nodes that
// forget all at once, and no process that lives for as long as a quarantine takes.
func hasty(g *Simulation) {
	g.zombie = true
	g.apart = seal.Quarantine(TTL) // a seal from further ahead is put right
	step := func(d time.Duration) {
		for _, c := range g.running() {
			c.StepWall(d)
		}
	}
	step(time.Hour)
	g.After(g.trouble, func() { step(-time.Hour) })
	g.every(seal.Quarantine(TTL), func() {
		for _, n := range g.Nodes {
			n.Forget()
		}
	})
	var again func()
	again = func() {
		if g.stop {
			return // regainVotes needs a process that stays
		}
		running := g.running()
		running[0].Restart() // the oldest
		g.After(seal.Quarantine(TTL)/time.Duration(2*len(running)), again)
	}
	g.After(TTL, again)
}

// TestSimulationHazards plays them: `go test ./internal/testing/simclient -run TestSimulationHazards -sim.seeds 10000`.
//
//gotest:compute
func TestSimulationHazards(t *testing.T) {
	for _, h := range hazards {
		t.Run(h.name, func(t *testing.T) {
			if h.open && !*simOpen {
				t.Skip("not mended yet: -sim.open")
			}
			with := h.with
			if with == nil {
				with = func(*Simulation) {}
			}
			played, broken, seed, _, grants := PlaySeeds(*FirstSeed, max(*Seeds/50, 1), h.set, with)
			require.Empty(t, broken, "seed %d", seed)
			require.Greater(t, grants, played)
			t.Logf("%d seeds, %d grants, nothing violated", played, grants)
		})
	}
}
