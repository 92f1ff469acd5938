package main

import (
	"cmp"
	"fmt"
	"runtime"
	"time"
)

// targetKeyBits is the size of the RSA keys to which the targets apply.
const targetKeyBits = 2048

// fleetTargets has the most that this library may have in a scenario's rows. It applies to a fleet of the cell's usualSize.
var fleetTargets = map[string]map[fleetMetric]float64{
	largeScenario: {
		fleetMissedGrants: mostMissed, fleetMissedPings: mostMissed, fleetDials: 100, fleetCPURatio: 1.5,
		fleetLocksBack: 5, fleetPingBack: 5,
	},
	"endpoint/failover": {fleetPingBack: 15}, // locks wait for the quarantine
	"Sentinel/stall":    {fleetLocksBack: 5, fleetPingBack: 10},
	"Cluster/stall":     {fleetLocksBack: 5, fleetPingBack: 10},
	"Cluster/failover":  {fleetLocksBack: 45, fleetPingBack: 45},
}

// notPlayed is the error of a figure that its cell did not get to measure.
const notPlayed = "the cell could not be played"

const unitCore = "% of a core"

// fleetMetric is a row of each scenario in the fleet's table.
type fleetMetric struct {
	about, unit string
	ofSentinels bool // only Sentinel has the row
	isRecovery  bool // the row has a best peer
}

var (
	fleetProcesses       = fleetMetric{about: "processes"}
	fleetGrants          = fleetMetric{about: "healthy: grants", unit: unitPerSecond}
	fleetMissedGrants    = fleetMetric{about: "healthy: failed or late acquires", unit: "%"}
	fleetMissedPings     = fleetMetric{about: "healthy: failed or late PINGs", unit: "%"}
	fleetDials           = fleetMetric{about: "healthy: new connections to data servers", unit: unitPerSecond}
	fleetSentinelDials   = fleetMetric{about: "healthy: new connections to sentinels", unit: unitPerSecond, ofSentinels: true}
	fleetMasterClients   = fleetMetric{about: "healthy: open connections of a master"}
	fleetSentinelClients = fleetMetric{about: "healthy: open connections of a sentinel", ofSentinels: true}
	fleetMasterCPU       = fleetMetric{about: "healthy: CPU of a master", unit: unitCore}
	fleetCPURatio        = fleetMetric{about: "healthy: CPU of a master, relative to redsync", unit: "times"}
	fleetSentinelCPU     = fleetMetric{about: "healthy: CPU of a sentinel", unit: unitCore, ofSentinels: true}
	fleetOwnCPU          = fleetMetric{about: "healthy: CPU of all clients", unit: unitCore}
	fleetPingP50         = fleetMetric{about: "healthy: PING p50", unit: "ms"}
	fleetPingP99         = fleetMetric{about: "healthy: PING p99", unit: "ms"}
	fleetHealthySeconds  = fleetMetric{about: "healthy: measured for", unit: unitSeconds}

	fleetLocksBack         = fleetMetric{about: "locks are normal after", unit: unitSeconds, isRecovery: true}
	fleetPingBack          = fleetMetric{about: "PING is normal after", unit: unitSeconds, isRecovery: true}
	fleetPromoted          = fleetMetric{about: "replicas promoted"}
	fleetPeakDials         = fleetMetric{about: "peak of new connections to data servers", unit: unitPerSecond}
	fleetPeakSentinelDials = fleetMetric{about: "peak of new connections to sentinels", unit: unitPerSecond, ofSentinels: true}
	fleetDialsEach         = fleetMetric{about: "new connections of a process to data servers"}
	fleetSentinelDialsEach = fleetMetric{about: "new connections of a process to sentinels", ofSentinels: true}
	fleetWatched           = fleetMetric{about: "those were counted for", unit: unitSeconds}
)

// fleetMetrics has the order of the table.
var fleetMetrics = []fleetMetric{
	fleetProcesses, fleetGrants, fleetMissedGrants, fleetMissedPings,
	fleetDials, fleetSentinelDials, fleetMasterClients, fleetSentinelClients,
	fleetMasterCPU, fleetCPURatio, fleetSentinelCPU, fleetOwnCPU, fleetPingP50, fleetPingP99, fleetHealthySeconds,
	fleetLocksBack, fleetPingBack, fleetPromoted,
	fleetPeakDials, fleetPeakSentinelDials, fleetDialsEach, fleetSentinelDialsEach, fleetWatched,
}

// fleetReport puts the cells of each scenario side by side.
func (p *plan) fleetReport(cells []*fleetCell, start time.Time) *networkReport {
	n := &network{networkPlan: p.network}
	rows := make(map[[2]string]*row)
	for _, c := range cells {
		for _, m := range fleetMetrics {
			if m.ofSentinels && c.kind != kindSentinel {
				continue
			}

			key := [2]string{c.scenario(), m.about}
			if rows[key] == nil {
				rows[key] = n.row(c.scenario(), m.about, m.unit, c.target(m))
				rows[key].unranked = !m.isRecovery
			}
			if m != fleetCPURatio {
				rows[key].Figures[c.impl] = cmp.Or(c.figures[m], &figure{Error: notPlayed})
			}
		}

		// The ratio needs both cells of a scenario. With only one, its row has no figure and no verdict.
		cpu := rows[[2]string{c.scenario(), fleetMasterCPU.about}].Figures
		if cpu[nameRedlock] != nil && cpu[nameRedsync] != nil {
			rows[[2]string{c.scenario(), fleetCPURatio.about}].Figures[nameRedlock] = cpuRatio(cpu[nameRedlock], cpu[nameRedsync])
		}
	}

	title := fmt.Sprintf("A fleet on loopback, %s: one lock a second in each process, %d CPUs shared with the servers", p.fleet.transport(), runtime.NumCPU())
	return n.report(title, start)
}

// cpuRatio divides this library's figure by redsync's. An error of either is also the ratio's, which then misses its target.
func cpuRatio(ours, theirs *figure) *figure {
	switch {
	case ours.Value == nil:
		return ours
	case theirs.Error != "":
		return &figure{Error: "redsync: " + theirs.Error}
	case *theirs.Value == 0: // JSON has no infinity
		return &figure{Error: "redsync's master took no measurable CPU"}
	}
	return &figure{Value: new(*ours.Value / *theirs.Value), Error: ours.Error}
}

// target returns the target of a row, or nil. Another size has none, since a small fleet would reach it and prove nothing.
func (c *fleetCell) target(m fleetMetric) *float64 {
	target, hasTarget := fleetTargets[c.scenario()][m]
	if !hasTarget || c.processes != c.usualSize() || c.keyBits != targetKeyBits {
		return nil
	}
	return &target
}

func (p fleetPlan) transport() string {
	switch p.keyBits {
	case 0:
		return "without TLS"
	case ecdsaBits:
		return "TLS with ECDSA P-256"
	}
	return fmt.Sprint("TLS with RSA ", p.keyBits)
}
