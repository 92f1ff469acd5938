package simclient

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is the simulated tickets: clients give leases away, and others redeem them, also late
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
