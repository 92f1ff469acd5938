package simclient

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestSimulationEndpoint: `go test ./internal/testing/simclient -run TestSimulationEndpoint -sim.seeds 10000`.
//
//gotest:compute
func TestSimulationEndpoint(t *testing.T) {
	testmain.Long(t)
	for name, set := range map[string]sim.Settings{
		"with all else": {Groups: someGroups}, "cut off together": TogetherRun(0), "led back": BackRun,
	} {
		t.Run(name, func(t *testing.T) {
			played, broken, seed, met, grants := PlaySeeds(*FirstSeed, max(*Seeds/10, 1), EndpointRun(set))
			require.Empty(t, broken, "seed %d", seed)
			require.Greater(t, grants, played)
			require.True(t, met["followed to another master"] > 0 || played < 20)
			t.Logf("%d seeds, %d grants, nothing violated", played, grants)
		})
	}
}

// TestSimulationEveryday plays backups, evictions and planned failovers among the other faults, and wants each way to
// a shorter pause taken: `go test ./internal/testing/simclient -run TestSimulationEveryday -sim.seeds 10000`.
//
//gotest:compute
func TestSimulationEveryday(t *testing.T) {
	testmain.Long(t)
	for name, set := range map[string]sim.Settings{
		"sentinels": groupRun(node.DeposedFor), "endpoints": EndpointRun(groupRun(0)), "slots": {Slots: 2},
	} {
		t.Run(name, func(t *testing.T) {
			set.Nodes, set.Everyday = 3, true
			played, broken, seed, met, grants := PlaySeeds(*FirstSeed, max(*Seeds/10, 1), set)
			require.Empty(t, broken, "seed %d", seed)
			require.Greater(t, grants, played)
			for _, cut := range []string{spared, calm, shortened, ended} {
				require.True(t, met[cut] > 0 || played < 15, "never: %s", cut)
				t.Logf("%s: %d times in %d seeds", cut, met[cut], played)
			}
		})
	}
}

// groupRun is a run in which votes are Sentinel groups; alone is how long a master
// without a replica takes writes.
func groupRun(alone time.Duration) sim.Settings {
	return sim.Settings{Groups: someGroups, Alone: alone}
}

// TestSimulationSentinel promotes copies that lag while the old master goes on for
// those on its side: `go test ./internal/testing/simclient -run TestSimulationSentinel$ -sim.seeds 10000`.
//
//gotest:compute
func TestSimulationSentinel(t *testing.T) {
	testmain.Long(t)
	start := time.Now()
	played, broken, seed, met, grants := PlaySeeds(*FirstSeed, max(*Seeds/5, 1), groupRun(node.DeposedFor))
	require.Empty(t, broken, "seed %d", seed)
	require.Greater(t, grants, 2*played)
	for _, fault := range sim.GroupFaultNames() {
		for _, phase := range simPhases {
			if played < 1000 && phase != "acquiring" && phase != "held" {
				continue // some phases last for milliseconds
			}
			require.NotZero(t, met[fault+"/"+phase], "no %s ever met a client that was %s", fault, phase)
		}
	}
	for _, rare := range []string{"followed to another master", "left a master that no majority names", "no majority of the sentinels",
		"heard that an old master is none any more"} {
		require.True(t, met[rare] > 0 || played < 20, "never: %s", rare)
	}
	t.Logf("%d seeds, %d grants, in %v", played, grants, time.Since(start).Round(time.Millisecond))
	var out strings.Builder
	simTable(&out, append(sim.FaultNames(), sim.GroupFaultNames()...), met)
	t.Log("\n" + out.String())
}

//gotest:compute
func TestSimulationSentinelReplaysExactly(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for seed := range uint64(6) {
		a, b := New(seed, groupRun(node.DeposedFor)), New(seed, groupRun(node.DeposedFor))
		a.Play()
		b.Play()
		require.Equal(t, a.Digest(), b.Digest(), "seed %d is not the same run twice", seed)
		require.Empty(t, a.Broken)
	}
}

// Two guards keep an old master's clients from a second truth: they leave it when no
// majority of the sentinels was heard, and it takes no writes without a replica. One
// is enough as long as the successor's quarantine is the longer by node.DeposedFor; with
// neither, or without the longer quarantine, two hold the name.
//
//gotest:compute
func TestSimulationSentinelBeyond(t *testing.T) {
	testmain.Long(t)
	t.Run("no min-replicas", func(t *testing.T) { CutHolds(t, 0) })
}
