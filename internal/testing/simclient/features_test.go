package simclient

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestSimulationVerbs plays runs of the other verbs:
// `go test ./internal/testing/simclient -run TestSimulationVerbs -sim.seeds 100000`.
func TestSimulationVerbs(t *testing.T) {
	testmain.Long(t)
	for _, c := range []struct {
		verb, rare string
		set        sim.Settings
		with       func(*Simulation)
	}{
		{"AcquireAll", "had several names", sim.Settings{}, Severally},
		{"AcquireShared", "read beside another", sim.Settings{}, Readily},
		{"Semaphore", "had a permit beside another", sim.Settings{}, Permitting},
		{"WithFencing", "fence in one round", NearRun, Seldom},
		{"Break", "ended by Break", CalmRun, Breaking},
		{"Redeem", "redeemed a ticket", sim.Settings{}, Travelling},
	} {
		t.Run(c.verb, func(t *testing.T) {
			start := time.Now()
			played, broken, seed, met, grants := PlaySeeds(*FirstSeed, max(*Seeds/10, 1), c.set, c.with)
			require.Empty(t, broken, "seed %d", seed)
			require.Greater(t, grants, 2*played)
			require.Greater(t, met[c.rare], played)
			if c.verb == "Redeem" && played >= 15 {
				require.Positive(t, met["redeemed a ticket after two TTLs"])
			}
			t.Logf("%d seeds, %d grants, %s %d times, in %v", played, grants, c.rare, met[c.rare], time.Since(start).Round(time.Millisecond))
		})
	}
}

// Locks that are granted one by one end in callers who have a part each, unless the queue keeps those apart.
func TestSimulationSeesADeadlock(t *testing.T) {
	played, broken, seed, _, _ := PlaySeeds(0, 100, sim.Settings{}, Severally, Eagerly, func(g *Simulation) { g.partly, g.zombie = true, true })
	require.Contains(t, broken, "no progress")
	t.Logf("seed %d, of %d: %s", seed, played, broken)
}
