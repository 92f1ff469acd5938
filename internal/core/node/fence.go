package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file has what an acquire needs for a fencing token.

// FenceLead is the minimum by which a proposed fencing token is ahead of the highest node clock, so that no clock has
// passed it even if the call waits for a batch. The network delay is already included in a node's measured clock.
const FenceLead = 20 * time.Millisecond

// Proposal describes the fencing token that an attempt requests from the nodes.
type Proposal struct {
	Key     string        // key of the fencing counter
	Keep    time.Duration // TTL of the counter
	Block   int64         // how many tokens the grant reserves; 1 unless the lease can be handed over
	Propose int64         // the proposed token, in µs; 0 for none
	Limit   int64         // how far a node's clock may be from the median, in µs: a quarter of the quarantine
	Value   int64         // the end of the block that was won; set before any Raise is sent
}

// readTime processes the TIME in the reply to an acquire. It returns the node's TIME minus our monotonic clock in µs,
// accurate to half a round trip.
func (n *State) readTime(time int64, sent clock.Instant, now clock.Moment) (ahead int64) {
	slow := n.timeAt(sent) - FenceLead.Microseconds()
	fast := n.timeAt(now.Instant)
	if !n.haveFacts || time < slow || time > fast {
		n.correctTime(time, sent, now.Instant) // the node's clock was stepped, or drifts
	}
	return time - ((sent.Mono + now.Mono) / 2).Microseconds()
}
