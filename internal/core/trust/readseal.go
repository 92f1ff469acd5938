package trust

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file reads the seal in the reply to a check, and so finds out whether the server may have lost locks; start at
// readSeal. A server that restarted empty has no seal. One that restarted with old data, or was promoted, has a seal with
// another replication ID than its own. Either way it stops voting: membership.go decides when it may be sealed again, and
// sealing.go writes the new seal and starts the quarantine.

// lastSeal is the seal that the node was last known to have. With best effort, readSeal accepts a valid one at once.
type lastSeal struct {
	// The seal. readOwnSeal records it from a check, and ReadSealReply from the reply to a Seal call. A check that finds
	// no valid seal leaves it as it is. seen and after bound its age by our own clock (checkSealAge). They change with every
	// new seal, but not with a mere correction of this one.
	text   string
	replid string
	term   string        // the term that was stored with the seal
	seen   clock.Instant // when the seal was first read
	after  clock.Instant // the last read before it appeared; zero if unknown

	// What has been concluded. While passed is set and recheckTerm is not, a check that shows the same seal again is
	// accepted unread (isStillAccepted). endQuarantine sets passed. A new connection, another seal or a doubt about the
	// master clears it. Another server process, or a lookup that may have missed a failover, sets recheckTerm, and the
	// next full read clears it.
	passed      bool // the seal's quarantine is known to be over
	recheckTerm bool // the next check must compare the term again
	hasTime     bool // the seal has a timestamp, for which other clients may have to wait

	// The latest read, whatever it has shown.
	read  clock.Instant // when the seal key was last read, present or not; zero if never
	asked time.Duration // monotonic time at which the reply now being read was requested
}

// isStillAccepted reports whether the seal was accepted, and the check r shows that nothing has changed since.
func (s *lastSeal) isStillAccepted(r *backend.Reply) bool {
	if !s.passed || s.recheckTerm || r.Quarantined {
		return false
	}
	return r.Seal == s.text && r.Replid == s.replid && r.Term == s.term
}

// readSeal evaluates the seal and the quarantine in the reply to a check. If the seal is missing, stale or of an
// earlier term, it records that a new one is needed and reports the node as quarantined (except with best effort). It
// plans no seal yet if an idle Locker finds none, or if a connection check must first explain a new replication ID.
func (n *State) readSeal(r *backend.Reply, now clock.Moment) Verdict {
	//mutant:NoInfo if got, ok := seal.Parse(r.Seal); ok { r.Replid = got.Replid }
	if n.settings.IsTestMode() {
		return n.readInTestMode(r, now)
	}

	before := n.seal.read
	n.seal.read = now.Instant
	n.leftEmpty = false
	if before == (clock.Instant{}) {
		n.members.recordFirstSeal(r.Seal)
	}

	// Nearly every check ends here. The Membership's mutex is taken only while some node's seal is in question.
	if n.seal.isStillAccepted(r) {
		if n.members.needsAttention.Load() {
			n.observeSeal(seal.Ours, false, false)
		}
		return Verdict{ok: true}
	}

	n.naming.learnReplid(r.Replid, now.Instant)
	spec := n.spec()
	kind, got := spec.Kind(r.Seal, r.Replid)
	shown := kind // what the other nodes' membership checks learn of this seal

	// The closing check is read before the reply to a Seal call of its batch, so it may be the first to show our new
	// seal. Any other seal shows that the deployment is not new.
	if n.sealing.out {
		n.bindReason(r.Seal)
	}
	if r.Seal != "" && !got.EqualsOrCorrects(n.reason.seal) {
		n.members.wasInUse.Store(true)
	}

	// If another node has this list's seal, the earlier list is closed, and this node was restored from an old
	// snapshot. Its seal may be replaced, but is no evidence that this list is current.
	ofEarlierList := kind == seal.Foreign && got.IsLeftOver(spec) && got.List < spec.List
	if ofEarlierList && n.members.hasOwnSeal() {
		kind = seal.Stale
		shown = seal.Missing
	}
	if kind == seal.Foreign {
		return n.readForeignSeal(spec, got, r.Seal)
	}

	if r.Seal == "" {
		n.notify(Notice{Kind: SealGone, Why: whySealGone})
	}

	// An idle client may have outdated settings, so it does not give an empty server its first seal.
	n.leftEmpty = shown == seal.Missing && n.members.isIdle.Load() //mutant:IdleSealsEmpty false
	if n.leftEmpty {
		n.newSeal.needed = false
		n.seal.passed = false
		n.RecordNoAnswer(now.Instant) // by the time of the next call, the answer will be out of date
		return Verdict{vote: vote.Failed, err: errNoCheck}
	}

	// A new replication ID may come from a first replica or a backup tool, which loses no data and needs no new seal.
	// Only the run_id in a connection check tells.
	bestEffort := n.settings.Mode == seal.BestEffort
	if shown == seal.Stale && !bestEffort && n.isFromUnknownProcess(r) {
		s := n.quarantined(n.longQuarantine(), WhyStale(got.Replid, r.Replid))
		s.NeedsHello = true
		return s
	}

	// A valid seal must be replaced too if another server has been the master since it was written (term.go).
	wasReplaced := kind == seal.Ours && n.wasReplacedSince(got, r)
	needsSeal := kind != seal.Ours || wasReplaced
	n.observeSeal(shown, needsSeal && !n.newSeal.isPlannedFor(r), wasReplaced)
	if needsSeal {
		n.wantSeal(shown, got, r, before, now)
		n.notify(Notice{Kind: SealInvalid, Why: whyUnsealed(kind, got, r)})
		if bestEffort {
			return Verdict{ok: true}
		}

		n.reason = reason{why: whyUnsealed(kind, got, r)}
		s := n.quarantined(n.quarantineOf(n.newSeal.cause), n.reason.why)
		s.oldMasterStopped = n.newSeal.cause.oldMasterStopped
		return s
	}

	n.newSeal.needed = false
	if !r.Quarantined {
		n.sealing.err = nil // another client wrote it
	}

	if bestEffort {
		n.seal.text = r.Seal
		n.seal.replid = r.Replid
		n.seal.term = r.Term
		n.seal.passed = true
		n.notify(Notice{Kind: SealValid})
		return Verdict{ok: true}
	}
	return n.readOwnSeal(got, r, before, now)
}

// lostAt returns [Answer.LostAt] for a check that readSeal has read. Other modes have waited their losses out.
func (n *State) lostAt(r *backend.Reply) time.Duration {
	if n.settings.Mode != seal.BestEffort {
		return 0
	}

	// The loss has no date until its seal is written, so it may be as late as any.
	if n.newSeal.needed { //mutant:SkipsWhenSealed false
		return math.MaxInt64
	}
	got, _ := seal.Parse(r.Seal)
	return got.At
}

// readOwnSeal evaluates the quarantine of a node whose seal is valid. before is the time of the previous read.
func (n *State) readOwnSeal(got seal.Seal, r *backend.Reply, before clock.Instant, now clock.Moment) Verdict {
	n.seal.term = r.Term
	n.seal.recheckTerm = false

	// A closing check, which has no Facts, does not show how much of the quarantine is left.
	if r.Facts == nil && r.Seal != n.seal.text && n.quarantine.left(now.Instant) > 0 {
		n.sealing.wantRead = true // another client may have shortened the quarantine
	}

	// A corrected timestamp makes no new seal, so the time for which we have seen this one still counts.
	if r.Replid == n.seal.replid && r.Seal != n.seal.text && got.EqualsOrCorrects(n.seal.text) {
		n.seal.text = r.Seal
	}
	if r.Seal != n.seal.text || r.Replid != n.seal.replid {
		n.seal.text = r.Seal
		n.seal.replid = r.Replid
		n.seal.seen = now.Instant
		n.seal.passed = false
		n.seal.after = before
		if r.Quarantined { // another client has noticed first
			n.notify(Notice{Kind: SealReplaced, Why: whyResealed})
		}
	}
	n.notify(Notice{Kind: SealValid})

	// Leases that the node has lost may be valid for as long as the quarantine key exists (hazard H8).
	//mutant:NoQuarantine return Verdict{ok: true}
	if r.Quarantined {
		left := n.quarantine.left(now.Instant)
		switch {
		case n.hasWaitedOut(now.Instant) && n.members.mayRewriteSeal():
			// The server's clock was set back. A Seal call ends the quarantine, within one node timeout.
			left = n.config.Timeout
			n.sealing.wantCut = true
		case left <= 0:
			// The remaining time is unknown, so assume a whole quarantine until it has been read.
			left = n.sealQuarantine()
			n.sealing.wantRead = true
		}
		s := n.quarantined(left, n.whyQuarantined())
		s.oldMasterStopped = n.originOf(r.Seal).oldMasterStopped && n.unprovenFor(r, now.Instant) == 0
		return s
	}

	// If the address has led back to this server, another master may have granted locks without a trace here.
	if left := n.returnedFor(now.Instant); left > 0 {
		n.seal.passed = false
		return n.quarantined(left, whyReturned)
	}

	// The same holds if its sentinels may have forgotten a failover.
	if left := n.unprovenFor(r, now.Instant); left > 0 {
		n.seal.passed = false //mutant:DoubtedOnce skip // so that the next check does not take the fast path
		return n.quarantined(left, "its sentinels have known it as the master only for a short time, as after their restart or reset, and it may have been replaced before that")
	}

	s := n.checkSealAge(got, now)
	s.oldMasterStopped = n.originOf(r.Seal).oldMasterStopped
	n.sealing.wantTerm = s.ok && n.shouldRewriteSeal(r, now.Instant)
	return s
}

// shouldRewriteSeal reports whether a valid seal should be written again for its term or its origin.
func (n *State) shouldRewriteSeal(r *backend.Reply, now clock.Instant) bool {
	return n.shouldRewriteTerm(r, now) || n.shouldRewriteOrigin(r)
}

// wantSeal records that the node needs a new seal. shown classifies its current seal, and before is the time of the
// previous read.
func (n *State) wantSeal(shown seal.Kind, got seal.Seal, r *backend.Reply, before clock.Instant, now clock.Moment) {
	// The age of the invalid seal is bounded by our last read before it appeared (isQuarantineOver). A repeated check
	// of the same seal must not move that bound.
	switch {
	case r.Seal == n.seal.text:
		n.newSeal.staleAfter = n.seal.after
	case !n.newSeal.needed || r.Seal != n.newSeal.expect:
		n.newSeal.staleAfter = before
	}
	if !n.newSeal.isPlannedFor(r) {
		n.newSeal.age = ageUnasked // the sentinels must be asked after this check (spared.go)
	}

	// Another client has seen the address lead elsewhere, and that master may still have votes.
	if got.Replid == ReplacedID && !n.address.hasReturned() { //mutant:MarkedIsShort false
		n.address.returnedAt = now.Instant
	}

	n.newSeal.needed = true
	n.newSeal.expect = r.Seal
	n.newSeal.replid = r.Replid
	n.seal.passed = false

	n.newSeal.cause = origin{}
	if shown == seal.Stale {
		n.eviction.causedQuarantine = EvictedSince(got.Replid, r.Replid)
		n.newSeal.cause = n.explainStaleSeal(got, r, now)
	}
	n.newSeal.cause.spared = n.sparedOf(got, r, now)
}

// readForeignSeal records a seal with other settings. A left-over seal invalidates only this node's vote, and any other
// foreign seal invalidates all votes.
func (n *State) readForeignSeal(spec seal.Spec, got seal.Seal, text string) Verdict {
	// The quorums of clients with other settings need not overlap with ours, nor their quarantines outlast our leases.
	//mutant:ForeignCounts return Verdict{ok: true}
	err := n.members.RecordForeign(n.config.Index, spec, got, text)
	n.observeSeal(seal.Foreign, false, false) // last, since other nodes may be sealed once this one counts as checked
	if got.IsLeftOver(spec) {
		return Verdict{vote: vote.Misconfigured, err: err}
	}
	return Verdict{vote: vote.Foreign, err: err}
}
