package backend

import "time"

// Call is one request to a node. Op determines which fields are used, and the others are zero. A field's comment begins
// with the operations that use it. A rare operation needs no field here: see [Evaluation].
type Call struct {
	Op Op
	// RoutingKey selects the bucket of a Cluster that has the call's keys. If it is "", Key is used.
	RoutingKey string
	// Repeated marks an Acquire that may already have run on a connection that broke. It always runs as a script.
	Repeated bool
	// Resumed marks a call that runs again after [Reply.NoScript] or [Reply.BundleDenied]. It may share a batch with
	// other calls, but not a run of a script. The connection sends the script's source again.
	Resumed bool
	// LedgerKey is set in cache mode, for every operation: see ledger.go.
	LedgerKey string

	Key       string // the lock key, prefix included
	LabelKey  string // "" if the lease has no label
	MarkKey   string // Extend, tickets: the mark of a token that must not come back
	MarkerKey string // Release, tickets: the crash marker, "" = none
	ClaimKey  string // Claim: a request to release
	// Also has the further locks of an Acquire, Extend, Release, Raise or Read of several locks. Acquire sets all or
	// none. Extend and Raise need all of them. Release deletes those that are Token, and returns Deleted if all were. A
	// kind of key that is empty in the Call itself is unused for all its locks.
	Also []Names

	Token    string        // the lock's value, which identifies the holder
	Label    string        // free text that the holder shows to others
	Shared   bool          // Acquire, Extend, Release: the caller is a reader; see shared.go
	TTL      time.Duration // whole milliseconds, > 0 wherever a key is written
	KeepFor  time.Duration // Release: the TTL to leave on the keys, in whole ms, 0 = delete; tickets: see TicketStep
	MaxTTL   time.Duration // Release that is Shared: see shared.go
	NotAfter int64         // Extend, Lists: deadline in µs of the node's TIME, 0 = none

	Value      string // Seal, Lists: the value to write, "" = only read; Keys: the cursor
	Match      string // Keys
	Channel    string // Yield
	Evictions  bool   // Check, Identify: also read Reply.Evicted
	Brief      bool   // Hello in the test mode: leave out INFO clients and stats, on which a closing miniredis panics
	TokensOnly bool   // Read: read any number of locks with a few commands, and only one TTL

	Fencing               // Acquire, Raise; unused without a FenceKey
	Queue                 // Acquire, Release, Register, Leave, Yield, Notify; unused without a QueueKey
	Transfer              // Ticket, Acquire that takes a ticket; unused without a From
	SealKeys              // Check, Hello, Seal; tickets use the SealKey
	SealWrite             // Seal
	Client                // Kill
	Eval      *Evaluation // Eval
}

// Fencing holds the fields of a [Call] that concern the lock's fencing counter.
type Fencing struct {
	FenceKey string
	Fence    int64         // Acquire: the proposed fencing token, 0 = none; Raise: the value to reach
	Block    int64         // Acquire: how many fencing tokens a grant reserves, > 0
	FenceTTL time.Duration // the counter's TTL, whole milliseconds
	Limit    int64         // Raise: how far Fence may be ahead of the node's TIME, in µs
}

// SealKeys are the keys of a deployment on one node. A [Call] leaves out what it does not ask for.
type SealKeys struct {
	SealKey, QuarantineKey string
	TermKey, OriginKey     string
	ChangeKey              string // Hello, Seal
	TryKey                 string // Check: a key that never exists, deleted to test that writes are accepted
}

// SealWrite is what a Seal expects, and what it writes beside Call.Value.
type SealWrite struct {
	Expect, ExpectChange string // the values of SealKey and ChangeKey, "" = absent
	Term, Origin, Change string // the new values of their keys, "" = unchanged
	Shortens             bool   // shorten a running quarantine instead of starting one
	AnyResealing         bool   // Expect also matches a seal that differs only in its time and replication ID
}

// Client is a connection as the server knows it.
type Client struct {
	ClientID int64
	Addr     string // "" if the server does not show it
}
