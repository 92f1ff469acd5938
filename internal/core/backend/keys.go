package backend

// This file names the keys that the library stores in addition to the locks. A lock's own key is the clients' prefix
// followed by the lock's name.

// MaxName is the length of the longest name of a lock, in bytes. A page of [PageKeys] such keys must fit in one reply.
const MaxName = 4096

// OwnKeys is the prefix of all keys other than locks, so no lock's key may begin with it.
const OwnKeys = "redlock:"

// The keys of a deployment. Each of these prefixes is followed by the clients' prefix.
const (
	SealPrefix       = OwnKeys + "seal:"       // the seal: the deployment's settings and the node's replication ID
	QuarantinePrefix = OwnKeys + "quarantine:" // exists while the node is in quarantine
	TermPrefix       = OwnKeys + "m:"          // the term: the failover epoch in which the server was sealed
	OriginPrefix     = OwnKeys + "o:"          // the server process that was sealed, and the master that it replaced
	ChangePrefix     = OwnKeys + "x:"          // the record of the last change of the nodes
	ListsPrefix      = OwnKeys + "v:"          // the node lists that clients are using
	ProbesPrefix     = OwnKeys + "p:"          // the probe records; the clients' prefix is followed by an address
	UnsafePrefix     = OwnKeys + "u:"          // a copy of the seal that the test mode has ignored
	LedgerPrefix     = OwnKeys + "d:"          // the ledger of cache mode: see ledger.go
	JobsPrefix       = OwnKeys + "k:"          // the index of the jobs' lasting keys: see lib/lasting.lua
	// TryPrefix names a key that never exists. On servers that let scripts write while they refuse plain writes, the
	// closing check deletes this key. A script's acquire or extend counts only if that plain write is accepted.
	TryPrefix = OwnKeys + "n:"
)

// The keys of a lock. Each of these prefixes is followed by the lock's key.
const (
	FencePrefix        = OwnKeys + "f:" // the fencing counter
	QueuePrefix        = OwnKeys + "q:" // the queue's entries, scored by number
	EndsPrefix         = OwnKeys + "e:" // the queue's entries, scored by expiry
	QueueCounterPrefix = OwnKeys + "t:" // the highest queue number of a waiter that uses WithFair or AskFor
	CrashPrefix        = OwnKeys + "h:" // the crash marker: a holder that has not released, or the pause after its crash
	AskPrefix          = OwnKeys + "a:" // the holder that is asked to release
	RunPrefix          = OwnKeys + "r:" // the run that has used up the job's current period
	RunCopyPrefix      = OwnKeys + "c:" // a copy of that key, which has no TTL
	HistoryPrefix      = OwnKeys + "j:" // the last runs of the job
	NotePrefix         = OwnKeys + "y:" // on a Cluster, the value that package redsync has given to the plain key
	markPrefix         = OwnKeys + "b:" // see MarkKey
)

// LabelKey returns the key of the holder's label for the lock at key.
func LabelKey(key string) string { return OwnKeys + "l:" + key }

// MarkKey returns the key of the mark that Break leaves. There is one for each token, so that breaking successive
// holders, or several readers, leaves a mark for each.
func MarkKey(key, token string) string { return markPrefix + key + ":" + token }

// ChannelPrefix is the prefix of the pub/sub channels on which waiters are woken.
const ChannelPrefix = OwnKeys + "wake:"
