package backend

import "time"

// FenceReach is how far a proposed fencing token may be ahead of a node's clock and still be accepted. The scripts of
// all versions hard-code this value. A proposal beyond it is ignored: the node still grants the lock, but a [Raise] may
// have to follow.
const FenceReach = time.Second

// Op is the operation of a [Call].
type Op uint8

// The operations. "The lock" is the string at Call.Key, and TIME is the node's clock. Other capitalized names are
// fields of [Call] or values of [Code].
const (
	// Acquire sets the lock to Token for TTL if Key does not exist (SET key token NX PX ttl). It returns OK or Held.
	//
	// With a LabelKey it also sets the label, atomically and with the same TTL (acquire.lua).
	//
	// With a FenceKey it sets that counter, for FenceTTL, to the largest of TIME, the old value
	// plus Block, and Fence. Fence is ignored if it is more than [FenceReach] ahead of TIME. Reply.Fence is the new
	// value. Reply.Time is TIME, even if the Code is Held. A counter that is not a number, or is near 2^53, is an
	// Error.
	//
	// With InTurn it respects the queue (see queue.go). With From it takes a ticket (see ticket.go).
	//
	// An Acquire that runs as a script also returns OK if the lock is already Token, and leaves the expiry unchanged.
	// If an Acquire of several locks returns Held, Reply.Seen lists the locks that prevented it.
	Acquire Op = iota + 1
	// Extend renews a lock (extend.lua). It returns
	//   - Stale if TIME is past NotAfter: nothing is written, and Reply.Time is TIME;
	//   - Mine if the lock is Token: its TTL is raised to at least TTL;
	//   - Broken if the lock is absent and Break has marked Token: nothing is written;
	//   - Readded if the lock is absent and Token is not marked: the lock is set again for TTL;
	//   - Other in any other case.
	// With a LabelKey the label is refreshed or set again, too. If MarkKey equals Key, a lock that is absent is
	// always Broken.
	Extend
	// Release deletes the lock if its value is Token (release.lua), together with LabelKey and MarkerKey if they are
	// given. It returns Deleted, or Gone if the key is absent or has another holder. With KeepFor > 0 the keys get that
	// TTL instead of being deleted, and the Code is still Deleted. With a QueueKey and without KeepFor it then wakes the
	// next waiter (see queue.go).
	Release
	// ReadType reads the type and TTL of Key, and returns OK. Reply.Type is the result of TYPE ("none", "string", "list",
	// …). Reply.TTL is the result of PTTL: -1 ns for a key without a TTL, and -2 ns for a missing key.
	ReadType
	// Check is the closing check of a batch: MGET SealKey QuarantineKey, and INFO replication. It returns OK and sets
	// Reply.Seal, Quarantined, Master and Replid. In Check, Hello and Seal, a TermKey also requests Reply.Term, and an
	// OriginKey requests Reply.Origin. With a TryKey, which must not exist, Check first deletes that key, and so
	// returns Error if the server refuses writes outside scripts.
	Check
	// Hello is the connection check, which is the first call on every connection and is repeated once a minute. It runs
	// CLIENT ID, CLIENT INFO, TIME, several sections of INFO, and look.lua (seal.lua with a ChangeKey). It
	// returns OK and sets Reply.Facts, Master, Replid and Former, and also Seal, Quarantined and QuarantineTTL as Seal
	// does. Without a SealKey it accesses no key and returns no seal.
	Hello
	// Seal writes the seal and starts the quarantine (seal.lua). If the value of SealKey equals Expect ("" for a
	// missing key) and Value is not empty, it returns OK and sets
	//   - SealKey to Value;
	//   - QuarantineKey to its bound (lib/bound.lua), for TTL or for the rest of a running quarantine if that is longer;
	//   - TermKey to Term and OriginKey to Origin, if those values are given.
	// Otherwise it returns Other. In both cases it first cuts a quarantine that exceeds its bound.
	//
	// With Shortens no quarantine starts, and a running one is cut to at most TTL, which may be 0.
	//
	// With AnyResealing, the value of SealKey may differ from Expect in its time and its replication ID.
	//
	// With a ChangeKey, the value of that key must also equal ExpectChange. Change is then written to it, even without
	// a Value. Reply.Change is the key's value after the call.
	//
	// In every case Reply.Seal is the value of SealKey after the call, QuarantineTTL is the remaining quarantine (0 for
	// none), and Quarantined reports whether there is one.
	Seal
	// Kill closes a lost connection of ours, which may have left unread calls in the server's buffer (CLIENT KILL ID
	// ClientID ADDR Addr). It returns OK whether or not the connection still existed, or Error if it is refused.
	Kill
	// Register writes or refreshes an entry of the queue: see queue.go.
	Register
	// Yield pauses the queue, which leaves the lock to callers that are not in the queue: see queue.go. A holder sends
	// it to make way for a caller that has asked for the lock.
	Yield
	// Notify wakes the first entries of the queue: see queue.go. It is sent when no Release would wake them, as after
	// Break, or so that they learn when the lock expires.
	Notify
	// Raise raises the counter at FenceKey to at least Fence, for FenceTTL, if the lock is Token (raise.lua). It
	// returns Mine if the counter is then at least Fence, and Other if the lock is not Token. It returns Ahead and
	// writes nothing if Fence is above the counter and more than Limit ahead of TIME. If the counter itself is that far
	// ahead, Limit is measured from the counter. Raise follows a successful acquire whose fencing token no quorum
	// stores yet.
	Raise
	// Leave removes the entry Who from the queue (leave.lua), and returns OK: see queue.go.
	Leave
	// Claim asks a holder to release (claim.lua). It sets ClaimKey to Token for TTL, replacing any value. Without a TTL
	// it deletes ClaimKey if its value is Token. It returns OK.
	Claim
	// Identify reads the server's identity (INFO server and replication). It returns OK and sets Reply.Master, Replid,
	// Former and Values (the addresses of the replicas), and in Reply.Facts RunID, UptimeSecond, Silence, Silences and
	// ForkOffset. With Evictions it also sets Reply.Evicted, and Reply.Time, which is read last.
	Identify
	// Lists reads which node lists clients are using, from the sorted set at Key (lists.lua), and the server's role.
	// With a Value, and unless TIME is past NotAfter, it records that list as in use now, for TTL, and removes the
	// lists that were last used more than TTL ago. It returns OK. Reply.Time is TIME, and Reply.Values has each list
	// followed by the TIME of its last use in ms. Master, Replid and Former are set even if access to the set is
	// refused.
	Lists
	// Keys returns OK and, in Reply.Values, one page of the keys that match the glob Match (SCAN). Value is the cursor,
	// "" for the first page. Reply.Value is the next cursor, "" after the last page. A key may be returned twice.
	Keys
	// Members asks a Cluster node who owns which slots (CLUSTER NODES). It returns OK, and the text in Reply.Value.
	Members
	// Ticket performs one step on a ticket: see ticket.go.
	Ticket
	// Try is a write that changes nothing if Key does not exist (SET key "" XX PX 1). It returns OK, or Error if the
	// server would refuse an Acquire. DEL would not show this, since a server that is out of memory accepts it.
	Try
	// Read reads the call's locks (read.lua), and writes nothing. It returns OK, and lists the locks that are
	// not free in Reply.Seen, in order. Expired readers are ignored.
	//
	// With TokensOnly (permits.lua) it reads no labels, and of the tokens only the oldest has its TTL; the others are
	// Untimed.
	Read
	// Eval runs a script that its caller has chosen: see [Evaluation]. It serves every operation that the pipeline need
	// not understand.
	Eval

	opsEnd // one more than the last
)

// Ops is the number of Op values, including zero.
const Ops = int(opsEnd)

// String returns the name that a NodeError uses for the operation.
func (o Op) String() string {
	switch o {
	case Acquire:
		return "acquire"
	case Extend:
		return "extend"
	case Release:
		return "release"
	case ReadType, Read:
		return "probe" // users see this name in NodeError, so it stays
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
	case Claim:
		return "claim"
	case Lists:
		return "lists"
	case Ticket:
		return "ticket"
	}
	return "call"
}
