package simclient

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is the end of a simulated hold: the lease goes to another caller of the
// process, or is freed.

// release is the end of a caller's hold: the lease is handed to the next caller of
// the process, or freed. A handle whose lease was handed over does nothing.
func (c *simClient) release(h *protocol.State, gen uint32) {
	if c.h != h || h.Phase != protocol.Held || gen != h.Generation || !c.holding {
		return
	}
	c.holding = false
	if c.line != nil && !c.wish.Fair && h.CanHandOver(c.moment()) {
		c.exit(c.line.Callers[0], true)
		h.HandOver(c.moment(), c.minHold)
		c.start = c.g.Now()
		c.pause(20)
		d := time.Duration(c.g.Rand.IntN(3)) * time.Millisecond
		if !c.g.closing && (c.g.lapses || c.g.Rand.IntN(20) == 0) {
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
	if h.MinHold > 0 {
		h.KeepUntil = h.HeldSince.Mono + h.MinHold
	}
	c.keeps(h)
	seq := h.BeginRelease()
	c.g.Note("client %d releases %s", c.id, h.ID)
	if c.g.released = c.g.Now(); c.line != nil {
		c.poll(c.line.BeforeRelease(c.situation(), true))
	}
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
	c.g.keptFor()
	c.over(h)
}

// over is the end of a lease, whatever ended it.
func (c *simClient) over(h *protocol.State) {
	if c.h != h {
		return
	}
	if h.Phase == protocol.Lost && c.holding {
		c.pause(2)
	}
	c.h, c.holding, c.kept = nil, false, nil
	if c.line != nil {
		c.line.HandleLeaseEnd(c.situation())
	}
	c.advance()
}
