package simclient

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is the runs with callers of AcquireAll, AcquireShared, a Semaphore and Break.

var readerWish = simWish{Want: waiters.Want{Kind: waiters.Shared, Locks: 1}, names: plainWish.names}

// wishing makes a run one in which the first two clients, and some others, have one caller that wants what it is told.
func wishing(g *Simulation, tell func(*simClient) simWish) {
	for i, c := range g.clients {
		if i < 2 || g.Rand.IntN(2) > 0 {
			c.wish, c.idle = tell(c), 1
		}
	}
}

// Severally lets callers want x and y, in any order, and sometimes z with them, beside
// others who want x alone.
func Severally(g *Simulation) {
	g.keys = []string{"lock:x", "lock:y", "lock:z"}
	wishing(g, func(*simClient) simWish {
		n := 2 + g.Rand.IntN(2)
		return simWish{Want: waiters.Want{Kind: waiters.Multi, Locks: n}, names: []string{"x", "y", "z"}[:n]}
	})
}

// Readily lets callers read x, beside others who write it.
func Readily(g *Simulation) {
	wishing(g, func(c *simClient) simWish {
		c.fenced = false
		return readerWish
	})
}

// Permitting lets callers want one of the permits x and y. Others wait for x alone, as older clients of a semaphore do.
func Permitting(g *Simulation) {
	g.keys = []string{"lock:x", "lock:y"}
	wishing(g, func(*simClient) simWish {
		return simWish{Want: waiters.Want{Kind: waiters.Permit, Locks: 2}, names: []string{"x", "y"}}
	})
}

// noteKind counts the grants that only these runs have.
func (c *simClient) noteKind(h *protocol.State) {
	beside := slices.ContainsFunc(c.g.clients, func(o *simClient) bool { return o != c && o.h != nil && o.holding })
	switch {
	case h.Several != nil:
		c.g.sometimes["had several names"]++
	case beside && h.Shared:
		c.g.sometimes["read beside another"]++
	case beside && c.wish.Kind == waiters.Permit:
		c.g.sometimes["had a permit beside another"]++
	}
}

// Breaking lets somebody end leases by Break, which comes to each node at another
// moment. Two may hold the name then, but who lost it must not go on with it.
func Breaking(g *Simulation) {
	g.deletes, g.zombie = true, true
	withoutLemma(g)
	for _, c := range g.clients {
		c.fenced = false
	}
	g.every(TTL/2, func() {
		running := g.running()
		c := running[g.Rand.IntN(len(running))]
		if c.h == nil || !c.holding {
			return
		}
		token, left := c.h.ID, len(g.Nodes)
		for _, n := range g.Nodes {
			g.After(time.Duration(g.Rand.Int64N(int64(TTL/2))), func() {
				end := backend.Call{Op: backend.Break, Key: "lock:x", Token: token, MarkKey: backend.MarkKey("lock:x", token), LabelKey: backend.LabelKey("lock:x"), TTL: TTL}
				if err := n.Exec(n.NewSession(), []backend.Call{end}, make([]backend.Reply, 1)); err != nil {
					panic(err)
				}
				if left--; left == 0 {
					g.ended[token] = g.Now()
					g.sometimes["ended by Break"]++
				}
			})
		}
	})
}

// grantPart is a node that grants those of several names that are free.
func (g *Simulation) grantPart(node int, c *backend.Call, code backend.Code) {
	if c.Op != backend.Acquire || code != backend.Held {
		return
	}
	for _, k := range c.Names() {
		if _, _, held := g.Nodes[node].Get(k.Key); !held {
			g.Nodes[node].Put(k.Key, c.Token, c.TTL)
		}
	}
}
