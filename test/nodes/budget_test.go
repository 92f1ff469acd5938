package nodes_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the budget of one Locker: how many new connections and commands a second it may send to a server in
// trouble. Each retry has a bound of its own, and only this test bounds their sum. It counts RESP commands, those of the
// login too, and every dial, also one that is refused. budget_stage_test.go has the kinds of node, the loads and the faults.
//
// With -v the test prints each cell. To play one:
//
//	TEST_SIZE=long go test ./test/nodes -v -run 'TestBudget/Sentinel/^idle$/^failover$'

// ceiling is a row of a budget. It applies to the cells with one of its kinds, loads and faults; nil stands for all.
type ceiling struct {
	kinds, loads, faults []string
	most                 rate
}

func anyOf(names ...string) []string { return names }

var (
	clusters  = anyOf(onCluster)
	addresses = anyOf(onPlain, onThree, onReplicated, onEndpoint)
	quorums   = anyOf(onThree, onCluster) // the other masters carry the load on while one is struck

	busyLoads  = anyOf(busyLoad, busyCache)
	idleLoads  = anyOf(idleLoad, idleCache)
	leaseLoads = anyOf(leaseLoad)

	lateFaults     = anyOf(lateMaster, veryLateMaster, lateSentinel, lateSentinels)
	silentFaults   = anyOf(silentMaster, silentSentinel, silentSentinels)
	slowFaults     = slices.Concat(lateFaults, silentFaults)
	sentinelFaults = anyOf(lateSentinels, silentSentinels, deadSentinel)
	failovers      = anyOf(crashFailover, lateReplica)
	closedDoors    = anyOf(deadMaster, newPassword, stillLoading, demotedMaster, clusterDown) // no connection passes its check
	refusedWrites  = anyOf(noReplicas, fullMemory)
	refusalFaults  = slices.Concat(closedDoors, refusedWrites)
)

// serverBudget has the ceilings at the server that gets most. The first row that applies counts. The ceilings allow for the
// largest jitter, with which a node that is down is dialled 2.7 times a second, and once more for a caller.
var serverBudget = []ceiling{
	// In cache mode each bucket of a Cluster uses its ledger, and a slow master gets a check from each.
	{nil, anyOf(idleLoad), anyOf(noFault), rate{0, 0}},
	{clusters, idleLoads, nil, rate{0.8, 35}},
	{nil, idleLoads, nil, rate{0.6, 12}},

	// These two loads are counted from the start. After a failover, each bucket has its own seal to write and to read.
	{clusters, anyOf(restingLoad), failovers, rate{1.5, 40}},
	{nil, anyOf(restingLoad), nil, rate{1, 15}},
	{clusters, leaseLoads, anyOf(crashFailover, demotedMaster), rate{3, 115}},
	{quorums, leaseLoads, lateFaults, rate{1.1, 10}},
	{addresses, leaseLoads, slowFaults, rate{3.3, 10}}, // both the renewal and its probe are tried again every 500 ms
	{nil, leaseLoads, slowFaults, rate{2.5, 10}},
	{nil, leaseLoads, failovers, rate{2, 25}},

	// Under CLUSTERDOWN each master is tried, and each of those lookups dials the dead one.
	{clusters, nil, anyOf(clusterDown), rate{9, 65}},

	// A lock that the other masters have granted is also released on one that has refused it.
	{quorums, anyOf(busyLoad), refusedWrites, rate{0.2, 430}},
	{quorums, anyOf(busyCache), refusedWrites, rate{0.2, 620}},
	{quorums, anyOf(busyLoad), nil, rate{3.8, 210}},
	{quorums, anyOf(busyCache), nil, rate{3.8, 380}},

	{nil, nil, closedDoors, rate{3.8, 58}},
	{clusters, nil, lateFaults, rate{0.4, 150}},
	{clusters, nil, failovers, rate{1.8, 45}},
	{nil, busyLoads, anyOf(lateMaster, veryLateMaster, silentMaster), rate{0.7, 12}},
	{nil, busyLoads, failovers, rate{0.7, 20}},
	{nil, anyOf(busyLoad), nil, rate{0.7, 225}},
	{nil, anyOf(busyCache), refusedWrites, rate{0.7, 380}},
	{nil, anyOf(busyCache), nil, rate{0.7, 310}},
	{nil, nil, refusedWrites, rate{0.7, 75}},
	{nil, nil, nil, rate{0.7, 20}},
}

// probeDials comes on top of a row for an address that is in use.
const probeDials = 0.9

// sentinelBudget is like serverBudget, for the sentinel that gets most. One that is down is dialled by each lookup.
var sentinelBudget = []ceiling{
	{nil, anyOf(idleLoad), anyOf(noFault), rate{0, 0}},
	{nil, nil, sentinelFaults, rate{2.2, 10}},
	{nil, nil, nil, rate{0.45, 16}},
}

// The rules, which compare a cell with the healthy one of its kind and load.
const (
	// A slow server gets some new connections even if a healthy one gets none, since only a new one shows that the old one
	// alone is slow, or was dropped. These are their rates once they have backed off.
	dialsIfLate   = 0.6
	dialsIfSilent = 0.8
	// quickerDials comes on top of a healthy server's probes: the try for a quicker connection every 6 to 8 s, and a dial that
	// jitter has moved into the time of the count.
	quickerDials = 0.4

	// refusalFactor bounds the commands to a server that refuses, as a multiple of those to a healthy one.
	refusalFactor = 2
	// pacedCommands is the rate of commands that comes on top, from the retries that a clock paces.
	pacedCommands = 75
)

func isAmong(names []string, name string) bool { return names == nil || slices.Contains(names, name) }

// budgetCell names a cell of the table.
type budgetCell struct{ kind, load, fault string }

// checkCeiling fails if spent is above the cell's row of a budget.
func (c budgetCell) checkCeiling(t *testing.T, budget []ceiling, whom string, spent rate) {
	t.Helper()
	row := slices.IndexFunc(budget, func(r ceiling) bool {
		return isAmong(r.kinds, c.kind) && isAmong(r.loads, c.load) && isAmong(r.faults, c.fault)
	})

	most := budget[row].most
	if slices.Contains(addresses, c.kind) && !slices.Contains(idleLoads, c.load) && !slices.Contains(closedDoors, c.fault) {
		most.dials += probeDials
	}
	if spent.dials > most.dials || spent.commands > most.commands {
		t.Errorf("%s gets %.2f new connections and %.1f commands a second, and its ceilings are %v and %v", whom, spent.dials, spent.commands, most.dials, most.commands)
	}
}

// leasesDependOnDials reports whether the Locker holds leases that a later connection could cost.
func (c budgetCell) leasesDependOnDials() bool {
	isBusy := slices.Contains(busyLoads, c.load)
	if slices.Contains(sentinelFaults, c.fault) {
		return isBusy || c.load == leaseLoad // the master grants locks for as long as it is confirmed
	}

	// The leases of a quorum can spare a node that answers late, but not one that may be behind a black hole. That is how
	// an address looks whose probe takes longer than it is valid.
	if slices.Contains(quorums, c.kind) && isBusy {
		return c.fault == silentMaster || c.kind == onThree && c.fault == veryLateMaster
	}
	return c.load == leaseLoad
}

// checkRules fails if a fault makes the Locker send much more than in health.
func (c budgetCell) checkRules(t *testing.T, whom string, spent, healthy rate) {
	t.Helper()
	allowed := max(healthy.dials+quickerDials, dialsIfLate)
	if slices.Contains(silentFaults, c.fault) {
		allowed = max(allowed, dialsIfSilent)
	}
	if slices.Contains(slowFaults, c.fault) && !c.leasesDependOnDials() && spent.dials > allowed {
		t.Errorf("%s gets %.2f new connections a second while answers are late, and %.2f in health", whom, spent.dials, healthy.dials)
	}

	isFailover := c.kind == onCluster && c.fault == demotedMaster
	if slices.Contains(refusalFaults, c.fault) && !isFailover && spent.commands > refusalFactor*healthy.commands+pacedCommands {
		t.Errorf("%s gets %.0f commands a second under a refusal, and %.0f in health", whom, spent.commands, healthy.commands)
	}
}

func (c budgetCell) check(t *testing.T, spent, healthy spending) {
	t.Helper()
	if c.kind == onSentinel {
		t.Logf("%-10s %-12s %-16s %v sentinel %v", c.kind, c.load, c.fault, spent.server, spent.sentinel)
	} else {
		t.Logf("%-10s %-12s %-16s %v", c.kind, c.load, c.fault, spent.server)
	}

	c.checkCeiling(t, serverBudget, "a server", spent.server)
	c.checkCeiling(t, sentinelBudget, "a sentinel", spent.sentinel)
	c.checkRules(t, "a server", spent.server, healthy.server)
	c.checkRules(t, "a sentinel", spent.sentinel, healthy.sentinel)
}

// For each kind of node, load and fault, a Locker's new connections and commands a second stay within serverBudget and
// sentinelBudget, and within what checkRules allows beside the healthy cell.
func TestBudget(t *testing.T) {
	testmain.Long(t)
	locktest.PrepareNetworks()
	for _, kind := range budgetKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			for _, load := range budgetLoads {
				t.Run(load.name, func(t *testing.T) {
					t.Parallel()
					playFaults(t, kind, load)
				})
			}
		})
	}
}

func playFaults(t *testing.T, kind budgetKind, load budgetLoad) {
	healthy := playCell(t, kind, load, budgetFaults[0])
	if slices.Contains(busyLoads, load.name) {
		assert.GreaterOrEqual(t, healthy.server.commands, 100.0, "the count misses acquires or releases")
	}

	for _, fault := range budgetFaults {
		if !isAmong(fault.kinds, kind.name) {
			continue
		}
		t.Run(fault.name, func(t *testing.T) {
			spent := healthy
			if fault.name != noFault {
				spent = playCell(t, kind, load, fault)
			}
			budgetCell{kind.name, load.name, fault.name}.check(t, spent, healthy)
		})
	}
}

// A Locker that sends nothing while it rests must first find out where its master is. docs/performance.md has these figures.
func TestBudget_ACallAfterARest(t *testing.T) {
	const trip = time.Millisecond // of the network, and of a TCP handshake
	trips := map[string]int{onPlain: 4, onThree: 4, onReplicated: 4, onEndpoint: 4, onSentinel: 4, onCluster: 2}

	locktest.PrepareNetworks()
	for _, kind := range budgetKinds {
		t.Run(kind.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &budgetStage{T: t, network: locktest.NewNetwork()}
				kind.build(s)
				l := s.locker(s.network.NewClient())
				require.NoError(t, l.InitForce(t.Context()))
				pairTimes(t, l, "job")
				time.Sleep(40 * time.Second)

				acquire, release := pairTimes(t, l, "job")
				assert.Equal(t, time.Duration(trips[kind.name])*trip, acquire)
				assert.Equal(t, trip, release)
			})
		})
	}
}
