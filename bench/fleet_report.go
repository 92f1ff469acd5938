package main

import (
	"cmp"
	"fmt"
	"runtime"
	"time"
)

// targetKeyBits is the size of the RSA keys to which the targets apply.
const targetKeyBits = 2048

// recoveryTarget is within how many seconds locks and PING must be normal.
type recoveryTarget struct{ locks, ping float64 }

// recoveryTargets has the scenarios that have a target. It applies to a fleet of the size in fleetSizes.
var recoveryTargets = map[string]recoveryTarget{
	"endpoint/stall":   {15, 15},
	"Sentinel/stall":   {5, 10},
	"Cluster/stall":    {5, 10},
	"Cluster/failover": {45, 45},
}

const unitCore = "% of a core"

// fleetMetric is a row of each scenario in the fleet's table.
type fleetMetric struct {
	about, unit string
	ofSentinels bool // only Sentinel has the row
	isRecovery  bool // the row has a best peer, and may have the target
}

var (
	fleetProcesses       = fleetMetric{about: "processes"}
	fleetGrants          = fleetMetric{about: "healthy: grants", unit: unitPerSecond}
	fleetDials           = fleetMetric{about: "healthy: new connections to data servers", unit: unitPerSecond}
	fleetSentinelDials   = fleetMetric{about: "healthy: new connections to sentinels", unit: unitPerSecond, ofSentinels: true}
	fleetMasterClients   = fleetMetric{about: "healthy: open connections of a master"}
	fleetSentinelClients = fleetMetric{about: "healthy: open connections of a sentinel", ofSentinels: true}
	fleetMasterCPU       = fleetMetric{about: "healthy: CPU of a master", unit: unitCore}
	fleetSentinelCPU     = fleetMetric{about: "healthy: CPU of a sentinel", unit: unitCore, ofSentinels: true}
	fleetOwnCPU          = fleetMetric{about: "healthy: CPU of all clients", unit: unitCore}
	fleetPingP50         = fleetMetric{about: "healthy: PING p50", unit: "ms"}
	fleetPingP99         = fleetMetric{about: "healthy: PING p99", unit: "ms"}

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
	fleetProcesses, fleetGrants, fleetDials, fleetSentinelDials, fleetMasterClients, fleetSentinelClients,
	fleetMasterCPU, fleetSentinelCPU, fleetOwnCPU, fleetPingP50, fleetPingP99,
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
			rows[key].Figures[c.impl] = cmp.Or(c.figures[m], &figure{Error: "the cell could not be played"})
		}
	}

	title := fmt.Sprintf("A fleet on loopback, %s: one lock a second in each process, %d CPUs shared with the servers", p.fleet.transport(), runtime.NumCPU())
	return n.report(title, start)
}

// target returns the target of a row, or nil. Another size has none, since a small fleet would reach it and prove nothing.
func (c *fleetCell) target(m fleetMetric) *float64 {
	target, hasTarget := recoveryTargets[c.scenario()]
	isSize := c.processes == fleetSizes[c.kind] && c.keyBits == targetKeyBits
	switch {
	case !m.isRecovery || !hasTarget || !isSize:
		return nil
	case m == fleetLocksBack:
		return new(target.locks)
	}
	return new(target.ping)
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
