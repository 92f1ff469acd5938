package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is how a pipeline asks a node for a fence.

// FenceLead is how far a proposal is ahead of the highest clock at least, so that a call that had to wait for a
// batch still finds no clock that has passed it. The way to a node is a part of its clock, as that is measured.
const FenceLead = 20 * time.Millisecond

// Proposal is what a fence of an attempt asks the nodes for.
type Proposal struct {
	Key     string        // of the counter
	Keep    time.Duration // how long that lives
	Block   int64         // how many numbers the grant takes: one that is never handed over takes 1
	Propose int64         // what the nodes are asked for, µs; 0 = nothing
	Fresh   bool          // the name has most likely no counter yet
	Known   int64         // the counter most likely shows this, the end of a block of ours; 0 = not known
	Limit   int64         // how far a node may be from the median of all, µs: Q/4
	Value   int64         // the end of the block that was won; written before any Raise is sent
}

// readTime takes the TIME that a node told in its answer to an acquire, and says how far
// its clock is ahead of our monotonic one, in µs: to within half a round trip.
func (n *State) readTime(time int64, sent clock.Instant, now clock.Moment) (ahead int64) {
	slow := n.timeAt(sent) - FenceLead.Microseconds()
	fast := n.timeAt(now.Instant)
	if !n.haveFacts || time < slow || time > fast {
		n.correctTime(time, sent, now.Instant) // its clock was set, or runs at another rate
	}
	return time - ((sent.Mono + now.Mono) / 2).Microseconds()
}

// fence lets an acquire ask for one: without the script where that will do, because the counter
// shows the end of a block of ours, or there is most likely none yet, and the proposal is where the
// node takes it, as far as its clock is known. A wrong guess costs a round trip, so only a near node is asked so.
func (n *State) addFence(k *backend.Call, t *Token, now clock.Instant) {
	f := t.Proposal
	k.FenceKey, k.Fence, k.Block, k.FenceTTL = f.Key, f.Propose, f.Block, f.Keep
	if k.Repeated || t.Redeems != nil || t.LabelKey != "" || t.Turn != nil || t.Shared || len(t.alsoKeys()) > 0 || n.rtt.least() > NearLink {
		return
	}
	at := n.timeAt(now)
	k.Known = f.Known
	k.Fresh = f.Fresh && n.haveFacts && f.Propose > at && f.Propose < at+backend.FenceReach.Microseconds()/2
}
