package simclient

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the simulated callers of WithFair: they stand in the queue on the nodes
// by the real machine, stay, among others that wait by the line and the wake-ups.

// simStay is a fair caller's wait.
type simStay struct {
	s       *waiters.Queued
	last    *protocol.State
	began   time.Duration   // before the first byte was sent
	in      time.Duration   // when a majority was known to have its entry; 0 = not yet
	since   []time.Duration // per node: since when its entry has stood there, -1 for nowhere
	node    int             // where it listens, -1 for nowhere
	woken   int             // the node that woke it during a try, -1 for none
	waiting int             // a timer of an earlier wait is void
}

// Fairly makes a run one of fair callers, and some others.
func Fairly(g *Simulation) {
	g.queues = true
	for i, c := range g.clients {
		if c.queues = i < 2 || g.Rand.IntN(3) > 0; c.queues {
			c.idle = 1
		}
	}
	g.After(0, g.watchQueue)
}

const watchQueueEvery = 20 * time.Millisecond

// watchQueue keeps looking who stands in the queue.
func (g *Simulation) watchQueue() {
	g.lookAtQueue()
	g.After(watchQueueEvery, g.watchQueue)
}

// lookAtQueue notes since when whose entries stand where.
func (g *Simulation) lookAtQueue() {
	for i, n := range g.Nodes {
		stands := make(map[string]bool)
		// One that is about to end counts as gone: it could end, and be made again,
		// between two looks.
		for _, w := range n.Queued(backend.QueuePrefix+"lock:x", backend.EndsPrefix+"lock:x", 5*watchQueueEvery) {
			stands[w.Who] = true
		}
		for _, c := range g.clients {
			switch st := c.stay; {
			case st == nil:
			case !stands[st.s.Who]:
				st.since[i] = -1
			case st.since[i] < 0:
				st.since[i] = g.Now()
			}
		}
	}
}

// stood says whether an entry has stood on a majority since then.
func (st *simStay) stood(since time.Duration) bool {
	n := 0
	for _, at := range st.since {
		if at >= 0 && at <= since {
			n++
		}
	}
	return n >= majority(len(st.since))
}

// enqueue begins a wait. The process may have a lease of an earlier one yet.
func (c *simClient) enqueue() {
	if c.h != nil || c.g.stop {
		c.idle++
		if !c.g.stop {
			c.after(5*time.Millisecond, c.next)
		}
		return
	}
	n := len(c.nodes)
	c.turns++
	st := &simStay{began: c.g.Now(), since: make([]time.Duration, n), node: -1, woken: -1}
	for i := range st.since {
		st.since[i] = -1
	}
	st.s = waiters.NewQueued(fmt.Sprintf("%s.%d", c.channel(), c.turns), n, locktest.QueueCapacity)
	c.stay = st
	c.queueTry(st)
}

func (c *simClient) queueTry(st *simStay) {
	if c.stay != st || c.busy {
		return
	}
	if c.g.stop {
		c.quit()
		return
	}
	st.waiting++
	c.attempt(-1)
}

// stands makes an attempt one of a waiter's.
func (c *simClient) stands(h *protocol.State) {
	st := c.stay
	if st == nil {
		return
	}
	if h.Fence != nil {
		h.Fence.Block = 1
	}
	h.EnterQueue(st.s)
	st.last = h
}

// queueLost is a try that did not win.
func (c *simClient) queueLost(h *protocol.State) {
	st := c.stay
	c.busy, c.try = false, nil
	if st == nil || st.last != h {
		return
	}
	var after time.Duration
	if h.Round.Verdict == vote.Refused {
		after = h.Round.RetryAfter(h.Queue.Lefts())
	}
	v := c.view()
	pause, full := st.s.Lost(h.Queue, !st.s.Hasty() && v.Firm, after, v.Backoff)
	if full > 0 {
		c.g.Violated("client %d finds a full queue", c.id)
	}
	if st.s.In && st.in == 0 {
		st.in = c.g.Now()
	}
	switch {
	case st.woken >= 0:
		st.s.Woken(st.woken)
		st.woken, pause = -1, 0
	case st.node < 0 && st.s.In && c.subscribe(st):
		return // and tries at once: what happened before was not heard
	}
	st.waiting++
	waiting := st.waiting
	c.after(pause, func() {
		if st.waiting == waiting {
			c.queueTry(st)
		}
	})
}

// subscribe begins to listen to the node through which this client is woken.
func (c *simClient) subscribe(st *simStay) bool {
	node := c.designated()
	if node < 0 {
		return false
	}
	listens := func() {
		c.busy = false
		if c.stay == st && c.subscriptions[node] != nil {
			st.node = node
		}
		if c.stay != nil { // another one, where that was cancelled meanwhile
			c.queueTry(c.stay)
		}
	}
	c.busy = true
	if c.subscriptions[node] != nil {
		listens()
		return true
	}
	c.server(node, func(server int, err error) {
		c.g.Carry(c.id, func() {
			if s, ok := c.g.Connect(c.id, node, server); err == nil && ok {
				c.g.Host(s).Subscribe(s, c.channel(), func(m string) { c.g.deliver(c, node, m) })
				c.subscriptions[node] = s
			}
			listens()
		})
	})
	return true
}

// called is a wake-up for the one of a queue.
func (c *simClient) called(node int, who string) {
	st := c.stay
	switch {
	case st == nil || st.s.Who != who:
		c.g.sometimes["woken after it had left the queue"]++
	case c.busy:
		st.woken = node
	default:
		c.g.sometimes["woken in the queue"]++
		st.s.Woken(node)
		c.queueTry(st)
	}
}

// queueWon is a fair caller that has the name.
func (c *simClient) queueWon(h *protocol.State) {
	st := c.stay
	c.g.lookAtQueue()
	for _, o := range c.g.clients {
		// Who stood in the queue before this one came, and on a majority during all of
		// its last try, is before it on a node that granted.
		if a := o.stay; o != c && a != nil && a.in > 0 && a.in < st.began && a.stood(c.began) {
			c.g.Violated("client %d came %v after client %d stood in the queue, and has %s before it", c.id, st.began-a.in, o.id, h.ID)
		} else if o != c && a != nil && a.in > 0 && a.in < st.began {
			c.g.sometimes["overtook who had lost its place"]++
		}
	}
	if st.in > 0 {
		c.g.sometimes["won from the queue"]++
	}
	c.stay = nil
	c.leaveQueue(h)
}

// keptFor counts releases that keep the name for the first of the queue.
func (g *Simulation) keptFor() {
	kept := 0
	for _, n := range g.Nodes {
		if token, _, _ := n.Get("lock:x"); strings.HasPrefix(token, backend.Reserved) {
			kept++
		}
	}
	if kept >= majority(len(g.Nodes)) {
		g.sometimes["kept for the first of the queue"]++
	}
}

// leaveQueue takes the entry off all nodes.
func (c *simClient) leaveQueue(h *protocol.State) {
	for i := range c.nodes {
		c.submit(i, &node.Call{Op: backend.Leave, Token: &h.Token})
	}
}

// quit gives the wait up.
func (c *simClient) quit() {
	st := c.stay
	if h := c.try; h != nil {
		h.Phase = protocol.Failed
		c.undo(h)
		c.busy, c.try = false, nil
	}
	c.stay = nil
	if st.last != nil {
		c.leaveQueue(st.last)
	}
	c.pause(50)
}

// everyone lets all who wait in the queue have their turn, once there is no trouble.
func (g *Simulation) everyone() {
	var waiting []*simClient
	stays := make(map[*simClient]*simStay)
	for _, c := range g.clients {
		if c.stay != nil {
			waiting, stays[c] = append(waiting, c), c.stay
		}
	}
	idle, grants := g.Now(), g.grants
	for g.Broken == "" {
		left := 0
		for _, c := range waiting {
			if c.stay == stays[c] {
				left++
			}
		}
		if left == 0 {
			return
		}
		n := g.grants
		if g.Run(g.Now() + TTL/20); g.held() || g.grants > n {
			idle = g.Now()
		}
		switch bound := g.patience() + 2*waiters.WaiterLease; {
		case g.Now() > idle+bound:
			g.Violated("no progress: %d wait in the queue, and nobody got the name in %v", left, bound)
		case g.grants > grants+4*len(g.clients)+8:
			g.Violated("%d wait in the queue, and starve: %d others got the name", left, g.grants-grants)
		}
	}
}

// unqueued looks for what a queue left behind.
func (g *Simulation) unqueued() {
	for i, n := range g.Nodes {
		for _, key := range n.Keys() {
			if (strings.HasPrefix(key, backend.QueuePrefix) || strings.HasPrefix(key, backend.EndsPrefix)) && g.Broken == "" {
				g.Violated("node %d still has %s, after all have left", i, key)
			}
		}
	}
}
