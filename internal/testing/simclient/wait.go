package simclient

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is how the simulated processes wait. It drives the real waiters.Line and waiters.Entry, as waiters.Lines
// and wait.go of package redlock do. The hand-over between callers of one process is in release.go.

// simWish is what all callers of a process want. A process has one lease and one attempt at a time, so it has several
// callers only if they wait in a line.
type simWish struct {
	waiters.Want

	eager bool // its caller stands in no line, and tries again after a backoff
}

var plainWish = simWish{Want: waiters.Want{Locks: 1}}

// simCaller is a call that wants the lock.
type simCaller = waiters.Caller[simStay]

// simLine is the line of a process.
type simLine struct {
	waiters.Line[simStay]
	simPlace

	entry waiters.Entry
	timer time.Duration // when Next is called again
}

// next lets a caller that did something else want the lock.
func (c *simClient) next() {
	switch {
	case c.g.stop || c.idle == 0:
		return
	case c.h != nil && c.wish.eager: // only a line waits behind a lease of its own process
		c.after(5*time.Millisecond, c.next)
		return
	case c.h != nil:
		c.g.sometimes["waits for its own process"]++
	}
	c.idle--
	w := &simCaller{Data: simStay{began: c.g.Now()}}
	if c.callers = append(c.callers, w); !c.wish.eager {
		c.enter(w)
		return
	}
	c.tryFor(w)
}

// pause lets a caller do something else for a while.
func (c *simClient) pause(most int) {
	c.idle++
	c.after(time.Duration(c.g.Rand.IntN(most)+1)*time.Millisecond, c.next)
}

// enter puts a caller into the line.
func (c *simClient) enter(w *simCaller) {
	if n := len(c.nodes); c.line == nil {
		c.lines++
		c.line = &simLine{Line: waiters.NewLine[simStay](c.wish.Want, n, majority(n), locktest.QueueCapacity, nil), timer: waiters.Never}
		e := waiters.Entry{Want: c.wish.Want, Who: backend.Entry(c.channel(), c.lines, c.wish.Role())}
		e.Keys, e.Queues = []string{lockKey}, []string{lockKey}
		c.line.entry, c.line.Who, c.line.since = e, e.Who, make([]time.Duration, n)
	}
	c.line.Add(w, c.moment().Mono)
	c.advance()
}

// exit ends the call of a caller.
func (c *simClient) exit(w *simCaller, won bool) {
	c.callers = slices.DeleteFunc(c.callers, func(other *simCaller) bool { return other == w })
	l := c.line
	if l == nil {
		return
	}
	if l.Remove(w, won, c.moment().Mono); len(l.Callers) > 0 {
		c.advance()
		return
	}
	c.line = nil
	for _, ask := range l.entry.Leave() {
		for i := range c.nodes {
			c.submit(i, &node.Call{Op: ask.Op, Own: &ask.Call})
		}
	}
}

func (c *simClient) situation() *waiters.Situation {
	return &waiters.Situation{
		Now: c.moment().Mono, HeldLocally: c.h != nil, Unsubscribed: c.line.HasEntry() && !c.subscribe(), RoundTrip: c.g.roundTrip, Random: c.g.Rand.Uint32(),
	}
}

func (c *simClient) backoff() time.Duration {
	return time.Duration(c.g.Rand.IntN(c.g.backoff)) * time.Millisecond
}

// advance does what the line wants now.
func (c *simClient) advance() {
	l := c.line
	if l == nil {
		return
	}
	s := c.situation()
	step := l.Next(s)
	c.poll(step.Poll)
	for _, w := range step.Try {
		c.after(0, func() { c.tryFor(w) })
	}
	if step.Report != nil {
		l.AckReport(c.backoff(), false, s.Now)
	}
	c.noteJoined()
	if step.At < l.timer {
		l.timer = step.At
		c.after(step.At-s.Now, func() {
			if c.line == l && l.timer == step.At {
				l.timer = waiters.Never
				c.advance()
			}
		})
	}
}

// tryFor starts an attempt of a caller, unless its call has ended.
func (c *simClient) tryFor(w *simCaller) {
	if !slices.Contains(c.callers, w) {
		return
	}
	if c.try != nil || c.h != nil {
		c.g.Violated("client %d is to try beside an attempt or a lease of its own", c.id)
	}
	c.trier = w
	c.attempt(w.Turn)
}

// won ends the call of the caller whose attempt has won.
func (c *simClient) won(h *protocol.State) {
	c.judgeOrder(h)
	c.exit(c.trier, true)
}

// lost follows an attempt that did not win.
func (c *simClient) lost(h *protocol.State) {
	if c.try != h {
		return
	}
	c.try = nil
	switch w := c.trier; {
	case c.foreign: // its call ends with ErrConfig
		c.exit(w, false)
		c.pause(c.g.backoff)
	case c.wish.eager:
		c.after(c.backoff(), func() { c.tryFor(w) })
	case c.line == nil:
		c.enter(w)
	default:
		if h.Turn != nil && h.Turn.Number != 0 {
			c.g.sometimes["lost in its turn"]++
		}
		loss := waiters.Loss{Refused: h.Round.Verdict == vote.Refused, Late: h.Round.Verdict == vote.Won, Backoff: c.backoff()}
		since := w.Since
		if c.line.HandleLoss(w, loss, c.moment().Mono); w.Since != since {
			w.Data.in = 0 // it was sent to the back
		}
		c.advance()
	}
}

// Cancel ends the call of one caller, and its attempt.
func (c *simClient) Cancel() {
	if len(c.callers) == 0 {
		return
	}
	w := c.callers[c.g.Rand.IntN(len(c.callers))]
	if h := c.try; h != nil && w == c.trier {
		h.Phase, c.try = protocol.Failed, nil
		c.undo(h)
	}
	c.exit(w, false)
	c.pause(50)
}

// sink takes the answer to a call that has no token.
type sink func(*node.Answer)

// Answered is for node.Call.
func (s sink) Answered(_ *node.Call, a *node.Answer) { s(a) }

// poll sends a poll, which may be nil, to all nodes.
func (c *simClient) poll(p *waiters.Poll) {
	if p == nil {
		return
	}
	l := c.line
	c.notePoll(p)
	asks := l.entry.Poll(p, backend.EntryInfo{Since: c.g.Wall(), Callers: len(l.Callers)}, waiters.EntryTTL(c.g.roundTrip))
	for i := range c.nodes {
		view, open := new(waiters.View), len(asks)
		for _, ask := range asks {
			c.submit(i, &node.Call{Op: ask.Op, Own: &ask.Call, Sink: sink(func(a *node.Answer) {
				view.Add(l.Kind, &ask, a)
				if open--; open == 0 {
					c.after(0, func() { c.heard(l, p, i, view) })
				}
			})})
		}
	}
}

// heard takes a node's answer to a poll.
func (c *simClient) heard(l *simLine, p *waiters.Poll, i int, view *waiters.View) {
	if c.line != l {
		return
	}
	if a := c.nodes[i].QuarantineAnswer(c.moment()); a != nil && view.Err == nil {
		view.Err = a.Err
	}
	c.noteAnswer(p, view)
	l.HandleView(p.Seq, i, view, c.moment().Mono)
	c.advance()
}

// What follows is how the nodes wake the simulated processes, as through waiters.Subscriptions.

// simSubscription is the connection by which one node wakes a process.
type simSubscription struct {
	session *memnode.Session // nil without
	dialing bool
	shunned time.Duration // until when it is not dialled again
}

func (c *simClient) channel() string { return fmt.Sprint(backend.ChannelPrefix, c.id) }

// subscribe begins to subscribe wherever that is possible, and returns whether any node can wake the process, or is
// about to.
func (c *simClient) subscribe() (hopeful bool) {
	for i := range c.subscriptions {
		s := &c.subscriptions[i]
		if s.session == nil && !s.dialing && c.g.Now() >= s.shunned && c.nodes[i].Pipeline.Serves() {
			s.dialing = true
			c.server(i, func(server int, err error) {
				c.g.Carry(c.id, func() {
					session, ok := c.g.Connect(c.id, i, server)
					if err != nil || !ok {
						c.subscribed(i, nil)
						return
					}
					c.g.Host(session).Subscribe(session, c.channel(), func(m string) { c.deliver(i, session, m) })
					c.subscribed(i, session)
				})
			})
		}
		hopeful = hopeful || s.session != nil || s.dialing && s.shunned == 0
	}
	return hopeful
}

// subscribed records that the subscription at a node has opened, or with nil that it has ended. The line hears of the
// first that opens, and of the last that ends.
func (c *simClient) subscribed(i int, session *memnode.Session) {
	c.subscriptions[i] = simSubscription{}
	alone := !slices.ContainsFunc(c.subscriptions, func(s simSubscription) bool { return s.session != nil })
	if c.subscriptions[i].session = session; session == nil {
		c.subscriptions[i].shunned = c.g.Now() + time.Second
	}
	if alone && c.line != nil {
		c.line.HandleSubscriptionChange(c.moment().Mono)
		c.advance()
	}
}

// listenOn notices subscriptions that are gone.
func (c *simClient) listenOn() {
	for i, s := range c.subscriptions {
		if s.session != nil && !c.g.Host(s.session).Alive(s.session) {
			c.g.sometimes["subscription lost"]++
			c.subscribed(i, nil)
		}
	}
}

// deliver carries a wake-up: most arrive, some late, some never.
func (c *simClient) deliver(i int, session *memnode.Session, message string) {
	g, sent := c.g, c.g.Now()
	if g.lossy() && g.Rand.IntN(10) == 0 {
		g.sometimes["wake-up lost"]++
		return
	}
	g.Carry(c.id, func() {
		if g.Now()-sent > TTL/10 {
			g.sometimes["wake-up late"]++
		}
		switch {
		case c.subscriptions[i].session != session:
			return
		case c.line == nil || c.line.Who != strings.TrimPrefix(message, backend.WakeUp):
			g.sometimes["woken after it had left the queue"]++
			return
		case c.h != nil:
			g.sometimes["woken while its process holds"]++
		}
		g.sometimes["woken in the queue"]++
		c.line.HandleWakeUp(i, c.situation())
		c.advance()
	})
}
