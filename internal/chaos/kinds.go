package chaos

import (
	"fmt"
	"slices"
)

// This file lists the kinds of faults, and says which of them a run can make. apply.go makes them.

// Kind is what goes wrong.
type Kind string

// Faults of plain self-hosted servers.
const (
	KillEmpty      Kind = "kill_restart_empty"        // SIGKILL, back without its data
	KillEverySec   Kind = "kill_restart_aof_everysec" // SIGKILL, back with a file that is synced every second
	KillAlways     Kind = "kill_restart_aof_always"   // SIGKILL, back with a file that is always synced
	KillWrongClock Kind = "kill_restart_wrong_clock"  // SIGKILL, back empty with a clock that is behind, and is corrected during the quarantine
	StopServer     Kind = "sigstop"                   // SIGSTOP, SIGCONT
	FlushAll       Kind = "flushall"                  // FLUSHALL
	ScriptFlush    Kind = "script_flush"              // SCRIPT FLUSH
	MaxMemory      Kind = "maxmemory"                 // CONFIG SET maxmemory 1 and back
	Eviction       Kind = "eviction_policy"           // CONFIG SET maxmemory-policy allkeys-lru, with room left, and back
	ReplicaNowhere Kind = "replicaof_nowhere"         // REPLICAOF a port that nobody listens on, and back
	ReplicaPeer    Kind = "replicaof_peer"            // REPLICAOF another node, whose data it takes, and back
	ClockRate      Kind = "clock_rate"                // its clock runs up to 0.4 % fast or slow, and then right
)

// Faults of self-hosted masters in cache mode. The first is also that of a scenario.
const (
	EvictVolatile Kind = "evict_volatile" // maxmemory 1 for an instant, under volatile-lru
	EvictAllKeys  Kind = "evict_allkeys"  // the same under allkeys-lru, which takes the ledger and the seal
)

// Faults of the servers of Sentinel groups and Clusters.
const (
	FailoverByHand Kind = "failover_by_hand"         // SENTINEL FAILOVER, CLUSTER FAILOVER
	KillMaster     Kind = "master_kill"              // SIGKILL of a vote's master, back later
	StopMaster     Kind = "master_sigstop"           // SIGSTOP of a vote's master; it wakes as one, maybe replaced
	LaggingReplica Kind = "lagging_replica_promoted" // a replica that lacks what was granted last is promoted
	IsolateMaster  Kind = "master_isolated"          // a group's master is cut off, half of the clients with it
	MoveSlots      Kind = "slots_moved"              // the locks' slots go to another master of the Cluster, and back
)

// Routine maintenance.
const (
	Backup          Kind = "backup"           // a snapshot is fetched as by redis-cli --rdb
	FreeBacklog     Kind = "backlog_freed"    // a master is without replicas until it frees its backlog
	PlannedFailover Kind = "planned_failover" // FAILOVER, SENTINEL FAILOVER … COORDINATED, CLUSTER FAILOVER
	RollingUpgrade  Kind = "rolling_upgrade"  // replicas restart, one takes over, the old master restarts
	AddMaster       Kind = "master_added"     // the Cluster gets one more shard and is rebalanced; so it stays
	RemoveMaster    Kind = "master_removed"   // that shard gives its slots back and leaves
)

// Faults of a user's nodes, made by the user's command.
const (
	CommandKill Kind = "kill_start_by_command" // kill, then start
	CommandStop Kind = "stop_cont_by_command"  // stop, then cont
)

// Network faults, made by the proxies before a node.
const (
	BlackholeUp   Kind = "blackhole_up"   // what clients send is lost
	BlackholeDown Kind = "blackhole_down" // the replies are lost
	HoldUp        Kind = "hold_up"        // what clients send comes late, at the end of the fault
	HoldDown      Kind = "hold_down"      // the replies come late, at the end of the fault
	Delay         Kind = "delay"          // both ways take longer
	Reset         Kind = "reset"          // all connections get an RST
	CutReply      Kind = "cut_reply"      // an RST inside a reply
	DropReplies   Kind = "drop_replies"   // some replies are lost, then an RST
	Refuse        Kind = "refuse"         // connections are reset and new ones refused
)

// Faults of clients.
const (
	PauseClient Kind = "client_sigstop" // SIGSTOP, SIGCONT of a client process
	KillClient  Kind = "client_kill"    // SIGKILL of a client process, and a new one
)

// Faults that only scenarios make.
const (
	CutClient     Kind = "client_cut_off"   // nothing passes between a client and any node
	StallReplicas Kind = "replicas_stalled" // CLIENT PAUSE WRITE of a vote's replicas, until ReplaceMaster
	ReplaceMaster Kind = "master_replaced"  // SIGKILL of a vote's master, and a promotion at once
)

// Faults of one message, which the script of a scenario makes with a gate in the client's proxies.
const (
	HoldRequest Kind = "request_held_back" // a request arrives late
	HoldReply   Kind = "reply_held_back"   // a reply arrives late
	LoseReply   Kind = "reply_lost"        // the reply to a request for the lock is lost, with its connection
)

// Faults that break redlock's assumptions. Only the profiles "beyond" and two scenarios make them.
const (
	DeleteKeys   Kind = "delete_keys_by_hand" // DEL of the locks on a majority
	ClockForward Kind = "clock_step_forward"  // the clocks of a majority jump forward by two TTLs
)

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
func persistence(i int) aofMode { return aofMode(i % 3) }

// trait is what the schedule must know of a kind. Lengths are in thousandths of
// a lease's validity.
type trait struct {
	kind          Kind
	least, most   int
	needs         needs
	quarantines   bool      // the node is quarantined afterwards
	isMaintenance bool      // see maintenance.go; the length is what the work is expected to take
	only          []aofMode // persistence that the node must have; any, if empty
}

var nodeTraits = []trait{
	{kind: KillEmpty, most: 1000, quarantines: true, needs: needsPlainServers},
	{kind: KillEverySec, most: 1000, quarantines: true, needs: needsPlainServers, only: []aofMode{aofEverySec}},
	{kind: KillAlways, most: 1000, quarantines: true, needs: needsPlainServers, only: []aofMode{aofAlways}},
	{kind: KillWrongClock, least: 100, most: 1500, quarantines: true, needs: needsClocks},
	{kind: FlushAll, quarantines: true, needs: needsPlainServers},
	{kind: ReplicaNowhere, least: 100, most: 1000, quarantines: true, needs: needsPlainServers},
	{kind: ReplicaPeer, least: 200, most: 1500, quarantines: true, needs: needsPeer},
	{kind: StopServer, least: 100, most: 2500, needs: needsPlainServers},
	{kind: ScriptFlush, needs: needsPlainServers},
	{kind: MaxMemory, least: 200, most: 2000, needs: needsPlainServers},
	{kind: Eviction, least: 200, most: 2000, needs: needsPlainServers},
	{kind: EvictVolatile, needs: needsCacheMode},
	{kind: EvictAllKeys, quarantines: true, needs: needsCacheMode},
	{kind: ClockRate, least: 1000, most: 3000, needs: needsClocks},
	{kind: FailoverByHand, quarantines: true, needs: needsReplicas},
	{kind: KillMaster, least: 200, most: 4000, quarantines: true, needs: needsReplicas},
	{kind: StopMaster, least: 1000, most: 5000, quarantines: true, needs: needsReplicas},
	{kind: LaggingReplica, least: 1500, most: 4000, quarantines: true, needs: needsSafePromotion},
	{kind: IsolateMaster, least: 3000, most: 12000, quarantines: true, needs: needsProxiedGroup},
	{kind: MoveSlots, least: 200, most: 2000, quarantines: true, needs: needsThreeShards},
	{kind: Backup, isMaintenance: true, needs: needsSelfHosted},
	{kind: FreeBacklog, least: 3000, most: 3000, isMaintenance: true, needs: needsSelfHosted},
	{kind: PlannedFailover, least: 1000, most: 1000, isMaintenance: true, quarantines: true, needs: needsReplicas},
	{kind: RollingUpgrade, least: 4000, most: 4000, isMaintenance: true, quarantines: true, needs: needsReplicas},
	{kind: AddMaster, least: 4000, most: 4000, isMaintenance: true, quarantines: true, needs: needsThreeShards},
	{kind: RemoveMaster, least: 2000, most: 2000, isMaintenance: true, quarantines: true, needs: needsThreeShards},
	{kind: CommandKill, least: 200, most: 2000, quarantines: true, needs: needsKillCommand},
	{kind: CommandStop, least: 200, most: 2500, needs: needsStopCommand},
	{kind: BlackholeUp, least: 200, most: 2500},
	{kind: BlackholeDown, least: 200, most: 2500},
	{kind: HoldUp, least: 200, most: 2500},
	{kind: HoldDown, least: 200, most: 2500},
	{kind: Delay, least: 200, most: 2000},
	{kind: Reset},
	{kind: CutReply, least: 200, most: 1000},
	{kind: DropReplies, least: 200, most: 1000},
	{kind: Refuse, least: 200, most: 2000},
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
		return c.can(needsThreeShards) || c.replicated() && c.Deployment != Cluster
	case needsProxiedGroup:
		return c.Deployment == Sentinel && !c.bypassesProxies()
	case needsThreeShards:
		return c.Deployment == Cluster && c.size() >= 3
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
func (c Config) reconfiguresCluster(k Kind) bool {
	return c.Deployment == Cluster && slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.needs.promotes() == 1 })
}

// affectsAllVotes reports whether a kind of fault is made on all votes together. These kinds lose no data.
func (c Config) affectsAllVotes(k Kind) bool {
	return c.Deployment == Cluster && (k == AddMaster || k == RemoveMaster || k == RollingUpgrade)
}

// isMaintenance reports whether the kind is routine work, which ends by itself and is not undone.
func isMaintenance(k Kind) bool {
	return slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.isMaintenance })
}

// resize reports whether a Cluster has the added master after a fault, and whether the fault can be made: one
// master is added at most, and only that one is removed.
func resize(k Kind, grown bool) (after, possible bool) {
	if k != AddMaster && k != RemoveMaster {
		return grown, true
	}
	return k == AddMaster, grown == (k == RemoveMaster)
}

// isByGate reports whether a script makes the fault itself, so that it only has to be recorded.
func (k Kind) isByGate() bool { return k == HoldRequest || k == HoldReply || k == LoseReply }

// isByCommand reports whether the kind harms a user's node.
func (k Kind) isByCommand() bool { return k == CommandKill || k == CommandStop }

// isOfTheNetwork reports whether proxies make the kind.
func isOfTheNetwork(k Kind) bool {
	return k == CutClient || slices.ContainsFunc(nodeTraits, func(t trait) bool { return t.kind == k && t.needs == needsProxies })
}

// allowsAction reports whether the user's command is for an action.
func (c Config) allowsAction(action string) bool {
	return !c.isSelfHosted() && c.NodeCommand != "" && (len(c.NodeActions) == 0 || slices.Contains(c.NodeActions, action))
}

// kinds are the faults that a run of profile Assume is made of.
func (c Config) kinds() []Kind {
	kinds := []Kind{PauseClient}
	if c.isSelfHosted() {
		kinds = append(kinds, KillClient)
	}
	for _, t := range nodeTraits {
		if c.can(t.needs) {
			kinds = append(kinds, t.kind)
		}
	}

	return slices.DeleteFunc(kinds, func(k Kind) bool { return len(c.Faults) > 0 && !slices.Contains(c.Faults, k) })
}

// makes reports whether a run of profile Assume has a kind of fault.
func (c Config) makes(k Kind) bool { return slices.Contains(c.kinds(), k) }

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
	case c.makes(RemoveMaster) && !c.makes(AddMaster):
		return fmt.Errorf("%s removes the master of %s; choose both", RemoveMaster, AddMaster)
	case c.UpgradeTo != "" && (c.Profile != Assume || !c.makes(RollingUpgrade)):
		return fmt.Errorf("a server to upgrade to needs the fault %s, which Sentinel groups and a Cluster have in profile %s", RollingUpgrade, Assume)
	}
	return nil
}

// descriptions has each kind in words, for stories and the HTML report.
var descriptions = map[Kind]string{
	KillEmpty:       "the server is killed (SIGKILL) and comes back without its data",
	KillEverySec:    "the server is killed and comes back with a file that is synced once a second",
	KillAlways:      "the server is killed and comes back with a file that is always synced",
	KillWrongClock:  "the server is killed and comes back empty, with a clock that is behind and is corrected during the quarantine",
	StopServer:      "the server hangs (SIGSTOP): it accepts what is sent and answers nothing",
	FlushAll:        "FLUSHALL: the server loses all keys",
	ScriptFlush:     "SCRIPT FLUSH: the server loses its cached scripts",
	MaxMemory:       "maxmemory 1: the server refuses writes",
	Eviction:        "the server gets a maxmemory-policy that may evict keys",
	EvictVolatile:   "the server is short of memory, and evicts every key that has a TTL (volatile-lru)",
	EvictAllKeys:    "the server is short of memory, and evicts every key (allkeys-lru)",
	ReplicaNowhere:  "the server is made a replica of an unreachable master, and then a master again",
	ReplicaPeer:     "the server is made a replica of another node, whose data it copies, and then a master again",
	ClockRate:       "the server's clock runs up to 0.4 % fast or slow",
	FailoverByHand:  "a replica is promoted manually, although nothing is wrong (SENTINEL FAILOVER, CLUSTER FAILOVER)",
	KillMaster:      "the node's master is killed, a replica promoted, and the old one comes back without its data",
	StopMaster:      "the node's master hangs (SIGSTOP) and resumes as a master, though it may have been replaced",
	LaggingReplica:  "a replica that lacks its master's latest locks is promoted",
	IsolateMaster:   "the group's master is cut off from its replicas and sentinels, and half of the clients with it; a replica is promoted on the other side",
	MoveSlots:       "the slots of the locks are moved to another master of the Cluster, and back",
	Backup:          "a snapshot is fetched from the master, as by redis-cli --rdb",
	FreeBacklog:     "after a backup the master is without replicas until it frees its backlog, and so changes its replication id",
	PlannedFailover: "the master hands over to a replica that has all its writes (FAILOVER, SENTINEL FAILOVER COORDINATED, CLUSTER FAILOVER)",
	RollingUpgrade:  "the replicas restart one by one, one takes over by a planned failover, and the old master restarts; in a Cluster shard by shard",
	AddMaster:       "the Cluster gets one more master, which takes the lowest slots of each other one and keeps them",
	RemoveMaster:    "the added master gives its slots back and leaves the Cluster",
	CommandKill:     "the node is killed and restarted by the user's command",
	CommandStop:     "the node is paused and resumed by the user's command",
	BlackholeUp:     "requests to the node are lost",
	BlackholeDown:   "the node's replies are lost",
	HoldUp:          "requests to the node are held back until the end of the fault",
	HoldDown:        "the node's replies are held back until the end of the fault",
	Delay:           "requests and replies are delayed",
	Reset:           "all connections to the node are reset",
	CutReply:        "connections are reset in the middle of a reply",
	DropReplies:     "some replies are lost, then the connections are reset",
	Refuse:          "connections to the node are reset, and new ones refused",
	PauseClient:     "a client process is paused (SIGSTOP)",
	KillClient:      "a client process is killed, and another one started in its place",
	CutClient:       "a client process reaches no node",
	HoldRequest:     "a request is held back until the end of the fault",
	HoldReply:       "a reply is held back until the end of the fault",
	LoseReply:       "the reply to its next request for the lock is lost, and the connection reset",
	StallReplicas:   "the replicas stop applying their master's writes",
	ReplaceMaster:   "the master is killed, and a replica that lacks its latest writes is promoted",
	DeleteKeys:      "the locks' keys are deleted",
	ClockForward:    "the server's clock jumps forward by two TTLs",
}

// Says is the kind in words.
func (k Kind) Says() string { return descriptions[k] }
