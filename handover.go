package redlock

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is how a holder makes way: it hands its lease to the next caller of its process, or is
// asked for the name by another one. That wish is a note on the nodes with the holder's token in it,
// so it concerns no later holder.

// alike says whether a waiter would get what it asked for from a lease that was
// made for another. How long it waits, and for how long it may hold, are its own.
func alike(a, b *lockSettings) bool {
	if a.ttl != b.ttl || a.label != b.label || a.renew != b.renew {
		return false
	}
	x, y := *a, *b
	x.wait, x.backoff, x.minHold, x.maxHold = 0, nil, 0, 0
	y.wait, y.backoff, y.minHold, y.maxHold = 0, nil, 0, 0
	return reflect.DeepEqual(&x, &y) //nolint:govet // err is nil by then, and what is added later makes a difference, too
}

// handOver passes the lease to the next waiter of this process, if there is one
// that wants just this, without asking a node; handed tells that one. The mutex is held.
//
// The token keeps its owner all the time, so the pipelines and the owed deletes see no change. What
// changes, in one step under its mutex, is which Lease it answers to.
func (o *owner) handOver(now clock.Moment) *waiter {
	if o.asked || !o.state.CanHandOver(now) || o.l.nodes.IsClosed() {
		return nil
	}
	t := o.l.lines.HeirOf(&o.inLine, func(wants *lockSettings) bool { return alike(wants, o.opts) })
	if t == nil {
		return nil
	}
	o.cancelAll(ErrReleased) // before the next one has it
	o.cancel, o.handles = nil, handles{}
	o.state.HandOver(now, t.Wants.minHold)
	o.wanted = nil // who listens now has another channel
	o.maxHold = t.Wants.maxHold
	o.wakeExtenders()
	o.schedule()
	return t
}

// handed wakes the one whose lease it is now. The mutex is not held.
func (o *owner) handed(w *waiter) {
	o.l.lines.Poke(w)
}

// take makes a Lease of what was handed to this call. Nil: it no longer stands, or
// too little was left of it and could not be had; the wait goes on.
func (r *request) take(ctx context.Context, o *owner) *Lease {
	l := r.l
	now := clock.Read(l.settings.clock)
	o.mu.Lock()
	gen := o.state.Generation
	held := o.state.Phase == protocol.Held
	alive, short := o.state.CheckHandOver(now)
	o.mu.Unlock()
	if !held {
		return nil // lost meanwhile, which was seen to
	}
	if short && alive && ctx.Err() == nil {
		until, cancel := r.bound(ctx)
		alive = o.extend(until, o.state.TTL, gen) == nil
		cancel()
	}
	if !alive || ctx.Err() != nil || o.check(gen) != nil {
		l.decline(o)
		return nil
	}
	r.attempts++
	return newLease(ctx, o)
}

// decline is for a lease that was handed to a call which cannot use it: the next
// in line gets it, or it is released. It does not wait for the nodes.
func (l *Locker) decline(o *owner) {
	now := clock.Read(l.settings.clock)
	o.mu.Lock()
	s := &o.state
	if s.Phase != protocol.Held {
		o.mu.Unlock()
		return
	}
	var heir *waiter
	if s.MinHold = 0; s.Validity.Left(now.Instant) > 0 { // nobody had it, so it is kept for nobody
		heir = o.handOver(now)
	}
	var seq uint32
	if heir == nil {
		seq = s.BeginRelease()
		s.Phase = protocol.Released
		o.wakeExtenders()
		l.sched.Drop(&o.due)
	}
	o.mu.Unlock()
	if heir != nil {
		o.handed(heir)
		return
	}
	for i, v := range l.nodes.Voters {
		v.Submit(&node.Call{Op: backend.Release, Node: int32(i), Seq: seq, Token: &s.Token, Sink: o}, now, false)
	}
	l.lines.Ended(&o.inLine, o.standsBack())
}

// standsBack says whether, after a release, this process leaves the name to others
// even if none of them is known to have been woken.
func (o *owner) standsBack() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return (o.asked || o.state.IsLastHandOver()) && !o.wokeNobody
}

// AskFor asks whoever holds name to give it up, and does not wait: the holder hears of it within a third
// of its TTL, if it listens ([Lease.Wanted]), and decides. Nil also when nobody holds the name. Those who
// share it are not asked.
//
// Who is asked is the holder of this moment. To ask each one until the name is ours there is [WithAsking]. As
// [Locker.Inspect] it sees names that are locked with [WithBucket] if the Locker was made with it.
// A *[QuorumError] that Is [ErrNoQuorum]: too few nodes answered.
func (l *Locker) AskFor(ctx context.Context, name string) error {
	_, err := l.askFor(ctx, name)
	return err
}

// askFor says whom it asked, also where that may have failed.
func (l *Locker) askFor(ctx context.Context, name string) (token string, err error) {
	s, err := l.Inspect(ctx, name)
	if err != nil || s.Known && s.Token == "" {
		return "", err
	}
	n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
	if s.Token == "" {
		return "", l.nodes.NoMajority(name, 0, nil)
	}
	return s.Token, n.Write(ctx, s.Token, l.settings.maxTTL)
}

// WithAsking lets Acquire ask each holder that it waits for to give the name up, as [Locker.AskFor] does, once
// a second. With [WithFair] the caller is also the next one to have the name, before all who wait without: so
// does a preferred leader. Default: nobody is asked.
func WithAsking() LockOption {
	return lockOption(func(s *lockSettings) { s.asking = true })
}

// whileAsking waits, and asks the holders meanwhile.
func (r *request) whileAsking(ctx context.Context) (*Lease, error) {
	r.opts.asking = false
	names := r.names
	if names == nil {
		names = []string{r.name}
	}
	l, last := r.l, ""
	until, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	asking.Go(func() {
		for more := true; more; more = l.nodes.Pause(until, time.Second) {
			for _, name := range names {
				if token, _ := l.askFor(until, name); token != "" {
					last = token
				}
			}
		}
	})
	lease, err := r.acquire(ctx)
	stop()
	asking.Wait()
	if lease != nil && last == lease.Token() { // it was ours by then
		for _, name := range names {
			n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
			_ = n.TakeBack(context.WithoutCancel(ctx), last)
		}
	}
	return lease, err
}

// Wanted returns a channel that is closed once somebody asks for the name, or for one of several
// ([Locker.AskFor], [WithAsking]), within a third of the TTL. The lease goes on until its holder
// releases it; then it goes to another process, not to a caller of this one. From the first call on
// the nodes are asked as often as for a renewal.
func (le *Lease) Wanted() <-chan struct{} {
	o := le.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if le.gen != o.state.Generation {
		return nil // for ever, as nobody can want what is over
	}
	if o.wanted == nil {
		o.wanted = make(chan struct{})
		gen := le.gen // not the Lease: one that is forgotten is not renewed
		go func() { o.listens(gen) }()
	}
	return o.wanted
}

// listens looks once whether somebody asked for the name, and again later while the lease stands.
func (o *owner) listens(gen uint32) {
	l := o.l
	if o.check(gen) != nil || l.nodes.IsClosed() {
		return
	}
	for _, name := range o.state.Names() {
		n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
		if n.Shows(context.Background(), o.state.ID) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if o.state.Generation == gen {
				o.asked = true
				close(o.wanted)
			}
			return
		}
	}
	l.settings.clock.AfterFunc(o.state.TTL/3, func() { o.listens(gen) })
}
