package fault

import "slices"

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
	LoseRequest Kind = "request_lost"      // a request is lost, with its connection
	ErrorReply  Kind = "error_reply"       // a request is not executed, and gets an error
)

// Faults that break redlock's assumptions. Only the profiles "beyond" and two scenarios make them.
const (
	DeleteKeys   Kind = "delete_keys_by_hand" // DEL of the locks on a majority
	ClockForward Kind = "clock_step_forward"  // the clocks of a majority jump forward by two TTLs
)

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
	LoseReply:       "a request is executed, but its connection is reset before the reply",
	LoseRequest:     "a request is lost, and its connection reset",
	ErrorReply:      "a request is not executed, and gets an error",
	StallReplicas:   "the replicas stop applying their master's writes",
	ReplaceMaster:   "the master is killed, and a replica that lacks its latest writes is promoted",
	DeleteKeys:      "the locks' keys are deleted",
	ClockForward:    "the server's clock jumps forward by two TTLs",
}

// Says is the kind in words.
func (k Kind) Says() string { return descriptions[k] }

// IsByGate reports whether a script makes the fault itself, so that it only has to be recorded.
func (k Kind) IsByGate() bool {
	return slices.Contains([]Kind{HoldRequest, HoldReply, LoseReply, LoseRequest, ErrorReply}, k)
}

// IsByCommand reports whether the kind harms a user's node.
func (k Kind) IsByCommand() bool { return k == CommandKill || k == CommandStop }

// MayLoseKeys reports whether a server may lack a key that it has granted, after a random fault of the profile assume.
func (k Kind) MayLoseKeys() bool {
	switch k {
	case KillEmpty, KillEverySec, KillWrongClock, FlushAll, ReplicaPeer, EvictVolatile, EvictAllKeys,
		FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, CommandKill:
		return true
	default:
		return false
	}
}
