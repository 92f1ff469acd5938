package chaos

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file lists the scenarios, which docs/chaos-reference.md describes. scenario_table.go plays them.

// scenario is one fault, aimed at one hold while another client waits.
type scenario struct {
	name   string
	breaks string // the assumption of a lock that fails it

	// lacks returns what a run would need for the scenario, or "".
	lacks func(Config) string
	// faults returns the fault under which the lock is acquired, and the one that the script makes. Either may have no Kind.
	faults func(Config) (before, during fault.Fault)
	script script
	// part is its share of the sweep, or nil. Each play of that is a copy of the scenario with a script of its own.
	part *part
	// includes are the scenarios whose faults are contained in this one's, so that their bugs show here too.
	includes []string

	startsClients   bool // the script starts the clients, and its error alone says whether the play is evidence
	recordsRequests bool // the clients' requests are read from their start, which lets the ending check a release too

	// holdOf returns a client's $CHAOS_HOLD in TTLs. If it is nil, all have usualHold.
	holdOf func(client int) int

	hasThird   bool            // a third client competes
	aof        testbed.AOFMode // the persistence of the plain servers
	restarts   bool            // the fault restarts a server
	setsClocks bool
	evicts     bool // the servers have an eviction policy from the start
	splits     bool // the waiter reaches only some servers, which a lock on one server does not use
	losesKeys  bool // every plain Redis lock fails it
	beyond     bool // redlock fails it too, so it counts only where it is asked for by name
}

// only returns the faults of a scenario that has one, and whose script chooses the target.
func only(kind fault.Kind) func(Config) (before, during fault.Fault) {
	return func(Config) (_, _ fault.Fault) { return fault.Fault{}, fault.Fault{Kind: kind} }
}

// usualHold is how many TTLs a hold lasts: so long that it has to be renewed.
const usualHold = 2

// The scenarios in which a lease ends without its holder's release, from the simplest on.
var (
	upToPause       = []string{withCrash, "pause"}
	upToCutOff      = []string{withCrash, "pause", "cut-off"}
	upToLateRelease = []string{withCrash, "pause", "late-release"}
)

// partOfSweep returns a scenario that stops a copy at each request of an operation, or lets that request fail.
func partOfSweep(name, breaks string, p *part, includes []string, more ...string) *scenario {
	return &scenario{
		name: name, breaks: breaks, part: p, includes: slices.Concat(includes, more),
		lacks: lacksSelfHostedMasters, faults: only(p.faultAt(p.moments[0])),
	}
}

// scenarios are in the order of the table.
var scenarios = []*scenario{
	{name: "long-work", breaks: "the work ends within the TTL", recordsRequests: true, faults: only(""), script: (*scenarioPlay).workLong},
	{name: "pause", breaks: "the holder never pauses for a TTL", includes: []string{withCrash}, faults: only(fault.PauseClient), script: (*scenarioPlay).hinderHolder},
	{name: "cut-off", breaks: "the holder reaches the servers", includes: upToPause, lacks: lacksProxies, faults: only(fault.CutClient), script: (*scenarioPlay).hinderHolder},
	{name: "crash", breaks: "the holder releases the lock", faults: only(fault.KillClient), script: (*scenarioPlay).killHolder},
	{
		name: "restart", breaks: "a server keeps its keys, or stays down for a TTL", restarts: true, losesKeys: true, script: (*scenarioPlay).harmServers,
		lacks: func(c Config) string {
			harmable := c.allowsAction("kill") && !c.has(testbed.Sentinel, testbed.Cluster, testbed.Endpoint)
			return unless(c.can(needsPlainServers) || harmable, "plain servers: self-hosted, or three of yours that --allow-node-faults may kill")
		},
		faults: func(c Config) (_, _ fault.Fault) {
			if c.isSelfHosted() {
				return c.inBareQuorum(), fault.Fault{Kind: fault.KillEmpty, Nodes: []int{0}}
			}
			return c.inBareQuorum(), fault.Fault{Kind: fault.CommandKill, Nodes: []int{0}}
		},
	},
	{
		name: "restart-aof", breaks: "no server restarts", restarts: true, aof: testbed.AOFAlways, lacks: lacksSelfHostedMasters, script: (*scenarioPlay).harmServers,
		faults: func(c Config) (_, _ fault.Fault) {
			return c.inBareQuorum(), fault.Fault{Kind: fault.KillAlways, Nodes: []int{0}}
		},
	},
	{
		name: "failover", breaks: "a promoted replica has every write", losesKeys: true, script: (*scenarioPlay).harmServers,
		lacks: func(c Config) string {
			return unless(c.replicated(), "self-hosted servers with --as sentinel, cluster or endpoint")
		},
		// All masters, because the engine does not know where a lock has its keys.
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{Kind: fault.StallReplicas, Nodes: c.all()}, fault.Fault{Kind: fault.ReplaceMaster, Nodes: c.all()}
		},
	},
	{
		name: "eviction", breaks: "no server evicts the key", evicts: true, losesKeys: true, script: (*scenarioPlay).harmServers,
		lacks: func(c Config) string {
			return unless(c.isSelfHosted(), "self-hosted servers, since it would evict your own keys too")
		},
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{}, fault.Fault{Kind: fault.EvictVolatile, Nodes: c.all()}
		},
	},
	{
		name: "clock-jump", breaks: "no server's clock jumps forward", losesKeys: true, beyond: true, setsClocks: true,
		lacks: lacksSelfHostedMasters, script: (*scenarioPlay).harmServers,
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{}, fault.Fault{Kind: fault.ClockForward, Nodes: c.all(), Offset: 2 * c.TTL}
		},
	},
	{
		name: "delete-key", breaks: "nobody else deletes the key", losesKeys: true, beyond: true, script: (*scenarioPlay).harmServers,
		lacks: func(c Config) string { return unless(c.isSelfHosted(), "self-hosted servers") },
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{}, fault.Fault{Kind: fault.DeleteKeys, Nodes: c.all()}
		},
	},
	{
		name: "late-release", breaks: "a release comes within the TTL", includes: upToPause, hasThird: true, faults: only(fault.PauseClient), script: (*scenarioPlay).releaseLate,
		lacks: func(c Config) string {
			return unless(c.isSelfHosted() || !c.bypassesProxies(), "self-hosted or plain servers, to see that the waiters ask for the lock")
		},
	},
	{
		name: "late-reply", breaks: "a reply comes within the TTL", includes: upToCutOff, lacks: lacksProxies, script: (*scenarioPlay).delayReplies,
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{}, fault.Fault{Kind: fault.HoldDown, Nodes: c.all(), OneSide: true}
		},
	},
	partOfSweep("late-grant", "a grant is heard of at once", pausesIn(sweep.Acquire, sweep.AtReply), upToLateRelease, "stall-acquire", "crash-acquire"),
	{name: "lost-reply", breaks: "every request gets its reply", lacks: lacksProxies, faults: only(fault.LoseReply), script: (*scenarioPlay).misleadWaiter},
	{
		name: "minority-holder", breaks: "the holder reaches a majority", includes: upToCutOff, lacks: lacksMinority, script: (*scenarioPlay).hinderHolder,
		faults: func(c Config) (_, _ fault.Fault) {
			// The holder loses half of the servers, rounded up, which leaves it one short of a quorum.
			return fault.Fault{}, fault.Fault{Kind: fault.Refuse, Nodes: c.all()[:(c.size()+1)/2], OneSide: true}
		},
	},
	{
		name: "minority-waiter", breaks: "a waiter reaches a majority", splits: true, lacks: lacksMinority, script: (*scenarioPlay).misleadWaiter,
		faults: func(c Config) (_, _ fault.Fault) {
			// The waiter loses exactly the quorum that has the holder's key.
			return c.inBareQuorum(), fault.Fault{Kind: fault.Refuse, Nodes: c.all()[:c.size()/2+1], OneSide: true}
		},
	},
	{
		name: "minority-dead", breaks: "no server is down", lacks: lacksSelfHostedMinority, script: (*scenarioPlay).loseMinority,
		includes: []string{withoutFault, "cut-off", "lost-reply"}, faults: only(fault.Refuse), recordsRequests: true,
	},
	{
		name: "minority-silent", breaks: "every server answers or refuses", lacks: lacksSelfHostedMinority, script: (*scenarioPlay).loseMinority,
		includes: []string{withoutFault, "cut-off", "minority-dead"}, faults: only(fault.HoldUp), recordsRequests: true,
	},
	{
		name: "rolling-restart", breaks: "some server keeps its connections and scripts", restarts: true, recordsRequests: true, aof: testbed.AOFAlways,
		includes: []string{withoutFault, "cut-off", "restart-aof", "lost-reply", "minority-dead"}, lacks: lacksSelfHostedMasters, script: (*scenarioPlay).restartInTurn,
		faults: func(c Config) (_, _ fault.Fault) {
			return fault.Fault{}, fault.Fault{Kind: fault.KillAlways, Nodes: c.all()}
		},
	},
	partOfSweep("stall-acquire", "no acquire stalls halfway", pausesIn(sweep.Acquire, sweep.BeforeRequest), upToLateRelease, "crash-acquire"),
	partOfSweep("crash-acquire", "no client dies in its acquire", crashesIn(sweep.Acquire), nil, withCrash),
	partOfSweep("stall-release", "no release stalls halfway", pausesIn(sweep.Release, sweep.BeforeRequest), upToLateRelease),
	partOfSweep("crash-release", "no client dies in its release", crashesIn(sweep.Release), nil, withCrash),
	partOfSweep("stall-renewal", "no renewal stalls halfway", pausesIn(sweep.Renewal, sweep.InWork, sweep.BeforeRequest, sweep.AtReply),
		upToLateRelease, "cut-off", "late-reply"),
	partOfSweep("fail-acquire", "no request of an acquire fails", failsIn(sweep.Acquire),
		upToLateRelease, "lost-reply", "minority-waiter", "stall-acquire", "crash-acquire", "late-grant"),
	partOfSweep("fail-renewal", "no request of a renewal fails", failsIn(sweep.Renewal),
		upToLateRelease, "cut-off", "minority-holder", "stall-renewal"),
	partOfSweep("fail-release", "no request of a release fails", failsIn(sweep.Release),
		upToLateRelease, "cut-off", "stall-release", "crash-release"),
}

// unless returns need, or "" if what it names is present.
func unless(present bool, need string) string {
	if present {
		return ""
	}
	return need
}

func lacksSelfHostedMasters(c Config) string {
	return unless(c.can(needsPlainServers), "plain servers that are self-hosted")
}

func lacksProxies(c Config) string {
	return unless(!c.bypassesProxies(), "plain servers or --as endpoint, since a program dials the addresses that sentinels and a Cluster announce")
}

func lacksMinority(c Config) string {
	return unless(c.size() >= 3 && !c.has(testbed.Sentinel, testbed.Cluster, testbed.Endpoint), "three or more plain servers")
}

func lacksSelfHostedMinority(c Config) string {
	return cmp.Or(lacksMinority(c), lacksSelfHostedMasters(c))
}

// all returns the indexes of all members.
func (c Config) all() []int {
	all := make([]int, c.size())
	for i := range all {
		all[i] = i
	}
	return all
}

// inBareQuorum lets the holder reach just a quorum, which begins with the first server. When the fault has ended, the
// other servers do not have the holder's key.
func (c Config) inBareQuorum() fault.Fault {
	if rest := c.all()[c.size()/2+1:]; len(rest) > 0 {
		return fault.Fault{Kind: fault.Refuse, Nodes: rest}
	}
	return fault.Fault{}
}

// lacking returns what the run would need for the scenario, or "".
func (s *scenario) lacking(c Config) string {
	if s.lacks == nil {
		return ""
	}
	return s.lacks(c.withDefaults())
}

// ScenarioNames returns the names in the order of the table.
func ScenarioNames() (names []string) {
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return names
}
