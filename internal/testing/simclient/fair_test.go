package simclient

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var simFairSeeds = flag.Int("sim.fair", 0, "how many seeds TestSimulationFair plays; 0 = a third of sim.seeds")

// TestSimulationFair plays runs in which callers queue:
// `go test ./internal/testing/simclient -run TestSimulationFair$ -sim.fair 100000`.
//
//gotest:compute
func TestSimulationFair(t *testing.T) {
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

// Without faults a release wakes the next process at once, and processes get the lock in the order of their numbers.
func TestSimulationInOrder(t *testing.T) {
	for name, with := range map[string]func(*Simulation){"plain": func(*Simulation) {}, "fair": Fairly} {
		_, broken, seed, met, _ := PlaySeeds(*FirstSeed, max(*Seeds/30, 5), sim.Settings{Calm: true}, with)
		require.Empty(t, broken, "%s, seed %d", name, seed)
		require.Positive(t, met["served before a later number"], name)
	}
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

// Each check of the queue rejects nodes that break its rule.
func TestSimulationQueueChecksRejectBadInput(t *testing.T) {
	for want, spoil := range map[string]func(n *memnode.Node, poll *backend.Call){
		"a poll has set": func(n *memnode.Node, _ *backend.Call) { n.Put(lockKey, somebody, TTL) },
		"was not woken": func(n *memnode.Node, poll *backend.Call) {
			dead := *poll
			dead.Who, dead.Number, dead.EntryInfo, dead.LastEntryInfo = "dead.1w", 1, "dead.1w\n", ""
			if poll.Number == 0 {
				_ = n.Exec(n.NewSession(), []backend.Call{dead}, make([]backend.Reply, 1))
			}
		},
		"out of order": func(n *memnode.Node, poll *backend.Call) { n.Delete(poll.QueueKey) },
		"still waits": func(n *memnode.Node, poll *backend.Call) {
			if strings.HasPrefix(poll.Who, backend.ChannelPrefix+"0.") {
				leave := *poll
				leave.Op, leave.LastEntryInfo = backend.Leave, poll.EntryInfo
				_ = n.Exec(n.NewSession(), []backend.Call{leave}, make([]backend.Reply, 1))
			}
		},
	} {
		seen := false
		for seed := uint64(0); seed < 50 && !seen; seed++ { // another check may be the first to object
			g := New(seed, sim.Settings{Calm: true})
			g.faultless, g.zombie = want != "still waits", true
			g.Executing = func(n *memnode.Node, calls []backend.Call) func() {
				check := g.watchPolls(n, calls)
				if check == nil {
					return nil
				}
				return func() {
					spoil(n, &calls[slices.IndexFunc(calls, func(k backend.Call) bool { return k.Op == backend.Register })])
					check()
				}
			}
			g.Play()
			seen = strings.Contains(g.Broken, want)
		}
		require.True(t, seen, "never: %s", want)
	}
}
