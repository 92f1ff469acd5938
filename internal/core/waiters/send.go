package waiters

import (
	"cmp"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file connects the lines to the nodes: it sends polls, and delivers their answers and the wake-ups.

// makeEntry gives li an entry with a unique name, unless it has one. ls.mu must be held.
func (ls *Lines[L, W]) makeEntry(li *line[L, W]) {
	if li.entry != nil {
		return
	}

	ls.entryCount++
	e := &queueEntry{Want: li.Want, Who: backend.Entry(ls.subs.channel, ls.entryCount, li.role())}
	for _, name := range li.names {
		e.Keys = append(e.Keys, ls.set.Prefix+name)
	}
	e.Queues = e.Keys
	if li.Kind != Multi {
		e.Queues = []string{ls.set.Prefix + li.name}
	}

	li.entry = e
	li.Who = e.Who
	ls.byWho[e.Who] = li
}

// sendPoll sends a poll to all nodes. ls.mu must be held.
func (ls *Lines[L, W]) sendPoll(li *line[L, W], p *plannedPoll) {
	ls.makeEntry(li)
	now := clock.Quick(ls.set.Clock)

	// first.Since is in the time of this package, while operators need a time of day.
	first := li.Callers[0]
	info := backend.EntryInfo{Since: ls.set.Clock.Now().Add(first.Since - ls.now()), Callers: li.entryCallers(), Label: first.Data.Label}
	common := li.entry.pollCalls(p, info, entryTTLFor(ls.set.RoundTrip()))

	own := ls.holderOf(li)
	full := false
	if li.Kind == Permit {
		full = ls.planRead(li, ls.now())
	}

	// The reads of permits are built for each node, since their buckets depend on the node. SealIndex serves only to
	// tell the buckets apart.
	for i, v := range ls.set.Voters {
		reads := li.entry.readPermits(full, func(routingKey string) int { return v.ForKey(routingKey).Config().SealIndex })
		g := &viewBuilder{kind: li.Kind, calls: slices.Concat(common, reads), voter: v}
		g.pending = len(g.calls)
		g.done = func(view *nodeView) { ls.handleView(li, p.Seq, i, view, own) }

		calls := make([]node.Call, len(g.calls))
		for k := range calls {
			calls[k] = node.Call{Op: g.calls[k].Op, Seq: uint32(k), Own: &g.calls[k].Call, Sink: g} // #nosec G115 -- at most 256
		}
		v.SubmitAll(calls, now)
	}
}

// viewBuilder collects one node's answers to the calls of a poll into a nodeView.
type viewBuilder struct {
	kind  Kind
	calls []pollCall
	voter *node.Voter
	done  func(*nodeView)

	mu      sync.Mutex
	view    nodeView
	pending int
}

// Answered implements the Sink of a call. It may be called from within Submit, with Lines.mu held, so it delivers the
// finished view in another goroutine.
func (g *viewBuilder) Answered(c *node.Call, a *node.Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.view.add(g.kind, &g.calls[c.Seq], a)
	g.pending--
	if g.pending == 0 {
		go g.finish()
	}
}

// finish delivers the view. The view of a node in quarantine gets an error, because that node shows the lock as free
// but would not grant it.
func (g *viewBuilder) finish() {
	last := &g.calls[len(g.calls)-1]
	if a := g.voter.ForKey(cmp.Or(last.RoutingKey, last.Key)).QuarantineAnswer(); a != nil && g.view.Err == nil {
		g.view.Err = a.Err
	}
	g.done(&g.view)
}

// handleView passes a node's answer to a poll to li. own is the holder in this process when the poll was sent, or nil.
func (ls *Lines[L, W]) handleView(li *line[L, W], seq uint32, node int, v *nodeView, own *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	now := ls.now()
	li.handleView(seq, node, v, now)
	ls.watchWrites(li, now)
	ls.watchKeysWithoutTTL(li, v)

	// A poll may show that the holder in this process has lost the lock. The line would otherwise leave its turn unused
	// until the holder notices. Only a poll that was sent during this lease can show that.
	sameHolder := own != nil && own == ls.holderOf(li)
	if sameHolder && seq == li.seq && li.showsGone(own.Token.ID) {
		own.broken = true
		ls.resumeLines(li.name)
	}

	ls.advance(li, now)
}

// broadcast sends a call to all nodes without waiting for the answers.
func (ls *Lines[L, W]) broadcast(c backend.Call) {
	now := clock.Quick(ls.set.Clock)
	for _, v := range ls.set.Voters {
		v.Submit(&node.Call{Op: c.Op, Own: &c}, now, false)
	}
}

// notify asks all nodes to wake the first entries in the queue of the lock at key.
func (ls *Lines[L, W]) notify(key, bucket string, entries int) {
	c := QueueCall(backend.Notify, key, bucket)
	c.Count = entries
	ls.broadcast(c)
}

// HandleWakeUp delivers a node's wake-up to the line whose entry is who. A wake-up for an entry that has left is
// dropped, because the entry's Leave call wakes the next one.
func (ls *Lines[L, W]) HandleWakeUp(who string, node int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	if li := ls.byWho[who]; li != nil {
		now := ls.now()
		li.handleWakeUp(node, ls.situation(li, now))
		ls.advance(li, now)
	}
}

// HandleSubscriptionChange is called when the first subscription has opened, or when a subscription or its dial has
// ended and none is open. The lines poll, since they may have missed a wake-up.
func (ls *Lines[L, W]) HandleSubscriptionChange() {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	now := ls.now()
	for _, li := range ls.byWho {
		li.handleSubscriptionChange(now)
		ls.advance(li, now)
	}
}

// NeedsWakeUps reports whether any line may need a wake-up.
func (ls *Lines[L, W]) NeedsWakeUps() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return len(ls.byWho) > 0
}
