package simclient

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is the end of a simulated hold: the lease goes to another caller of the
// process, or is freed.

// release is the end of a caller's hold: the lease is handed to the next caller of
// the process, or freed. A handle whose lease was handed over does nothing.
func (c *simClient) release(h *protocol.State, gen uint32) {
	if c.h != h || h.Phase != protocol.Held || gen != h.Generation {
		return
	}
	c.holding = false
	if c.gives(h) {
		return
	}
	if !c.g.stop && len(c.line) > 0 && !c.busy && h.CanHandOver(c.moment()) {
		c.line = c.line[1:]
		h.HandOver(c.moment(), c.minHold)
		c.start = c.g.Now()
		c.pause(20)
		d := time.Duration(c.g.Rand.IntN(3)) * time.Millisecond
		if c.g.lapses || c.g.Rand.IntN(20) == 0 {
			d = time.Duration(c.g.Rand.Int64N(int64(2 * TTL))) // the machine lets it wait
		}
		c.after(d, func() { c.take(h) })
		return
	}
	c.pause(20)
	c.free(h)
}

// take is the other end of a hand-over.
func (c *simClient) take(h *protocol.State) {
	if c.h != h || h.Phase != protocol.Held {
		c.g.sometimes["lost while handed over"]++
		c.pause(20)
		return
	}
	switch alive, short := h.CheckHandOver(c.moment()); {
	case !alive:
		c.pause(20)
		c.free(h)
	case short:
		c.g.sometimes["extended before it was taken"]++
		c.kept = func() { c.take(h) }
		c.extend(h)
		c.after(simTimeout, func() {
			if c.h == h && !c.holding && c.kept != nil {
				c.kept = nil
				c.pause(20)
				c.free(h)
			}
		})
	default:
		c.g.sometimes["handed over"]++
		c.holds(h)
	}
}

// free sends the deletes.
func (c *simClient) free(h *protocol.State) {
	if h.Phase != protocol.Held {
		return
	}
	if h.Fence != nil {
		h.Fence.Leave(&c.leftovers, h.HandOvers)
	}
	if h.MinHold > 0 {
		h.KeptTo = h.HeldSince.Mono + h.MinHold
	}
	c.keeps(h)
	seq := h.BeginRelease()
	c.g.Note("client %d releases %s", c.id, h.ID)
	for i := range c.nodes {
		c.submit(i, &node.Call{Op: backend.Release, Seq: seq, Token: &h.Token})
	}
	c.after(simTimeout, func() {
		if c.h == h && h.Phase == protocol.Releasing {
			c.freed()
		}
	})
}

func (c *simClient) freed() {
	h := c.h
	h.Phase = protocol.Released
	if c.g.queues {
		c.g.keptFor()
	}
	c.over(h, h.IsLastHandOver())
}

// over is the end of a lease, whatever ended it.
func (c *simClient) over(h *protocol.State, back bool) {
	if c.h != h {
		return
	}
	if h.Phase == protocol.Lost && c.holding {
		c.pause(2)
	}
	c.h, c.holding, c.kept = nil, false, nil
	if len(c.line) > 0 {
		c.front.Freed(back || c.front.Back)
	}
	c.advance()
}

// left is a release that woke another process.
func (c *simClient) left() {
	if c.h != nil {
		c.front.Back = true
	}
}

// What follows is the simulated tickets: clients give leases away, and others redeem them, also late
// and more than once.

// simTicket is one of them.
type simTicket struct {
	token.Ticket
	used bool
}

// Travelling lets callers give their leases away, and has others redeem the tickets.
func Travelling(g *Simulation) {
	g.travels = true
	wishing(g, func(*simClient) *simWish { return &simWish{redeems: true} })
}

// gives lets a hold end by a ticket, if a majority of the nodes lets the key stand for it.
func (c *simClient) gives(h *protocol.State) bool {
	if !c.g.travels || c.g.stop || h.InFlight || c.g.Rand.IntN(3) == 0 {
		return false
	}
	c.pause(20)
	c.kept = func() {
		t := &simTicket{Ticket: token.Ticket{Token: h.ID}}
		if h.Fence != nil {
			t.Fence = h.Fence.Value
		}
		c.g.tickets = append(c.g.tickets, t)
		c.g.Note("client %d gives %s away", c.id, h.ID)
		h.GiveAway()
		c.over(h, false)
	}
	c.extendFor(h, TTL+time.Duration(c.g.Rand.Int64N(int64(TTL))))
	c.after(simTimeout, func() {
		if c.h == h && c.kept != nil {
			c.kept = nil
			c.free(h)
		}
	})
	return true
}

// away says that a token stands for a ticket.
func (g *Simulation) away(token string) bool {
	return slices.ContainsFunc(g.tickets, func(t *simTicket) bool { return t.Token == token })
}

// redeems makes an attempt one for a ticket, which others may have redeemed.
func (c *simClient) redeems(h *protocol.State) {
	c.wish.ticket = nil
	tickets := c.g.tickets[max(0, len(c.g.tickets)-3):]
	if len(tickets) == 0 || c.g.Rand.IntN(4) == 0 {
		return
	}
	t := tickets[c.g.Rand.IntN(len(tickets))]
	h.Fence, h.Proposal = nil, nil
	if t.Fence > 0 {
		c.fencing(h)
	}
	h.Redeem(&t.Ticket)
	c.wish.ticket = t
}

// redeemed looks at a lease that a ticket gave, before it is anybody's.
func (c *simClient) redeemed(h *protocol.State) {
	t := c.wish.ticket
	switch {
	case t == nil:
		return
	case t.used:
		c.g.Violated("client %d has %s by the ticket of %s, which was redeemed before", c.id, h.ID, t.Token)
	case c.g.latest != t.Token && !c.g.zombie: // else the giver's SET may have come late to a node that was free
		c.g.Violated("client %d has %s by the ticket of %s, and %s had the name in between", c.id, h.ID, t.Token, c.g.latest)
	}
	t.used = true
	c.g.sometimes["redeemed a ticket"]++
}
