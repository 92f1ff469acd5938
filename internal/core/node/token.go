package node

import (
	"crypto/rand"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// Token is one token's life on the nodes: from the first SET that bears it to
// the last delete. Every attempt has a token of its own, so a late release of
// an earlier attempt can never free a later one (hazard H2).
type Token struct {
	Name       string
	Key        string // prefix + name
	RoutingKey string // what decides the bucket of a Cluster: the key, or WithBucket's
	ID         string
	Redeems    *Redemption // nil unless its acquire takes a ticket
	Label      string
	LabelKey   string // backend.LabelKey, "" without label
	WakeKey    string // who waits for a release; "" where that wakes nobody
	QueueKey   string // who queues for it, for a release to heed…
	EndsKey    string // …and until when
	CrashKey   string // the crash marker, which its Release deletes; written before that is sent
	MinHold    time.Duration
	KeepUntil  time.Duration // monotonic: until when the name stays taken after its Release; written before that is sent
	Several    *Several      // of AcquireAll; nil for one name
	Shared     bool          // of AcquireShared
	Recurs     bool          // a later lease may have the same ID, so no delete of it is owed
	OnlyMine   bool          // its extends set no key that is absent, but for one that Refills
	Proposal   *Proposal     // of a fence; nil without WithFencing
	Turn       *Turn         // nil unless its acquire heeds the queue

	// Ended: no acquire and no extend of this token may be sent any more
	// (promise P8). The pipelines look at it when they build a batch, which is the
	// last moment before the bytes go out.
	Ended atomic.Bool
	// KeepUntilExpiry: it is over because its time ran out, and the validity that its
	// holder was told has not ended yet: what stands on the nodes stays until then.
	KeepUntilExpiry atomic.Bool
	// Newest is the last extend round: an extend of an earlier one that still waits in a
	// pipeline is not sent any more, since one of this round stands behind it.
	Newest atomic.Uint32

	// Sent has, per node, whether an acquire or extend ever went out. Entry i
	// is guarded by node i.
	Sent []bool
}

// SetKeys sets the name and its keys, which share one allocation.
func (t *Token) SetKeys(prefix, name string) {
	all := backend.WakePrefix + prefix + name + backend.QueuePrefix + prefix + name + backend.EndsPrefix + prefix + name
	key := len(prefix) + len(name)
	t.Name, t.WakeKey = name, all[:len(backend.WakePrefix)+key]
	t.Key = t.WakeKey[len(backend.WakePrefix):]
	all = all[len(t.WakeKey):]
	t.QueueKey, t.EndsKey = all[:len(backend.QueuePrefix)+key], all[len(backend.QueuePrefix)+key:]
}

// Several is what a token of several names has beside the first one's keys.
type Several struct {
	Names []string
	Also  []backend.Names // those after the first
}

// alsoKeys are the keys of the names after the first.
func (t *Token) alsoKeys() []backend.Names {
	if t.Several == nil {
		return nil
	}
	return t.Several.Also
}

// LockKeys returns the keys of all its locks.
func (t *Token) LockKeys() []string {
	keys := []string{t.Key}
	for _, n := range t.alsoKeys() {
		keys = append(keys, n.Key)
	}
	return keys
}

// IsDeletable says that the token is over and that what it left may be deleted. No delete is sent before.
func (t *Token) IsDeletable() bool { return t.Ended.Load() && !t.KeepUntilExpiry.Load() }

// keepFor is for how long a delete that goes out now leaves the name taken.
func (t *Token) keepFor(now time.Duration) time.Duration {
	return max(0, clock.CeilMillis(t.KeepUntil-now))
}

// NewID is a random UUID. Unlike uuid.NewString it reads crypto/rand here, where TestInterleavings
// can seed it: a waiter's name takes part in deciding a split vote.
func NewID() string {
	var u uuid.UUID
	_, _ = rand.Read(u[:])  // never fails
	u[6] = u[6]&0x0f | 0x40 // version 4
	u[8] = u[8]&0x3f | 0x80 // RFC 9562
	return u.String()
}

// Turn is by which entry of the queue an attempt has the turn. The zero Turn has it where nobody queues.
type Turn struct {
	Who    string
	Number int64
}
