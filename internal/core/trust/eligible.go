package trust

import (
	"errors"
	"hash/crc32"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file gives the verdict on a batch: whether its answers count as votes. Start at JudgeBatch. answer.go applies the
// verdict to each reply.

// Verdict says what the answers in one batch are worth. Only [State.JudgeBatch] makes one under which they count.
type Verdict struct {
	// What the transport should do. Whether it does so changes nothing about this batch.
	NeedsHello    bool // send a connection check, which tells whether the server has lost data
	IsProvisional bool // run the calls again: their answers may count after that check, or after a probe
	EndsConn      bool // close the connection: it does not lead to the current master

	ok               bool          // the answers count
	vote             vote.Vote     // the vote to report if !ok
	err              error         // the reason if !ok
	left             time.Duration // remaining quarantine
	quarantined      bool
	loss             uint32 // see [Answer.Loss]
	renews           bool   // extends count although !ok: only the seals of retired nodes block the votes
	oldMasterStopped bool   // no replaced master grants locks during this quarantine

	sent   clock.Instant // when the batch was sent
	lostAt time.Duration // for Answer.LostAt
}

// Counts reports whether the answers in the batch count as votes.
func (v *Verdict) Counts() bool { return v.ok }

// Batch is a group of calls whose replies have come.
type Batch struct {
	Sent   clock.Instant
	Check  *backend.Reply // to the closing check; nil if the batch had none
	Record *backend.Reply // to the call of [State.BeginRecord]; nil if the batch had none
	Asked  clock.Instant  // the latest time from which one of its votes would count; zero if it has none
}

// JudgeBatch records that b was answered, and returns the verdict on its answers. [State.ResolveIdentities] must have seen its
// replies, and [State.ReadHello] its connection check.
func (n *State) JudgeBatch(b Batch, now clock.Moment) (v Verdict) {
	// A node is sealed only after recent checks of the others (membership.go). A check is dated by its request, so that
	// a slow reply does not pass for a recent one.
	n.seal.asked = b.Sent.Mono

	// The record is read after the replicas, since the loss of one limits it.
	if b.Check != nil && b.Check.Code == backend.OK {
		n.replicas.observe(n.serverID(), b.Check.Replicas, b.Sent) //mutant:SilenceByProbe skip
	}
	if b.Record != nil {
		n.readRecord(b.Record, b.Sent, now.Instant)
	}

	switch {
	case n.rejection != nil: //mutant:UnfitVotes false
		// The server was rejected, as by a connection check, for a reason that a closing check need not show.
		v = Verdict{vote: failVote(n.rejection), err: n.rejection}
	case b.Check == nil:
		v = Verdict{vote: vote.Failed, err: errNoCheck}
		//mutant:ResumedUnchecked v = Verdict{ok: true}
	default:
		v = n.readClosingCheck(b, now)
	}

	// A flush takes the seal. A restart, a promotion and an eviction change the replication ID.
	if v.quarantined {
		v.loss = crc32.ChecksumIEEE([]byte(b.Check.Seal + b.Check.Replid))
	}

	v.IsProvisional = v.IsProvisional || v.NeedsHello
	v.sent = b.Sent
	return v
}

// readClosingCheck evaluates the closing check of a batch. A SET followed by the check is safe without a script: the
// check detects any flush, restart or role change that preceded the SET, and one that follows the check loses only our
// own key.
func (n *State) readClosingCheck(b Batch, now clock.Moment) Verdict {
	// readSeal clears this too, but a failed check does not get there, and would be repeated at once (Wants.Check).
	n.leftEmpty = false
	s, read := n.judgeCheck(b, now)

	// Another node's seal may be waiting for this check, and must learn that it has failed.
	if !read && n.members.needsAttention.Load() {
		n.RecordNoAnswer(now.Instant)
	}
	return s
}

// judgeCheck decides whether the answers that precede the closing check of b count. The server must have replied, be the
// recently confirmed master and have a valid seal without quarantine. No node may have a foreign seal that blocks all votes, and
// nothing may show that another server grants the same locks. read reports whether the check got as far as reading the seal.
func (n *State) judgeCheck(b Batch, now clock.Moment) (s Verdict, read bool) {
	//mutant:NoSeal return Verdict{ok: true}, false
	//mutant:BucketSeal if n.config.ClusterVotes > 0 { return Verdict{ok: true}, false }
	r := b.Check
	isConfirmed := n.IsConfirmed(b.Asked, now.Instant) && n.Covers(b.Asked)
	switch {
	case r.Code == backend.None:
		return Verdict{vote: vote.Failed, err: errNoCheck}, false
	case r.Code != backend.OK:
		err := n.keys().Explain(r.Err)
		return Verdict{vote: failVote(err), err: err, EndsConn: diag.DropsConn(r.Err)}, false
	case !isConfirmed: //mutant:AheadOfRecord !isConfirmed && b.Record == nil
		// A stall outlasts the confirmations of a whole fleet. The record renews them without a new connection for each.
		awaitsRecord := b.Record != nil || n.Sharing().HasCompany
		return Verdict{vote: vote.Failed, err: n.whyUnconfirmed(), EndsConn: !awaitsRecord, IsProvisional: true}, false
	case !r.Master: //mutant:NoInfo,ReplicaVotes false
		// A replica loses its own keys at the next sync (hazard H18).
		return Verdict{vote: vote.Failed, err: ErrReplica, EndsConn: true}, false
	case r.Replid == "":
		return Verdict{vote: vote.Failed, err: errNoReplid}, false
	}

	s = n.readSeal(r, now)
	s.lostAt = n.lostAt(r) //mutant:NoLossSeen skip
	if err := n.members.ForeignError(); err != nil {
		// A foreign seal on any node invalidates the votes of all nodes (promise P2).
		return Verdict{vote: vote.Foreign, err: err, renews: s.ok && n.members.allowsRenewals()}, true
	}
	if err := n.Doubt(now.Instant); err != nil {
		return Verdict{vote: failVote(err), err: err}, true
	}
	return s, true
}

// withheld is the last reason that was given to Withhold.
type withheld struct {
	err   error
	until time.Duration // monotonic
}

// Withhold takes the node's vote until the monotonic time until, because err shows that another server may grant its locks too.
func (n *State) Withhold(err error, until time.Duration) {
	n.withheld = withheld{err, max(until, n.withheld.until)}
}

// Doubt returns why another server may grant the same locks as this one, or nil. Not even a renewal counts then.
func (n *State) Doubt(now clock.Instant) error {
	if w := n.withheld; w.err != nil && now.Mono < w.until {
		return w.err
	}

	// A majority can tell a promoted replica from a dead one.
	if !n.confirmed.IsOwnWord {
		return nil
	}
	return n.replicas.silenceError(now)
}

var (
	errNoCheck  = errors.New("no reply to the check of its role and seal, so its vote does not count")
	errNoReplid = errors.New("the check of its seal did not show whether the node kept its data; the next request checks again")
)

// ClosingCheck returns the call that ends every batch that may contain a vote. hello says that the batch has a
// connection check, which may reveal that the server now evicts keys.
func (n *State) ClosingCheck(hello bool) backend.Call {
	c := n.sealCall(backend.Check)
	mayNeedCount := hello && !n.settings.IsTestMode() // a closing miniredis panics on INFO stats
	c.Evictions = n.eviction.needsCount() || mayNeedCount
	if n.seal.passed && !c.Evictions {
		c.OriginKey = "" // only needed for short quarantines, which follow an eviction or a new connection
	}

	// If scripts ignore min-replicas-to-write, only a plain write shows that an isolated master should grant nothing.
	if n.replication.scriptsBypass {
		c.TryKey = n.settings.TryKey
	}
	return c
}
