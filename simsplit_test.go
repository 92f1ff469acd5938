package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
)

// persists is how a simulated client settles a vote that was split: as holder.persists does. It is
// false for a round that is over.
func (c *simClient) persists(h *leaseState) bool {
	refused, _ := h.split(false)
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
		seen := &inspect.Scene{Free: make([]time.Duration, len(c.nodes))}
		for _, name := range h.names() {
			for _, i := range refused {
				if token, ttl, ok := c.host(i).Get("lock:" + name); ok {
					seen.Add(i, name, &backend.Reply{Type: "string", Value: token, TTL: max(ttl, 0)})
				}
			}
		}
		c.after(trip, func() { c.asksAgain(h, seen) })
	})
	return true
}

// asksAgain goes on with a round if it is this client who does.
func (c *simClient) asksAgain(h *leaseState, seen *inspect.Scene) {
	switch {
	case c.try != h || h.phase != phaseAcquiring:
		return
	case !h.goesOn(seen, nil):
		c.settled(h)
		return
	}
	c.g.sometimes["went on with votes that were split"]++
	for _, i := range h.reopen() {
		c.submit(i, &node.Call{Op: backend.Acquire, Token: &h.Token, TTL: h.ttl})
	}
	c.after(simTimeout, func() {
		if c.try == h && h.phase == phaseAcquiring && h.round.outcome == undecided {
			h.expire()
			c.decided(h)
		}
	})
}
