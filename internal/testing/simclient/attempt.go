package simclient

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is one simulated attempt, from its first call to the hold that follows it.

// attempt starts a round. turn is nil for one that does not heed the queue.
func (c *simClient) attempt(turn *token.Turn) {
	n := len(c.nodes)
	c.tokens++
	h := &protocol.State{Rules: locktest.Rules(), TTL: max(c.g.drawTTL(), c.minHold), Nodes: make([]protocol.Node, n), Round: vote.NewRound(locktest.Rules(), n, nil)}
	h.SetKeys("lock:", "x")
	h.ID, h.MinHold, h.Turn = fmt.Sprintf("%d-%d", c.id, c.tokens), c.minHold, turn
	h.Sent, h.RoundStart = make([]bool, n), c.moment()
	if c.fenced {
		c.fencing(h)
	}
	c.try, c.began = h, c.g.Now()
	c.askNodes(h, c.g.Rand.Perm(n))
}

// askNodes sends the acquire to some nodes, and gives them the node timeout.
func (c *simClient) askNodes(h *protocol.State, nodes []int) {
	for _, i := range nodes {
		if c.try == h {
			c.submit(i, &node.Call{Op: backend.Acquire, Token: &h.Token, TTL: h.TTL})
		}
	}
	c.after(simTimeout, func() {
		if c.try == h && h.Phase == protocol.Acquiring && h.Round.Verdict == vote.Undecided {
			h.ExpireAcquire()
			c.decided(h)
		}
	})
}

// fencing lets an attempt ask for a fence.
func (c *simClient) fencing(h *protocol.State) {
	h.AskForFence(len(c.nodes), c.deployment.Quarantine)
	if c.wish.Fair {
		h.Fence.Block = 1
	}
	if c.g.Rand.IntN(2) == 0 { // else as one that knows no clock yet
		h.Fence.Propose = c.propose()
	}
}

// propose is what a client asks the nodes for.
func (c *simClient) propose() int64 {
	var clocks []int64
	for _, n := range c.nodes {
		if ahead := n.ClockAhead(); ahead != 0 {
			clocks = append(clocks, ahead)
		}
	}
	return fencing.Propose(clocks, c.moment().Mono)
}

// voted takes a vote.
func (c *simClient) voted(h *protocol.State, k *node.Call, a *node.Answer) {
	before := h.Round.Verdict
	outcome := h.RecordVote(int(k.Node), a)
	switch {
	case h.Phase == protocol.Held && h.Seq > 0 && a.Vote == vote.Granted:
		c.g.sometimes["grant after a renewal began"]++
	case h.Phase == protocol.Acquiring && outcome != vote.Undecided && before == vote.Undecided:
		c.decided(h)
	}
}

// decided ends a round.
func (c *simClient) decided(h *protocol.State) {
	if h.Round.Verdict == vote.Won && !h.SettleFence() && h.Fence.WriteBack.Verdict == vote.Undecided {
		c.writeBack(h)
		return
	}
	if c.retrySplitVote(h) {
		return
	}
	c.settled(h)
}

// writeBack is the second round of an attempt with a fence.
func (c *simClient) writeBack(h *protocol.State) {
	for i, ask := range h.Fence.WriteTo {
		if ask && c.try == h && h.Phase == protocol.Acquiring {
			c.submit(i, &node.Call{Op: backend.Raise, Token: &h.Token})
		}
	}
	c.after(simTimeout, func() {
		if c.try == h && h.Phase == protocol.Acquiring {
			c.g.sometimes["fence not written back"]++
			c.settled(h)
		}
	})
}

// retrySplitVote is how a simulated client settles a vote that was split: as owner.retrySplitVote does. It is
// false for a round that is over.
func (c *simClient) retrySplitVote(h *protocol.State) bool {
	refused := h.SplitVote(false)
	if refused == nil {
		return false
	}
	if c.split != h {
		c.split, c.splitAt = h, c.g.Now()
	}
	if c.g.Now() > c.splitAt+simTimeout {
		return false
	}
	trip := time.Duration(c.g.Rand.IntN(1000)) * time.Microsecond
	c.after(trip, func() {
		seen := holders.NewSnapshot(h.LockKeys())
		for _, i := range refused {
			var r [1]backend.Reply
			if n := c.host(i); n.Exec(n.NewSession(), []backend.Call{inspect.ReadCall(h.LockKeys(), "")}, r[:]) == nil {
				seen.Add(i, r[0].Seen)
			}
		}
		c.after(trip, func() { c.asksAgain(h, seen) })
	})
	return true
}

// asksAgain goes on with a round if it is this client who does.
func (c *simClient) asksAgain(h *protocol.State, seen *holders.Snapshot) {
	switch {
	case c.try != h || h.Phase != protocol.Acquiring:
		return
	case !h.ShouldGoOn(seen, nil):
		c.settled(h)
		return
	}
	c.g.sometimes["went on with votes that were split"]++
	c.askNodes(h, h.Reopen())
}

// settled ends an attempt, whose fence is known.
func (c *simClient) settled(h *protocol.State) {
	if h.Round.Verdict != vote.Won || !h.IsFenced() || !h.Win(c.moment()) {
		h.Phase = protocol.Failed
		c.undo(h)
		c.lost(h)
		return
	}
	switch {
	case h.Fence != nil && h.Fence.WriteBack.Votes == nil:
		c.g.sometimes["fence in one round"]++
	case h.Fence != nil:
		c.g.sometimes["fence written back"]++
	}
	c.try, c.h, c.start = nil, h, c.g.Now()
	c.won(h)
	c.startRenewing(h)
	c.watch(h)
	c.holds(h)
}

// holds is a caller that has the name now.
func (c *simClient) holds(h *protocol.State) {
	c.g.grants++
	c.g.last, c.g.latest = c.g.Now(), h.ID
	c.g.Note("client %d holds %s, %d", c.id, h.ID, h.Generation)
	c.judge(h)
	c.holding = true
	gen := h.Generation
	most := int64(3 * TTL)
	if c.g.brief || c.g.Rand.IntN(2) == 0 {
		most = int64(briefHold)
	}
	d := time.Duration(c.g.Rand.Int64N(most))
	switch {
	case c.g.endures && c.g.lossy():
		d = min(10*TTL, c.g.trouble-c.g.Now())
	case c.g.lapses && !c.g.brief:
		d = 2 * TTL
	}
	c.after(d, func() { c.release(h, gen) })
	c.after(d+time.Duration(c.g.Rand.Int64N(int64(TTL))), func() { c.release(h, gen) }) // once more, late
}
