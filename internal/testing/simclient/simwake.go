package simclient

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is how the simulated processes are woken through the nodes.

// enlist listens to a node and registers there.
func (c *simClient) enlist(i int) {
	c.busy = true
	register := func() {
		if old := c.front.Node; old >= 0 && old != i {
			c.g.sometimes["moved to another node"]++
			c.wakeCall(backend.Unregister, old)
			c.front.Node = -1
		}
		c.wakeCall(backend.Register, i)
	}
	if c.subscriptions[i] != nil {
		register()
		return
	}
	c.server(i, func(server int, err error) {
		c.g.Carry(c.id, func() {
			s, ok := c.g.Connect(c.id, i, server)
			if err != nil || !ok {
				c.refused()
				return
			}
			c.g.Host(s).Subscribe(s, c.channel(), func(m string) { c.g.deliver(c, i, m) })
			c.subscriptions[i] = s
			register()
		})
	})
}

func (c *simClient) channel() string { return fmt.Sprint(backend.ChannelPrefix, c.id) }

// deliver carries a wake-up: most arrive, some late, some never.
func (g *Simulation) deliver(c *simClient, node int, m string) {
	if g.lossy() && g.Rand.IntN(10) == 0 {
		g.sometimes["wake-up lost"]++
		return
	}
	s := c.subscriptions[node]
	sent := g.Now()
	g.Carry(c.id, func() {
		if g.Now()-sent > TTL/10 {
			g.sometimes["wake-up late"]++
		}
		if c.subscriptions[node] == s && s != nil {
			if m[0] == '2' {
				c.called(node, m[1:])
				return
			}
			c.heard(node, m[0] == '1')
		}
	})
}

// heard is a wake-up that arrived.
func (c *simClient) heard(node int, spent bool) {
	switch {
	case len(c.line) > 0:
		if c.h != nil {
			c.g.sometimes["woken while its process holds"]++
		}
		c.front.Woken(node, spent)
		c.advance()
	case c.h == nil:
		c.g.sometimes["woken for nobody"]++
		c.wakeCall(backend.PassOn, node)
	}
}

// listenOn notices connections that are gone.
func (c *simClient) listenOn() {
	for i, s := range c.subscriptions {
		if s == nil || c.g.Host(s).Alive(s) {
			continue
		}
		c.subscriptions[i] = nil
		if st := c.stay; st != nil && st.node == i {
			st.node = -1
			c.g.sometimes["deaf in the queue"]++
			c.queueTry(st)
		}
		if c.front.Deafened(i) {
			c.g.sometimes["designated node died under a waiter"]++
			c.advance()
		}
	}
}

// wakeCall sends one of the calls about waiting.
func (c *simClient) wakeCall(op backend.Op, place int) {
	if place < 0 {
		return
	}
	own := &backend.Call{Op: op, Key: "lock:x", WakeKey: backend.WakePrefix + "lock:x", Channel: c.channel(), TTL: min(waiters.ListLife, c.deployment.Quarantine)}
	c.submit(place, &node.Call{Op: op, Own: own})
}

// registered takes the answer to a registration.
func (c *simClient) registered(k *node.Call, a *node.Answer) {
	if k.Op != backend.Register {
		return
	}
	c.busy = false
	node := int(k.Node)
	if a.Code != backend.OK {
		c.refused()
		return
	}
	view := c.view()
	c.front.Enlisted(node, &view)
	c.advance()
}

// refused is a registration that came to nothing.
func (c *simClient) refused() {
	c.busy = false
	c.g.sometimes["could not register"]++
	c.front.Settled(&waiters.Situation{Now: c.moment().Mono, Backoff: 50 * time.Millisecond})
	c.advance()
}
