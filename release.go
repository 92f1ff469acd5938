package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is Lease.Release: the lease is handed over to the next caller of this process, or its keys are
// deleted on every node.

// releasePlan is what a Release has to do, as it was found under the mutex.
type releasePlan struct {
	step            releaseStep
	err             error         // the result
	notify          bool          // the hooks are told of err
	effects                       // of a lease whose time was up
	otherDone       chan struct{} // closed when another Release is over
	nextWaiter      *waiter       // who has the lease now
	seq             uint32        // the number of the deletes
	hiddenFromHooks bool          // the hooks do not know the lease
	held            time.Duration // how long somebody had it…
	left            time.Duration // …and its validity then
}

type releaseStep uint8

const (
	stepNone    releaseStep = iota // nothing is left to do
	stepExpired                    // it had ended by itself, which is known only now
	stepWait                       // another Release is at work
	stepHanded                     // somebody in this process has the lease now
	stepDelete                     // the deletes are to be sent
)

// release is Lease.Release: its error says whether work may have overlapped (promise P7).
func (o *owner) release(ctx context.Context, le *Lease) error {
	for {
		now := clock.Read(o.l.settings.clock)
		o.mu.Lock()
		hiddenFromHooks := o.hiddenFromHooks
		p := o.beginRelease(le, now)
		p.hiddenFromHooks = hiddenFromHooks
		o.mu.Unlock()
		switch p.step {
		case stepExpired:
			o.apply(&p.effects)
		case stepWait:
			<-p.otherDone // bounded by the node timeout of whoever works
		case stepHanded:
			o.wakeNextWaiter(p.nextWaiter)
			o.reportRelease(ctx, &p, nil)
			return nil
		case stepDelete:
			return o.deleteKeys(ctx, &p, now)
		case stepNone:
			if p.notify {
				o.reportRelease(ctx, &p, p.err)
			}
			return p.err
		}
	}
}

// reportRelease tells the hooks of a Release, if they know its lease.
func (o *owner) reportRelease(ctx context.Context, p *releasePlan, err error) {
	if !p.hiddenFromHooks && o.l.settings.hooks != nil {
		o.l.notifyReleased(ctx, ReleaseEvent{Names: o.state.Names(), Held: p.held, Left: p.left, Err: err})
	}
}

// releaseUnused releases a lease that no caller was given. So its name is kept for nobody's min
// hold.
func (le *Lease) releaseUnused(ctx context.Context) {
	le.owner.mu.Lock()
	if le.gen == le.owner.state.Generation {
		le.owner.state.MinHold = 0
	}
	le.owner.mu.Unlock()
	_ = le.Release(ctx)
}

// beginRelease finds out what a Release has to do, and does what is to be done under the mutex,
// which is held.
func (o *owner) beginRelease(le *Lease, now clock.Moment) (p releasePlan) {
	s := &o.state
	if le.gen != s.Generation || le.isHandleClosedLocked() {
		return releasePlan{err: ErrReleased} // another has what it held, or another handle
	}
	p.held, p.left = now.Mono-s.HeldSince.Mono, s.Validity.Left(now.Instant)
	switch {
	case s.Phase == protocol.Held && p.left <= 0:
		return releasePlan{step: stepExpired, effects: o.end(o.expiryReason())} // whatever its timer says
	case s.Phase == protocol.Lost:
		p.err = o.lost
		p.notify, o.releaseReported = !o.releaseReported, true // the first is told to the hooks: it is how a holder that overran is noticed
		return p
	case s.Phase == protocol.Released:
		return releasePlan{err: ErrReleased}
	case s.Phase == protocol.Releasing:
		if o.releaseDone == nil {
			o.releaseDone = make(chan struct{})
		}
		return releasePlan{step: stepWait, otherDone: o.releaseDone}
	case s.Phase != protocol.ReleaseOwed && o.closeHandle(le):
		return p
	}
	if s.Phase == protocol.Held {
		if p.nextWaiter = o.handOver(now); p.nextWaiter != nil {
			le.end = s.Validity.Until()
			p.step = stepHanded
			return p
		}
	}
	o.beginDelete(&p)
	return p
}

// beginDelete ends the lease for its holder. The mutex is held.
func (o *owner) beginDelete(p *releasePlan) {
	s := &o.state
	if s.Phase != protocol.ReleaseOwed {
		o.left = p.left
		o.clearMarkerOnRelease()
		if s.MinHold > 0 {
			s.KeepUntil = s.HeldSince.Mono + s.MinHold
		}
		if s.Fence != nil {
			s.Fence.SaveLeftover(&o.l.leftovers, s.HandOvers) // now: from here on it is not handed over any more
		}
	}
	p.step, p.left = stepDelete, o.left
	o.releaseReported = true
	p.seq = s.BeginRelease()
	o.result = protocol.ReleaseOpen
	o.decided = o.l.newSignal()
	o.wakeExtenders()
	o.cancelAll(ErrReleased)
	o.l.releases.enter() // before the scheduler forgets the lease, so that Shutdown always knows of it
	o.l.sched.Drop(&o.due)
}

// deleteKeys sends the deletes and waits for the verdict.
func (o *owner) deleteKeys(ctx context.Context, p *releasePlan, now clock.Moment) error {
	defer o.l.releases.leave() // after the hooks, since the process may exit once Shutdown returns
	o.sendDeletes(p.seq, now, len(o.l.nodes.Voters) == 1)
	_ = o.await(context.Background()) // it ignores the cancellation of ctx: hazard H32
	o.l.lines.AfterReleaseReplies(&o.inLine, o.opts.bucket)
	err := o.finishRelease(p.left)
	o.l.lines.RemoveHolder(&o.inLine)
	o.reportRelease(ctx, p, err)
	return err
}

// sendDeletes sends the release to every node, between the calls that decide who is next. With inline the caller's
// goroutine may do the I/O. The mutex is not held.
func (o *owner) sendDeletes(seq uint32, now clock.Moment, inline bool) {
	o.mu.Lock()
	asked := o.asked
	o.mu.Unlock()
	o.l.lines.BeforeRelease(&o.inLine, o.opts.bucket, asked)
	calls := o.l.nodes.CallSet()
	for i, v := range o.l.nodes.Voters {
		v.Submit(calls.Put(i, node.Call{Op: backend.Release, Seq: seq, Token: &o.state.Token, Sink: o}), now, inline)
	}
	o.l.lines.AfterRelease(&o.inLine, o.opts.bucket)
}

// finishRelease settles a Release and wakes the others who wait for it.
func (o *owner) finishRelease(left time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.state
	if o.result == protocol.ReleaseOpen {
		if o.result = s.ExpireRelease(); o.result == protocol.ReleaseOpen {
			o.result = protocol.ReleaseNoQuorum
		}
	}
	o.recycleSignal()
	if o.releaseDone != nil {
		close(o.releaseDone)
		o.releaseDone = nil
	}
	switch {
	case o.lost != nil && o.lost.Reason == LostClosed:
		s.Phase = protocol.Lost // the pipelines are gone, so nothing could be sent
		return o.lost
	case o.result == protocol.ReleaseLost || left <= 0:
		if o.lost == nil {
			reason := LostTaken
			if left <= 0 {
				reason = LostExpired
			}
			o.lost = o.lostError(reason, "release")
		}
		s.Phase = protocol.Lost
		return o.lost
	case o.result == protocol.ReleaseNoQuorum:
		s.Phase = protocol.ReleaseOwed
		done := s.DeletedCount()
		return &QuorumError{
			Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: done, Failed: len(s.Nodes) - done,
			Nodes: o.nodeErrors("release"), late: true,
		}
	}
	s.Phase = protocol.Released
	return nil
}

// handOver passes the lease to the next waiter of this process, if there is one
// that wants just this, without asking a node; handed tells that one. The mutex is held.
//
// The token keeps its owner all the time, so the pipelines and the owed deletes see no change. What
// changes, in one step under its mutex, is which Lease it answers to.
func (o *owner) handOver(now clock.Moment) *waiter {
	if o.asked || o.opts.fair || !o.state.CanHandOver(now) || o.l.isStopping() {
		return nil
	}
	t := o.l.lines.NextWaiter(&o.inLine, func(wants *lockSettings) bool { return wants.leaseOptions == o.opts.leaseOptions })
	if t == nil {
		return nil
	}
	o.cancelAll(ErrReleased) // before the next one has it
	o.cancel, o.handles, o.hiddenFromHooks = nil, handles{}, false
	o.state.HandOver(now, t.Data.Options.minHold)
	o.wanted = nil // who listens now has another channel
	o.maxHold = t.Data.Options.maxHold
	o.wakeExtenders()
	o.schedule()
	return t
}

// wakeNextWaiter wakes the one whose lease it is now. The mutex is not held.
func (o *owner) wakeNextWaiter(w *waiter) {
	o.l.lines.WakeCaller(w)
}

// acceptHandOver makes a Lease of what was handed to this call. Nil: it no longer stands, or
// too little was left of it and could not be had; the wait goes on.
func (r *request) acceptHandOver(ctx context.Context, o *owner) *Lease {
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
		until, cancel := r.withWaitDeadline(ctx)
		alive = o.extend(until, o.state.TTL, gen) == nil
		cancel()
	}
	if !alive || ctx.Err() != nil || o.check(gen) != nil {
		l.declineHandOver(o)
		return nil
	}
	r.attempts++
	return newLease(ctx, o)
}

// declineHandOver is for a lease that was handed to a call which cannot use it: the next
// in line gets it, or it is released. It does not wait for the nodes.
func (l *Locker) declineHandOver(o *owner) {
	now := clock.Read(l.settings.clock)
	o.mu.Lock()
	s := &o.state
	if s.Phase != protocol.Held {
		o.mu.Unlock()
		return
	}
	var nextWaiter *waiter
	if s.MinHold = 0; s.Validity.Left(now.Instant) > 0 { // nobody had it, so it is kept for nobody
		nextWaiter = o.handOver(now)
	}
	var seq uint32
	if nextWaiter == nil {
		o.clearMarkerOnRelease()
		seq = s.BeginRelease()
		s.Phase = protocol.Released
		o.wakeExtenders()
		l.sched.Drop(&o.due)
	}
	o.mu.Unlock()
	if nextWaiter != nil {
		o.wakeNextWaiter(nextWaiter)
		return
	}
	o.sendDeletes(seq, now, false)
	l.lines.RemoveHolder(&o.inLine)
}
