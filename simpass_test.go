package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is the end of a simulated hold: the lease goes to another caller of the
// process, or is freed.

// release is the end of a caller's hold: the lease is handed to the next caller of
// the process, or freed. A handle whose lease was handed over does nothing.
func (c *simClient) release(h *leaseState, gen uint32) {
	if c.h != h || h.phase != phaseHeld || gen != h.gen {
		return
	}
	c.holding = false
	if c.gives(h) {
		return
	}
	if !c.g.stop && len(c.line) > 0 && !c.busy && h.mayHandOver(c.moment()) {
		c.line = c.line[1:]
		h.handedOver(c.moment(), c.minHold)
		c.start = c.g.Now()
		c.pause(20)
		d := time.Duration(c.g.Rand.IntN(3)) * time.Millisecond
		if c.g.lapses || c.g.Rand.IntN(20) == 0 {
			d = time.Duration(c.g.Rand.Int64N(int64(2 * simTTL))) // the machine lets it wait
		}
		c.after(d, func() { c.take(h) })
		return
	}
	c.pause(20)
	c.free(h)
}

// take is the other end of a hand-over.
func (c *simClient) take(h *leaseState) {
	if c.h != h || h.phase != phaseHeld {
		c.g.sometimes["lost while handed over"]++
		c.pause(20)
		return
	}
	switch alive, short := h.received(c.moment()); {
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
func (c *simClient) free(h *leaseState) {
	if h.phase != phaseHeld {
		return
	}
	if h.fence != nil {
		h.fence.Leave(&c.leftovers, h.handed)
	}
	if h.MinHold > 0 {
		h.KeptTo = h.since.Mono + h.MinHold
	}
	c.keeps(h)
	seq := h.releaseAll()
	c.g.Note("client %d releases %s", c.id, h.ID)
	for i := range c.nodes {
		c.submit(i, &node.Call{Op: backend.Release, Seq: seq, Token: &h.Token})
	}
	c.after(simTimeout, func() {
		if c.h == h && h.phase == phaseReleasing {
			c.freed()
		}
	})
}

func (c *simClient) freed() {
	h := c.h
	h.phase = phaseReleased
	if c.g.queues {
		c.g.keptFor()
	}
	c.over(h, h.lastHandOver())
}

// over is the end of a lease, whatever ended it.
func (c *simClient) over(h *leaseState, back bool) {
	if c.h != h {
		return
	}
	if h.phase == phaseLost && c.holding {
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
