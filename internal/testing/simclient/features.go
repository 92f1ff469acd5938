package simclient

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is the simulated callers of AcquireAll and AcquireShared, who wait by trying
// again after the back-off, and those of Break.

// simWish is what a client wants by such a verb.
type simWish struct {
	names   []string   // of AcquireAll, in another order each time
	reads   bool       // it is AcquireShared
	redeems bool       // it is Redeem…
	ticket  *simTicket // …and the try is for this one
	wants   bool       // a caller waits
	tries   int        // a timer of an earlier one is void
}

// names are those that the next try is for.
func (c *simClient) names() []string {
	if c.wish == nil || c.wish.names == nil {
		return simName
	}
	all := slices.Clone(c.wish.names)
	c.g.Rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

var simName = []string{"x"}

// asks makes an attempt one of the client's verb.
func (c *simClient) asks(h *protocol.State, names []string) {
	if len(names) > 1 {
		h.JoinNames("lock:", names)
	}
	if c.wish != nil && c.wish.reads {
		h.Shared = true
	}
	if c.wish != nil && c.wish.redeems {
		c.redeems(h)
	}
}

// want begins a wait. The process may have a lease of an earlier one yet.
func (c *simClient) want() {
	if c.h != nil || c.wish.wants {
		c.idle++
		c.after(5*time.Millisecond, c.next)
		return
	}
	c.wish.wants = true
	c.wantNow()
}

func (c *simClient) wantNow() {
	switch {
	case !c.wish.wants || c.busy:
	case c.g.stop:
		c.wish.wants = false
	default:
		c.wish.tries++
		c.attempt(-1)
	}
}

// wantLater is a try that did not win.
func (c *simClient) wantLater() {
	tries := c.wish.tries
	c.after(time.Duration(c.g.Rand.IntN(c.g.backoff))*time.Millisecond, func() {
		if c.wish.tries == tries {
			c.wantNow()
		}
	})
}

// unwant gives the wait up.
func (c *simClient) unwant() {
	if c.wish.wants {
		c.wish.wants = false
		c.wish.tries++
		c.pause(50)
	}
}

// granted is a caller that has what it wanted.
func (c *simClient) granted(h *protocol.State) {
	c.wish.wants = false
	c.wish.tries++
	c.redeemed(h)
	others := func(o *simClient) bool { return o != c && o.h != nil && o.holding && o.h.Shared }
	switch {
	case h.Several != nil:
		c.g.sometimes["had several names"]++
	case slices.ContainsFunc(c.g.clients, others):
		c.g.sometimes["read beside another"]++
	}
}

// wishing makes a run one in which the first two clients, and some others, want what
// they are told.
func wishing(g *Simulation, tell func(*simClient) *simWish) {
	for i, c := range g.clients {
		if i < 2 || g.Rand.IntN(2) > 0 {
			c.wish, c.idle = tell(c), 1
		}
	}
}

// Severally lets callers want x and y, in any order, and sometimes z with them, beside
// others who want x alone.
func Severally(g *Simulation) {
	g.several, g.keys = true, []string{"lock:x", "lock:y", "lock:z"}
	wishing(g, func(*simClient) *simWish { return &simWish{names: []string{"x", "y", "z"}[:2+g.Rand.IntN(2)]} })
}

// Readily lets callers read x, beside others who write it.
func Readily(g *Simulation) {
	wishing(g, func(c *simClient) *simWish {
		c.fenced = false
		return &simWish{reads: true}
	})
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

// everySet lets all who want several names have them, once there is no trouble and
// nobody else comes: no order of names keeps two of them apart for ever.
func (g *Simulation) everySet() {
	g.once = true
	idle, grants := g.Now(), g.grants
	waits := func(c *simClient) bool { return c.wish != nil && c.wish.wants }
	for g.Broken == "" && slices.ContainsFunc(g.clients, waits) {
		if g.Run(g.Now() + TTL/20); g.held() || g.grants > grants {
			idle, grants = g.Now(), g.grants
		}
		if g.Now() > idle+g.patience() {
			g.Violated("no progress: callers want several names, all are free, and nobody got them in %v", g.patience())
		}
	}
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

// propose is what a client asks the nodes for.
func (c *simClient) propose() int64 {
	var clocks []int64
	for _, n := range c.nodes {
		if ahead := n.ClockAhead(); ahead != 0 {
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
