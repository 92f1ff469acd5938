package chaos

import (
	"errors"
	"fmt"
	"slices"
)

// AllScenarios in [Config.Scenarios] stands for all of them. Those that cannot be played get a row that says why.
const AllScenarios = "all"

// scenario is one fault, aimed at one hold while another client waits.
type scenario struct {
	name   string
	breaks string // the assumption of a lock that fails it

	// lacks returns what a run would need for the scenario, or "".
	lacks func(Config) string
	// faults returns the fault under which the lock is acquired, and the one that strikes while it is held. Either may
	// have no Kind.
	faults func(Config) (before, during Fault)

	file       file // of the plain servers
	setsClocks bool
	evicts     bool // the servers have an eviction policy from the start
	beyond     bool // redlock fails it too, so it counts only where it is asked for by name
}

// scenarios are in the order of the table.
var scenarios = []*scenario{
	{
		name: "long-work", breaks: "the work ends within the TTL",
		faults: func(Config) (_, _ Fault) { return Fault{}, Fault{} },
	},
	{
		name: "pause", breaks: "the holder never pauses for a TTL",
		faults: func(c Config) (_, _ Fault) { return Fault{}, Fault{Kind: PauseClient, For: c.TTL * 3 / 2} },
	},
	{
		name: "cut-off", breaks: "the holder reaches the servers",
		lacks: func(c Config) string {
			return unless(!c.bypassesProxies(), "plain servers or --as endpoint, since a program dials the addresses that sentinels and a Cluster announce")
		},
		faults: func(c Config) (_, _ Fault) { return Fault{}, Fault{Kind: CutClient, For: c.TTL * 3 / 2} },
	},
	{
		name: "crash", breaks: "the holder releases the lock",
		faults: func(Config) (_, _ Fault) { return Fault{}, Fault{Kind: KillClient} },
	},
	{
		name: "restart", breaks: "a server keeps its keys, or stays down for a TTL",
		lacks: func(c Config) string {
			harmable := c.commanded("kill") && !c.has(Sentinel, Cluster, Endpoint)
			return unless(c.can(servers) || harmable, "plain servers: self-hosted, or three of yours that --allow-node-faults may kill")
		},
		faults: func(c Config) (_, _ Fault) {
			if c.own() {
				return c.inBareQuorum(KillEmpty)
			}
			return c.inBareQuorum(CommandKill)
		},
	},
	{
		name: "restart-aof", breaks: "no server restarts", file: always, lacks: lacksOwnMasters,
		faults: func(c Config) (_, _ Fault) { return c.inBareQuorum(KillAlways) },
	},
	{
		name: "failover", breaks: "a promoted replica has every write",
		lacks: func(c Config) string {
			return unless(c.replicated(), "self-hosted servers with --as sentinel, cluster or endpoint")
		},
		// All masters, because the engine does not know where a lock has its keys.
		faults: func(c Config) (_, _ Fault) {
			return Fault{Kind: StallReplicas, Nodes: c.all()}, Fault{Kind: ReplaceMaster, Nodes: c.all()}
		},
	},
	{
		name: "eviction", breaks: "no server evicts the key", evicts: true,
		lacks: func(c Config) string {
			return unless(c.own(), "self-hosted servers, since it would evict your own keys too")
		},
		faults: func(c Config) (_, _ Fault) { return Fault{}, Fault{Kind: EvictVolatile, Nodes: c.all()} },
	},
	{
		name: "clock-jump", breaks: "no server's clock jumps forward", beyond: true, setsClocks: true, lacks: lacksOwnMasters,
		faults: func(c Config) (_, _ Fault) {
			return Fault{}, Fault{Kind: ClockForward, Nodes: c.all(), Offset: 2 * c.TTL}
		},
	},
	{
		name: "delete-key", breaks: "nobody else deletes the key", beyond: true,
		lacks:  func(c Config) string { return unless(c.own(), "self-hosted servers") },
		faults: func(c Config) (_, _ Fault) { return Fault{}, Fault{Kind: DeleteKeys, Nodes: c.all()} },
	},
}

func unless(present bool, need string) string {
	if present {
		return ""
	}
	return need
}

func lacksOwnMasters(c Config) string {
	return unless(c.can(servers), "plain servers that are self-hosted")
}

// all returns the indexes of all members.
func (c Config) all() []int {
	all := make([]int, c.size())
	for i := range all {
		all[i] = i
	}
	return all
}

// inBareQuorum lets the holder reach just a quorum, and restarts one server of that. The other client then finds a
// quorum of that server and those that were out of reach.
func (c Config) inBareQuorum(restart Kind) (before, during Fault) {
	if rest := c.all()[c.size()/2+1:]; len(rest) > 0 {
		before = Fault{Kind: Refuse, Nodes: rest}
	}
	return before, Fault{Kind: restart, Nodes: []int{0}}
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

// CheckScenarios returns an error if Scenarios names one that is unknown, or that the run cannot play, or if
// nothing would use NodeCommand.
func (c Config) CheckScenarios() error {
	restart := scenarios[slices.Index(ScenarioNames(), "restart")]
	restarts := restart.lacking(c) == "" && (slices.Contains(c.Scenarios, restart.name) || slices.Contains(c.Scenarios, AllScenarios))
	if c.NodeCommand != "" && c.ScenariosOnly && !restarts {
		return errors.New("only random faults and the scenario restart, on plain servers, use --allow-node-faults; add --for 60s for random faults")
	}
	for _, name := range c.Scenarios {
		if name == AllScenarios {
			continue
		}
		i := slices.Index(ScenarioNames(), name)
		if i < 0 {
			return fmt.Errorf("%q is not a scenario; choose %s, or from %v", name, AllScenarios, ScenarioNames())
		}
		if need := scenarios[i].lacking(c); need != "" {
			return fmt.Errorf("the scenario %s needs %s", name, need)
		}
	}
	return nil
}
