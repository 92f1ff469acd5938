package simclient

import (
	"cmp"
	"net"
	"os"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is what a Voter does around a pipeline, without goroutines.

// simFlight is a batch in flight.
type simFlight struct {
	batch   *node.Batch
	back    bool // its replies have come, or its time is up
	late    bool // its callers have given up
	replies []backend.Reply
	err     error
}

// Pump does what the pipelines want.
func (c *simClient) Pump() {
	c.listenOn()
	for i, n := range c.nodes {
		for c.step(i, &n.Pipeline) {
		}
		notes, _ := n.TakeEvents() // the others are pumped anyway
		if slices.ContainsFunc(notes, func(n node.Event) bool { return n.AskOldMaster }) {
			c.inquire(i)
		}
	}
}

// step runs one want of a pipeline; false when there is none.
func (c *simClient) step(i int, l *node.Pipeline) bool {
	if l.MustAbort() && len(c.flights[i]) > 0 {
		c.land(i, c.flights[i][0], nil, net.ErrClosed)
	}
	step := l.Next(c.moment())
	switch step.Want {
	case node.WantDial:
		c.dial(i, l)
	case node.WantConfirm:
		c.confirm(i, func(err error) { c.answerAll(l.Confirmed(err, c.moment())) })
	case node.WantInquiry:
		c.askPeers(i, func(peers node.Peers) { l.Inquired(step.Question, peers, c.moment()) })
	case node.WantSend:
		c.send(i, step.Batch)
	case node.WantHangUp:
		c.session[i] = nil
	case node.WantNothing:
		if at, ok := l.WakeAt(); ok && at != c.wake[i] {
			c.wake[i] = at
			c.after(at-c.moment().Mono, func() {})
		}
	}
	c.answerAll(step.Cancelled)
	return step.Want != node.WantNothing
}

// send carries a batch to the node.
func (c *simClient) send(i int, b *node.Batch) {
	for _, k := range b.Out {
		if k.Token != nil && k.Token.Ended.Load() && (k.Op == backend.Acquire || k.Op == backend.Extend) {
			c.g.Violated("client %d sends %v for %s, which is over", c.id, k.Op, k.Token.ID)
		}
	}
	for _, k := range b.Calls {
		if k.Op == backend.Release && c.mayWin(k.Token) {
			c.g.Violated("client %d sends a delete for %s, which can still win", c.id, k.Token)
		}
	}
	f := &simFlight{batch: b}
	if c.flights[i] = append(c.flights[i], f); len(c.flights[i]) == 1 {
		c.expect(i, f)
	} else {
		c.g.sometimes["sent a batch behind one in flight"]++
	}
	c.g.Send(c.id, i, c.session[i], b.Calls, func(replies []backend.Reply, err error) {
		c.g.For(c.id, 0, func() { c.land(i, f, replies, err) })
	})
}

// expect gives the oldest batch its time. If it is late, a second connection either answers at once or is silent too. A
// connection that is given up may still have its batches executed later.
func (c *simClient) expect(i int, f *simFlight) {
	giveUp := func() { c.land(i, f, nil, os.ErrDeadlineExceeded) }
	c.after(simTimeout, func() {
		if f.back {
			return
		}
		p := &c.nodes[i].Pipeline
		for _, sent := range c.flights[i] {
			c.unheard(sent.batch.Calls)
		}
		if c.answerAll(p.MarkSilent(c.moment())); c.g.Rand.IntN(2) == 0 {
			p.Replace()
			return
		}
		f.late = true
		c.answerAll(p.MarkStalled(os.ErrDeadlineExceeded, c.moment()))
		c.after(2*simTimeout, giveUp)
	})
}

// land takes what became of a batch, and lets the pipeline read all that are back, in their order.
func (c *simClient) land(i int, f *simFlight, replies []backend.Reply, err error) {
	if f.back {
		return
	}
	if f.back, f.replies, f.err = true, replies, err; f != c.flights[i][0] {
		return
	}
	var broken error
	for len(c.flights[i]) > 0 && (c.flights[i][0].back || broken != nil) {
		f, c.flights[i] = c.flights[i][0], c.flights[i][1:]
		if f.back, broken = true, cmp.Or(broken, f.err); broken == nil {
			if f.late {
				c.g.sometimes["read a late reply"]++
			}
			copy(f.batch.Replies, f.replies)
			c.inCluster(i, f.batch.Replies)
		} else {
			c.unheard(f.batch.Calls)
		}
		c.answerAll(c.nodes[i].Pipeline.Replied(broken, c.moment()))
	}
	if len(c.flights[i]) > 0 {
		c.expect(i, c.flights[i][0])
	}
}

// owesNothing says that the client's pipeline to a node is open and idle, and that
// nothing of it is left behind that it knows of.
func (c *simClient) owesNothing(i int) bool { return c.nodes[i].Pipeline.IsSettled() }

func (c *simClient) answerAll(results []node.Result) {
	for i := range results {
		c.answer(results[i].Call, &results[i].Answer)
	}
}

// submit hands a call to a pipeline.
func (c *simClient) submit(i int, k *node.Call) {
	k.Node = int32(i)
	if a := c.nodes[i].Pipeline.Submit(k, c.moment()); a != nil {
		c.answer(k, a)
	}
}

// mayWin reports whether a token is that of this client's attempt, or of a lease that it may rely on.
func (c *simClient) mayWin(token string) bool {
	return c.h != nil && c.h.ID == token && !c.h.IsDeletable() || c.try != nil && c.try.ID == token && !c.try.IsDeletable()
}
