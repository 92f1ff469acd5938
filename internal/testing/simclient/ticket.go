package simclient

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is the simulated tickets: clients give leases away, and others redeem them, also late and more than once.
// Nobody deletes a dead ticket here, so its keys stand until they expire. Package simjobs has that step.

// longestTicket is many TTLs, and still leaves time for several tickets while faults happen.
const longestTicket = 8 * TTL

// simTicket is a ticket that a client has given.
type simTicket struct {
	token.Ticket
	given, delivered time.Duration // nobody redeems it before the second
	used             bool
}

// Travelling lets callers give their leases away, and has others redeem the tickets.
func Travelling(g *Simulation) {
	g.offered = make(map[string]bool)
	wishing(g, func(*simClient) simWish { return simWish{names: plainWish.names, eager: true, redeems: true} })
}

// simOffer collects the answers to an offer.
type simOffer struct {
	answers, took int
	decided       bool
	decide        func()
	nodes         int
}

// Answered counts an answer, and decides with the last one.
func (o *simOffer) Answered(_ *node.Call, a *node.Answer) {
	if a.Code == backend.Mine && a.Err == nil {
		o.took++
	}
	if o.answers++; o.answers == o.nodes {
		o.decide()
	}
}

func (c *simClient) ticketCall(h *protocol.State, step backend.TicketStep, from, id string) *backend.Call {
	k := c.deployment.TicketCall(step, h.Key, from)
	k.Token, k.KeepFor = id, TTL
	return &k
}

func (c *simClient) tellAll(k node.Call) {
	k.Op = k.Own.Op
	for i := range c.nodes {
		each := k
		c.submit(i, &each)
	}
}

// gives lets a hold end by a ticket, if a majority of the nodes takes the offer. Else the offer is revoked, and the
// lease released.
func (c *simClient) gives(h *protocol.State) bool {
	g := c.g
	if g.offered == nil || g.closing || g.Rand.IntN(3) == 0 {
		return false
	}
	c.pause(20)
	id := fmt.Sprint("offer-", g.Now().Nanoseconds())
	offer := c.ticketCall(h, backend.TicketOffer, h.ID, id)
	offer.TTL = TTL + time.Duration(g.Rand.Int64N(int64(longestTicket-TTL)))
	g.offered[h.ID], g.ticketsEnd = true, max(g.ticketsEnd, g.Now()+offer.TTL+TTL)
	o := &simOffer{nodes: len(c.nodes)}
	o.decide = func() {
		if o.decided {
			return
		}
		o.decided = true
		if o.took >= majority(o.nodes) && c.h == h && h.IsPromised(c.moment().Instant) {
			c.giveAway(h, id, offer.TTL)
			return
		}
		g.sometimes["revoked an offer"]++
		c.tellAll(node.Call{Own: c.ticketCall(h, backend.TicketRevoke, h.ID, id), Owed: true})
		if c.h == h {
			c.free(h)
		}
	}
	c.tellAll(node.Call{Own: offer, Token: &h.Token, Sink: o})
	c.after(simTimeout, o.decide)
	return true
}

// giveAway ends the lease and makes its ticket. Some nodes save a snapshot with the ticket, to restart from it later.
func (c *simClient) giveAway(h *protocol.State, offer string, stands time.Duration) {
	g := c.g
	t := &simTicket{Ticket: token.Ticket{Token: h.ID, Recorded: true}, given: g.Now()}
	if h.Fence != nil {
		t.Fence = h.Fence.Value
	}
	if g.Rand.IntN(4) == 0 {
		t.delivered = g.Now() + time.Duration(g.Rand.Int64N(int64(stands)))
	}
	g.tickets = append(g.tickets, t)
	g.Note("client %d gives %s away", c.id, h.ID)
	h.GiveAway()
	c.tellAll(node.Call{Own: c.ticketCall(h, backend.TicketConfirm, h.ID, offer)})
	for i := range g.Nodes {
		if g.Rand.IntN(2) == 0 {
			g.Save(i)
		}
	}
	c.over(h)
}

// redeems makes an attempt one for a ticket, which others may have redeemed.
func (c *simClient) redeems(h *protocol.State) {
	c.ticket = nil
	tickets := c.g.tickets[max(0, len(c.g.tickets)-3):]
	if len(tickets) == 0 || c.g.Rand.IntN(4) == 0 {
		return
	}
	t := tickets[c.g.Rand.IntN(len(tickets))]
	if c.g.Now() < t.delivered {
		return
	}
	h.Fence, h.Proposal = nil, nil
	if t.Fence > 0 {
		c.fencing(h)
	}
	h.Redeem(&t.Ticket)
	c.ticket = t
}

// redeemed looks at a lease that a ticket gave, before it is anybody's.
func (c *simClient) redeemed(h *protocol.State) {
	t := c.ticket
	switch {
	case t == nil:
		return
	case t.used:
		c.g.Violated("client %d has %s by the ticket of %s, which was redeemed before", c.id, h.ID, t.Token)
	case c.g.latest != t.Token && !c.g.zombie: // else the giver's SET may have come late to a node that was free
		c.g.Violated("client %d has %s by the ticket of %s, and %s had the name in between", c.id, h.ID, t.Token, c.g.latest)
	}
	t.used = true
	spend := c.ticketCall(h, backend.TicketSpend, t.Token, backend.TicketUsed)
	spend.KeepFor = c.deployment.MarkTTL()
	c.tellAll(node.Call{Own: spend, Owed: true})
	if c.g.Now() > t.given+2*TTL {
		c.g.sometimes["redeemed a ticket after two TTLs"]++
	}
	c.g.sometimes["redeemed a ticket"]++
}
