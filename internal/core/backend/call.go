package backend

import "time"

// NoWritesPrefix begins what Rights says of a server that takes no writes from anybody.
const NoWritesPrefix = "!"

// FenceReach is how far ahead of its clock a node lets itself be led by a proposed fence. The scripts of all
// versions have this number. A proposal beyond it costs a write-back, and no vote.
const FenceReach = time.Second

// Op is what a node is asked to do.
type Op uint8

// The calls. "The lock" is the string at Call.Key.
const (
	// Acquire sets the lock to Token for TTL if nothing stands at Key
	// (SET key token NX PX ttl): OK or Held. With a LabelKey the label is
	// set beside it, atomically and for the same TTL (acquire.lua). With a
	// FenceKey (acquire_fenced.lua) the counter there becomes the largest of the
	// node's TIME, what it was plus Block, and Fence if that is at most a second
	// ahead of TIME, for FenceTTL; Reply.Fence is that, and Reply.Time the TIME,
	// also when Held. A counter that is no number, or near 2^53, is an Error. With
	// InTurn it heeds the queue: see queue.go. With From it takes a ticket: see ticket.go.
	// An Acquire that runs as a script is OK, too, where the lock is Token already, and leaves
	// its expiry as it is. One of several names that is Held says in Reply.Seen what stands in its way.
	Acquire Op = iota + 1
	// Extend holds on to a lock (extend.lua): later than NotAfter → Stale,
	// nothing written, Reply.Time says the node's TIME; ours → PEXPIRE to
	// the larger of what it has and TTL → Mine; absent and Token marked by
	// Break → Broken, nothing written; absent → set again for TTL → Readded;
	// anything else → Other. With a LabelKey the label is refreshed, or set
	// again, beside it. If MarkKey is Key, a single lock that is absent is always Broken.
	Extend
	// Release deletes the lock if its value is Token (release.lua):
	// Deleted, or Gone when the key is absent or another's. With a LabelKey
	// the label goes too. With KeepFor > 0 the delete becomes a
	// compare-and-PEXPIRE to that time, and still
	// answers Deleted. With a WakeKey, and unless the lock is kept, it then
	// wakes the next waiter: see queue.go. Reply.Woken says whether that was an older client's.
	// A MarkerKey goes with the lock, as the label does.
	Release
	// Probe tells what stands at Key: Reply.Type as TYPE says it ("none",
	// "string", "list", …) and Reply.TTL as PTTL does: -1 (one nanosecond
	// below zero) for a key without TTL, -2 for no key. Code OK.
	Probe
	// Inspect reads the holder (inspect.lua): Reply.Type, TTL as in Probe,
	// Value the token, Label the label. A key of another type has no Value.
	// With a QueueKey, Reply.Queue is who queues and lives, the first thousand; with a
	// WakeKey, too, Reply.Waiting is who waits there. Code OK.
	Inspect
	// Break deletes the lock if its value is Token, and in every case leaves
	// a mark at MarkKey that names Token for TTL (break.lua): Deleted; Gone
	// when the key is absent; Other when it is another's, Value naming it.
	Break
	// Check is the closing check of a batch: MGET SealKey QuarantineKey and
	// INFO replication. Code OK; Reply.Seal, Quarantined, Master, Replid. Here, in Hello
	// and in Seal a TermKey asks for Reply.Term, too, and an OriginKey for Reply.Origin. With a TryKey, where nothing stands, a
	// DEL of it goes first: Error where the server takes no plain write.
	Check
	// Hello is the connection check, the first call on every connection and
	// again once a minute: CLIENT ID, CLIENT INFO, TIME, INFO server, memory,
	// replication and persistence, and look.lua.
	// Code OK with Reply.Facts, and Seal, Quarantined, QuarantineTTL, Master, Replid as in
	// Seal, and Former. Without a SealKey it touches no key, and shows no seal.
	Hello
	// Seal writes the seal and starts the quarantine (seal.lua). If what
	// stands at SealKey equals Expect ("" for nothing) and Value is not
	// empty: SET SealKey Value, with TTL > 0 also SET QuarantineKey "1" PX TTL unless
	// that has longer to live, with a Term SET TermKey Term, and with an Origin SET OriginKey Origin; Code OK. Otherwise it
	// writes nothing: Code Other. With Shortens no quarantine begins, and one that stands is left TTL at most, which may be 0.
	// With a ChangeKey, ExpectChange has to stand there as well, and Change is
	// written there, also without a Value; Reply.Change is what stands there afterwards.
	// Always: Reply.Seal is what stands at SealKey
	// afterwards, QuarantineTTL what is left of the quarantine (0 for none)
	// and Quarantined whether there is one.
	Seal
	// Kill ends a connection of ours that is lost but may still hold unread
	// calls in the server's buffer: CLIENT KILL ID ClientID ADDR Addr. Code
	// OK whether or not it was still there; Error where it is refused.
	Kill
	// Register writes or refreshes an entry of the queue: see queue.go.
	Register
	// Yield leaves the lock to callers that are not in the queue: see queue.go.
	Yield
	// Notify wakes the first entries of the queue: see queue.go.
	Notify
	// Raise lifts the counter at FenceKey to at least Fence, for FenceTTL, if the
	// lock is Token (raise.lua): Mine when it stands; Other when the lock is not
	// Token; Ahead, and nothing written, when Fence is more than Limit ahead of
	// the node's TIME and does not stand there already. Of a counter that is so far ahead
	// itself, Limit is measured from the counter.
	Raise
	// Leave takes Who out of the queue (leave.lua): OK. See queue.go.
	Leave
	// Rights tries what the lock's scripts do on its keys, which must not exist, and
	// on Channel (rights.lua). It writes nothing. Code OK, Reply.Values what the
	// user may not do, and why nobody may write now, which begins with [Unwilling].
	// Used by Check only.
	Rights
	// Claim sets ClaimKey to Token for TTL, whatever stands there; without a TTL it
	// deletes it if it is Token (claim.lua): OK. Of a caller that asks a holder to release.
	Claim
	// Identify tells which server this is (INFO server and replication): Code OK, Reply.Master,
	// Replid, Former, Values (the addresses of its replicas), and of Facts RunID, UptimeSecond, Silence and ForkOffset. With
	// Evictions also Reply.Evicted, and Reply.Time, which is read last.
	Identify
	// Lists reads by which lists of nodes clients vote, from the sorted set at Key (lists.lua),
	// and what the server is. With a Value that one is written as in use now, for TTL, unless it is
	// later than NotAfter; those that were in use longer ago than TTL are forgotten. Code OK;
	// Reply.Time the node's TIME, Values each list and the ms of TIME at which it was
	// in use last, and also where the set is refused Master, Replid and Former.
	Lists
	// Keys lists a page of the keys that match the glob Match (SCAN): Code OK, Reply.Values. Value is
	// where to go on, "" for the beginning; Reply.Value is that of the next page, "" after the
	// last. A key may come twice.
	Keys
	// Members asks a node of a Cluster who owns which slots (CLUSTER NODES): Code OK, Reply.Value the text.
	Members
	// Record reads a marker and a job's history, and writes them for the lock's holder: see record.go.
	Record
	// Ticket is a step of a ticket: see ticket.go.
	Ticket
	// Try is a write that changes nothing where nothing stands at Key (SET key "" XX PX 1): OK, or Error where the
	// server would refuse an Acquire. A DEL would not do, since a full server takes that.
	Try
	// Peek reads the string at Key if it has at most 64 bytes, and lives for more than TTL and less than KeepFor
	// (peek.lua): Code OK, Reply.Value the string or "".
	Peek
	// Read tells what stands at the locks of [Call.Names] (read.lua), and writes nothing: Code OK, and in Reply.Seen
	// the locks that are not free, in their order. Readers whose time is up count as gone.
	Read

	opsEnd // one more than the last
)

// Ops is how many ops there are, the zero one with them.
const Ops = int(opsEnd)

// String names the op as it stands in a NodeError.
func (o Op) String() string {
	switch o {
	case Acquire:
		return "acquire"
	case Extend:
		return "extend"
	case Release:
		return "release"
	case Probe, Peek, Read:
		return "probe"
	case Inspect:
		return "inspect"
	case Break:
		return "break"
	case Check:
		return "check"
	case Hello:
		return "connect"
	case Seal:
		return "seal"
	case Kill:
		return "kill"
	case Keys:
		return "scan"
	case Register:
		return "register"
	case Yield, Notify:
		return "wake"
	case Raise:
		return "fence"
	case Leave:
		return "leave"
	case Rights:
		return "rights"
	case Claim:
		return "claim"
	case Lists:
		return "lists"
	case Record:
		return "record"
	case Ticket:
		return "ticket"
	}
	return "call"
}

// Call is one request to a node. Which fields count depends on Op; unused ones
// are zero.
type Call struct {
	Op       Op
	Key      string // the lock key, prefix included
	Token    string // the lock's value: who holds it
	Label    string // free text that the holder wants seen
	LabelKey string // "" where the lease has no label
	MarkKey  string // Break leaves it, Extend looks at it

	// Also are the further names of an Acquire, Extend, Release, Raise or Read of several
	// at once (the _all scripts): an Acquire sets all or none; Extend and Raise need
	// all of them; Release frees those that are Token and is Deleted if all were. Of
	// Call itself a key that is empty counts for all names.
	Also []Names

	TTL      time.Duration // whole milliseconds, > 0 wherever a key is written
	KeepFor  time.Duration // Release: whole milliseconds, 0 = delete; of a ticket: see its step
	NotAfter int64         // Extend, Lists: µs of the node's TIME, 0 = no stamp

	SealKey       string
	QuarantineKey string
	TermKey       string // "" = none
	Term          string // Seal: what to write there, "" = nothing
	OriginKey     string // Check, Hello, Seal: "" = none
	Origin        string // Seal: what to write there, "" = nothing
	Shortens      bool   // Seal
	Expect        string // Seal: what must stand there, "" = nothing
	Value         string // Seal, Lists: what to write, "" = look only; Keys: where to go on
	ChangeKey     string // Hello, Seal: "" = none
	ExpectChange  string // Seal: what must stand there, "" = nothing
	Change        string // Seal: what to write there, "" = nothing

	Match string // Keys

	ClientID int64  // Kill
	Addr     string // Kill

	FenceKey string        // Acquire ("" = no fence), Raise: the name's counter
	Fence    int64         // Acquire: what is proposed, 0 = nothing; Raise: what it shall reach
	Block    int64         // Acquire: how many numbers a grant takes, > 0
	FenceTTL time.Duration // how long the counter lives, whole milliseconds
	Limit    int64         // Raise: µs
	// Fresh is an Acquire with a FenceKey, one name and nothing else, that expects no
	// counter yet. Where there is none it is made, to be Fence, even if the lock is Held.
	// Then all is as without: one that was made and lies between TIME and a second after it
	// is what the grant has, and any other one goes on from where it stands. A server does
	// that in three plain commands, where a script takes it several times as long.
	Fresh bool
	// Known, above zero, is such an Acquire that expects the counter to be that. If it is, it
	// is what the grant has, as it stands and for as long as that lives; if not, all is as without, but
	// that after an Error the lock may stand.
	Known int64

	// Repeated is an Acquire that may have run already, on a connection that broke. It always runs as a
	// script, and is neither Fresh nor Known.
	Repeated bool
	// Resumes is why the earlier runs of the call were unfinished; 0 for the first run.
	Resumes Unfinished

	From        string     // Ticket, Acquire: the token of the ticket's giver; "" in any other Acquire
	Step        TicketStep // of a call with a From
	NeedsRecord bool       // Acquire with a From: the ticket is of a version that leaves a record

	MarkerKey string       // Record; Release ("" = none)
	RecordKey string       // Record: the history, "" = none; with a From: the ticket's record
	Write     *RecordWrite // Record: nil = read only

	Shared   bool   // Acquire, Extend, Release: of a reader; see shared.go
	ClaimKey string // Acquire that is Shared, Register of a reader, Claim, Rights

	Queue // Acquire, Release, Inspect, Register, Leave, Yield, Notify; without a QueueKey there is none

	Evictions bool // Check, Identify: Reply.Evicted is wanted, too

	TryKey  string // Check: where nothing stands
	WakeKey string // Release ("" = wake nobody), Leave, Register, Inspect
	Channel string // Yield, Rights
	// RoutingKey is what decides in which bucket of a Cluster the call's keys lie; ""
	// for Key.
	RoutingKey string
}

// Code is the kind of an answer.
type Code uint8

// The answers. None is the zero value: no reply came, and whether the call was
// executed is unknown.
const (
	None Code = iota
	OK
	Held    // Acquire: something stands at the key
	Mine    // Extend: ours, and extended
	Readded // Extend: was absent, set again
	Other   // Extend, Break: another's; Seal: not written
	Stale   // Extend: arrived too late, nothing written
	Broken  // Extend: absent, and Break had named our token
	Deleted // Release, Break
	Gone    // Release, Break: not there, or another's
	Error   // the server refused: Reply.Err says why
	Ahead   // Raise: too far ahead of the node's TIME, nothing written
)

// Reply is the answer to the call of the same index.
type Reply struct {
	Code Code
	Err  error // Code Error: the server's own words

	Unfinished Unfinished // why the call needs another run; 0 if it does not

	TTL    time.Duration // Probe, Inspect
	Type   string        // Probe, Inspect
	Value  string        // Inspect, Break, Members; Keys: where to go on
	Values []string      // Keys, Lists; Inspect: who shares the lock, sorted, the first thousand
	Label  string        // Inspect
	Time   int64         // Extend that was Stale, Acquire with a FenceKey, Lists: µs of the node's TIME
	Fence  int64         // Acquire with a FenceKey: the end of the block

	Queued        bool           // Acquire that was Held: another waiter has the turn
	Seen          []KeyState     // Read, Register, Acquire of several names: the locks that are not free
	QueuePosition *QueuePosition // Register
	Queue         []Waiter       // Inspect with a QueueKey: who queues, the first one first
	// EntryInfos has the note that lives longest for each entry of Queue that has one. Unlisted is how many entries stand
	// behind the first thousand, expired ones included until a script removes them.
	EntryInfos []string
	Unlisted   int
	// Waiting are the channels of who waits, and since which µs of the node's TIME, the first
	// one first: Inspect with a WakeKey.
	Waiting []Waiter

	// What a check shows (Check, Hello, Seal).
	Seal          string        // "" = none
	Quarantined   bool          //
	QuarantineTTL time.Duration // Hello and Seal only
	Master        bool          // Check, Hello and Lists only
	Roleless      bool          // INFO shows no role, so it is not known whether it is one
	Replid        string        // master_replid now; "" where it is not shown
	Former        string        // Hello, Identify, Lists: master_replid2, the history that its own goes on from; "" = none
	Term          string        // "" = none, or not asked for
	Origin        string        // with an OriginKey; "" = none
	Change        string        // Hello and Seal with a ChangeKey; "" = none
	Evicted       int64         // Hello, and Check with Evictions: evicted_keys; -1 where INFO does not show it

	Facts  *Facts    // Hello
	Record *Recorded // Record

	Woken bool // Release: an older client's waiter received the wake-up
}

// Facts is what the connection check learns of a server.
type Facts struct {
	ClientID     int64  // of this connection
	Addr         string // of this connection, as the server sees it; "" where it does not tell
	RunID        string
	Version      string                   // of Redis, or of the Redis that it is compatible with: "7.0.15"
	Kind         string                   // what it is, when it says that it is no Redis: "valkey 8.0.1"
	Mode         string                   // "standalone", "cluster", "sentinel"
	Time         int64                    // µs of the node's TIME
	MaxMemory    int64                    // 0 = no limit; -1 where INFO does not show it
	Policy       string                   // maxmemory_policy
	AOF          bool                     // aof_enabled
	Replicas     int                      // connected_slaves
	Silence      time.Duration            // Identify: for how long a replica was not heard of that had been in sync; 0 for none
	Silences     map[string]time.Duration // Identify: the same for each such replica, by its address
	Promoted     bool                     // this process was a replica, and still shows that (master_replid2)
	ForkOffset   int64                    // Identify: at which byte it left the Former history (second_repl_offset)
	MinReplicas  int                      // min_slaves_good_slaves; -1 where INFO does not show it
	KillRefused  error                    // why CLIENT KILL will not work, where that is known
	UptimeSecond int64
	Clients      int // connections that count against MaxClients
	MaxClients   int // maxclients; 0 where INFO does not show it
}
