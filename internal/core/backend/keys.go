package backend

// This file is what stands on a server beside the locks. A lock is at its own key: the prefix
// that clients agree on, and the name.

// OwnKeys begins all other keys, so no lock may begin with it.
const OwnKeys = "redlock:"

// Of a whole deployment. The clients' prefix follows.
const (
	SealPrefix       = OwnKeys + "seal:"       // which deployment the node belongs to, and what it has to remember
	QuarantinePrefix = OwnKeys + "quarantine:" // stands for as long as the node abstains
	TermPrefix       = OwnKeys + "m:"          // of a server that may be replaced: under which epoch it was sealed
	OriginPrefix     = OwnKeys + "o:"          // which process was sealed, and whom it has replaced
	ChangePrefix     = OwnKeys + "x:"          // the record of the last change of the nodes
	ListsPrefix      = OwnKeys + "v:"          // by which lists of nodes clients vote
	UnsafePrefix     = OwnKeys + "u:"          // a copy of the seal that the test mode has passed over
	// TryPrefix is of a key at which nothing ever stands. Where scripts may write what plain
	// commands may not, the closing check deletes it: what a script has set or extended counts
	// only if the server would have let anybody write.
	TryPrefix = OwnKeys + "n:"
)

// Of one name. The lock's key follows.
const (
	FencePrefix        = OwnKeys + "f:" // the counter of its fences
	WakePrefix         = OwnKeys + "w:" // older clients' waiters
	ClaimPrefix        = OwnKeys + "c:" // an older client's writer that waits for readers
	QueuePrefix        = OwnKeys + "q:" // the entries of the queue, by number…
	EndsPrefix         = OwnKeys + "e:" // …until when each entry lives…
	QueueCounterPrefix = OwnKeys + "t:" // …and the highest number of a fair waiter
	CrashPrefix        = OwnKeys + "h:" // the holder that has not released the lock, or the pause after its crash
	AskPrefix          = OwnKeys + "a:" // whose holder is asked to give the name up
	RunPrefix          = OwnKeys + "r:" // the job of that name had its run in this period
	HistoryPrefix      = OwnKeys + "j:" // the last runs of the job
)

// LabelKey is where the text stands that a holder wants seen.
func LabelKey(key string) string { return OwnKeys + "l:" + key }

// MarkKey is what Break leaves. It is of a token, not of the name: who ends one holder after the
// other, or several readers, leaves a mark for each.
func MarkKey(key, token string) string { return OwnKeys + "b:" + key + ":" + token }

// ChannelPrefix begins the channels on which waiters are woken.
const ChannelPrefix = OwnKeys + "wake:"
