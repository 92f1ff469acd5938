package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the settings of a test, their defaults, and the times and properties that follow from them.

// Config describes a test. The zero values are the defaults.
type Config struct {
	// Nodes is how many votes servers are started for. Zero: URLs.
	Nodes int
	// Deployment is what these are started as; Masters.
	Deployment testbed.Deployment
	// URLs are a user's own nodes. They are never stopped, flushed or reconfigured, except by NodeCommand: only the
	// connections to them fail. All keys of a run have a prefix of its own, and are removed at the end.
	URLs []string
	// NodeCommand breaks a user's nodes, one at a time: a line for the
	// shell, run with REDLOCK_ACTION (kill, start, stop or cont), REDLOCK_NODE,
	// REDLOCK_HOST, REDLOCK_PORT and REDLOCK_INDEX (from 1) in its environment. An
	// action has to be done when the command ends.
	NodeCommand string
	// NodeActions are which faults it is for: "kill" (and start), "stop" (and
	// cont), or both, which is the default.
	NodeActions []string

	// Program is a command line whose copies are the clients; see package worklog. Without it they are this binary.
	Program []string
	// Prefix is the key prefix of a Program on self-hosted servers. All other runs have a random one.
	Prefix string
	// Scenarios are played before the random faults: their names, BugScenarios or AllScenarios.
	Scenarios []string
	// ScenariosOnly leaves the random faults out.
	ScenariosOnly bool

	Clients     int           // processes under random faults; 4
	Workers     int           // per client; 4
	Names       int           // of locks; 4
	TTL         time.Duration // 10 s in scenarios; under random faults 1 s, or 4 s for BeyondForget with replicas
	MaxTTL      time.Duration // TTL
	NodeTimeout time.Duration // 0: the Locker's own
	BestEffort  bool          // the clients skip the quarantine
	CacheMode   bool          // the clients keep a ledger, and self-hosted servers evict keys under random faults
	For         time.Duration // of the random faults; 60 s, with Quiet
	Quiet       time.Duration // without faults at the end; what progress needs, or a quarter of For if that is too short; a tenth for Beyond
	Profile     Profile       // Assume
	Elections   bool          // workers are candidates for the names, and a hold is a term; a majority of the nodes stays healthy
	Seed        uint64        // of the schedule

	// Faults are the kinds that a run of profile Assume is made of; all that fit, if it is empty.
	Faults []fault.Kind
	// UpgradeTo is the path of the server binary that a RollingUpgrade starts; the same again, if it is empty.
	UpgradeTo string

	// Dir is where the history is kept, whatever the verdict. Without it, only that of a run
	// which did not end as its profile expects is kept, in a new temporary folder.
	Dir string
	// Progress is called several times a second, if it is set. Calls do not overlap.
	Progress func(Snapshot)
	// Notice is told what the user has to know whatever the result, if it is set. Calls may overlap.
	Notice func(text string)

	scenario  *scenario // the scenario that this run plays; nil for random faults
	onStarted func()    // lets another scenario start; may be called again
	pulse     *pulse    // of the machine, while scenarios are played
	members   int       // the number of members, once a user's Clusters have been looked up
	noClocks  bool      // the servers' clocks cannot be set on this machine
}

// MaxNodes is the most nodes that a test can have.
const MaxNodes = 15

// withDefaults fills in what is not set.
func (c Config) withDefaults() Config {
	c.Clients = cmp.Or(c.Clients, 4)
	c.Workers = cmp.Or(c.Workers, 4)
	c.Names = cmp.Or(c.Names, 4)
	c.For = cmp.Or(c.For, time.Minute)
	c.Profile = cmp.Or(c.Profile, Assume)
	c.Deployment = cmp.Or(c.Deployment, testbed.Masters)

	switch {
	case c.TTL != 0:
	case c.scenario != nil:
		c.TTL = 10 * time.Second
	case c.holdsWithoutRenewal():
		c.TTL = 4 * time.Second
	default:
		c.TTL = time.Second
	}
	c.MaxTTL = cmp.Or(c.MaxTTL, c.TTL)

	switch {
	case c.Quiet != 0:
	case c.Profile != Assume:
		// These profiles look only for two holders, so the time is better spent on faults.
		c.Quiet = c.For / 10
	default:
		// The judge needs this long to demand progress. A short run does without that rule, to leave time for faults.
		c.Quiet = c.progressBound().All + 500*time.Millisecond
		if c.Quiet > c.For/2 {
			c.Quiet = c.For / 4
		}
	}
	return c
}

// check refuses what cannot be run.
func (c Config) check() error {
	switch {
	case (c.Nodes > 0) == (len(c.URLs) > 0):
		return errors.New("chaos: set either self-hosted servers or URLs")
	case c.size() > MaxNodes:
		return fmt.Errorf("chaos: %d nodes are more than %d", c.size(), MaxNodes)
	case c.NodeCommand != "" && c.isSelfHosted():
		return errors.New("chaos: a command for node faults needs URLs; self-hosted servers get all faults without one")
	case min(c.Clients, c.Workers, c.Names) < 1 || c.validity() < 100*time.Millisecond:
		return errors.New("chaos: a run needs at least one client, worker and lock, and a TTL of 100ms")
	case c.For < 2*time.Second || c.Quiet < 0 || c.Quiet >= c.For:
		return errors.New("chaos: a run needs a length of 2s that exceeds its fault-free end")
	}

	return errors.Join(c.checkDeployment(), c.checkProfile(), c.CheckCacheMode(), c.CheckFaults(), c.CheckScenarios())
}

// holdsWithoutRenewal reports whether clients hold for about a TTL, and do not renew. Clients need time to find a
// promoted master. Two holders show only if the first still holds the lock by then, and no renewal has brought its key
// to the new master.
func (c Config) holdsWithoutRenewal() bool { return c.replicated() && c.Profile == BeyondForget }

// scenarioName is the name of the run's scenario, or "" under random faults.
func (c Config) scenarioName() string {
	if c.scenario == nil {
		return ""
	}
	return c.scenario.name
}

// usesWorkLog reports whether the clients write a work log, and not a history.
func (c Config) usesWorkLog() bool { return c.Program != nil || c.scenario != nil }

// isSelfHosted reports whether the test starts the servers itself, and so may break them.
func (c Config) isSelfHosted() bool { return c.Nodes > 0 }

// size is how many members the testbed has: one for each node, or for each shard of a user's Cluster.
func (c Config) size() int { return cmp.Or(c.members, c.Nodes, len(c.URLs)) }

// has reports whether some node, self-hosted or the user's, is of one of the deployments.
func (c Config) has(some ...testbed.Deployment) bool {
	if c.isSelfHosted() {
		return slices.Contains(some, c.Deployment)
	}
	return slices.ContainsFunc(c.URLs, func(url string) bool { return slices.Contains(some, testbed.Deployment(config.Kind(url))) })
}

// replicated reports whether a self-hosted vote is more than one server, so that another can take
// its master's place.
func (c Config) replicated() bool {
	return c.Deployment == testbed.Sentinel || c.Deployment == testbed.Cluster || c.Deployment == testbed.Endpoint
}

// sideOf returns the side, or set of proxies, that a client uses. In a scenario each client has its own. Under random
// faults half of the clients share one.
func (c Config) sideOf(client int) int {
	if c.scenario != nil {
		return client
	}
	return client % 2
}

// bypassesProxies reports whether the clients dial the addresses that sentinels or a Cluster announce. Only the
// built-in client can be given a dialer that leads to the proxies.
func (c Config) bypassesProxies() bool {
	return c.Program != nil && c.has(testbed.Sentinel, testbed.Cluster)
}

// validity is how long a holder trusts one renewal.
func (c Config) validity() time.Duration { return min(c.TTL, c.MaxTTL) }

// holdOf is how long a client that writes a work log is to hold a lock.
func (c Config) holdOf(client int) time.Duration {
	ttls := usualHold
	if c.scenario != nil && c.scenario.holdOf != nil {
		ttls = c.scenario.holdOf(client)
	}
	return time.Duration(ttls) * c.TTL
}

// quarantine is how long a node does not vote after it may have lost keys. It is longer for nodes that can fail over,
// since a replaced master may go on granting locks for a while.
func (c Config) quarantine() time.Duration {
	if c.has(testbed.Sentinel, testbed.Cluster, testbed.Endpoint) {
		return seal.Quarantine(c.MaxTTL) + trust.DeposedFor
	}
	return seal.Quarantine(c.MaxTTL)
}

// othersQuarantine is how long a node that was killed does not vote for its other users, if they have the run's max TTL
// or the default one.
func (c Config) othersQuarantine() time.Duration {
	c.MaxTTL = max(c.MaxTTL, 10*time.Second)
	return c.quarantine()
}

// progressBound is how long a lock may take to be granted once all faults are over. Every node may have begun its
// quarantine just then.
func (c Config) progressBound() judge.Bound {
	const slack = 2 * time.Second
	all := c.TTL + c.quarantine() + slack
	if c.can(needsPlainServers) {
		all += trust.DeposedFor // a master may have been a replica
	}
	return judge.Bound{All: all, Slack: slack}
}

// settings returns the settings of the run's Lockers, for a key prefix.
func (c Config) settings(prefix string) testbed.Settings {
	return testbed.Settings{
		Prefix: prefix, TTL: c.TTL, MaxTTL: c.MaxTTL, NodeTimeout: c.NodeTimeout,
		BestEffort: c.BestEffort || c.Profile.bestEffort(), CacheMode: c.CacheMode,
	}
}

// testbedSpec says which servers the run needs.
func (c Config) testbedSpec() testbed.Spec {
	spec := testbed.Spec{
		Nodes: c.Nodes, Deployment: c.Deployment, URLs: c.URLs, Settings: c.settings(c.Prefix),
		UpgradeTo: c.UpgradeTo, NodeCommand: c.NodeCommand, MayKill: c.allowsAction("kill"), Notice: c.Notice,
	}

	// A program might ignore REDLOCK_PREFIX, so the nodes are sealed for the prefix that the user has given.
	spec.KeepsPrefix = c.isSelfHosted() && c.Program != nil

	if c.scenario == nil {
		spec.AOF = persistence
		spec.SetsClocks = true
		spec.HasSpares = c.Profile == Assume && c.makes(fault.AddMaster)
		return spec
	}

	spec.AOF = func(int) testbed.AOFMode { return c.scenario.aof }
	spec.SetsClocks = c.scenario.setsClocks
	spec.IsCache = c.scenario.evicts
	spec.IsCalm = true // a scenario orders its failover itself, and a busy machine must not cause another
	return spec
}
