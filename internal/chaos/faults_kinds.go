package chaos

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file says what the schedule must know of each kind of fault, and which kinds a run can make.

// needs is what a run must have for a kind of fault.
type needs int

const (
	needsProxies       needs = iota // clients that connect through the proxies
	needsSelfHosted                 // self-hosted servers of any deployment
	needsCacheMode                  // the same, and clients in cache mode
	needsPlainServers               // self-hosted masters without replicas
	needsClocks                     // three or more of them, whose clocks can be set: a majority needs the right time
	needsPeer                       // two or more such masters
	needsReplicas                   // self-hosted nodes with replicas
	needsSafePromotion              // the same; a Cluster of three masters or more, since with fewer nothing stops a replaced master
	needsProxiedGroup               // a self-hosted Sentinel group whose clients connect through proxies
	needsThreeShards                // a self-hosted Cluster of three masters or more
	needsKillCommand                // a user's nodes, and a command that kills and starts them
	needsStopCommand                // a user's nodes, and a command that stops them and lets them go on
)

// persistence returns the mode of node i under random faults. A third of the servers has each.
func persistence(i int) testbed.AOFMode { return testbed.AOFMode(i % 3) }

// trait is what the schedule must know of a kind. Lengths are in thousandths of
// a lease's validity.
type trait struct {
	kind          fault.Kind
	least, most   int
	needs         needs
	quarantines   bool              // the node is quarantined afterwards
	isMaintenance bool              // see testbed/maintenance.go; the length is what the work is expected to take
	only          []testbed.AOFMode // persistence that the node must have; any, if empty
}

var nodeTraits = []trait{
	{kind: fault.KillEmpty, most: 1000, quarantines: true, needs: needsPlainServers},
	{kind: fault.KillEverySec, most: 1000, quarantines: true, needs: needsPlainServers, only: []testbed.AOFMode{testbed.AOFEverySec}},
	{kind: fault.KillAlways, most: 1000, quarantines: true, needs: needsPlainServers, only: []testbed.AOFMode{testbed.AOFAlways}},
	{kind: fault.KillWrongClock, least: 100, most: 1500, quarantines: true, needs: needsClocks},
	{kind: fault.FlushAll, quarantines: true, needs: needsPlainServers},
	{kind: fault.ReplicaNowhere, least: 100, most: 1000, quarantines: true, needs: needsPlainServers},
	{kind: fault.ReplicaPeer, least: 200, most: 1500, quarantines: true, needs: needsPeer},
	{kind: fault.StopServer, least: 100, most: 2500, needs: needsPlainServers},
	{kind: fault.ScriptFlush, needs: needsPlainServers},
	{kind: fault.MaxMemory, least: 200, most: 2000, needs: needsPlainServers},
	{kind: fault.Eviction, least: 200, most: 2000, needs: needsPlainServers},
	{kind: fault.EvictVolatile, needs: needsCacheMode},
	{kind: fault.EvictAllKeys, quarantines: true, needs: needsCacheMode},
	{kind: fault.ClockRate, least: 1000, most: 3000, needs: needsClocks},
	{kind: fault.FailoverByHand, quarantines: true, needs: needsReplicas},
	{kind: fault.KillMaster, least: 200, most: 4000, quarantines: true, needs: needsReplicas},
	{kind: fault.StopMaster, least: 1000, most: 5000, quarantines: true, needs: needsReplicas},
	{kind: fault.LaggingReplica, least: 1500, most: 4000, quarantines: true, needs: needsSafePromotion},
	{kind: fault.IsolateMaster, least: 3000, most: 12000, quarantines: true, needs: needsProxiedGroup},
	{kind: fault.MoveSlots, least: 200, most: 2000, quarantines: true, needs: needsThreeShards},
	{kind: fault.Backup, isMaintenance: true, needs: needsSelfHosted},
	{kind: fault.FreeBacklog, least: 3000, most: 3000, isMaintenance: true, needs: needsSelfHosted},
	{kind: fault.PlannedFailover, least: 1000, most: 1000, isMaintenance: true, quarantines: true, needs: needsReplicas},
	{kind: fault.RollingUpgrade, least: 4000, most: 4000, isMaintenance: true, quarantines: true, needs: needsReplicas},
	{kind: fault.AddMaster, least: 4000, most: 4000, isMaintenance: true, quarantines: true, needs: needsThreeShards},
	{kind: fault.RemoveMaster, least: 2000, most: 2000, isMaintenance: true, quarantines: true, needs: needsThreeShards},
	{kind: fault.CommandKill, least: 200, most: 2000, quarantines: true, needs: needsKillCommand},
	{kind: fault.CommandStop, least: 200, most: 2500, needs: needsStopCommand},
	{kind: fault.BlackholeUp, least: 200, most: 2500},
	{kind: fault.BlackholeDown, least: 200, most: 2500},
	{kind: fault.HoldUp, least: 200, most: 2500},
	{kind: fault.HoldDown, least: 200, most: 2500},
	{kind: fault.Delay, least: 200, most: 2000},
	{kind: fault.Reset},
	{kind: fault.CutReply, least: 200, most: 1000},
	{kind: fault.DropReplies, least: 200, most: 1000},
	{kind: fault.Refuse, least: 200, most: 2000},
}

// can reports whether a kind of fault can be made in this run.
func (c Config) can(n needs) bool {
	switch n {
	case needsSelfHosted:
		return c.isSelfHosted()
	case needsCacheMode:
		return c.isSelfHosted() && c.CacheMode
	case needsPlainServers:
		return c.isSelfHosted() && !c.replicated()
	case needsClocks:
		return c.can(needsPlainServers) && !c.noClocks && c.size() >= 3
	case needsPeer:
		return c.can(needsPlainServers) && c.size() >= 2
	case needsReplicas:
		return c.replicated()
	case needsSafePromotion:
		return c.can(needsThreeShards) || c.replicated() && c.Deployment != testbed.Cluster
	case needsProxiedGroup:
		return c.Deployment == testbed.Sentinel && !c.bypassesProxies()
	case needsThreeShards:
		return c.Deployment == testbed.Cluster && c.size() >= 3
	case needsKillCommand:
		return c.allowsAction("kill")
	case needsStopCommand:
		return c.allowsAction("stop")
	default: // needsProxies
		return !c.bypassesProxies()
	}
}

// promotes is 1 for faults by which a node gets another master, and else 0. It is a number for sorting.
func (n needs) promotes() int {
	if slices.Contains([]needs{needsReplicas, needsSafePromotion, needsProxiedGroup, needsThreeShards}, n) {
		return 1
	}
	return 0
}

// reconfiguresCluster reports whether the whole Cluster has to agree on its masters again after a kind of fault. Only
// one such fault is on at a time.
func (c Config) reconfiguresCluster(k fault.Kind) bool {
	return c.Deployment == testbed.Cluster && slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.needs.promotes() == 1 })
}

// affectsAllVotes reports whether a kind of fault is made on all votes together. These kinds lose no data.
func (c Config) affectsAllVotes(k fault.Kind) bool {
	return c.Deployment == testbed.Cluster && (k == fault.AddMaster || k == fault.RemoveMaster || k == fault.RollingUpgrade)
}

// isMaintenance reports whether the kind is routine work, which ends by itself and is not undone.
func isMaintenance(k fault.Kind) bool {
	return slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.isMaintenance })
}

// resize reports whether a Cluster has the added master after a fault, and whether the fault can be made: one
// master is added at most, and only that one is removed.
func resize(k fault.Kind, grown bool) (after, possible bool) {
	if k != fault.AddMaster && k != fault.RemoveMaster {
		return grown, true
	}
	return k == fault.AddMaster, grown == (k == fault.RemoveMaster)
}

// isOfTheNetwork reports whether proxies make the kind.
func isOfTheNetwork(k fault.Kind) bool {
	return k == fault.CutClient || slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.needs == needsProxies })
}

// allowsAction reports whether the user's command is for an action.
func (c Config) allowsAction(action string) bool {
	return !c.isSelfHosted() && c.NodeCommand != "" && (len(c.NodeActions) == 0 || slices.Contains(c.NodeActions, action))
}

// kinds are the faults that a run of profile Assume is made of.
func (c Config) kinds() []fault.Kind {
	kinds := []fault.Kind{fault.PauseClient}
	if c.isSelfHosted() {
		kinds = append(kinds, fault.KillClient)
	}
	for _, t := range nodeTraits {
		if c.can(t.needs) {
			kinds = append(kinds, t.kind)
		}
	}

	return slices.DeleteFunc(kinds, func(k fault.Kind) bool { return len(c.Faults) > 0 && !slices.Contains(c.Faults, k) })
}

// makes reports whether a run of profile Assume has a kind of fault.
func (c Config) makes(k fault.Kind) bool { return slices.Contains(c.kinds(), k) }

// CheckFaults returns an error if Faults or UpgradeTo ask for what the run cannot do.
func (c Config) CheckFaults() error {
	c = c.withDefaults()
	for _, k := range c.Faults {
		if c.Profile != Assume {
			return fmt.Errorf("profile %s has a fixed set of faults; faults can be chosen only in profile %s", c.Profile, Assume)
		}
		if !c.makes(k) {
			c.Faults = nil // so that kinds lists all that could be chosen
			return fmt.Errorf("%q is not a fault of this run; choose from %v", k, c.kinds())
		}
	}

	switch {
	case c.makes(fault.RemoveMaster) && !c.makes(fault.AddMaster):
		return fmt.Errorf("%s removes the master of %s; choose both", fault.RemoveMaster, fault.AddMaster)
	case c.UpgradeTo != "" && (c.Profile != Assume || !c.makes(fault.RollingUpgrade)):
		return fmt.Errorf("a server to upgrade to needs the fault %s, which Sentinel groups and a Cluster have in profile %s", fault.RollingUpgrade, Assume)
	}
	return nil
}
