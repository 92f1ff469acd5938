package simclient

import (
	"math/bits"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is the judge of the simulation: what must not be, whatever happens.

// checkLemma asserts the lemma of docs/design/safety.md: no node backs two conflicting tokens at once, whether or not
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
				if both := backers & other.backers; both != 0 && excludes(h, other.State) {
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
		for _, name := range h.Names() {
			if left := c.g.kept[name] - c.g.Now(); left > 0 {
				c.g.Violated("client %d has %s, which is free %v before the end of a min hold", c.id, h.ID, left)
			}
		}
	}
	for _, o := range c.g.clients {
		now := o.moment().Instant
		switch {
		case !c.g.deletes && o.told != nil && o.told != h && excludes(h, o.told) && o.told.Validity.Left(now) > 0:
			c.g.Violated("client %d has %s while client %d was promised %s until later", c.id, h.ID, o.id, o.told.ID)
		case o == c || o.h == nil || !o.holding || !o.h.IsPromised(now) || !excludes(h, o.h):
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
	for _, name := range h.Names() {
		if n := h.FencingToken(); n <= c.g.fences[name] {
			c.g.Violated("client %d holds %s with fence %d, after a grant of %s with %d", c.id, h.ID, n, name, c.g.fences[name])
		}
		c.g.fences[name] = h.FencingToken()
	}
}

// minimum is the min hold of a lease that was released.
type minimum struct {
	until time.Duration // by any clock
	names []string
	nodes uint // that have heard of it, a bit for each
}

// keeps notes until when a min hold has a name taken that is released now. Until the nodes
// have heard of it the keys end when they do: who stood still while it was granted has less
// left.
func (c *simClient) keeps(h *protocol.State) {
	if h.MinHold == 0 || c.g.deletes {
		return
	}
	m := &minimum{until: c.start + h.MinHold - h.MinHold/100 - 2*time.Millisecond, names: h.Names()}
	c.g.minima[h.ID] = m
	for _, name := range m.names {
		c.g.kept[name] = min(m.until, c.g.Now()+h.Validity.Left(c.moment().Instant))
	}
}

// prolonged is a node that has heard of a min hold. With a majority it holds.
func (g *Simulation) prolonged(node int, m *minimum) {
	if m.nodes |= 1 << node; bits.OnesCount(m.nodes) < majority(len(g.Nodes)) {
		return
	}
	for _, name := range m.names {
		g.kept[name] = max(g.kept[name], m.until)
	}
}

// excludes says that two leases must not stand together.
func excludes(a, b *protocol.State) bool {
	if a.Shared && b.Shared {
		return false
	}
	names := b.Names()
	return slices.ContainsFunc(a.Names(), func(name string) bool { return slices.Contains(names, name) })
}

// went looks at a lease that was extended: alive says that it had not ended before.
func (c *simClient) went(h *protocol.State, alive bool) {
	if !alive {
		c.g.Violated("client %d has %s again, which had ended", c.id, h.ID)
	}
	if at, ok := c.g.ended[h.ID]; ok && c.extends > at {
		c.g.Violated("client %d goes on with %s, which Break had ended on all nodes", c.id, h.ID)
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
		if g.partly {
			g.grantPart(node, &calls[i], replies[i].Code)
		}
		if r := replies[i].Code; calls[i].Op == backend.Extend && age > late && (r == backend.Mine || r == backend.Readded) {
			g.Violated("an extend of client %d for %s was executed %v after it was sent", client, calls[i].Token, age)
		}
		if m := g.minima[calls[i].Token]; m != nil && calls[i].KeepFor > 0 && replies[i].Code == backend.Deleted {
			g.prolonged(node, m)
		}
		if at, ok := g.ended[calls[i].Token]; ok && calls[i].Op == backend.Extend && replies[i].Code == backend.Readded && g.Now() < at+TTL/4 {
			g.Violated("an extend of client %d set %s again on node %d, which Break had ended", client, calls[i].Token, node)
		}
	}
}

// majority is the invariants' own quorum, so that they do not follow a fault in the library's.
func majority(n int) int { return n/2 + 1 }
