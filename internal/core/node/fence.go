package node

import (
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has what an acquire needs for a fencing token.

// readTime processes the TIME in the reply to an acquire. It returns the node's TIME minus our monotonic clock in µs,
// accurate to half a round trip.
func (n *State) readTime(time int64, sent clock.Instant, now clock.Moment) (ahead int64) {
	earliest := n.clock.timeAt(sent) - token.FenceLead.Microseconds()
	latest := n.clock.timeAt(now.Instant)
	if !n.server.known || time < earliest || time > latest {
		n.correctTime(time, sent, now.Instant) // the node's clock was stepped, or drifts
	}
	return time - ((sent.Mono + now.Mono) / 2).Microseconds()
}
