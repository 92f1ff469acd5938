package simclient

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// propose is what a client asks the nodes for.
func (c *simClient) propose() int64 {
	var clocks []int64
	for _, n := range c.nodes {
		if ahead := n.Ahead.Load(); ahead != 0 {
			clocks = append(clocks, ahead)
		}
	}
	return fencing.Propose(clocks, c.moment().Mono)
}

// writeBack is the second round of an attempt with a fence.
func (c *simClient) writeBack(h *protocol.State) {
	for i, ask := range h.Fence.WriteTo {
		if ask && c.try == h && h.Phase == protocol.Acquiring {
			c.submit(i, &node.Call{Op: backend.Raise, Token: &h.Token})
		}
	}
	c.after(simTimeout, func() {
		if c.try == h && h.Phase == protocol.Acquiring {
			c.g.sometimes["fence not written back"]++
			c.settled(h)
		}
	})
}
