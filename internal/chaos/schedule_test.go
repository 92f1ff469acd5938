package chaos

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAScheduleIsAFunctionOfItsSeed(t *testing.T) {
	for i, p := range append(Profiles(), Assume, Assume, BeyondForget, BeyondForget) {
		c := Config{Nodes: 5, Profile: p}
		if i >= len(Profiles()) {
			c.Deployment = Deployments()[1+i%2]
		}
		first := Schedule(1, c)
		require.NotEqual(t, first, Schedule(2, c))
		c.Progress = func(Snapshot) {}
		require.Equal(t, first, Schedule(1, c), "and of what it is made for")
	}
}

// quarantining are the kinds after which a node is quarantined.
var quarantining = []Kind{KillEmpty, KillEverySec, KillAlways, KillWrongClock, CommandKill, FlushAll, ReplicaNowhere, ReplicaPeer,
	FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, MoveSlots, PlannedFailover, RollingUpgrade, AddMaster, RemoveMaster}

func TestAScheduleKeepsTheAssumptions(t *testing.T) {
	for seed := range uint64(300) {
		c := Config{Nodes: 1 + int(seed%7), For: 90 * time.Second, Deployment: Deployments()[seed%4]}.withDefaults()
		faults := Schedule(seed, c)
		require.True(t, slices.IsSortedFunc(faults, func(a, b Fault) int { return int(a.At - b.At) }))

		for i, f := range faults {
			require.LessOrEqual(t, f.At+f.For, c.For-c.Quiet, "%+v is undone before the quiet part", f)
			require.Less(t, f.Client, c.Clients)
			switch f.Kind {
			case KillEverySec:
				require.Equal(t, aofEverySec, persistence(f.Nodes[0]))
			case KillAlways:
				require.Equal(t, aofAlways, persistence(f.Nodes[0]))
			case ClockRate:
				require.InDelta(t, 1, f.Rate, 0.0041, "within the drift of 1 %")
				require.NotEqual(t, 1.0, f.Rate)
			case KillWrongClock:
				require.Negative(t, f.Offset, "put right it ends the node's own quarantine, never a key late")
				require.GreaterOrEqual(t, c.Nodes, 3, "fencing tokens need the right time on a majority")
			case ReplicaPeer, MoveSlots:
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
		c := Config{Nodes: 3 + int(seed%3), Deployment: Deployments()[seed%4]}
		require.True(t, slices.ContainsFunc(Schedule(seed, c), func(f Fault) bool {
			return len(f.Nodes) > minority(c.Nodes) && slices.Contains(c.wipes(), f.Kind)
		}), "seed %d: %+v", seed, c)
	}
}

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
			require.LessOrEqual(t, faulty, minority(c.Nodes), "seed %d at %v", seed, f.At)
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
	for d, proxied := range map[Deployment]bool{Masters: true, Endpoint: true, Sentinel: false, Cluster: false} {
		c := Config{Nodes: 3, Deployment: d, Program: []string{"worker"}}
		require.Equal(t, proxied, slices.ContainsFunc(c.kinds(), isOfTheNetwork), d)
		require.False(t, c.makes(IsolateMaster), d)
	}
}

// Three minutes are what the release check has: every kind has to be in them.
func TestEveryKindOccurs(t *testing.T) {
	for seed := range uint64(20) {
		for _, d := range Deployments() {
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
		var sizes []Kind
		for _, f := range Schedule(seed, Config{Nodes: 3, Deployment: Cluster, For: 10 * time.Minute}) {
			if f.Kind == AddMaster || f.Kind == RemoveMaster {
				require.Equal(t, []Kind{AddMaster, RemoveMaster}[len(sizes)%2], f.Kind, "seed %d after %v", seed, sizes)
				sizes = append(sizes, f.Kind)
			}
		}
		require.Greater(t, len(sizes), 2, "seed %d", seed)
	}
}

func TestOnlyChosenFaultsAreMade(t *testing.T) {
	for _, chosen := range [][]Kind{{Backup}, {KillClient}, {PauseClient, Reset}, {AddMaster}, {AddMaster, RemoveMaster, RollingUpgrade}} {
		c := Config{Nodes: 3, Deployment: Cluster, For: 3 * time.Minute, Faults: chosen}
		require.NoError(t, c.CheckFaults())
		require.ElementsMatch(t, chosen, slices.Collect(maps.Keys(countKinds(Schedule(1, c)))))
	}
}

func countKinds(faults []Fault) map[Kind]int {
	seen := make(map[Kind]int)
	for _, f := range faults {
		seen[f.Kind]++
	}
	return seen
}

func TestWithoutClocksNoneIsSet(t *testing.T) {
	seen := countKinds(Schedule(1, Config{Nodes: 5, For: 10 * time.Minute, noClocks: true}))
	require.Zero(t, seen[ClockRate])
	require.Zero(t, seen[KillWrongClock])
	require.Positive(t, seen[KillEmpty])
	require.Empty(t, Schedule(1, Config{Nodes: 5, Profile: BeyondClock, noClocks: true}))
}

// A user's nodes are cut off, and stopped or killed only by the user's command.
func TestUserNodesAreOnlyCutOff(t *testing.T) {
	urls := []string{"a:1", "b:1", "c:1"}
	proxied := []Kind{PauseClient, BlackholeUp, BlackholeDown, HoldUp, HoldDown, Delay, Reset, CutReply, DropReplies, Refuse}
	for _, with := range []struct {
		c     Config
		kinds []Kind
	}{
		{Config{URLs: urls}, proxied},
		{Config{URLs: urls, NodeCommand: "true"}, append(slices.Clone(proxied), CommandKill, CommandStop)},
		{Config{URLs: urls, NodeCommand: "true", NodeActions: []string{"stop"}}, append(slices.Clone(proxied), CommandStop)},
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
	only := func(d Deployment) (own []Kind) {
		for _, k := range (Config{Nodes: 3, Deployment: d}).kinds() {
			if !slices.Contains(Config{URLs: []string{"a", "b", "c"}}.kinds(), k) && k != KillClient {
				own = append(own, k)
			}
		}
		return own
	}
	require.Equal(t, []Kind{FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, Backup, FreeBacklog, PlannedFailover, RollingUpgrade}, only(Sentinel))
	require.Equal(t, []Kind{FailoverByHand, KillMaster, StopMaster, LaggingReplica, MoveSlots, Backup, FreeBacklog, PlannedFailover, RollingUpgrade, AddMaster, RemoveMaster}, only(Cluster))

	for _, d := range Deployments()[1:] {
		faults := Schedule(1, Config{Nodes: 3, Deployment: d, Profile: BeyondForget, For: 30 * time.Second})
		lagging := countKinds(faults)[LaggingReplica]
		require.Greater(t, lagging, 1)
		for _, f := range faults {
			require.True(t, len(f.Nodes) == 2 && f.For == promotionTime || len(f.Nodes) == 0, "%+v", f)
		}
	}
}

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
		Config{Nodes: 5, Deployment: Sentinel}.kinds(), Config{Nodes: 5, Deployment: Cluster}.kinds(),
		Config{Nodes: 5, CacheMode: true}.kinds(), Config{URLs: []string{"a", "b", "c"}, NodeCommand: "x"}.kinds(), Config{Profile: Beyond}.beyondKinds())
	for _, s := range scenarios {
		before, during := s.faults(Config{Nodes: 3})
		kinds = append(kinds, before.Kind, during.Kind)
	}
	kinds = slices.DeleteFunc(kinds, func(k Kind) bool { return k == "" })

	seen := make(map[Kind]bool)
	for _, k := range kinds {
		require.NotEmpty(t, k.Says(), k)
		seen[k] = true
	}
	require.Len(t, descriptions, len(seen), "a kind that nothing makes")
}
