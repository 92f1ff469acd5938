package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file estimates a node's clock and round-trip time. The clock gives extends a deadline, so that a hung server
// cannot later prolong a lease that its holder has given up (hazard H4). It also dates terms and fencing tokens. The
// round-trip time decides whether several batches may be in flight (NearLink).

// serverClock is the estimate of a node's clock. Only correctTime sets it: at each connection check, and when a reply
// shows that the estimate is off.
type serverClock struct {
	at     clock.Instant // the local instant that corresponds to micros
	micros int64         // the node's TIME at that instant in µs, corrected by later replies
	ahead  atomic.Int64  // the node's TIME minus our monotonic clock, in µs; 0 if unknown
}

// timeAt estimates the node's TIME at the given instant, in µs.
func (c *serverClock) timeAt(at clock.Instant) int64 {
	return c.micros + (at.Mono - c.at.Mono).Microseconds()
}

// pace is how quickly a node answers. recordRoundTrip updates it for each complete batch.
type pace struct {
	rtt         roundTrip
	lastTrip    time.Duration // how long the last batch took
	extendSlack time.Duration // 0 unless an extend was too slow for its deadline, and none has been quick since
}

// notAfter returns the deadline for an extend that is sent now: the node's TIME when the node timeout will have
// elapsed, or 0 if its clock is unknown. The estimate is late by up to one round trip, so a healthy node does not
// reject the extend as stale. A node that has shown itself slow gets some slack.
func (n *State) notAfter(now clock.Instant) int64 {
	if !n.server.known { //mutant:NoStamp true
		return 0
	}
	return n.clock.timeAt(now) + (n.Timeout + n.pace.extendSlack).Microseconds()
}

// adjustExtendSlack gives the next extends two round trips more if the last batch was late, and nothing more otherwise.
func (n *State) adjustExtendSlack() {
	n.pace.extendSlack = 0
	if n.pace.lastTrip > n.Timeout {
		n.pace.extendSlack = min(2*n.pace.lastTrip, hedge.Overtime)
	}
}

// correctTime updates the estimate of the node's clock with the TIME in a reply to a request sent at sent. If this
// process was paused, the TIME may be from any moment since then, so the request is taken to be at most one node
// timeout old. That errs on the safe side: a deadline that is too early costs a round trip, but one that is too late
// lets a hung node restore a key.
func (n *State) correctTime(micros int64, sent, now clock.Instant) {
	sent.Mono = max(sent.Mono, now.Mono-n.Timeout)
	n.clock.micros = micros
	n.clock.at = sent
	n.clock.ahead.Store(micros - sent.Mono.Microseconds())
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
