package node

import (
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file reads the node's clock from the reply to an acquire with a fencing token. Such tokens are proposed slightly
// ahead of the nodes' clocks, and a node whose clock is far from the others does not vote for them (package fencing).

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
