package simclient

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is how a simulated lease is renewed: automatically, and by calls of Extend with other TTLs.

// startRenewing begins the renewals of a lease that was just won. Some holders call Extend at once, so that
// the renewal begins before the last grant has arrived.
func (c *simClient) startRenewing(h *protocol.State) {
	kind := 0
	if c.g.mixed && !c.g.lapses {
		kind = c.g.Rand.IntN(3)
	}
	c.manual = kind == 2
	c.renewAfter(h, h.TTL/3)
	if kind > 0 {
		c.extendByHand(h, 0)
	}
}

// renewAfter schedules the next automatic renewal, in place of any other.
func (c *simClient) renewAfter(h *protocol.State, d time.Duration) {
	if c.manual {
		return
	}
	c.renewals++
	scheduled := c.renewals
	c.after(d, func() {
		if c.renewals == scheduled {
			c.extend(h)
		}
	})
}

// extend renews a lease that still stands.
func (c *simClient) extend(h *protocol.State) {
	if c.h == h && h.Phase == protocol.Held && !h.InFlight && !c.g.lapses {
		c.extendFor(h, h.TTL)
	}
}

// extendByHand calls Extend after the delay, and again and again while the lease stands.
func (c *simClient) extendByHand(h *protocol.State, delay time.Duration) {
	c.after(delay, func() {
		if c.h != h || h.Phase != protocol.Held {
			return
		}
		ttl := c.g.drawTTL()
		if !h.InFlight {
			c.g.sometimes["extended with another TTL"]++
			c.extendFor(h, ttl)
		}
		c.extendByHand(h, time.Duration(c.g.Rand.Int64N(int64(ttl))))
	})
}

// extendFor sends a round after which the keys stand for d.
func (c *simClient) extendFor(h *protocol.State, d time.Duration) {
	c.extends = c.g.Now()
	seq := h.BeginExtend(min(d, TTL), c.moment())
	for i := range c.nodes {
		c.submit(i, &node.Call{Op: backend.Extend, Seq: seq, Token: &h.Token, TTL: d})
	}
	c.after(simTimeout, func() {
		if h.Seq == seq && h.ExpireExtend() == protocol.ExtendFailed {
			c.renewAfter(h, 0)
		}
	})
}
