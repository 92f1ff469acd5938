package chaos

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

func TestAScheduleIsAFunctionOfItsSeed(t *testing.T) {
	for i, p := range append(Profiles(), Assume, Assume, BeyondForget, BeyondForget) {
		c := Config{Nodes: 5, Profile: p}
		if i >= len(Profiles()) {
			c.Deployment = testbed.Deployments()[1+i%2]
		}
		first := Schedule(1, c)
		require.NotEqual(t, first, Schedule(2, c))
		c.Progress = func(Snapshot) {}
		require.Equal(t, first, Schedule(1, c), "and of what it is made for")
	}
}

// quarantining are the kinds after which a node is quarantined.
var quarantining = []fault.Kind{fault.KillEmpty, fault.KillEverySec, fault.KillAlways, fault.KillWrongClock, fault.CommandKill, fault.FlushAll, fault.ReplicaNowhere, fault.ReplicaPeer,
	fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.IsolateMaster, fault.MoveSlots, fault.PlannedFailover, fault.RollingUpgrade, fault.AddMaster, fault.RemoveMaster}

// A default schedule is sorted, ends before the quiet part, and never has two faults on one target at once. Each fault fits its
// node's persistence and stays within what the lock assumes of clocks.
func TestAScheduleKeepsTheAssumptions(t *testing.T) {
	for seed := range uint64(300) {
		c := Config{Nodes: 1 + int(seed%7), For: 90 * time.Second, Deployment: testbed.Deployments()[seed%4]}.withDefaults()
		faults := Schedule(seed, c)
		require.True(t, slices.IsSortedFunc(faults, func(a, b fault.Fault) int { return int(a.At - b.At) }))

		for i, f := range faults {
			require.LessOrEqual(t, f.At+f.For, c.For-c.Quiet, "%+v is undone before the quiet part", f)
			require.Less(t, f.Client, c.Clients)
			switch f.Kind {
			case fault.KillEverySec:
				require.Equal(t, testbed.AOFEverySec, persistence(f.Nodes[0]))
			case fault.KillAlways:
				require.Equal(t, testbed.AOFAlways, persistence(f.Nodes[0]))
			case fault.ClockRate:
				require.InDelta(t, 1, f.Rate, 0.0041, "within the drift of 1 %")
				require.NotEqual(t, 1.0, f.Rate)
			case fault.KillWrongClock:
				require.Negative(t, f.Offset, "put right it ends the node's own quarantine, never a key late")
				require.GreaterOrEqual(t, c.Nodes, 3, "fencing tokens need the right time on a majority")
			case fault.ReplicaPeer, fault.MoveSlots:
				require.NotEqual(t, f.Nodes[0], f.Peer)
			}

			for _, e := range faults[:i] {
				meet := slices.ContainsFunc(c.targets(&e), func(t faultTarget) bool { return slices.Contains(c.targets(&f), t) })
				require.False(t, meet && e.At+e.For > f.At, "%+v would wait for %+v", f, e)
			}
		}
	}
}

// The quarantine is what makes this safe, so without it a default run would not test the quarantine.
func TestAMajorityLosesItsDataInEveryDefaultRun(t *testing.T) {
	for seed := range uint64(200) {
		c := Config{Nodes: 3 + int(seed%3), Deployment: testbed.Deployments()[seed%4]}
		require.True(t, slices.ContainsFunc(Schedule(seed, c), func(f fault.Fault) bool {
			return len(f.Nodes) > testbed.Minority(c.Nodes) && slices.Contains(c.wipes(), f.Kind)
		}), "seed %d: %+v", seed, c)
	}
}

// A schedule for elections never has more than a minority of the nodes faulty at once. A node in quarantine counts as faulty.
func TestElectionsLoseAMinorityAtATime(t *testing.T) {
	for seed := range uint64(100) {
		c := Config{Nodes: 3 + int(seed%5), For: 90 * time.Second, Elections: true}.withDefaults()
		faults := Schedule(seed, c)
		for i, f := range faults {
			faulty := len(f.Nodes)
			for _, e := range faults[:i] {
				healthyAt := e.At + e.For
				if slices.Contains(quarantining, e.Kind) {
					healthyAt += c.quarantine()
				}
				if healthyAt > f.At {
					faulty += len(e.Nodes)
				}
			}
			require.LessOrEqual(t, faulty, testbed.Minority(c.Nodes), "seed %d at %v", seed, f.At)
		}
	}
}

func TestSomeNetworkFaultsAffectHalfOfTheClients(t *testing.T) {
	oneSide := make(map[bool]int)
	for _, f := range Schedule(1, Config{Nodes: 5, For: 3 * time.Minute}) {
		require.True(t, isOfTheNetwork(f.Kind) || !f.OneSide, "%+v", f)
		if isOfTheNetwork(f.Kind) {
			oneSide[f.OneSide]++
		}
	}
	require.Len(t, oneSide, 2)
}

func TestAProgramGetsNoFaultThatItWouldBypass(t *testing.T) {
	for d, proxied := range map[testbed.Deployment]bool{testbed.Masters: true, testbed.Endpoint: true, testbed.Sentinel: false, testbed.Cluster: false} {
		c := Config{Nodes: 3, Deployment: d, Program: []string{"worker"}}
		require.Equal(t, proxied, slices.ContainsFunc(c.kinds(), isOfTheNetwork), d)
		require.False(t, c.makes(fault.IsolateMaster), d)
	}
}

// Three minutes are what the release check has: every kind has to be in them.
func TestEveryKindOccurs(t *testing.T) {
	for seed := range uint64(20) {
		for _, d := range testbed.Deployments() {
			c := Config{Nodes: 5, For: 3 * time.Minute, Deployment: d}
			seen := countKinds(Schedule(seed, c))
			for _, k := range c.kinds() {
				require.GreaterOrEqual(t, seen[k], 1, "%s with seed %d on %s", k, seed, d)
			}
			require.Len(t, seen, len(c.kinds()))
		}
	}
	require.Greater(t, len(Schedule(1, Config{Nodes: 5})), 20)
}

func TestOnlyAnAddedMasterIsRemoved(t *testing.T) {
	for seed := range uint64(20) {
		var sizes []fault.Kind
		for _, f := range Schedule(seed, Config{Nodes: 3, Deployment: testbed.Cluster, For: 10 * time.Minute}) {
			if f.Kind == fault.AddMaster || f.Kind == fault.RemoveMaster {
				require.Equal(t, []fault.Kind{fault.AddMaster, fault.RemoveMaster}[len(sizes)%2], f.Kind, "seed %d after %v", seed, sizes)
				sizes = append(sizes, f.Kind)
			}
		}
		require.Greater(t, len(sizes), 2, "seed %d", seed)
	}
}

func TestOnlyChosenFaultsAreMade(t *testing.T) {
	for _, chosen := range [][]fault.Kind{{fault.Backup}, {fault.KillClient}, {fault.PauseClient, fault.Reset}, {fault.AddMaster}, {fault.AddMaster, fault.RemoveMaster, fault.RollingUpgrade}} {
		c := Config{Nodes: 3, Deployment: testbed.Cluster, For: 3 * time.Minute, Faults: chosen}
		require.NoError(t, c.CheckFaults())
		require.ElementsMatch(t, chosen, slices.Collect(maps.Keys(countKinds(Schedule(1, c)))))
	}
}

func countKinds(faults []fault.Fault) map[fault.Kind]int {
	seen := make(map[fault.Kind]int)
	for _, f := range faults {
		seen[f.Kind]++
	}
	return seen
}

func TestSchedule_HasNoClockFaultWithoutFakeClocks(t *testing.T) {
	seen := countKinds(Schedule(1, Config{Nodes: 5, For: 10 * time.Minute, noClocks: true}))
	require.Zero(t, seen[fault.ClockRate])
	require.Zero(t, seen[fault.KillWrongClock])
	require.Positive(t, seen[fault.KillEmpty])
	require.Empty(t, Schedule(1, Config{Nodes: 5, Profile: BeyondClock, noClocks: true}))
}

// A user's nodes are cut off, and stopped or killed only by the user's command.
func TestUserNodesAreOnlyCutOff(t *testing.T) {
	urls := []string{"a:1", "b:1", "c:1"}
	proxied := []fault.Kind{fault.PauseClient, fault.BlackholeUp, fault.BlackholeDown, fault.HoldUp, fault.HoldDown, fault.Delay, fault.Reset, fault.CutReply, fault.DropReplies, fault.Refuse}
	for _, with := range []struct {
		c     Config
		kinds []fault.Kind
	}{
		{Config{URLs: urls}, proxied},
		{Config{URLs: urls, NodeCommand: "true"}, append(slices.Clone(proxied), fault.CommandKill, fault.CommandStop)},
		{Config{URLs: urls, NodeCommand: "true", NodeActions: []string{"stop"}}, append(slices.Clone(proxied), fault.CommandStop)},
		{Config{URLs: urls, NodeActions: []string{"kill"}}, proxied},
	} {
		require.ElementsMatch(t, with.kinds, with.c.kinds())
		for seed := range uint64(50) {
			for _, f := range Schedule(seed, with.c) {
				require.Contains(t, with.kinds, f.Kind)
			}
		}
	}
}

func TestEachReplicatedDeploymentHasItsOwnFaults(t *testing.T) {
	only := func(d testbed.Deployment) (own []fault.Kind) {
		for _, k := range (Config{Nodes: 3, Deployment: d}).kinds() {
			if !slices.Contains(Config{URLs: []string{"a", "b", "c"}}.kinds(), k) && k != fault.KillClient {
				own = append(own, k)
			}
		}
		return own
	}
	require.Equal(t, []fault.Kind{fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.IsolateMaster, fault.Backup, fault.FreeBacklog, fault.PlannedFailover, fault.RollingUpgrade}, only(testbed.Sentinel))
	require.Equal(t, []fault.Kind{fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.MoveSlots, fault.Backup, fault.FreeBacklog, fault.PlannedFailover, fault.RollingUpgrade, fault.AddMaster, fault.RemoveMaster}, only(testbed.Cluster))

	for _, d := range testbed.Deployments()[1:] {
		faults := Schedule(1, Config{Nodes: 3, Deployment: d, Profile: BeyondForget, For: 30 * time.Second})
		lagging := countKinds(faults)[fault.LaggingReplica]
		require.Greater(t, lagging, 1)
		for _, f := range faults {
			require.True(t, len(f.Nodes) == 2 && f.For == promotionTime || len(f.Nodes) == 0, "%+v", f)
		}
	}
}

// In each Beyond profile, every fault on nodes hits three of five and is of one of the profile's kinds. Each of those kinds
// occurs.
func TestBeyondBreaksMajorities(t *testing.T) {
	for _, p := range Profiles()[1:] {
		faults := Schedule(1, Config{Nodes: 5, Profile: p, For: 15 * time.Second})
		for _, f := range faults {
			if len(f.Nodes) > 0 {
				require.Len(t, f.Nodes, 3)
				require.Contains(t, Config{Profile: p}.beyondKinds(), f.Kind)
			}
		}
		for _, k := range (Config{Profile: p}).beyondKinds() {
			require.Positive(t, countKinds(faults)[k], "%s of %s", k, p)
		}
	}
}

// The reader of a run's report has no source code at hand.
func TestEveryKindIsExplained(t *testing.T) {
	kinds := slices.Concat(
		Config{Nodes: 5, Deployment: testbed.Sentinel}.kinds(), Config{Nodes: 5, Deployment: testbed.Cluster}.kinds(),
		Config{Nodes: 5, CacheMode: true}.kinds(), Config{URLs: []string{"a", "b", "c"}, NodeCommand: "x"}.kinds(), Config{Profile: Beyond}.beyondKinds())
	for _, s := range scenarios {
		before, during := s.faults(Config{Nodes: 3})
		kinds = append(kinds, before.Kind, during.Kind)
	}
	for _, way := range ways {
		kinds = append(kinds, way.kind)
	}
	kinds = slices.DeleteFunc(kinds, func(k fault.Kind) bool { return k == "" })

	seen := make(map[fault.Kind]bool)
	for _, k := range kinds {
		require.NotEmpty(t, k.Says(), k)
		seen[k] = true
	}

	source, err := os.ReadFile("fault/kind.go")
	require.NoError(t, err)
	require.Len(t, seen, bytes.Count(source, []byte(` Kind = "`)), "a kind that nothing makes")
}
