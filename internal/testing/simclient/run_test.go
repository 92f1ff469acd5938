package simclient

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// simRare has to happen sometimes.
var simRare = []string{
	"sent a batch behind one in flight", "read a late reply", "handed over", "extended before it was taken", "lost while handed over", "waits for its own process",
	"a new connection overtook an old one", "won from the queue", "lost in its turn", "entry got another number", "wake-up lost", "wake-up late",
	"woken after it had left the queue", "woken while its process holds", "subscription lost", "went on with votes that were split",
	"grant after a renewal began", "extended with another TTL", "could not register",
	"fence in one round", "fence written back", "fence not written back",
}

//gotest:compute
func TestSimulationReplaysExactly(t *testing.T) {
	play := func(seed uint64) *Simulation {
		g := New(seed, sim.Settings{})
		g.Play()
		return g
	}
	digests := make(map[string]bool)
	for seed := range uint64(12) { // every kind of run
		a, b := play(seed), play(seed)
		require.Equal(t, a.Digest(), b.Digest(), "seed %d is not the same run twice", seed)
		require.Empty(t, a.Broken)
		require.Positive(t, a.grants, "nothing happened")
		digests[a.Digest()] = true
	}
	require.Len(t, digests, 12)
}

// The other nodes are a quorum, so only the last check can notice a node that is never sealed.
func TestRegainVotesRejectsBadInput(t *testing.T) {
	g := New(0, sim.Settings{Calm: true})
	g.Nodes[2].Flush()
	g.Nodes[2].Refuse(backend.Seal, errors.New("OOM command not allowed"))
	g.Play()
	require.Contains(t, g.Broken, "node 2 does not vote again")
}

// TestSimulation plays many seeds: `go test ./internal/testing/simclient -run TestSimulation$ -sim.seeds 10000`.
//
//gotest:compute
func TestSimulation(t *testing.T) {
	start := time.Now()
	played, broken, seed, met, grants := PlaySeeds(*FirstSeed, max(testmain.Share(t, *Seeds), 1), sim.Settings{})
	require.Empty(t, broken, "go test ./internal/testing/simclient -run TestSimulationOne -sim.seed %d -v", seed)
	require.Greater(t, grants, 2*played)
	for _, fault := range sim.FaultNames() { // sometimes: what never happened was not tested
		for _, phase := range simPhases {
			if played < 100 || played < 3000 && phase != "acquiring" && phase != "held" {
				continue // some phases last for milliseconds
			}
			require.NotZero(t, met[fault+"/"+phase], "no %s ever met a client that was %s", fault, phase)
		}
	}
	for _, rare := range simRare {
		require.True(t, met[rare] > 0 || played < 1000, "never: %s", rare)
	}
	t.Logf("%d seeds, %d grants, in %v", played, grants, time.Since(start).Round(time.Millisecond))
	var out strings.Builder
	simTable(&out, sim.FaultNames(), met)
	t.Log("\n" + out.String())
}

// simTable writes which fault met which phase how often, and the rare events.
func simTable(out io.Writer, faults []string, met map[string]int) {
	w := tabwriter.NewWriter(out, 0, 4, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "\t%s\t\n", strings.Join(simPhases, "\t"))
	for _, fault := range faults {
		fmt.Fprint(w, fault)
		for _, phase := range simPhases {
			fmt.Fprintf(w, "\t%d", met[fault+"/"+phase])
			delete(met, fault+"/"+phase)
		}
		fmt.Fprint(w, "\t\n")
	}
	for _, k := range slices.Sorted(maps.Keys(met)) {
		fmt.Fprintf(w, "%s\t%d\t\n", k, met[k])
	}
	_ = w.Flush() // a buffer takes everything
}

var simSeed = flag.Int("sim.seed", -1, "the seed that TestSimulationOne plays, with its log")

// TestSimulationOne plays one seed and tells what happens.
func TestSimulationOne(t *testing.T) {
	if *simSeed < 0 {
		return
	}
	g := New(uint64(*simSeed), sim.Settings{})
	g.Trace = func(line string) { t.Log(line) }
	g.Play()
	require.Empty(t, g.Broken)
}
