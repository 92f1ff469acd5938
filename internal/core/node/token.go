package node

import (
	"crypto/rand"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Token is one token's life on the nodes: from the first SET that bears it to
// the last delete. Every attempt has a token of its own, so a late release of
// an earlier attempt can never free a later one (hazard H2).
type Token struct {
	Name     string
	Key      string // prefix + name
	Spot     string // what decides the bucket of a Cluster: the key, or WithBucket's
	ID       string
	From     string // whose lock its acquire takes over; "" = nobody's
	Label    string
	LabelKey string // backend.LabelKey, "" without label
	WakeKey  string // who waits for a release; "" where that wakes nobody
	QueueKey string // who queues for it, for a release to heed…
	EndsKey  string // …and until when
	MinHold  time.Duration
	KeptTo   time.Duration // monotonic: until when the name stays taken after its Release; written before that is sent
	Several  *Several      // of AcquireAll; nil for one name
	Shared   bool          // of AcquireShared
	Proposal *Proposal     // of a fence; nil without WithFencing
	InQueue  *QueueEntry   // in a queue; nil without WithFair

	// Over: no acquire and no extend of this token may be sent any more
	// (promise P8). The pipelines look at it when they build a batch, which is the
	// last moment before the bytes go out.
	Over atomic.Bool
	// Lasting: it is over because its time ran out, and the validity that its
	// holder was told has not ended yet: what stands on the nodes stays until then.
	Lasting atomic.Bool
	// Newest is the last extend round: an extend of an earlier one that still waits in a
	// pipeline is not sent any more, since one of this round stands behind it.
	Newest atomic.Uint32

	// Pipeline has, per node, one more than the index of the pipeline that the token's calls
	// take there; 0 until the first one. Entry i is guarded by node i.
	Pipeline []uint8
	// Sent has, per node, whether an acquire or extend ever went out. Entry i
	// is guarded by node i.
	Sent []bool
}

// Keys sets the name and its keys, which share one allocation.
func (t *Token) Keys(prefix, name string) {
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

// Dead says that the token is over and that what it left may be deleted. No delete is sent before.
func (t *Token) Dead() bool { return t.Over.Load() && !t.Lasting.Load() }

// keepFor is for how long a delete that goes out now leaves the name taken.
func (t *Token) keepFor(now time.Duration) time.Duration {
	return max(0, clock.CeilMillis(t.KeptTo-now))
}

// OpRecheck is a release that was answered Gone and waits for a closing check,
// to tell a node that forgot from one that gave the lock to somebody else. It
// exists only inside a pipeline.
const OpRecheck backend.Op = 255

// OpFit asks whether the node votes. It rides on the closing check, too, and does not wait for
// a node that is down.
const OpFit backend.Op = 254

// Call is one request on its way through a pipeline. One with a Token says what to do
// with it, and the pipeline fills in the keys when it builds the batch; any other one
// brings what is to be sent in Own.
type Call struct {
	Op    backend.Op
	Node  int32
	Seq   uint32 // the caller's round, handed back with the answer
	Token *Token
	TTL   time.Duration // Acquire and Extend with a Token
	Own   *backend.Call // calls without a token
	Sink  Sink          // nil: nobody wants the answer
	set   *CallSet      // whose it is; nil for a call by itself

	retried bool // it had its second chance: a connection that broke, an extend that was Stale
	Patient bool // the caller has nothing better to ask: wait for a probe instead of failing fast
	Undo    bool // a release of an attempt that failed: needed only where something was sent
}

// Sink gets the answers to calls. It must not block. a and its reply are valid
// during the call only.
type Sink interface {
	Answered(c *Call, a *Answer)
}

// Answer is what became of a call.
type Answer struct {
	Code        backend.Code   // None: unknown, or never sent
	Vote        vote.Vote      // acquires only
	Err         error          // why it failed, or why it does not count
	Left        time.Duration  // how long the node is quarantined yet, or zero
	Quarantined bool           // the node is in quarantine
	foreign     bool           // the node has a foreign seal: nothing it says counts
	Clock       int64          // its TIME − our monotonic clock, µs; of acquires with a fence
	Server      string         // the run_id of a Cluster's master; "" for a server of its own
	Reply       *backend.Reply // what the node said; nil when it said nothing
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
