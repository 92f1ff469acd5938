package waiters

import (
	"cmp"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is what passes between the lines and the nodes: polls, their answers, and wake-ups.

// newEntry names a line for the nodes.
func (ls *Lines[L, W]) newEntry(li *line[L, W]) *Entry {
	ls.made++
	e := &Entry{Want: li.Want, Who: backend.Entry(ls.subs.channel, ls.made, li.Role())}
	for _, name := range li.names {
		e.Keys = append(e.Keys, ls.set.Prefix+name)
	}
	if e.Queues = slices.Clone(e.Keys); li.Kind != Multi {
		e.Queues = append(e.Queues, ls.set.Prefix+li.name)
	}
	return e
}

// sendPoll sends a poll to all nodes. The mutex is held.
func (ls *Lines[L, W]) sendPoll(li *line[L, W], p *Poll) {
	if li.entry == nil {
		li.entry = ls.newEntry(li)
		li.Who, ls.byWho[li.entry.Who] = li.entry.Who, li
	}
	now, first := clock.Quick(ls.set.Clock), li.Callers[0]
	note := backend.EntryInfo{Since: ls.set.Clock.Now().Add(first.Since - ls.now()), Callers: len(li.Callers), Label: first.Data.Label}
	common := li.entry.Poll(p, note, Lease(ls.set.RoundTrip()))
	own := ls.holderOf(li)
	for i, v := range ls.set.Voters {
		reads := li.entry.ReadPermits(func(routingKey string) int { return v.ForKey(routingKey).Config().SealIndex })
		g := &gathering{kind: li.Kind, asks: slices.Concat(common, reads), voter: v}
		g.open, g.done = len(g.asks), func(view *View) { ls.heard(li, p.Seq, i, view, own) }
		for k := range g.asks {
			v.Submit(&node.Call{Op: g.asks[k].Op, Seq: uint32(k), Own: &g.asks[k].Call, Sink: g}, now, false) // #nosec G115 -- at most 256
		}
	}
}

// gathering makes a View of one node's answers to a poll.
type gathering struct {
	kind  Kind
	asks  []Ask
	voter *node.Voter
	done  func(*View)

	mu   sync.Mutex
	view View
	open int
}

// Answered takes one answer. It may be called from within Submit, under the mutex of the lines.
func (g *gathering) Answered(c *node.Call, a *node.Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.view.Add(g.kind, &g.asks[c.Seq], a)
	if g.open--; g.open == 0 {
		go g.finish()
	}
}

// finish hands the View on. A node in quarantine shows a free lock, and would not grant it.
func (g *gathering) finish() {
	last := &g.asks[len(g.asks)-1]
	if a := g.voter.ForKey(cmp.Or(last.RoutingKey, last.Key)).QuarantineAnswer(); a != nil && g.view.Err == nil {
		g.view.Err = a.Err
	}
	g.done(&g.view)
}

// heard takes a node's answer to a poll. own is the holder in this process when the poll was sent, or nil.
func (ls *Lines[L, W]) heard(li *line[L, W], seq uint32, node int, v *View, own *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now := ls.now()
	li.Heard(seq, node, v, now)
	if own != nil && own == ls.holderOf(li) && seq == li.seq && li.showsGone(own.Token.ID) {
		own.broken = true // else the line would keep the turn, and not use it, until the holder notices
		ls.tellFreed(li.name)
	}
	ls.advance(li, now)
}

// tellAll sends a call to all nodes, and waits for no answer.
func (ls *Lines[L, W]) tellAll(c backend.Call) {
	now := clock.Quick(ls.set.Clock)
	for _, v := range ls.set.Voters {
		v.Submit(&node.Call{Op: c.Op, Own: &c}, now, false)
	}
}

// notify wakes the first entries in the queue at key.
func (ls *Lines[L, W]) notify(key, bucket string, entries int) {
	c := QueueCall(backend.Notify, key, bucket)
	c.Count = entries
	ls.tellAll(c)
}

// Woken takes a wake-up from a node. One for an entry that has left is dropped: its Leave wakes the next.
func (ls *Lines[L, W]) Woken(who string, node int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if li := ls.byWho[who]; li != nil {
		now := ls.now()
		li.Woken(node, ls.situation(li, now))
		ls.advance(li, now)
	}
}

// Resubscribed tells the lines that the first subscription has opened, or the last one has closed.
func (ls *Lines[L, W]) Resubscribed() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now := ls.now()
	for _, li := range ls.byWho {
		li.Subscribed(now)
		ls.advance(li, now)
	}
}

// Listening reports whether a line may need a wake-up.
func (ls *Lines[L, W]) Listening() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return len(ls.byWho) > 0
}
