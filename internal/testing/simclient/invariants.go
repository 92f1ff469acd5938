package simclient

import (
	"math/bits"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is the judge of the simulation: what must not be, whatever happens.

// checkLemma asserts the lemma of docs/design/safety.md: no node backs two tokens at once, whether or not
// either has a majority. It also asserts that no lease is valid for longer than a majority backs it.
func (g *Simulation) checkLemma() {
	type live struct {
		*protocol.State
		backers uint // a bit for each node
	}
	all := make([]live, 0, 16)
	for _, c := range g.clients {
		for _, h := range [...]*protocol.State{c.h, c.try} {
			if h == nil || h.IsDeletable() {
				continue
			}
			backers := c.backers(h)
			for _, other := range all {
				if both := backers & other.backers; both != 0 {
					g.Violated("node %d backs both %s and %s", bits.TrailingZeros(both), other.ID, h.ID)
				}
			}
			all = append(all, live{h, backers})
		}
	}
}

// backers returns the nodes that back a token now, a bit for each.
func (c *simClient) backers(h *protocol.State) (nodes uint) {
	now, lasting := c.moment().Instant, 0
	for i := range h.Nodes {
		b := h.Nodes[i].Backing
		if b.Lasts(now) {
			nodes |= 1 << i
		}
		if b.End() >= h.Validity.End() {
			lasting++
		}
	}
	if h.Phase == protocol.Held && lasting < majority(len(h.Nodes)) {
		c.g.Violated("%s is valid for longer than a majority backs it", h.ID)
	}
	return nodes
}

// judge looks at a grant.
func (c *simClient) judge(h *protocol.State) {
	if c.foreign {
		c.g.Violated("client %d holds %s, although it is configured otherwise than the nodes are sealed", c.id, h.ID)
	}
	if h.Generation == 0 {
		c.passed, c.got = 0, c.g.Now()
		if left := c.g.kept - c.g.Now(); left > 0 {
			c.g.Violated("client %d has %s, which is free %v before the end of a min hold", c.id, h.ID, left)
		}
	}
	for _, o := range c.g.clients {
		now := o.moment().Instant
		switch {
		case !c.g.deletes && o.told != nil && o.told != h && o.told.Validity.Left(now) > 0:
			c.g.Violated("client %d has %s while client %d was promised %s until later", c.id, h.ID, o.id, o.told.ID)
		case o == c || o.h == nil || !o.holding || !o.h.IsPromised(now):
		case c.g.deletes && (h.Generation > 0 || c.began < o.got): // the nodes were not asked, or both at once
		case c.g.deletes:
			o.passed = c.g.Now()
		default:
			c.g.Violated("client %d has %s while client %d was promised %s", c.id, h.ID, o.id, o.h.ID)
		}
	}
	if h.Fence == nil {
		return
	}
	if n := h.FencingToken(); n <= c.g.fence {
		c.g.Violated("client %d holds %s with fence %d, after a grant with %d", c.id, h.ID, n, c.g.fence)
	}
	c.g.fence = h.FencingToken()
}

// minimum is the min hold of a lease that was released.
type minimum struct {
	until time.Duration // by any clock
	nodes uint          // that have heard of it, a bit for each
}

// keeps notes until when a min hold has a name taken that is released now. Until the nodes
// have heard of it the keys end when they do: who stood still while it was granted has less
// left.
func (c *simClient) keeps(h *protocol.State) {
	if h.MinHold == 0 || c.g.deletes {
		return
	}
	m := &minimum{until: c.start + h.MinHold - h.MinHold/100 - 2*time.Millisecond}
	c.g.minima[h.ID] = m
	c.g.kept = min(m.until, c.g.Now()+h.Validity.Left(c.moment().Instant))
}

// prolonged is a node that has heard of a min hold. With a majority it holds.
func (g *Simulation) prolonged(node int, m *minimum) {
	if m.nodes |= 1 << node; bits.OnesCount(m.nodes) < majority(len(g.Nodes)) {
		return
	}
	g.kept = max(g.kept, m.until)
}

// went looks at a lease that was extended: alive says that it had not ended before.
func (c *simClient) went(h *protocol.State, alive bool) {
	if !alive {
		c.g.Violated("client %d has %s again, which had ended", c.id, h.ID)
	}
	if c.passed > 0 && c.extends >= c.passed {
		c.g.Violated("client %d goes on with %s, although another had the name meanwhile", c.id, h.ID)
	}
}

// inTime looks at a lease whose Context is about to be done (promise P6).
func (c *simClient) inTime(h *protocol.State) {
	if c.h == h && h.Phase == protocol.Held && h.Validity.Left(c.moment().Instant) <= 0 {
		c.g.Violated("the Context of client %d lives on after the Until of %s", c.id, h.ID)
	}
}

// unheard is a batch whose answers are lost. Where somebody deletes keys by hand, one may
// have said that the lease was gone on that node; the next will say that it is there again.
func (c *simClient) unheard(calls []backend.Call) {
	if slices.ContainsFunc(calls, func(k backend.Call) bool { return k.Op == backend.Extend }) {
		c.passed = 0
	}
}

// late is when an extend must not be executed any more: the client's patience, what its estimate of
// the node's clock may be off, a round trip, and the drift in the minute since it was told that clock.
const late = 3*simTimeout + time.Minute/100

// executed looks at what a node did.
func (g *Simulation) executed(client, node int, calls []backend.Call, replies []backend.Reply, age time.Duration) {
	for i := range calls {
		if calls[i].Op == backend.Seal && replies[i].Code == backend.OK {
			g.countCut(node, &calls[i])
		}
		if r := replies[i].Code; calls[i].Op == backend.Extend && age > late && (r == backend.Mine || r == backend.Readded) {
			g.Violated("an extend of client %d for %s was executed %v after it was sent", client, calls[i].Token, age)
		}
		if m := g.minima[calls[i].Token]; m != nil && calls[i].KeepFor > 0 && replies[i].Code == backend.Deleted {
			g.prolonged(node, m)
		}
	}
}

// majority is the invariants' own quorum, so that they do not follow a fault in the library's.
func majority(n int) int { return n/2 + 1 }
