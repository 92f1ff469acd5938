package waiters

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Lines are the callers of one Locker that wait for a name: they queue up
// locally, first come first served, so that one of them contends for the
// process, and who holds a name here hands it to the first. A name has a line
// only while somebody waits for it or asks for it. L is a lease, and W what a caller wants of one.
//
// The mutex may be taken under a lease's; a voter's, and that of the subscriptions, may
// be taken under it; never the other way round.
type Lines[L, W any] struct {
	set        *nodeset.Set
	subs       *Subscriptions
	bucket     string // of a name for which nobody waits here
	retryAfter func(verdict error) time.Duration
	mu         sync.Mutex
	byName     map[string]*line[L, W]
	held       map[string]*Holder[L]    // who holds a name in this process
	back       map[string]time.Duration // until when it leaves a name to whom it woke
	unused     []*line[L, W]
}

// NewLines makes lines that are woken through subs. retryAfter reads from a verdict when another round may win.
func NewLines[L, W any](subs *Subscriptions, bucket string, retryAfter func(verdict error) time.Duration) *Lines[L, W] {
	ls := &Lines[L, W]{
		set: subs.set, subs: subs, bucket: bucket, retryAfter: retryAfter,
		byName: make(map[string]*line[L, W]), held: make(map[string]*Holder[L]), back: make(map[string]time.Duration),
	}
	subs.lines = ls
	return ls
}

// line is the queue for one name.
type line[L, W any] struct {
	queue   []*Waiter[L, W]
	verdict error // the last round's of whoever contends, for those who never got to
	firm    bool  // one holder had the name in that round
	late    bool  // we were trying already when we heard that our release had woken somebody
	front   Front
}

// Waiter is a place in a line.
type Waiter[L, W any] struct {
	Wants   W
	bucket  string
	waiting bool          // its owner waits for Woken: a lease may be handed to it
	Woken   chan struct{} // something happened; nil until its owner waits
	heir    *Holder[L]    // the lease that was handed to it
}

// poke wakes a waiter, if it waits. The mutex of the lines is held.
func (w *Waiter[L, W]) poke() { Nudge(w.Woken) }

// Nudge leaves a sign in a channel that holds one, unless nobody has looked at the last one yet, or
// there is no channel.
func Nudge(at chan struct{}) {
	select {
	case at <- struct{}{}:
	default:
	}
}

func (ls *Lines[L, W]) now() time.Duration { return clock.Quick(ls.set.Clock).Mono }

// Enter takes a place in the line of a name.
func (ls *Lines[L, W]) Enter(name, bucket string, wants W) *Waiter[L, W] {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	if li == nil {
		li = ls.newLine()
		ls.byName[name] = li
		if len(ls.back) > 0 {
			if until, ok := ls.back[name]; ok {
				delete(ls.back, name)
				if ls.now() < until {
					li.front.Freed(true)
				}
			}
		}
	}
	w := &Waiter[L, W]{Wants: wants, bucket: bucket, waiting: len(li.queue) > 0}
	li.queue = append(li.queue, w)
	return w
}

// maxUnused bounds the lines that are kept for the next name: most have one caller, for one round trip.
const maxUnused = 64

func (ls *Lines[L, W]) newLine() *line[L, W] {
	last := len(ls.unused) - 1
	if last < 0 {
		return &line[L, W]{front: NewFront()}
	}
	li := ls.unused[last]
	ls.unused = slices.Delete(ls.unused, last, last+1)
	return li
}

// recycle keeps a line that is empty, unless a crowd has made it large.
func (ls *Lines[L, W]) recycle(li *line[L, W]) {
	if len(ls.unused) < maxUnused && cap(li.queue) == 1 {
		*li = line[L, W]{front: NewFront(), queue: li.queue}
		ls.unused = append(ls.unused, li)
	}
}

// Exit gives the place up. A lease that was handed over at that very moment is
// returned: whoever gets it has to see to it.
func (ls *Lines[L, W]) Exit(name string, w *Waiter[L, W]) (heir *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	heir, w.heir = w.heir, nil
	for i, q := range li.queue {
		if q == w {
			li.queue = slices.Delete(li.queue, i, i+1)
			break
		}
	}
	if len(li.queue) > 0 {
		li.queue[0].poke()
		return heir
	}
	registered, pass := li.front.Over()
	ls.subs.sendUnregister(name, w.bucket, registered)
	if ls.held[name] == nil { // else the release wakes the next
		ls.subs.sendPassOn(name, w.bucket, pass)
	}
	delete(ls.byName, name)
	ls.recycle(li)
	return heir
}

// Poke wakes a waiter.
func (ls *Lines[L, W]) Poke(w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	w.poke()
}

// Step says what a waiter does next. backoff is the pause that its caller
// wants by now.
func (ls *Lines[L, W]) Step(name string, w *Waiter[L, W], backoff time.Duration) (m Move, heir *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if w.heir != nil {
		heir, w.heir, w.waiting = w.heir, nil, false
		return Move{}, heir
	}
	li := ls.byName[name]
	m = Move{Kind: MoveRest, Wait: -1}
	if li.queue[0] == w {
		c := ls.situation(name, li, w, backoff)
		m = li.front.Next(&c)
	}
	if w.waiting = m.Kind == MoveRest; w.waiting && w.Woken == nil {
		w.Woken = make(chan struct{}, 1)
	}
	return m, nil
}

// situation is what a line's front sees. The mutex is held.
func (ls *Lines[L, W]) situation(name string, li *line[L, W], w *Waiter[L, W], backoff time.Duration) Situation {
	c := Situation{Own: ls.held[name] != nil, Designated: -1, Firm: li.firm}
	if v := &li.front; v.Stage != StageTry || v.Rounds > 0 || c.Own { // not on the way to a free name
		c.Now, c.Designated, c.Poll = ls.now(), ls.subs.Designated(name, w.bucket), jitter(PollEvery)
		c.Down = v.Node >= 0 && !ls.set.ServesAt(v.Node, name, w.bucket).Serves()
		c.Backoff = backoff
		c.RetryAfter = ls.retryAfter(li.verdict)
		if v.Back {
			c.RoundTrip = ls.set.RoundTrip()
		}
	}
	return c
}

// with runs a step of a line's front; nothing happens when the line is gone.
func (ls *Lines[L, W]) with(name string, f func(li *line[L, W])) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if li := ls.byName[name]; li != nil {
		f(li)
	}
}

// Lost tells of a round that did not win. verdict is nil for one that ended at the
// gate.
func (ls *Lines[L, W]) Lost(name string, w *Waiter[L, W], backoff time.Duration, verdict error, firm bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	if li.late = false; verdict != nil {
		li.verdict, li.firm = verdict, firm
	}
	li.front.Rounds = max(li.front.Rounds, 1)
	c := ls.situation(name, li, w, backoff)
	if li.front.Lost(&c) {
		ls.subs.sendPassOn(name, w.bucket, li.front.Gate)
	}
}

// Looked tells who was found to have the name.
func (ls *Lines[L, W]) Looked(name string, w *Waiter[L, W], backoff time.Duration, verdict error, firm bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	if verdict != nil {
		li.verdict = verdict
	}
	li.firm = firm
	c := ls.situation(name, li, w, backoff)
	li.front.Looked(&c)
}

// Heard is a wake-up for a name. What nobody here waits for goes to the next.
func (ls *Lines[L, W]) Heard(name string, node int, spent bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	switch {
	case li != nil && len(li.queue) > 0:
		li.front.Woken(node, spent)
		li.queue[0].poke()
	case ls.held[name] == nil:
		ls.subs.sendPassOn(name, ls.bucket, node)
	}
}

// Deafened tells all who are registered at a node that it will not wake them.
func (ls *Lines[L, W]) Deafened(node int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, li := range ls.byName {
		if li.front.Deafened(node) && len(li.queue) > 0 {
			li.queue[0].poke()
		}
	}
}

// Listening says whether anybody is registered at a node.
func (ls *Lines[L, W]) Listening(node int) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, li := range ls.byName {
		if li.front.Node == node || li.front.Stage == StageEnlist {
			return true
		}
	}
	return false
}

// Verdict is what whoever contends for the name heard last. While this process
// holds it, nobody asks.
func (ls *Lines[L, W]) Verdict(name string) (heldHere bool, verdict error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if li := ls.byName[name]; li != nil {
		verdict = li.verdict
	}
	return ls.held[name] != nil, verdict
}

// Front is a copy of the state of a name's first waiter, and how many stand in the line.
func (ls *Lines[L, W]) Front(name string) (front Front, waiters int) {
	front = NewFront()
	ls.with(name, func(li *line[L, W]) { front, waiters = li.front, len(li.queue) })
	return front, waiters
}

// Slept tells that the first waiter's rest ran out.
func (ls *Lines[L, W]) Slept(name string) {
	ls.with(name, func(li *line[L, W]) { li.front.Slept() })
}

// Enlist registers the process at a node, so that a release there wakes it.
func (ls *Lines[L, W]) Enlist(ctx context.Context, name string, w *Waiter[L, W], at int, backoff time.Duration) {
	sent := ls.subs.Open(ctx, at)
	ok := sent && ls.subs.register(ctx, name, w.bucket, at)
	over := ctx.Err() != nil || ls.set.IsClosed()
	switch {
	case over && !sent:
		return
	case !ok && !over:
		ls.subs.shun(at)
	}
	ls.with(name, func(li *line[L, W]) {
		front := &li.front
		if old := front.Node; old >= 0 && old != at {
			ls.subs.sendUnregister(name, w.bucket, old)
			front.Node = -1
		}
		switch {
		case over: // the node may have us on its list all the same: who leaves last takes us off
			front.Node = at
		case ok:
			c := ls.situation(name, li, w, backoff)
			front.Enlisted(at, &c)
		}
	})
}
