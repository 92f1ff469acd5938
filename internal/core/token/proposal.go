package token

import (
	"time"
)

// FenceLead is the minimum by which a proposed fencing token is ahead of the highest node clock, so that no clock has
// passed it even if the call waits for a batch. The network delay is already included in a node's measured clock.
const FenceLead = 20 * time.Millisecond

// Proposal describes the fencing token that an attempt requests from the nodes. Package fencing fills it in. Each node
// grants a block of numbers from its counter. Unless a quorum grants the same block, a Raise call writes the chosen one
// back. A fencing token is a number that follows the nodes' time, and has nothing to do with the token at the lock's
// key.
type Proposal struct {
	Key     string        // key of the fencing counter
	Keep    time.Duration // TTL of the counter
	Block   int64         // how many tokens the grant reserves; 1 unless the lease can be handed over
	Propose int64         // the proposed token, in µs; 0 for none
	Limit   int64         // how far a counter may be from the median, or be raised above its node's clock, in µs
	Value   int64         // the end of the block that was won; set before any Raise is sent
}
