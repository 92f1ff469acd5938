package chaos_test

import (
	"flag"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// runRandomFaults runs the random faults of redlock chaos on five self-hosted nodes, and logs the result. If the run
// finds a violation, its history is kept after the test.
func runRandomFaults(t *testing.T, c chaos.Config) chaos.Result {
	t.Helper()
	testmain.NeedRedis(t)

	c.Nodes = 5
	c.NodeTimeout = 250 * time.Millisecond // a test of the other queue may load the machine
	out, err := chaos.Run(t.Context(), c)
	if err != nil {
		t.Fatalf("seed %d: %v", c.Seed, err)
	}

	t.Logf("seed %d: %d faults (%d left out), %d grants, %.1f a second, hand-over p50 %.1f ms p99 %.1f ms, %d inside a process, %d operations, of unknown outcome %d",
		out.Seed, len(out.Faults), out.FaultsSkipped, out.Grants, out.GrantsPerSec, out.Handover.P50, out.Handover.P99, out.LocalHandovers, out.Ops, out.Unknowns)
	for _, f := range out.Faults {
		t.Logf("%6d ms, for %4d ms: %s %s%s %s", f.AtMillis, f.Millis, f.Kind, f.Node, f.Client, f.Error)
	}
	return out
}

var attackSeed = flag.Uint64("attack.seed", 1, "the schedule of TestAttackWithinAssumptions and TestAttackReplicas")

// attackLength is long enough to inject every kind of fault, and to try again one that missed its turn. A kind waits
// while two of the five nodes are faulty, and many faults occupy a node for a whole quarantine, so with seed 1 the last
// kind comes after about 100 s. An overloaded machine injects a quarter fewer faults in that time.
const attackLength = 180 * time.Second

// TestAttackWithinAssumptions injects every kind of random fault that the lock must survive on plain servers.
func TestAttackWithinAssumptions(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)

	out := runRandomFaults(t, chaos.Config{For: attackLength, Seed: *attackSeed})
	if !out.AsExpected() {
		t.Errorf("verdict %s; replay it with redlock chaos --self-hosted 5 --for %v --seed %d; the history is in %s", out.Verdict, attackLength, *attackSeed, out.Kept)
		for _, v := range out.Violations[:min(len(out.Violations), 5)] {
			t.Errorf("%s: %s", v.Rule, v.Text)
		}
	}

	// A run with few faults or without grants would pass whatever the lock does.
	if len(out.Faults) < 30 || out.Grants == 0 || out.LocalHandovers == 0 || !out.ProgressJudged {
		t.Errorf("%d faults, %d grants, %d handed over inside a process, progress judged: %v; that shows too little",
			len(out.Faults), out.Grants, out.LocalHandovers, out.ProgressJudged)
	}

	for kind, n := range out.FaultCounts {
		if n == 0 {
			t.Errorf("%s was never made", kind)
		}
	}
	if out.NoClocks != "" {
		t.Errorf("clocks were left alone: %s", out.NoClocks)
	}
}

// TestAttackReplicas runs a minute of random faults on five Sentinel groups, and then on a Cluster of five masters.
// Masters fail over on command, or because they are killed, hang or are partitioned together with half of the clients.
// Lagging replicas are promoted, and slots move.
func TestAttackReplicas(t *testing.T) {
	testmain.Long(t)
	heavyQueue.join(t)

	for _, d := range []testbed.Deployment{testbed.Sentinel, testbed.Cluster} {
		t.Run(string(d), func(t *testing.T) {
			out := runRandomFaults(t, chaos.Config{For: 65 * time.Second, Seed: *attackSeed, Deployment: d})
			if !out.AsExpected() {
				t.Errorf("verdict %s; replay it with redlock chaos --self-hosted 5 --as %s --for 65s --seed %d; the history is in %s", out.Verdict, d, *attackSeed, out.Kept)
				for _, v := range out.Violations[:min(len(out.Violations), 5)] {
					t.Errorf("%s: %s", v.Rule, v.Text)
				}
			}

			// The run is evidence only if votes really moved from one server to another.
			promotions := 0
			for _, k := range []fault.Kind{fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.IsolateMaster, fault.MoveSlots,
				fault.PlannedFailover, fault.RollingUpgrade, fault.AddMaster, fault.RemoveMaster} {
				promotions += out.FaultCounts[k]
			}

			if promotions < 2 || out.Grants == 0 || !out.ProgressJudged {
				t.Errorf("%d promotions, %d grants, progress judged: %v; that shows too little", promotions, out.Grants, out.ProgressJudged)
			}
		})
	}
}
