package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is how a pipeline seals a node that needs it.

// MaxSealWait is how long a node waits at most for the next Seal, when one was
// refused: that a server takes writes again, or that its user was given the right,
// is seen within this time. The pause begins with the refusal, so the round trip does not matter.
const MaxSealWait = time.Second

// readSealReply reads the answer to a Seal call. A server that is out of memory, cannot
// save, or lets its user write no such key refuses each one, and answers at once:
// the next one waits.
func (n *State) readSealReply(r *backend.Reply, now clock.Moment) {
	renewed := n.renewing
	n.sealing, n.renewing = false, false
	if renewed && r.Code == backend.Other && r.Seal == "" {
		// The node has forgotten it. The closing check says so, too, and what that has found stands.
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
			// Only our own seal is written anew. A change's record is bound to the exact text of a closed or retired one.
			n.sealHasTime = got.At != 0 && got.Spec == n.Spec()
		}
		return
	}
	if !n.needSeal && !n.wantRead { // it would have been for others: the next connection tries again
		n.wantTerm, n.wantTime, n.sealHasTime = false, false, false
		return
	}
	n.sealErr = ErrNoReply
	if r.Code == backend.Error {
		n.sealErr = diag.Explain(r.Err)
		n.events = append(n.events, Event{SealRefused: true, Err: n.sealErr})
	}
	n.sealWait = min(max(2*n.sealWait, firstWait), MaxSealWait)
	n.sealNext = now.Instant
	n.sealNext.Mono += n.sealWait
}

// readQuarantine takes a longer quarantine of another setting, which the node shows. Its end
// stands in the seal, too: a node whose clock was set back does not count.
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

// nextSealAt says when a Seal that waits goes out. False: none does.
func (n *State) nextSealAt() (time.Duration, bool) {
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
	case n.sealing, n.sealWait > 0 && now.Mono < n.sealNext.Mono:
		return false
	case n.wantRead:
		return true
	case n.needSeal:
		return n.Deployment.MaySeal()
	case !n.isSealTimeObsolete(now) && !n.wantTerm && !n.wantTime:
		return false // on the hot path: nothing is read before it is wanted
	}
	_, ok := seal.Parse(n.sealText)
	return ok && n.Deployment.mayRenew()
}

// beginSeal returns the Seal call that the node wants, and records that it is out.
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
		if extra > 0 {
			n.cause.former = former{} // the old master's word says nothing of the longer leases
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

// isSealTimeObsolete reports whether we have watched a seal that names a time for a whole quarantine.
func (n *State) isSealTimeObsolete(now clock.Moment) bool {
	return n.sealHasTime && now.Mono >= n.sealTimeObsoleteAt()
}

// sealTimeObsoleteAt is when we will have watched the seal for a quarantine.
func (n *State) sealTimeObsoleteAt() time.Duration {
	return max(n.sealSeen.Mono+n.sealQuarantine(), n.quarFrom.Mono+n.quarLen)
}

// renewSeal is a Seal that only keeps a good seal good for others. Its time has passed once
// somebody has watched it for a quarantine, whatever clock it was written by. One that is
// later than the node's own quarantine was written by a clock that was ahead: it is put
// right, since those who live shorter than a quarantine would wait for it in vain.
func (n *State) renewSeal(c backend.Call, now clock.Moment) backend.Call {
	got, _ := seal.Parse(n.sealText)
	c.Expect, c.Value = n.sealText, n.sealText
	switch {
	case n.isSealTimeObsolete(now), got.At == 0:
		c.Value = n.FormatSeal(got.Spec, 0, got.Replid)
	case n.wantTime:
		at := n.Deployment.sealTime(now)
		if left := n.quarantineLeft(now.Instant); left > 0 {
			at += left - n.sealQuarantine() // its time is past with the quarantine
		}
		c.Value = n.FormatSeal(got.Spec, at, got.Replid)
	}
	c.Term = n.termText(n.renewedEpoch(n.sealTerm, n.sealText), c.Value, now.Instant)
	c.Origin = n.originText(n.originOf(n.sealText), c.Value)
	return c
}
