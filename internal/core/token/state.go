package token

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// Token is the state of one lock value on the nodes, from its first SET to its last delete. Every attempt has its own
// token, so a late release of an earlier attempt can never free a later one (hazard H2).
type Token struct {
	Name       string
	Key        string      // prefix + name
	RoutingKey string      // selects the bucket on a Cluster: Key, or for a copy the text of WithBucket
	ID         string      // the value at the lock's key
	Redeems    *Redemption // nil unless the acquire redeems a ticket
	Label      string
	LabelKey   string // backend.LabelKey; "" without a label
	QueueKey   string // key of the lock's queue
	EndsKey    string // key of the expiry times of the queue's entries
	CrashKey   string // key of the crash marker that the Release deletes; set before the Release is submitted
	MinHold    time.Duration
	KeepUntil  time.Duration // monotonic: the end of MinHold, until which the Release keeps the lock taken; set before that is submitted
	Several    *Several      // for AcquireAll; nil for a single lock
	Shared     bool          // for AcquireShared
	Recurs     bool          // a later lease may have the same ID, so an unconfirmed delete is not repeated later
	OnlyMine   bool          // extends set an absent key only where protocol.State.MaySetKey allows it
	Proposal   *Proposal     // the requested fencing token; nil without WithFencing
	Turn       *Turn         // nil unless the acquire respects the queue

	// Ended forbids any further acquire or extend of this token (promise P8). A pipeline checks it while building a batch,
	// which is the last moment before the bytes are written.
	Ended atomic.Bool
	// KeepUntilExpiry is set if the token ended by running out of time while the validity that was reported to its holder
	// has not passed yet. Its keys stay on the nodes until then.
	KeepUntilExpiry atomic.Bool
	// LongUntil is about when the keys expire, on the monotonic clock, once an extend for more than the max TTL was sent.
	LongUntil atomic.Int64
	// Newest is the number of the latest extend round. A queued extend of an earlier round is not sent, because one of this
	// round follows it.
	Newest atomic.Uint32

	// Sent records for each node whether an acquire or extend was sent that may have left a key. Entry i is guarded by the
	// mutex of node i.
	Sent []bool
}

// SetKeys sets the lock's name and its keys, which share one allocation.
func (t *Token) SetKeys(prefix, name string) {
	all := backend.QueuePrefix + prefix + name + backend.EndsPrefix + prefix + name
	queueLen := len(backend.QueuePrefix) + len(prefix) + len(name)

	t.Name = name
	t.QueueKey = all[:queueLen]
	t.Key = t.QueueKey[len(backend.QueuePrefix):]
	t.EndsKey = all[queueLen:]
}

// Several holds the additional data of a token for several locks. The first lock's keys are in the Token.
type Several struct {
	Names []string
	Also  []backend.Names // the keys of the locks after the first
}

// AlsoKeys returns the keys of the locks after the first.
func (t *Token) AlsoKeys() []backend.Names {
	if t.Several == nil {
		return nil
	}
	return t.Several.Also
}

// LockKeys returns the keys of all the token's locks.
func (t *Token) LockKeys() []string {
	keys := []string{t.Key}
	for _, n := range t.AlsoKeys() {
		keys = append(keys, n.Key)
	}
	return keys
}

// IsDeletable reports whether the token has ended and its keys may be deleted. No delete is sent before that.
func (t *Token) IsDeletable() bool { return t.Ended.Load() && !t.KeepUntilExpiry.Load() }

// KeepFor returns how long the lock must stay taken after a release that is sent now.
func (t *Token) KeepFor(now time.Duration) time.Duration {
	return max(0, clock.CeilMillis(t.KeepUntil-now))
}

// Turn identifies the queue entry on whose behalf an attempt acquires. The zero Turn succeeds only if the queue is
// empty or, for a reader, has only readers.
type Turn struct {
	Who    string
	Number int64
}

// Redemption describes the ticket that an attempt redeems.
type Redemption struct {
	From        string // the token of the lease that issued the ticket
	NeedsRecord bool   // false for a ticket without a record, as in data of 0.2
	FollowsCopy bool   // the attempt has redeemed the ticket of the key's copy, and needs none here

	// Won is set once the attempt has become a lease. Until then, its release restores the ticket instead of deleting the
	// lock.
	Won atomic.Bool
}
