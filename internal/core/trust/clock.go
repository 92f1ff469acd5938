package trust

import (
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file estimates a node's clock, which dates terms and seals. The transport also takes the deadline of an extend from
// it, and the proposal of a fencing token.

// serverClock is the estimate of a node's clock. Only correctTime sets it: at each connection check, and when a reply
// shows that the estimate is off.
type serverClock struct {
	at     clock.Instant // the local instant that corresponds to micros
	micros int64         // the node's TIME at that instant in µs, corrected by later replies
	ahead  int64         // the node's TIME minus our monotonic clock, in µs; 0 if unknown
}

// timeAt estimates the node's TIME at the given instant, in µs.
func (c *serverClock) timeAt(at clock.Instant) int64 {
	return c.micros + (at.Mono - c.at.Mono).Microseconds()
}

// correctTime updates the estimate of the node's clock with the TIME in a reply to a request sent at sent. If this
// process was paused, the TIME may be from any moment since then, so the request is taken to be at most one node
// timeout old. That errs on the safe side: a deadline that is too early costs a round trip, but one that is too late
// lets a hung node restore a key.
func (n *State) correctTime(micros int64, sent, now clock.Instant) {
	sent.Mono = max(sent.Mono, now.Mono-n.config.Timeout)
	n.clock.micros = micros
	n.clock.at = sent
	n.clock.ahead = micros - sent.Mono.Microseconds()
}

// readTime processes the TIME in the reply to an acquire. It returns the node's TIME minus our monotonic clock in µs,
// accurate to half a round trip. It also corrects n.clock, our estimate of the node's TIME from earlier replies, if
// this reply contradicts it.
func (n *State) readTime(time int64, sent clock.Instant, now clock.Moment) (ahead int64) {
	// The server has read its clock between the request and the reply. The estimate runs ahead by the network's delay,
	// since it dates a TIME to when its request was sent. So it is kept if it is ahead by no more than FenceLead, the
	// margin by which fencing tokens are proposed ahead anyway.
	earliest := n.clock.timeAt(sent) - token.FenceLead.Microseconds()
	latest := n.clock.timeAt(now.Instant)
	if !n.server.known || time < earliest || time > latest {
		n.correctTime(time, sent, now.Instant) // the node's clock was stepped, or drifts
	}

	return time - ((sent.Mono + now.Mono) / 2).Microseconds()
}
