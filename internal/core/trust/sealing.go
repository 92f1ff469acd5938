package trust

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file writes a node's seal: a new one with its quarantine, or a valid one with a corrected timestamp, term or
// origin. readseal.go finds the need, and Wants shows it. The transport sends the call of
// BeginSeal, and passes the reply to ReadSealReply. A Seal call is a compare-and-set, so of several clients only one
// begins the quarantine.

// newSeal is the seal that is to replace a missing or invalid one. wantSeal plans it, and the other fields mean something
// only while needed is set. That ends when a Seal call succeeds, or a check shows that another client has written a seal.
// In test mode it stands for the copy of a seal instead (readInTestMode).
type newSeal struct {
	needed     bool          // a new seal must be written
	expect     string        // the text that the new seal replaces
	replid     string        // the replication ID for the new seal
	cause      origin        // what is known about the cause of the new seal's quarantine
	age        ageLookup     // whether the sentinels have confirmed cause.spared (spared.go)
	staleAfter clock.Instant // lastSeal.after of the seal that is to be replaced
}

// isPlannedFor reports whether an earlier check with the seal and the replication ID of r has asked for a new seal.
func (s *newSeal) isPlannedFor(r *backend.Reply) bool {
	return s.needed && s.expect == r.Seal && s.replid == r.Replid
}

// sealing is the progress of a node's Seal calls. Besides writing a new seal, such a call can read a quarantine, shorten
// it, or rewrite a valid seal for the benefit of other clients.
type sealing struct {
	// The reasons for a call other than a new seal. Checks and inquiries set them. A call that succeeds clears all,
	// though its reply may show a wrong date again. A rewrite that fails clears the last three.
	wantRead bool // a quarantine was seen, and its remaining time must be read
	wantTerm bool // the seal is valid, but its term or origin must be rewritten
	wantTime bool // the seal is valid, but was dated in the future by a clock that was ahead
	wantCut  bool // the seal is valid, but a clock that was set back has lengthened its quarantine

	// The call in flight, of which there is at most one: from BeginSeal until ReadSealReply.
	out       bool
	rewriting bool // it only rewrites a valid seal

	err error // why the last call failed; cleared once the node has a seal again
}

// wantsRewrite reports whether a check has found a reason to rewrite a valid seal.
func (s *sealing) wantsRewrite() bool { return s.wantTerm || s.wantTime || s.wantCut }

// endRewrites forgets those reasons.
func (s *sealing) endRewrites() {
	s.wantTerm = false
	s.wantTime = false
	s.wantCut = false
}

// ReadSealReply records the reply to a Seal call, and reports whether the call has failed and is still wanted.
func (n *State) ReadSealReply(r *backend.Reply, now clock.Moment) (hasFailed bool) {
	rewrote := n.sealing.rewriting
	n.sealing.out = false
	n.sealing.rewriting = false

	if rewrote && r.Code == backend.Other && r.Seal == "" {
		// The node has lost the seal. The closing check detects that too, and the state that it sets must be kept.
		n.sealing.endRewrites()
		n.seal.hasTime = false
		return false
	}

	// Other means that nothing was written, as when another client was first. Either way the reply shows what is stored
	// now.
	if r.Code == backend.OK || r.Code == backend.Other {
		n.bindReason(r.Seal)
		if r.Seal != "" {
			n.notify(Notice{Kind: SealValid})
		}

		n.newSeal.needed = false
		n.sealing.wantRead = false
		n.sealing.endRewrites()
		n.sealing.err = nil

		n.quarantine = quarantine{from: now.Instant, length: r.QuarantineTTL, seal: r.Seal}
		n.readQuarantine(r, now)

		// A corrected timestamp makes no new seal, so the time for which we have seen this one still counts.
		if got, ok := seal.Parse(r.Seal); ok && got.EqualsOrCorrects(n.seal.text) {
			n.seal.text = r.Seal
			n.seal.term = r.Term
			n.seal.hasTime = got.At != 0 && n.seal.hasTime
		} else if ok && r.Seal != n.seal.text {
			n.seal.text = r.Seal
			n.seal.replid = got.Replid
			n.seal.term = r.Term
			n.seal.seen = now.Instant
			n.seal.after = n.seal.read
			n.seal.passed = false
			// Only our own seal may be rewritten: a change record is bound to the exact text of a closed or retired seal.
			// With best effort the timestamp stays, since fencing tokens skip ahead from it.
			n.seal.hasTime = got.At != 0 && got.Spec == n.spec() && n.settings.HasQuarantine()
		}
		return false
	}

	// Only the rewrite of a valid seal has failed. It is dropped until a check asks for it again.
	if !n.newSeal.needed && !n.sealing.wantRead {
		n.sealing.endRewrites()
		n.seal.hasTime = false
		return false
	}

	n.sealing.err = vote.ErrNoReply
	if r.Code == backend.Error {
		n.sealing.err = n.keys().Explain(r.Err)
		n.notify(Notice{Kind: SealRefused, Err: n.sealing.err})
	}
	return true
}

// ReadManualSeal is [State.ReadSealReply] for a Seal call that an operator has made, as with InitForce. That call may have
// overwritten a foreign seal.
func (n *State) ReadManualSeal(r *backend.Reply, now clock.Moment) (hasFailed bool) {
	hasFailed = n.ReadSealReply(r, now)
	n.members.forgetForeign(n.config.Index)
	return hasFailed
}

// readQuarantine notes whether a wrong clock calls for a rewrite of the seal. It also records a quarantine that is
// longer than ours because an earlier setting allowed longer leases. The seal's timestamp bounds that too, so that a
// node whose clock was set back does not prolong other nodes' quarantines.
func (n *State) readQuarantine(r *backend.Reply, now clock.Moment) {
	got, ok := seal.Parse(r.Seal)
	if !ok || r.QuarantineTTL <= 0 || got.Spec != n.spec() {
		return
	}

	// A seal that is dated after the end of its own quarantine was written by a clock that is ahead.
	n.sealing.wantTime = got.At-n.members.sealTime(now) > r.QuarantineTTL
	n.sealing.wantCut = r.QuarantineExcess > 0 && r.Seal == n.seal.text

	// The lag is taken off, since each node adds its own.
	q := n.quarantineOf(n.originOf(r.Seal))
	remaining := min(r.QuarantineTTL, got.At+q-now.Wall)
	lag := max(0, q-n.settings.Quarantine)
	if left := got.QuarantineAfter(remaining, lag) - lag; left > n.settings.Quarantine {
		n.members.recordQuarantineEnd(now.Mono + left)
	}
}

// wantsRewrite reports whether the node has a valid seal that this client should write again now.
func (n *State) wantsRewrite(now clock.Moment) bool {
	hasReason := n.isSealTimeObsolete(now) || n.sealing.wantsRewrite()
	if n.newSeal.needed || !hasReason {
		return false // the hot path: do not parse the seal unless it is needed
	}

	_, ok := seal.Parse(n.seal.text)
	return ok && n.members.mayRewriteSeal()
}

// BeginSeal returns the Seal call that the node needs, and marks it as in flight.
func (n *State) BeginSeal(now clock.Moment) backend.Call {
	c := n.sealCall(backend.Seal)
	n.sealing.out = true

	switch {
	case n.settings.Mode == seal.Test:
		return n.copySeal(c)
	case n.mayWriteSeal():
		return n.writeNewSeal(c, now)
	case n.sealing.wantRead:
		return n.shorten(c, now)
	case !n.newSeal.needed:
		n.sealing.rewriting = true
		return n.rewriteSeal(c, now)
	}
	return c // the new seal may no longer be written, so the call only reads
}

// writeNewSeal turns c into the call that writes the new seal, and begins its quarantine.
func (n *State) writeNewSeal(c backend.Call, now clock.Moment) backend.Call {
	cause := &n.newSeal.cause
	extra := n.members.extraQuarantine(now.Mono)
	cause.spared = n.confirmedSpared()

	// Longer leases of earlier settings may still be valid. Neither the old master nor the sentinels can rule that out.
	if extra > 0 { //mutant:LongerLeases false
		cause.former = former{}
		cause.spared = 0
	}

	// Clients also wait for a quarantine after the timestamp (checkSealAge), so the extra time is added to both.
	at := n.members.sealTime(now) + extra
	length := n.quarantineOf(*cause) + extra
	if n.isSparedWhole(*cause) {
		// Without a timestamp, other clients do not wait either (checkSealAge).
		at = 0
		length = 0
	}

	c.Expect = n.newSeal.expect
	c.Value = n.FormatSeal(n.spec(), at, n.newSeal.replid)
	if n.settings.HasQuarantine() {
		c.TTL = clock.CeilMillis(length)
	}

	if c.TTL > 0 {
		n.notifyOfEarlierLoss()
	}

	c.Term = n.termText(n.term.epoch, c.Value, now.Instant)
	c.Origin = n.originText(*cause, c.Value)
	return c
}

// isSealTimeObsolete reports whether the seal has a timestamp, and we have watched it for a full quarantine.
func (n *State) isSealTimeObsolete(now clock.Moment) bool {
	return n.seal.hasTime && now.Mono >= n.sealTimeObsoleteAt()
}

// sealTimeObsoleteAt returns the monotonic time at which we will have watched the seal for a full quarantine.
func (n *State) sealTimeObsoleteAt() time.Duration {
	return max(n.seal.seen.Mono+n.sealQuarantine(), n.quarantine.end())
}

// rewriteSeal turns c into a call that rewrites a valid seal for the benefit of other clients. It clears the timestamp
// once we have watched the seal for a full quarantine, whichever clock wrote it. It corrects a timestamp that lies
// after the node's own quarantine: that came from a clock that was ahead, and clients that run for less than a
// quarantine would never see it pass. And it ends a quarantine that we have waited out.
func (n *State) rewriteSeal(c backend.Call, now clock.Moment) backend.Call {
	got, _ := seal.Parse(n.seal.text)
	c.Expect = n.seal.text
	c.Value = n.seal.text
	c.Shortens = n.hasWaitedOut(now.Instant) // c.TTL is 0, so that ends the quarantine

	switch {
	case n.isSealTimeObsolete(now), got.At == 0:
		c.Value = n.FormatSeal(got.Spec, 0, got.Replid)
	case n.sealing.wantTime:
		at := n.members.sealTime(now)
		if left := n.quarantine.left(now.Instant); left > 0 {
			at += left - n.sealQuarantine() // so that the seal's age reaches a quarantine when the key expires
		}
		c.Value = n.FormatSeal(got.Spec, at, got.Replid)
	}

	c.Term = n.termText(n.rewrittenEpoch(n.seal.term, n.seal.text), c.Value, now.Instant)
	c.Origin = n.originText(n.originOf(n.seal.text), c.Value)
	return c
}

// mayWriteSeal reports whether the node needs a new seal, and this client may write it now.
func (n *State) mayWriteSeal() bool {
	return n.newSeal.needed && !n.newSeal.awaitsAge() && n.members.maySeal()
}
