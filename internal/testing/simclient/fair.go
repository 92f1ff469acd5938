package simclient

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file judges the queue: who is served before whom, that everybody is, and that nothing stays behind.

// simStay is what the judge knows of a caller.
type simStay struct {
	began time.Duration // before the first byte was sent
	in    time.Duration // when a quorum was known to have its number; 0 = not yet
}

// simPlace is what the judge knows of a line's entry.
type simPlace struct {
	since    []time.Duration // by node: since when it has stood there; 0 = it does not
	poll     waiters.Poll    // the latest
	answers  int             // to that poll, without an error
	numbered time.Duration   // since when all nodes have its number; 0 = not yet
}

// Fairly makes a run one of fair callers, and some others.
func Fairly(g *Simulation) {
	for i, c := range g.clients {
		c.wish.Fair = i < 2 || g.Rand.IntN(3) > 0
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
		// An entry that is about to expire counts as gone: it could expire, and be written again, between two checks.
		queue := n.Queued(backend.QueuePrefix+lockKey, backend.EndsPrefix+lockKey, 5*watchQueueEvery)
		for _, c := range g.clients {
			switch l := c.line; {
			case l == nil:
			case !slices.ContainsFunc(queue, func(w backend.Waiter) bool { return w.Who == l.Who }):
				l.since[i] = 0
			case l.since[i] == 0:
				l.since[i] = g.Now()
			}
		}
	}
}

// stood says whether an entry has stood on a majority since then.
func (p *simPlace) stood(since time.Duration) bool {
	n := 0
	for _, at := range p.since {
		if at > 0 && at <= since {
			n++
		}
	}
	return n >= majority(len(p.since))
}

// notePoll looks at a poll that is about to be sent.
func (c *simClient) notePoll(p *waiters.Poll) {
	l := c.line
	if p.Number != l.poll.Number && l.poll.Number != 0 {
		l.numbered = 0
		c.g.sometimes["entry got another number"]++
	}
	l.poll, l.answers = *p, 0
}

// noteAnswer looks at a node's answer to a poll.
func (c *simClient) noteAnswer(p *waiters.Poll, view *waiters.View) {
	switch l := c.line; {
	case view.Err != nil:
		c.g.sometimes["could not register"]++
	case p.Seq == l.poll.Seq:
		if l.answers++; l.answers == len(c.nodes) && p.Number != 0 {
			l.numbered = cmp.Or(l.numbered, c.g.Now())
		}
	}
}

// noteJoined notes which fair callers have their place. HasJoined is also true after a poll without a quorum.
func (c *simClient) noteJoined() {
	if l := c.line; l.Fair && l.HasEntry() && l.HasJoined() && l.answers >= majority(len(c.nodes)) {
		for _, w := range l.Callers {
			w.Data.in = cmp.Or(w.Data.in, c.g.Now())
		}
	}
}

// judgeTurn looks at a win in a run without faults. The winner has not waited for a poll, and has not passed a process
// that queued before the release with a smaller number.
func (c *simClient) judgeTurn(h *protocol.State, number int64) {
	g := c.g
	if g.released == 0 {
		return
	}
	if late := g.Now() - max(g.released, c.trier.Data.began); late > waiters.PollEvery/2 {
		g.Violated("client %d was not woken: it has %s %v after the release", c.id, h.ID, late)
	}
	for _, o := range g.clients {
		l := o.line
		if o == c || l == nil || l.numbered == 0 || l.numbered >= g.released {
			continue
		}
		if g.sometimes["served before a later number"]++; l.poll.Number < number {
			g.Violated("client %d has %s out of order: client %d queued with a smaller number before the release", c.id, h.ID, o.id)
		}
	}
}

// judgeOrder looks at who still waits when a caller has won.
func (c *simClient) judgeOrder(h *protocol.State) {
	g, number := c.g, int64(math.MaxInt64)
	if h.Turn != nil && h.Turn.Number != 0 {
		number = h.Turn.Number
		g.sometimes["won from the queue"]++
	}
	if g.faultless {
		c.judgeTurn(h, number)
	}
	if !c.wish.Fair {
		return
	}
	g.lookAtQueue()
	for _, o := range g.clients {
		l := o.line
		if o == c || l == nil {
			continue
		}
		// A fair caller that stood in the queue before this one came, and on a majority during all of this attempt, is
		// before it on a node that granted.
		switch in, began := l.Callers[0].Data.in, c.trier.Data.began; {
		case in == 0 || in >= began:
		case l.stood(c.began):
			g.Violated("client %d came %v after client %d stood in the queue, and has %s before it", c.id, began-in, o.id, h.ID)
		default:
			g.sometimes["overtook who had lost its place"]++
		}
	}
}

// keptFor counts releases that keep the name for the first of the queue.
func (g *Simulation) keptFor() {
	kept := 0
	for _, n := range g.Nodes {
		if token, _, _ := n.Get(lockKey); strings.HasPrefix(token, backend.Reserved) {
			kept++
		}
	}
	if kept >= majority(len(g.Nodes)) {
		g.sometimes["kept for the first of the queue"]++
	}
}

// watchPolls returns the check that follows a batch: without a call for a token, it sets no lock and reserves none.
func (g *Simulation) watchPolls(n *memnode.Node, calls []backend.Call) (check func()) {
	polls := slices.ContainsFunc(calls, func(k backend.Call) bool { return k.Op == backend.Register })
	if !polls || slices.ContainsFunc(calls, func(k backend.Call) bool { return k.Token != "" }) {
		return nil
	}
	if _, _, stands := n.Get(lockKey); stands {
		return func() {}
	}
	return func() {
		if _, _, stands := n.Get(lockKey); stands {
			g.Violated("a poll has set %s", lockKey)
		}
	}
}

// everyone requires that each caller who waits after the faults gets its lock in time, while the others keep coming
// back. Holds are short from here on.
func (g *Simulation) everyone() {
	g.brief, g.closing = true, true
	// A hold of up to three TTLs is under way, and entries of dead processes expire. Then each caller may have to wait
	// for a turn of every process, with its hand-overs or its min hold.
	bound := g.patience() + 3*TTL + waiters.EntryTTL(g.roundTrip)
	var waiting []*simCaller
	for _, c := range g.running() {
		bound += mostCallers * (c.minHold + (protocol.MaxHandOvers+1)*(briefHold+g.roundTrip))
		if !c.foreign && !c.wish.eager {
			waiting = append(waiting, c.callers...)
		}
	}
	end := g.Now() + bound
	for _, c := range g.running() {
		for g.Broken == "" && slices.ContainsFunc(c.callers, func(w *simCaller) bool { return slices.Contains(waiting, w) }) {
			if g.Run(g.Now() + TTL/20); g.Now() > end {
				g.Violated("no progress: a caller of client %d still waits, %v after the faults had stopped", c.id, bound)
				return
			}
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
