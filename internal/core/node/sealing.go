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

// sealed reads the answer to a Seal call. A server that is out of memory, cannot
// save, or lets its user write no such key refuses each one, and answers at once:
// the next one waits.
func (n *State) sealed(r *backend.Reply, now clock.Moment) {
	renewed := n.renewing
	n.sealing, n.renewing = false, false
	if renewed && r.Code == backend.Other && r.Seal == "" {
		// The node has forgotten it. The closing check says so, too, and what that has found stands.
		n.wantTerm, n.wantTime, n.sealYoung = false, false, false
		return
	}
	if r.Code == backend.OK || r.Code == backend.Other {
		n.needSeal, n.wantLook, n.wantTerm, n.wantTime = false, false, false, false
		n.sealWhy, n.sealWait = nil, 0
		n.countSwitches(r)
		n.quarFrom, n.quarLen = now.Instant, r.QuarantineTTL
		n.readQuarantine(r, now)
		if got, ok := seal.Parse(r.Seal); ok && got.Corrects(n.sealText) {
			n.sealText, n.sealTerm, n.sealYoung = r.Seal, r.Term, got.At != 0 && n.sealYoung
		} else if ok && r.Seal != n.sealText {
			n.sealText, n.sealReplid, n.sealTerm = r.Seal, got.Replid, r.Term
			n.sealSeen, n.sealAfter, n.sealPassed = now.Instant, n.sealRead, false
			// Only our own seal is written anew. A change's record is bound to the exact text of a closed or retired one.
			n.sealYoung = got.At != 0 && got.Spec == n.Spec()
		}
		return
	}
	if !n.needSeal && !n.wantLook { // it would have been for others: the next connection tries again
		n.wantTerm, n.wantTime, n.sealYoung = false, false, false
		return
	}
	n.sealWhy = ErrNoReply
	if r.Code == backend.Error {
		n.sealWhy = diag.Explain(r.Err)
		n.notes = append(n.notes, Event{SealRefused: true, Err: n.sealWhy})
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
	n.wantTime = got.At-n.Deployment.wall(now) > r.QuarantineTTL
	q := n.quarantineOf(n.originOf(r.Seal))
	stands, lag := min(r.QuarantineTTL, got.At+q-now.Wall), q-n.Deployment.Quarantine
	if left := got.QuarantineAfter(stands, lag) - lag; left > n.Deployment.Quarantine {
		n.Deployment.abstainsUntil(now.Mono + left)
	}
}

// sealLater says when a Seal that waits goes out. False: none does.
func (n *State) sealLater() (time.Duration, bool) {
	switch {
	case n.sealing:
		return 0, false
	case n.wantLook, n.needSeal && n.Deployment.MaySeal():
		return n.sealNext.Mono, n.sealWait > 0
	case n.isCuttable():
		return n.inquiry.next, !n.inquiry.out
	case n.sealYoung && !n.needSeal && n.Deployment.mayRenew():
		return n.outgrown(), true
	}
	return 0, false
}

// wantsSeal reports whether the node needs a Seal call now.
func (n *State) wantsSeal(now clock.Moment) bool {
	switch {
	case n.sealing, n.sealWait > 0 && now.Mono < n.sealNext.Mono:
		return false
	case n.wantLook:
		return true
	case n.needSeal:
		return n.Deployment.MaySeal()
	case !n.isSealOutgrown(now) && !n.wantTerm && !n.wantTime:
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
		beyond := n.Deployment.beyond(now.Mono)
		c.Expect = n.expect
		c.Value = n.FormatSeal(n.Spec(), n.Deployment.wall(now)+beyond, n.replid)
		if n.Deployment.Mode == seal.Strict {
			c.TTL = clock.CeilMillis(n.quarantineOf(n.cause) + beyond)
		}
		if beyond > 0 {
			n.cause.former = former{} // the old master's word says nothing of the longer leases
		}
		c.Term, c.Origin = n.termText(n.term.epoch, c.Value, now.Instant), n.originText(n.cause, c.Value)
	case n.wantLook:
		return n.shorten(c, now)
	case !n.needSeal:
		n.renewing = true
		return n.renewal(c, now)
	}
	return c
}

// isSealOutgrown reports whether we have watched a seal that names a time for a whole quarantine.
func (n *State) isSealOutgrown(now clock.Moment) bool { return n.sealYoung && now.Mono >= n.outgrown() }

// outgrown is when we will have watched the seal for a quarantine.
func (n *State) outgrown() time.Duration {
	return max(n.sealSeen.Mono+n.sealedFor(), n.quarFrom.Mono+n.quarLen)
}

// renewal is a Seal that only keeps a good seal good for others. Its time has passed once
// somebody has watched it for a quarantine, whatever clock it was written by. One that is
// later than the node's own quarantine was written by a clock that was ahead: it is put
// right, since those who live shorter than a quarantine would wait for it in vain.
func (n *State) renewal(c backend.Call, now clock.Moment) backend.Call {
	got, _ := seal.Parse(n.sealText)
	c.Expect, c.Value = n.sealText, n.sealText
	switch {
	case n.isSealOutgrown(now), got.At == 0:
		c.Value = n.FormatSeal(got.Spec, 0, got.Replid)
	case n.wantTime:
		at := n.Deployment.wall(now)
		if left := n.quarantineLeft(now.Instant); left > 0 {
			at += left - n.sealedFor() // its time is past with the quarantine
		}
		c.Value = n.FormatSeal(got.Spec, at, got.Replid)
	}
	c.Term = n.termText(n.renewedEpoch(n.sealTerm, n.sealText), c.Value, now.Instant)
	c.Origin = n.originText(n.originOf(n.sealText), c.Value)
	return c
}
