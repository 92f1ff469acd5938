package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file decides when the pipeline does what package trust wants, and its own upkeep, although no caller asks for it.

// MaxSealWait is the longest backoff after a refused Seal call, and so bounds how late the client notices that the
// server accepts writes again. The backoff starts at the refusal, so it does not depend on the round-trip time. A seal
// that waits for the other nodes is tried as often.
const MaxSealWait = trust.RecheckEvery

// sealBackoff delays the Seal call after a failed one. A server that is out of memory, cannot save, or denies access to
// the key refuses every attempt immediately. It applies only while trust.Status has a SealError.
type sealBackoff struct {
	wait time.Duration // doubles with each failure
	next time.Duration // monotonic: the earliest time of the next call
}

// readSealReply passes r to read, the method of trust.State for that kind of Seal call, and backs off after a failure.
func (p *Pipeline) readSealReply(read func(*backend.Reply, clock.Moment) bool, r *backend.Reply, now clock.Moment) {
	if !p.isSealBackingOff(now) {
		p.sealBackoff = sealBackoff{}
	}

	hasFailed := read(r, now)
	p.takeNotices()
	if hasFailed {
		b := &p.sealBackoff
		b.wait = min(max(2*b.wait, firstWait), MaxSealWait)
		b.next = now.Mono + p.Deployment.Jitter.Shorten(b.wait)
	}
}

// isSealBackingOff reports whether the last Seal call has failed, and the node has had no seal since.
func (p *Pipeline) isSealBackingOff(now clock.Moment) bool {
	return p.trust.Status(now).SealError != nil
}

// acceptsSeal reports whether the node is connected, and its last Seal call has not failed.
func (p *Pipeline) acceptsSeal(now clock.Moment) bool { return !p.isSealBackingOff(now) && p.serves() }

// isSealDue reports whether the next batch has a Seal call.
func (p *Pipeline) isSealDue(w *trust.Wants, now clock.Moment) bool {
	isWanted := w.NewSeal || w.Reread || w.Rewrite
	if !isWanted || w.IsSealOut {
		return false
	}

	// A server that refuses the seal would otherwise be asked in a tight loop.
	mustWait := p.isSealBackingOff(now) && now.Mono < p.sealBackoff.next //mutant:SealAtOnce false
	return !mustWait
}

// upkeep is what is due on a node, whether or not a caller wants anything of it.
type upkeep struct {
	purge bool // remove the expired entries of the ledger (ledger.go)
	seal  bool // send a Seal call
	check bool // send the closing check, even if no vote needs it

	record    bool // read the probe record, if a batch is sent (shared.go)
	goesAhead bool // the batch is sent without a confirmation, which that read is to bring
}

// dueUpkeep returns the upkeep for a batch that is built now.
func (p *Pipeline) dueUpkeep(w *trust.Wants, now clock.Moment) upkeep {
	// Only a reply in time ends a stall, and the callers' calls that could bring one are held back until then.
	testsPace := p.slow && p.paceTestAt == 0 && !p.isVoterClosing
	hasCallers := len(p.queue) > 0
	purge := !p.isVoterClosing && p.isPurgeDue(now, hasCallers)
	return upkeep{purge: purge, seal: p.isSealDue(w, now), check: w.Check || testsPace || purge || p.released.checks, record: p.isReadDue(now)}
}

// nextUpkeepAt returns the monotonic time of the next deferred check, Seal call, inquiry round or purge, or false if there
// is none.
func (p *Pipeline) nextUpkeepAt(w *trust.Wants, now clock.Moment) (time.Duration, bool) {
	at, ok := p.nextSealCallAt(w, now)
	if p.purgesLedger(now) && (!ok || p.purging.idle < at) {
		at = p.purging.idle
		ok = true
	}

	if w.ChecksLater && (!ok || w.CheckAt < at) {
		return w.CheckAt, true
	}
	return at, ok
}

// nextSealCallAt is like nextUpkeepAt, but leaves out the checks and purges.
func (p *Pipeline) nextSealCallAt(w *trust.Wants, now clock.Moment) (time.Duration, bool) {
	switch {
	case w.IsSealOut:
		return 0, false
	case w.Reread, w.NewSeal:
		return p.sealBackoff.next, p.isSealBackingOff(now) // without a backoff the call is sent at once, and needs no timer
	case p.inquiry.hasRoundLeft(w):
		return p.inquiry.next, !p.inquiry.out
	}
	return w.RewriteAt, w.RewritesLater
}
