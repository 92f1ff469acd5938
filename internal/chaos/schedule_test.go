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

// forgetting are the kinds after which a node has to abstain.
var forgetting = []Kind{KillEmpty, KillEverySec, KillAlways, KillWrongClock, CommandKill, FlushAll, ReplicaNowhere, ReplicaPeer,
	FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, MoveSlots, PlannedFailover, RollingUpgrade, AddMaster, RemoveMaster}

func TestAssumeBreaksAMinorityAtATime(t *testing.T) {
	for seed := range uint64(200) {
		c := Config{Nodes: 3 + int(seed%5), For: 90 * time.Second, Deployment: Deployments()[seed%3]}.withDefaults()
		faults := Schedule(seed, c)
		require.True(t, slices.IsSortedFunc(faults, func(a, b Fault) int { return int(a.At - b.At) }))
		for i, f := range faults {
			require.LessOrEqual(t, f.At+f.For, c.For-c.Quiet, "%+v is undone before the quiet part", f)
			if len(f.Nodes) == 0 {
				require.Contains(t, []Kind{PauseClient, KillClient}, f.Kind)
				require.Less(t, f.Client, c.Clients)
				continue
			}
			if c.everywhere(f.Kind) {
				require.Len(t, f.Nodes, c.Nodes)
			} else {
				require.Len(t, f.Nodes, 1)
			}
			least := f.For
			if slices.Contains(forgetting, f.Kind) {
				least += c.quarantine()
			}
			require.Greater(t, f.Faulty, least, "%+v counts until it is sound again", f)
			switch f.Kind {
			case KillEverySec:
				require.Equal(t, everySecond, persistence(f.Nodes[0]))
			case KillAlways:
				require.Equal(t, always, persistence(f.Nodes[0]))
			case ClockRate:
				require.InDelta(t, 1, f.Rate, 0.0041, "within the drift of 1 %")
				require.NotEqual(t, 1.0, f.Rate)
			case KillWrongClock:
				require.Negative(t, f.Offset, "put right it ends the node's own quarantine, never a key late")
			}
			if f.Kind == ReplicaPeer || f.Kind == MoveSlots {
				require.NotEqual(t, f.Nodes[0], f.Peer)
			}
			faulty := []int{f.Nodes[0]}
			for _, e := range faults[:i] {
				if c.upsets(e.Kind) && c.upsets(f.Kind) {
					require.GreaterOrEqual(t, f.At, e.At+e.For+whole, "a Cluster agrees on one thing at a time")
				}
				if len(e.Nodes) > 0 && (c.everywhere(e.Kind) || c.everywhere(f.Kind)) {
					require.GreaterOrEqual(t, f.At, e.At+e.Faulty, "work on a whole Cluster is alone")
				}
				if e.Kind == ReplicaPeer && e.At+e.Faulty > f.At && !slices.Contains(faulty, e.Peer) {
					faulty = append(faulty, e.Peer) // its replid changed
				}
				if len(e.Nodes) > 0 && e.At+e.Faulty > f.At && !slices.Contains(faulty[1:], e.Nodes[0]) {
					require.NotContains(t, faulty, e.Nodes[0], "hit again before it is sound")
					faulty = append(faulty, e.Nodes[0])
				}
			}
			require.LessOrEqual(t, len(faulty), minority(c.Nodes), "seed %d at %v", seed, f.At)
		}
	}
}

// Three minutes are what the gate has: every kind has to be in them.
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

// Their nodes are cut off, and stopped or killed only by their own command.
func TestTheirNodesAreOnlyCutOff(t *testing.T) {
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

func TestReplicasAreForEachDeploymentsFaults(t *testing.T) {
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
			require.True(t, len(f.Nodes) == 2 && f.For == promotion || len(f.Nodes) == 0, "%+v", f)
		}
	}
}

func TestBeyondBreaksMajorities(t *testing.T) {
	for _, p := range Profiles()[1:] {
		faults := Schedule(1, Config{Nodes: 5, Profile: p, For: 15 * time.Second})
		for _, f := range faults {
			if len(f.Nodes) > 0 {
				require.Len(t, f.Nodes, 3)
				require.Contains(t, Config{Profile: p}.breaks(), f.Kind)
			}
		}
		for _, k := range (Config{Profile: p}).breaks() {
			require.Positive(t, countKinds(faults)[k], "%s of %s", k, p)
		}
	}
}

// Who reads the page of a run has no source at hand.
func TestEveryKindIsExplained(t *testing.T) {
	kinds := slices.Concat(
		Config{Nodes: 5, Deployment: Sentinel}.kinds(), Config{Nodes: 5, Deployment: Cluster}.kinds(),
		Config{Nodes: 5}.kinds(), Config{URLs: []string{"a", "b", "c"}, NodeCommand: "x"}.kinds(), Config{Profile: Beyond}.breaks())
	seen := make(map[Kind]bool)
	for _, k := range kinds {
		require.NotEmpty(t, k.Says(), k)
		seen[k] = true
	}
	require.Len(t, says, len(seen), "a kind that nothing makes")
}
