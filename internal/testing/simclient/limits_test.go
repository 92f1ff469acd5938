package simclient

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestSimulationBeyond breaks the assumptions: `go test ./internal/testing/simclient -run TestSimulationBeyond -sim.seeds 10000`.
//
//gotest:compute
func TestSimulationBeyond(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for i := range Limits {
		if b := &Limits[i]; b.M == "" { // TestMutants plays the others
			t.Run(b.Name, b.Test)
		}
	}
}

// TestSimulationOneNodeBeyond: where two majorities meet in one node only, that
// one is enough to break A2 or A4 of docs/design/safety.md.
//
//gotest:compute
func TestSimulationOneNodeBeyond(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, do := range map[string]func(g *Simulation, n int){
		"a key deleted by hand on one node":   func(g *Simulation, n int) { g.Nodes[n].Delete(lockKey) },
		"the clock of one node steps forward": func(g *Simulation, n int) { g.Nodes[n].StepClock(2 * TTL) },
	} {
		first := 0
		for seed := uint64(0); seed < 500 && first == 0; seed++ {
			g := New(seed, sim.Settings{})
			withoutLemma(g)
			node := g.Rand.IntN(len(g.Nodes))
			var hit func()
			hit = func() {
				if g.lossy() {
					do(g, node)
					g.After(TTL/2, hit)
				}
			}
			g.After(TTL/2, hit)
			if g.Play(); strings.Contains(g.Broken, "was promised") {
				first = int(seed) + 1
			}
		}
		require.NotZero(t, first, "%s, and nobody noticed", name)
		t.Logf("%s: two holders after %d seeds", name, first)
	}
}
