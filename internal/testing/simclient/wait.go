package simclient

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is how the simulated processes wait: several callers each, one of which
// contends by the real front and is woken through the nodes. What it is handed by another
// one of its process is in release.go.

// next lets a caller that did something else want the name.
func (c *simClient) next() {
	if c.g.stop || c.g.once || c.idle == 0 {
		return
	}
	c.idle--
	switch {
	case c.queues:
		c.enqueue()
		return
	case c.wish != nil:
		c.want()
		return
	}
	c.line = append(c.line, c.rounds)
	if c.h != nil && len(c.line) == 1 {
		c.g.sometimes["waits for its own process"]++
	}
	c.advance()
}

// pause lets a caller do something else for a while.
func (c *simClient) pause(most int) {
	c.idle++
	c.after(time.Duration(c.g.Rand.IntN(most)+1)*time.Millisecond, c.next)
}

// designated is the node through which this client is woken.
func (c *simClient) designated() int {
	best, most := -1, uint64(0)
	for i, n := range c.nodes {
		if r := waiters.Rank(n.Name, "x"); (best < 0 || r > most) && n.Pipeline.Serves() && n.Abstains(c.moment()) == nil {
			best, most = i, r
		}
	}
	return best
}

func (c *simClient) view() waiters.Situation {
	v := waiters.Situation{
		Now: c.moment().Mono, Own: c.h != nil, Designated: c.designated(),
		Backoff: time.Duration(c.g.Rand.IntN(200)) * time.Millisecond, Poll: time.Duration(900+c.g.Rand.IntN(200)) * time.Millisecond,
	}
	v.Down = c.front.Node >= 0 && !c.nodes[c.front.Node].Pipeline.Serves()
	tokens := make(map[string]int)
	var left []time.Duration
	for _, n := range c.g.Nodes {
		if token, ttl, ok := n.Get("lock:x"); ok {
			left = append(left, ttl)
			tokens[token]++
			v.Firm = v.Firm || tokens[token] >= majority(len(c.nodes))
		}
	}
	if at := c.front.Node; at >= 0 {
		token, _, _ := c.g.Nodes[at].Get("lock:x")
		v.Firm = tokens[token] >= majority(len(c.nodes))
	}
	if c.g.sharp {
		v.RetryAfter = vote.Tally{Need: majority(len(c.nodes)), Granted: len(c.nodes) - len(left)}.RetryAfter(left)
	}
	return v
}

// advance does what the front wants next.
func (c *simClient) advance() {
	if c.busy || len(c.line) == 0 || c.g.stop {
		return
	}
	view := c.view()
	m := c.front.Next(&view)
	switch m.Kind {
	case waiters.MoveTry:
		c.attempt(m.Node)
	case waiters.MoveEnlist:
		c.enlist(m.Node)
	case waiters.MoveLook:
		c.lookAt()
	default:
		c.rests++
		rest := c.rests
		c.after(m.Wait, func() {
			if c.rests == rest && !c.busy && len(c.line) > 0 {
				c.front.Slept()
				c.advance()
			}
		})
	}
}

// lookAt asks who has the name. By the time of the answer that may not be true any more.
func (c *simClient) lookAt() {
	c.busy = true
	trip := time.Duration(c.g.Rand.IntN(1000)) * time.Microsecond
	c.after(trip, func() {
		seen := c.view()
		c.after(trip, func() {
			c.busy = false
			seen.Now = c.moment().Mono
			c.front.Looked(&seen)
			c.g.sometimes["looked who has the name"]++
			c.advance()
		})
	})
}

// attempt starts a round, over all nodes or behind a gate.
func (c *simClient) attempt(gate int) {
	n := len(c.nodes)
	c.tokens++
	h := &protocol.State{Rules: locktest.Rules(), TTL: max(c.g.drawTTL(), c.minHold), Nodes: make([]protocol.Node, n), Round: vote.NewRound(locktest.Rules(), n, nil)}
	h.MinHold = c.minHold
	names := c.names()
	h.Keys("lock:", names[0])
	h.ID = fmt.Sprintf("%d-%d", c.id, c.tokens)
	h.Sent = make([]bool, n)
	h.RoundStart = c.moment()
	if c.fenced {
		c.fencing(h)
	}
	c.stands(h)
	c.asks(h, names)
	c.busy, c.try, c.gate, c.began = true, h, gate, c.g.Now()
	if gate >= 0 {
		c.g.sometimes["gated try"]++
		c.submit(gate, &node.Call{Op: backend.Acquire, Token: &h.Token, TTL: h.TTL})
		c.after(20*time.Millisecond, func() { c.open(h) })
	} else {
		c.gate = 0
		c.open(h)
	}
	c.after(simTimeout, func() {
		if c.try == h && h.Phase == protocol.Acquiring && h.Round.Verdict == vote.Undecided {
			h.ExpireAcquire()
			c.decided(h)
		}
	})
}

// fencing lets an attempt ask for a fence.
func (c *simClient) fencing(h *protocol.State) {
	h.AskForFence(len(c.nodes), c.deployment.Quarantine)
	if c.g.Rand.IntN(2) == 0 { // else as one that knows no clock yet
		h.Fence.Propose = c.propose()
	}
	if c.g.Rand.IntN(4) == 0 {
		c.leftovers = fencing.Leftovers{} // as another process would know nothing of the name
	}
	h.Fence.Recall(&c.leftovers, c.deployment, h.RoundStart.Instant)
}

// open asks the nodes that were not asked yet.
func (c *simClient) open(h *protocol.State) {
	if c.try != h || h.Phase != protocol.Acquiring || c.gate < 0 {
		return
	}
	c.gate = -1
	for i := range c.nodes {
		if c.try == h && !h.Sent[i] && h.Round.Votes[i] == vote.Pending && !c.queued(i, h) {
			c.submit(i, &node.Call{Op: backend.Acquire, Token: &h.Token, TTL: h.TTL})
		}
	}
}

// queued says whether an acquire of the attempt waits in a pipeline.
func (c *simClient) queued(i int, h *protocol.State) bool {
	for _, k := range c.nodes[i].Pipeline.Waiting() {
		if k.Token == &h.Token && k.Op == backend.Acquire {
			return true
		}
	}
	return false
}

// voted takes a vote.
func (c *simClient) voted(h *protocol.State, k *node.Call, a *node.Answer) {
	before := h.Round.Verdict
	outcome := h.RecordVote(int(k.Node), a)
	switch {
	case h.Phase == protocol.Held && h.Seq > 0 && a.Vote == vote.Granted:
		c.g.sometimes["grant after a renewal began"]++
	case h.Phase != protocol.Acquiring:
	case c.gate == int(k.Node) && a.Vote == vote.Held && outcome == vote.Undecided:
		c.g.sometimes["refused at the gate"]++
		h.Phase = protocol.Failed
		h.Over.Store(true)
		c.lost(h)
	case outcome != vote.Undecided && before == vote.Undecided:
		c.decided(h)
	case c.gate == int(k.Node):
		c.open(h)
	}
}

// decided ends a round.
func (c *simClient) decided(h *protocol.State) {
	if h.Round.Verdict == vote.Won && !h.SettleFence() && h.Fence.WriteBack.Verdict == vote.Undecided {
		c.writeBack(h)
		return
	}
	if c.persists(h) {
		return
	}
	c.settled(h)
}

// settled ends an attempt, whose fence is known.
func (c *simClient) settled(h *protocol.State) {
	if h.Round.Verdict != vote.Won || !h.IsFenced() || !h.Win(c.moment()) {
		h.Phase = protocol.Failed
		c.undo(h)
		c.lost(h)
		return
	}
	if c.front.Working {
		c.g.sometimes["woken and won"]++
	}
	switch {
	case h.Fence != nil && h.Fence.Reused():
		c.g.sometimes["fence that an earlier lease left"]++
	case h.Fence != nil && h.Fence.WriteBack.Votes == nil && h.Fence.Fresh:
		c.g.sometimes["fence of a name that looked new"]++
	case h.Fence != nil && h.Fence.WriteBack.Votes == nil:
		c.g.sometimes["fence in one round"]++
	case h.Fence != nil:
		c.g.sometimes["fence written back"]++
	}
	c.busy, c.try, c.h, c.start = false, nil, h, c.g.Now()
	switch {
	case c.stay != nil:
		c.queueWon(h)
	case c.wish != nil:
		c.granted(h)
	default:
		c.line = c.line[1:]
		c.wakeCall(backend.Unregister, c.front.Won())
	}
	c.startRenewing(h)
	c.watch(h)
	c.holds(h)
}

// holds is a caller that has the name now.
func (c *simClient) holds(h *protocol.State) {
	c.g.grants++
	c.g.last, c.g.latest = c.g.Now(), h.ID
	c.g.Note("client %d holds %s, %d", c.id, h.ID, h.Generation)
	c.judge(h)
	c.holding = true
	gen := h.Generation
	most := int64(3 * TTL)
	if c.g.brief || c.g.Rand.IntN(2) == 0 {
		most = int64(TTL / 20)
	}
	d := time.Duration(c.g.Rand.Int64N(most))
	switch {
	case c.g.endures && c.g.lossy():
		d = min(10*TTL, c.g.trouble-c.g.Now())
	case c.g.lapses && !c.g.brief:
		d = 2 * TTL
	}
	c.after(d, func() { c.release(h, gen) })
	c.after(d+time.Duration(c.g.Rand.Int64N(int64(TTL))), func() { c.release(h, gen) }) // once more, late
}

// lost ends a try that did not win.
func (c *simClient) lost(h *protocol.State) {
	if c.try != h {
		return
	}
	if h.Queue != nil {
		c.queueLost(h)
		return
	}
	c.busy, c.try = false, nil
	if c.wish != nil {
		c.wantLater()
		return
	}
	view := c.view()
	if c.front.Lost(&view) {
		c.g.sometimes["wake-up passed on"]++
		c.wakeCall(backend.PassOn, c.front.Gate)
	}
	c.advance()
}

// Cancel ends the wait of the first in line, or the attempt under way.
func (c *simClient) Cancel() {
	if c.queues {
		if c.stay != nil {
			c.quit()
		}
		return
	}
	h := c.try
	if h != nil {
		h.Phase = protocol.Failed
		c.undo(h)
		c.busy, c.try = false, nil
	}
	if c.wish != nil {
		c.unwant()
		return
	}
	if len(c.line) > 0 {
		c.line = c.line[1:]
		c.pause(50)
	}
	if len(c.line) == 0 {
		registered, pass := c.front.Over()
		c.wakeCall(backend.Unregister, registered)
		c.wakeCall(backend.PassOn, pass)
	}
	c.advance()
}

// What follows is how the simulated processes are woken through the nodes.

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
