package simclient

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var simFairSeeds = flag.Int("sim.fair", 0, "how many seeds TestSimulationFair plays; 0 = a third of sim.seeds")

// TestSimulationFair plays runs in which callers queue:
// `go test ./internal/testing/simclient -run TestSimulationFair$ -sim.fair 100000`.
func TestSimulationFair(t *testing.T) {
	testmain.Plain(t)
	start, seeds := time.Now(), *simFairSeeds
	if seeds == 0 {
		seeds = max(testmain.Share(t, *Seeds)/3, 1)
	}
	played, broken, seed, met, grants := PlaySeeds(*FirstSeed, seeds, sim.Settings{}, Fairly)
	require.Empty(t, broken, "seed %d", seed)
	require.Greater(t, grants, 2*played)
	for _, rare := range []string{"won from the queue", "woken in the queue", "overtook who had lost its place", "kept for the first of the queue"} {
		require.True(t, met[rare] > 0 || played < 50, "never: %s", rare)
	}
	t.Logf("%d seeds, %d grants, in %v", played, grants, time.Since(start).Round(time.Millisecond))
	var out strings.Builder
	simTable(&out, sim.FaultNames(), met)
	t.Log("\n" + out.String())
}

func TestSimulationFairReplaysExactly(t *testing.T) {
	for seed := range uint64(6) {
		var digests []string
		for range 2 {
			g := New(seed, sim.Settings{})
			Fairly(g)
			g.Play()
			require.Empty(t, g.Broken)
			digests = append(digests, g.Digest())
		}
		require.Equal(t, digests[0], digests[1], "seed %d is not the same run twice", seed)
	}
}
