package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file measures how quickly a node answers. That decides whether several batches may be in flight (NearLink), and
// gives extends a deadline, so that a hung server cannot later prolong a lease that its holder has given up (hazard H4).

// pace is how quickly a node answers. recordRoundTrip updates it for each complete batch.
type pace struct {
	rtt         roundTrip
	lastTrip    time.Duration // how long the last batch took
	extendSlack time.Duration // 0 unless an extend was too slow for its deadline, and none has been quick since
}

// notAfter returns the deadline for an extend that is sent now: the node's TIME when the node timeout will have
// elapsed, or 0 if its clock is unknown. The estimate is late by up to one round trip, so a healthy node does not
// reject the extend as stale. A node that has shown itself slow gets some slack.
func (p *Pipeline) notAfter(now clock.Moment) int64 {
	if !p.server.known { //mutant:NoStamp true
		return 0
	}
	return p.trust.Status(now).ServerTime + (p.Timeout + p.pace.extendSlack).Microseconds()
}

// adjustExtendSlack gives the next extends two round trips more if the last batch was late, and nothing more otherwise.
func (p *Pipeline) adjustExtendSlack() {
	p.pace.extendSlack = 0
	if p.pace.lastTrip > p.Timeout {
		p.pace.extendSlack = min(2*p.pace.lastTrip, hedge.Overtime)
	}
}

// roundTrip estimates the link's round-trip time without the delay that load adds, as the minimum of recent samples. It
// keeps two windows of samples and drops the older when the newer is full, so it adapts when the link changes.
type roundTrip struct {
	current, last time.Duration // minimum of each window; 0 without samples
	count         int           // number of samples in the current window
	since         time.Duration // monotonic start of the current window
}

// A window is full after windowTrips samples that span at least windowSpan, or after windowTime. None of these limits
// how long a round trip may take. On a near link windowTrips samples take a few milliseconds, and a busy machine often
// delays them all. The link would then count as far, and its many small batches would add to the load.
const (
	windowTrips = 8
	windowSpan  = 100 * time.Millisecond
	windowTime  = 10 * time.Second
)

// measure adds the sample d.
func (r *roundTrip) measure(d, now time.Duration) {
	age := now - r.since
	if hasEnough := r.count >= windowTrips && age >= windowSpan; hasEnough || age > windowTime {
		*r = roundTrip{last: r.current, since: now}
	}

	r.count++
	if r.current == 0 || d < r.current {
		r.current = d
	}
}

// least returns the smallest recent sample, or 0 if there is none.
func (r *roundTrip) least() time.Duration {
	if r.last != 0 && r.last < r.current {
		return r.last
	}
	return r.current
}

// recordRoundTrip records that all replies to b have arrived. heldUp says that calls were queued behind b, and that b
// was not late.
func (p *Pipeline) recordRoundTrip(b *Batch, heldUp bool, now clock.Moment) {
	trip := now.Mono - b.sentAt.Mono

	// On a near link a call waits for the batch ahead, and so takes up to two round trips. If the link has become slow,
	// the old samples would hide that for a while, so they are dropped once two trips take half of the node timeout. A
	// lower threshold would take more delays under load for a slow link.
	if p.isNear() && trip > p.Timeout/4 {
		p.pace.rtt = roundTrip{}
	}
	p.pace.rtt.measure(trip, now.Mono)
	p.pace.lastTrip = trip

	if p.pace.extendSlack > 0 && b.renews() { // a check may be quick on a node whose writes are slow
		p.adjustExtendSlack()
	}

	p.breaks = 0
	inTimeForQueue := len(p.queue) > 0 && trip <= p.Timeout
	if heldUp || inTimeForQueue {
		p.progressAt = now.Mono // the queued calls waited for this batch, so their node timeout starts now
	}
}
