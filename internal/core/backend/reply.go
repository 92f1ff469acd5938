package backend

import (
	"strings"
	"time"
)

// Code is the outcome of a call.
type Code uint8

// The codes. None, the zero value, means that no reply arrived, so it is unknown whether the call was executed. A
// Ticket call (ticket.go) and an [Evaluation] give the others meanings of their own.
const (
	None Code = iota
	OK
	Held    // Acquire: the lock is not free, or another waiter has the turn
	Mine    // Extend: the lock was ours, and is extended; Raise: done
	Readded // Extend: the lock was absent, and is set again
	Other   // Extend, Raise: the lock is not Token; Seal: not written
	Stale   // Extend: arrived too late, nothing written
	Broken  // Extend: the lock is absent, and Break has marked our token
	Deleted // Release
	Gone    // Release: the lock is absent, or has another holder
	Error   // the server refused: Reply.Err says why
	Ahead   // Raise: too far ahead of the node's TIME, nothing written
)

// Reply is the answer to the call of the same index. Package trust may rewrite Replid to the form that a seal has, as by
// appending the count of evictions.
type Reply struct {
	Code Code
	Err  error // for Code Error: the server's error

	// NoScript reports that the server no longer has the call's script, so nothing was written. A Conn never resends a
	// call by itself, because only its user knows which calls were sent afterwards, and whether they rule out a second run.
	NoScript bool
	// BundleDenied reports that the call shared a script with others, which the server's ACL did not allow to start. The
	// cause may be another call's key, so the call is resumed as after NoScript.
	BundleDenied bool

	TTL    time.Duration // ReadType
	Type   string        // ReadType
	Value  string        // Members, Ticket; Keys: the next cursor
	Values []string      // Keys, Lists, Identify
	Time   int64         // stale Extend, Acquire with a FenceKey, Lists, Identify: the node's TIME in µs
	Fence  int64         // Acquire with a FenceKey: the last of the Call.Block fencing tokens that it reserves

	Queued        bool           // Acquire that was Held: another waiter has the turn
	Seen          []KeyState     // Read, Register, Acquire of several names: the locks that are not free
	QueuePosition *QueuePosition // Register

	// The results of Check, Hello and Seal.
	Seal          string        // "" = none
	Quarantined   bool          // the quarantine key exists
	QuarantineTTL time.Duration // Hello and Seal only
	Master        bool          // Check, Hello, Identify and Lists only
	Roleless      bool          // INFO shows no role, so the server may be a master although Master is false
	Replid        string        // the current master_replid; "" if INFO does not show it
	Former        string        // Hello, Identify, Lists: master_replid2, the previous replication ID; "" = none
	Replicas      []Replica     // Check, Hello, Identify: those that could be promoted
	Term          string        // "" = none, or not requested
	Origin        string        // with an OriginKey; "" = none
	Change        string        // Hello and Seal with a ChangeKey; "" = none
	Evicted       int64         // Hello; Check, Identify with Evictions: evicted_keys, -1 if INFO does not show it
	LedgerLost    bool          // Check and Hello with a LedgerKey: the ledger is absent or incomplete

	// Hello only. QuarantineTTL is never above a known bound, although the server keeps the excess until the next Seal.
	QuarantineBound  time.Duration // the most that can be left of the quarantine; 0 if unknown
	QuarantineExcess time.Duration // what setting the server's clock back has added beyond that

	// InfoRefused is why the server refuses INFO to this user, in a Check or a Hello. The reply is then that of a server
	// whose INFO shows nothing.
	InfoRefused error
	// Miniredis reports that the server has refused a section of INFO in the words of miniredis. It is set even if the
	// call has failed.
	Miniredis bool

	Facts  *Facts // Hello, Identify
	Result Value  // Eval
}

// Facts describes a server, as seen by the connection check.
type Facts struct {
	ClientID      int64  // this connection's CLIENT ID
	Addr          string // this connection's address as the server sees it; "" if not shown
	RunID         string
	Replid        string // master_replid, as the server shows it
	IsUnencrypted bool   // Hello: the connection is known to have no TLS
	Version       string // the version of Redis that the server is, or is compatible with: "7.0.15"
	Kind          string // the product and its version, if not Redis: "valkey 8.0.1"
	Mode          string // "standalone", "cluster", "sentinel"
	Time          int64  // µs of the node's TIME
	MaxMemory     int64  // 0 = no limit; -1 if INFO does not show it
	Policy        string // maxmemory_policy
	AOF           bool   // aof_enabled
	Replicas      int    // connected_slaves
	Promoted      bool   // this process was a replica, and master_replid2 still shows it
	LostReplica   bool   // Hello: a replica of this process may have left, even if it is back
	ForkOffset    int64  // Identify: the offset at which Reply.Former was replaced (second_repl_offset)
	GoodReplicas  int    // replicas that now count for min-replicas-to-write; -1 if that is not set or shown
	KillRefused   error  // why CLIENT KILL will not work, if known
	UptimeSecond  int64
	Clients       int // connections that count against MaxClients
	MaxClients    int // maxclients; 0 if INFO does not show it
}

// Replica is a replica that has been in sync, as its master lists it.
type Replica struct {
	Addr    string
	Silence time.Duration // since its last acknowledgement, in whole seconds
}

// RequiresReplicas reports whether INFO shows that min-replicas-to-write is set.
func (f *Facts) RequiresReplicas() bool { return f.GoodReplicas >= 0 }

// Evicts reports whether the server is configured to evict keys.
func (f *Facts) Evicts() bool { return f.MaxMemory != 0 && f.Policy != "noeviction" }

// EvictsAnyKey reports whether the server is configured to evict keys that have no TTL, such as the ledger and the seal.
func (f *Facts) EvictsAnyKey() bool {
	return f.Evicts() && !strings.HasPrefix(f.Policy, "volatile-")
}

// HasFacts reports whether r is a successful reply that describes the server.
func (r *Reply) HasFacts() bool { return r.Code == OK && r.Facts != nil }

// NoticeableStep is the least step back of a server's clock that an operator is told about.
const NoticeableStep = time.Second
