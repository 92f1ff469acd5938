package simclient

import (
	"slices"
)

// This file is the end of a simulated process, and the next one in its place.

// Restart ends the process at once: its leases are left to their TTL, as Close leaves them,
// and what it sent is on its way. The next one knows nothing of the nodes.
func (c *simClient) Restart() {
	g := c.g
	g.Note("the process of client %d ends", c.id)
	g.End(c.id)
	for _, s := range c.subscriptions {
		if s != nil {
			g.Host(s).Sever(s)
		}
	}
	n := newSimClient(g, c.deployment.Names)
	n.rate, n.base, n.since, n.offset = c.rate, c.base, c.since, c.offset // the machine's clock goes on
	n.deployment.Mode, n.deployment.N, n.deployment.List = c.deployment.Mode, c.deployment.N, c.deployment.List
	n.deployment.MaxTTL, n.deployment.Quarantine = c.deployment.MaxTTL, c.deployment.Quarantine
	n.foreign, n.fenced, n.queues, n.minHold = c.foreign, c.fenced, c.queues, c.minHold
	if c.wish != nil {
		n.wish = &simWish{names: c.wish.names, reads: c.wish.reads, redeems: c.wish.redeems}
	}
	if n.queues || n.wish != nil {
		n.idle = 1
	}
	c.h, c.try, c.told, c.stay, c.wish, c.line, c.idle = nil, nil, nil, nil, nil, nil, 0
	c.gone, c.holding = true, false
	g.clients = append(g.clients, n)
	n.begin()
}

// begin lets the callers of a process want the name.
func (c *simClient) begin() {
	for range c.idle {
		c.g.For(c.id, 0, c.next)
	}
}

// running are the clients whose process has not ended.
func (g *Simulation) running() []*simClient {
	return slices.DeleteFunc(slices.Clone(g.clients), func(c *simClient) bool { return c.gone })
}
