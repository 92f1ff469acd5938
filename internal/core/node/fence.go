package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file adds the request for a fencing token to an acquire.

// FenceLead is the minimum by which a proposed fencing token is ahead of the highest node clock, so that no clock has
// passed it even if the call waits for a batch. The network delay is already included in a node's measured clock.
const FenceLead = 20 * time.Millisecond

// Proposal describes the fencing token that an attempt requests from the nodes.
type Proposal struct {
	Key     string        // key of the fencing counter
	Keep    time.Duration // TTL of the counter
	Block   int64         // how many tokens the grant reserves; 1 unless the lease can be handed over
	Propose int64         // the proposed token, in µs; 0 for none
	Fresh   bool          // the lock probably has no counter yet
	Known   int64         // the counter's probable value, which is the end of a block of ours; 0 if unknown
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

// addFence makes the acquire k request a fencing token. It lets the backend skip the script if the counter's value is
// probably known, or if there is probably no counter and the node's clock should accept the proposal. A wrong guess
// costs a round trip, so the shortcut is used only for nearby nodes.
func (n *State) addFence(k *backend.Call, t *Token, now clock.Instant) {
	f := t.Proposal
	k.FenceKey, k.Fence, k.Block, k.FenceTTL = f.Key, f.Propose, f.Block, f.Keep
	//mutant:BlockStart k.Block = 1
	if k.Repeated || t.Redeems != nil || t.LabelKey != "" || t.Turn != nil || t.Shared || len(t.alsoKeys()) > 0 || n.rtt.least() > NearLink {
		return
	}
	at := n.timeAt(now)
	k.Known = f.Known
	k.Fresh = f.Fresh && n.haveFacts && f.Propose > at && f.Propose < at+backend.FenceReach.Microseconds()/2
}
