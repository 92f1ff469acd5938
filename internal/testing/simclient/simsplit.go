package simclient

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// persists is how a simulated client settles a vote that was split: as holder.persists does. It is
// false for a round that is over.
func (c *simClient) persists(h *protocol.State) bool {
	refused, _ := h.SplitVote(false)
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
		for _, name := range h.Names() {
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
func (c *simClient) asksAgain(h *protocol.State, seen *inspect.Scene) {
	switch {
	case c.try != h || h.Phase != protocol.Acquiring:
		return
	case !h.ShouldGoOn(seen, nil):
		c.settled(h)
		return
	}
	c.g.sometimes["went on with votes that were split"]++
	for _, i := range h.Reopen() {
		c.submit(i, &node.Call{Op: backend.Acquire, Token: &h.Token, TTL: h.TTL})
	}
	c.after(simTimeout, func() {
		if c.try == h && h.Phase == protocol.Acquiring && h.Round.Verdict == vote.Undecided {
			h.ExpireAcquire()
			c.decided(h)
		}
	})
}
