package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file writes a node's seal: a new one with its quarantine, or a refreshed copy of a valid one.

// MaxSealWait is the longest backoff after a refused Seal call, and so bounds how late the client notices that the
// server accepts writes again. The backoff starts at the refusal, so it does not depend on the round-trip time. It
// is also the interval of the checks while a seal waits for the other nodes.
const MaxSealWait = time.Second

// readSealReply processes the reply to a Seal call. It backs off after a failure, because a server that is out of
// memory, cannot save, or denies access to the key refuses every attempt immediately.
func (n *State) readSealReply(r *backend.Reply, now clock.Moment) {
	renewed := n.renewing
	n.sealing, n.renewing = false, false
	if renewed && r.Code == backend.Other && r.Seal == "" {
		// The node has lost the seal. The closing check detects that too, and the state that it sets must be kept.
		n.wantTerm, n.wantTime, n.sealHasTime = false, false, false
		return
	}
	if r.Code == backend.OK || r.Code == backend.Other {
		n.needSeal, n.wantRead, n.wantTerm, n.wantTime = false, false, false, false
		n.sealErr, n.sealWait = nil, 0
		n.learnEndpointTerm(r)
		n.quarFrom, n.quarLen = now.Instant, r.QuarantineTTL
		n.readQuarantine(r, now)
		if got, ok := seal.Parse(r.Seal); ok && got.Corrects(n.sealText) {
			n.sealText, n.sealTerm, n.sealHasTime = r.Seal, r.Term, got.At != 0 && n.sealHasTime
		} else if ok && r.Seal != n.sealText {
			n.sealText, n.sealReplid, n.sealTerm = r.Seal, got.Replid, r.Term
			n.sealSeen, n.sealAfter, n.sealPassed = now.Instant, n.sealRead, false
			// Only our own seal may be rewritten: a change record is bound to the exact text of a closed or retired seal.
			n.sealHasTime = got.At != 0 && got.Spec == n.Spec()
		}
		return
	}
	if !n.needSeal && !n.wantRead { // only a refresh for other clients failed; the next connection retries it
		n.wantTerm, n.wantTime, n.sealHasTime = false, false, false
		return
	}
	n.sealErr = vote.ErrNoReply
	if r.Code == backend.Error {
		n.sealErr = diag.Explain(r.Err)
		n.events = append(n.events, Event{SealRefused: true, Err: n.sealErr})
	}
	n.sealWait = min(max(2*n.sealWait, firstWait), MaxSealWait)
	n.sealNext = now.Instant
	n.sealNext.Mono += n.sealWait
}

// readQuarantine records a quarantine that is longer than ours because an earlier setting allowed longer leases. The
// seal's timestamp bounds it too, so that a node whose clock was set back does not prolong other nodes' quarantines.
func (n *State) readQuarantine(r *backend.Reply, now clock.Moment) {
	got, ok := seal.Parse(r.Seal)
	if !ok || r.QuarantineTTL <= 0 || got.Spec != n.Spec() {
		return
	}
	n.wantTime = got.At-n.Deployment.sealTime(now) > r.QuarantineTTL
	q := n.quarantineOf(n.originOf(r.Seal))
	remaining, lag := min(r.QuarantineTTL, got.At+q-now.Wall), q-n.Deployment.Quarantine
	if left := got.QuarantineAfter(remaining, lag) - lag; left > n.Deployment.Quarantine {
		n.Deployment.recordQuarantineEnd(now.Mono + left)
	}
}

// nextSealAt returns the monotonic time of the next deferred check, Seal call or inquiry round, or false if there is none.
func (n *State) nextSealAt() (time.Duration, bool) {
	at, ok := n.nextSealCallAt()
	if checkAt, checks := n.Deployment.nextCheckAt(n.SealIndex); checks && (!ok || checkAt < at) {
		return checkAt, true
	}
	return at, ok
}

// nextSealCallAt is like nextSealAt, but leaves out the checks.
func (n *State) nextSealCallAt() (time.Duration, bool) {
	switch {
	case n.sealing:
		return 0, false
	case n.wantRead, n.needSeal && n.Deployment.MaySeal():
		return n.sealNext.Mono, n.sealWait > 0
	case n.canShortenQuarantine():
		return n.inquiry.next, !n.inquiry.out
	case n.sealHasTime && !n.needSeal && n.Deployment.mayRenew():
		return n.sealTimeObsoleteAt(), true
	}
	return 0, false
}

// wantsSeal reports whether the node needs a Seal call now.
func (n *State) wantsSeal(now clock.Moment) bool {
	switch {
	case n.sealing, n.sealWait > 0 && now.Mono < n.sealNext.Mono: //mutant:SealAtOnce false
		return false
	case n.wantRead:
		return true
	case n.needSeal:
		return n.Deployment.MaySeal()
	case !n.isSealTimeObsolete(now) && !n.wantTerm && !n.wantTime:
		return false // the hot path: do not parse the seal unless it is needed
	}
	_, ok := seal.Parse(n.sealText)
	return ok && n.Deployment.mayRenew()
}

// beginSeal returns the Seal call that the node needs, and marks it as in flight.
func (n *State) beginSeal(now clock.Moment) backend.Call {
	c := n.SealCall(backend.Seal)
	n.sealing = true
	switch {
	case n.Deployment.Mode == seal.Test:
		return n.copySeal(c)
	case n.needSeal && n.Deployment.MaySeal():
		extra := n.Deployment.extraQuarantine(now.Mono)
		c.Expect = n.expect
		c.Value = n.FormatSeal(n.Spec(), n.Deployment.sealTime(now)+extra, n.replid)
		if n.Deployment.Mode == seal.Strict {
			c.TTL = clock.CeilMillis(n.quarantineOf(n.cause) + extra)
		}
		if extra > 0 { //mutant:LongerLeases false
			n.cause.former = former{} // the old master cannot vouch for the longer leases
		}
		c.Term, c.Origin = n.termText(n.term.epoch, c.Value, now.Instant), n.originText(n.cause, c.Value)
	case n.wantRead:
		return n.shorten(c, now)
	case !n.needSeal:
		n.renewing = true
		return n.renewSeal(c, now)
	}
	return c
}

// isSealTimeObsolete reports whether the seal has a timestamp, and we have watched it for a full quarantine.
func (n *State) isSealTimeObsolete(now clock.Moment) bool {
	return n.sealHasTime && now.Mono >= n.sealTimeObsoleteAt()
}

// sealTimeObsoleteAt returns the monotonic time at which we will have watched the seal for a full quarantine.
func (n *State) sealTimeObsoleteAt() time.Duration {
	return max(n.sealSeen.Mono+n.sealQuarantine(), n.quarFrom.Mono+n.quarLen)
}

// renewSeal turns c into a call that refreshes a valid seal for the benefit of other clients. It clears the timestamp
// once we have watched the seal for a full quarantine, whichever clock wrote it. It corrects a timestamp that lies
// after the node's own quarantine: that came from a clock that was ahead, and clients that run for less than a
// quarantine would never see it pass.
func (n *State) renewSeal(c backend.Call, now clock.Moment) backend.Call {
	got, _ := seal.Parse(n.sealText)
	c.Expect, c.Value = n.sealText, n.sealText
	switch {
	case n.isSealTimeObsolete(now), got.At == 0:
		c.Value = n.FormatSeal(got.Spec, 0, got.Replid)
	case n.wantTime:
		at := n.Deployment.sealTime(now)
		if left := n.quarantineLeft(now.Instant); left > 0 {
			at += left - n.sealQuarantine() // so that the seal's age reaches a quarantine when the key expires
		}
		c.Value = n.FormatSeal(got.Spec, at, got.Replid)
	}
	c.Term = n.termText(n.renewedEpoch(n.sealTerm, n.sealText), c.Value, now.Instant)
	c.Origin = n.originText(n.originOf(n.sealText), c.Value)
	return c
}
