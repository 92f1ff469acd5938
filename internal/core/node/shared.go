package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file decides when a pipeline reads the probe record (trust/shared.go), and when it probes by itself instead. While
// other clients take their turns, it probes only if the turn is its own, the record has stayed old, a call cannot wait, or
// its last probe was long ago. Without such company it probes as confirm.go says, and the reads only look for others.
//
// A read travels with the callers' calls. If the confirmation has run out, as after a rest, it goes ahead of them, and
// only acquires go along.

// The pauses between reads. They begin at a reply, so they do not depend on the round-trip time.
const (
	refusedReadPause = 5 * time.Second        // after the server has refused the call
	loneReadPause    = ConfirmEvery           // while no other client takes turns
	freshReadPause   = 500 * time.Millisecond // after a read that has left a recent confirmation

	// After any other read the pause is as long as the record has been old, within these bounds.
	firstReadPause = 25 * time.Millisecond
	maxReadPause   = 500 * time.Millisecond
)

// A probe takes probeTrips round trips, for DNS, TCP, TLS (two with TLS 1.2), login and INFO, and on a busy server maxProbeWait more.
const (
	probeTrips   = 6
	maxProbeWait = time.Second
)

// reads is the progress of a connection's reads of the probe record. endConnection clears it. Times are monotonic.
type reads struct {
	isOut      bool          // a batch in flight has one; there is at most one at a time
	isResumed  bool          // the server had forgotten the script
	answeredAt time.Duration // when the last one returned
	nextAt     time.Duration // the earliest time of the next

	isOld      bool          // the last one has left an old confirmation
	oldSince   time.Duration // when the first of an unbroken series of those returned
	hasGivenUp bool          // the pipeline waits no longer for the others' probes; cleared when its own begins
}

// isOwnProbeOwed reports whether a probe should begin although no call may need it: the others wait for it, or the pipeline
// has waited for theirs in vain.
func (p *Pipeline) isOwnProbeOwed() bool {
	if p.confirming || p.isVoterClosing {
		return false
	}
	return p.reads.hasGivenUp || p.trust.Sharing().HasTurn
}

// hasOldOwnProbe reports whether the pipeline has to probe soon, if the others' probes are to go on counting.
func (p *Pipeline) hasOldOwnProbe(now clock.Moment) bool {
	sharing := p.trust.Sharing()
	every := sharing.OwnProbeWithin + p.confirmEvery() // the last confirmation by the record lasts that much longer
	return now.LongestSince(sharing.OwnProbeFrom) >= p.Deployment.Jitter.Shorten(every)
}

// isReportDue reports whether the pipeline's turn has succeeded, and the record can be told so now.
func (p *Pipeline) isReportDue() bool {
	return !p.reads.isOut && !p.isVoterClosing && p.trust.Sharing().HasReport
}

// isReadDue reports whether a batch that is sent now should read the record.
func (p *Pipeline) isReadDue(now clock.Moment) bool {
	sharing := p.trust.Sharing()
	switch {
	case !sharing.IsPossible, p.reads.isOut, p.isVoterClosing:
		return false
	case sharing.HasReport:
		return true
	case now.Mono < p.reads.nextAt:
		return false
	case !sharing.HasCompany, !sharing.HasAnchor:
		return true
	}
	return p.confirmationAge(now) >= p.confirmEvery()
}

// addRead adds the read of the record to b.
func (p *Pipeline) addRead(b *Batch) {
	call := p.trust.BeginRecord()
	call.Resumed = p.reads.isResumed

	p.reads.isOut = true
	b.recordAt = len(b.Calls)
	b.Calls = append(b.Calls, call)
}

// awaitRecord returns the next step of a pipeline whose calls wait for a confirmation, which the record may bring.
func (p *Pipeline) awaitRecord(now clock.Moment) Step {
	if !p.trust.Sharing().HasCompany {
		return Step{}
	}
	if !p.isReadDue(now) {
		if p.reads.nextAt > now.Mono {
			p.readWaitEnd = p.reads.nextAt
			p.progressAt = p.reads.nextAt // the callers' node timeout is for the read, and not for the pause before it
		}
		return Step{}
	}

	var b *Batch
	var cancelled []Result
	if p.mayGoAhead(now) {
		b, cancelled = p.buildBatch(upkeep{record: true, goesAhead: true}, now)
	} else {
		b = p.newBatch()
		p.addRead(b)
	}
	b.goesAhead = true

	step := p.send(b, now)
	step.Cancelled = cancelled
	return step
}

// mayGoAhead reports whether the queued calls may be sent with the read that is to confirm their server. An acquire may: if the
// read fails, it runs again. Most other calls would take an old master's reply for the result.
func (p *Pipeline) mayGoAhead(now clock.Moment) bool {
	if p.isHelloDue(now) {
		return false // on a demoted master that check would fail the calls, before a probe has found its successor
	}

	hasDeletes := len(p.lost)+len(p.owed.of)+len(p.released.due) > 0
	mustWait := func(c *Call) bool { return c.Op != backend.Acquire || c.retried }
	return !hasDeletes && !slices.ContainsFunc(p.queue, mustWait)
}

// endRead plans the next read, after package trust has seen r, the reply to the last.
func (p *Pipeline) endRead(r *backend.Reply, now clock.Moment) {
	last := p.reads
	p.reads = reads{isResumed: r.NoScript, answeredAt: now.Mono, hasGivenUp: last.hasGivenUp}

	var pause time.Duration
	switch {
	case r.Code != backend.OK && !r.NoScript:
		pause = refusedReadPause
	case !p.trust.Sharing().HasCompany:
		pause = loneReadPause
	case p.confirmationAge(now) < p.trust.Slack()/2: // an older one shows that the turns do not succeed
		pause = freshReadPause
	default:
		pause = p.noteOldRecord(last, now)
	}
	p.reads.nextAt = now.Mono + p.Deployment.Jitter.Shorten(pause)
}

// noteOldRecord records a read that has left an old confirmation, and returns the pause before the next. last is the state
// before it. After a stall all clients find an old record at once, so each gives the next turn time to succeed.
func (p *Pipeline) noteOldRecord(last reads, now clock.Moment) (pause time.Duration) {
	p.reads.isOld = true
	p.reads.oldSince = now.Mono
	if last.isOld && now.Mono-last.answeredAt <= trust.ConfirmationTTL {
		p.reads.oldSince = last.oldSince
	}

	waited := now.Mono - p.reads.oldSince
	left := p.recordPatience() - waited
	if left <= 0 && !p.confirming {
		p.reads.hasGivenUp = true
	}
	return max(min(waited, left, maxReadPause), firstReadPause)
}

// recordPatience returns for how long the record may stay old before the pipeline probes by itself.
func (p *Pipeline) recordPatience() time.Duration {
	// Another client's probe takes as many round trips as our own would, and they are as slow as our last.
	return min(maxProbeWait+probeTrips*p.pace.lastTrip, p.spareTime())
}

// spareTime returns for how long the queued calls can wait for the record, if they then need a probe after all. Their leases must
// keep most of their validity. It is zero or negative if the probe has to begin at once.
func (p *Pipeline) spareTime() time.Duration {
	const trips = 1 + probeTrips + 1 // the read, the probe and the call
	needed := trips * p.pace.rtt.least()

	spare := trust.ConfirmationTTL
	for _, c := range p.queue {
		if c.Op == backend.Acquire || c.Op == backend.Extend {
			spare = min(spare, min(c.TTL, p.Deployment.MaxTTL)/4-needed)
		}
	}
	return spare
}

// RecordLockers records how many Lockers use the node.
func (v *Voter) RecordLockers(lockers int) {
	v.pipeline.Patience.RecordLockers(lockers, clock.Quick(v.clock).Mono)
	v.passOnCrowd()
}

// RecordMissedCount is [hedge.Patience.RecordMissedCount].
func (v *Voter) RecordMissedCount() {
	v.pipeline.Patience.RecordMissedCount()
	v.passOnCrowd()
}

func (v *Voter) passOnCrowd() {
	if v.buckets == nil {
		v.change(func(p *Pipeline) { p.trust.RecordCrowd(p.Patience.Crowd()) })
	}
}
