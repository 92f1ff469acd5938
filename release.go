package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file implements Lease.Release, which either hands the lease over to the next caller of this Locker or deletes
// its keys on every node.

// releasePlan is the result of beginRelease: what a Release still has to do once o.mu is unlocked.
type releasePlan struct {
	step            releaseStep
	err             error         // stepNone: the result of Release
	notify          bool          // stepNone: report err to the hooks
	effects                       // stepExpired: the effects of the expiry
	otherDone       chan struct{} // stepWait: closed when the other Release ends
	nextWaiter      *waiter       // stepHanded: the new holder
	seq             uint32        // stepDelete: the number of the release round
	hiddenFromHooks bool          // do not report the release to the hooks
	held            time.Duration // how long the holder had the lease
	left            time.Duration // the remaining validity at the release
}

type releaseStep uint8

const (
	stepNone    releaseStep = iota // nothing is left to do
	stepExpired                    // the lease had expired, which was noticed only now
	stepWait                       // another Release is in progress
	stepHanded                     // the lease was handed over to a waiter of this Locker
	stepDelete                     // the deletes are to be sent
)

// release implements Lease.Release. Its error shows whether work may have overlapped with another holder's (promise
// P7). It waits for a quorum until the deadline, if that is not zero.
func (o *owner) release(ctx context.Context, h *hold, deadline time.Time) error {
	for {
		now := clock.Read(o.l.settings.clock)
		o.mu.Lock()
		hiddenFromHooks := o.hiddenFromHooks
		p := o.beginRelease(h, now)
		p.hiddenFromHooks = hiddenFromHooks
		o.mu.Unlock()
		switch p.step {
		case stepExpired:
			o.apply(&p.effects)
		case stepWait:
			<-p.otherDone // bounded by the other Release's timeouts
		case stepHanded:
			o.wakeNextWaiter(p.nextWaiter)
			o.reportRelease(ctx, &p, nil)
			return nil
		case stepDelete:
			return o.deleteKeys(ctx, &p, now, deadline)
		case stepNone:
			if p.notify {
				o.reportRelease(ctx, &p, p.err)
			}
			return p.err
		}
	}
}

// reportRelease reports a Release to the hooks, unless the lease is hidden from them.
func (o *owner) reportRelease(ctx context.Context, p *releasePlan, err error) {
	if !p.hiddenFromHooks && o.l.settings.hooks != nil {
		o.l.notifyReleased(ctx, ReleaseEvent{Names: o.state.Names(), Held: p.held, Left: p.left, Err: err})
	}
}

// beginRelease decides what a Release has to do, and makes the state changes for it. o.mu must be held.
func (o *owner) beginRelease(h *hold, now clock.Moment) (p releasePlan) {
	s := &o.state
	handedOver := h.gen != s.Generation                 //mutant:OldHandle false
	released := !handedOver && h.isHandleClosedLocked() //mutant:ReleasedTwice false
	if handedOver || released {
		return releasePlan{err: ErrReleased} // already handed over, given away or closed
	}
	p.held, p.left = now.Mono-s.HeldSince.Mono, s.Validity.Left(now.Instant)
	switch {
	case s.Phase == protocol.Held && p.left <= 0:
		return releasePlan{step: stepExpired, effects: o.end(o.expiryReason())} // the timer has not fired yet
	case s.Phase == protocol.Lost:
		p.err = o.lost
		p.notify, o.releaseReported = !o.releaseReported, true // only the first Release of a lost lease calls the hook
		return p
	case s.Phase == protocol.Released:
		return releasePlan{err: ErrReleased}
	case s.Phase == protocol.Releasing:
		if o.releaseDone == nil {
			o.releaseDone = make(chan struct{})
		}
		return releasePlan{step: stepWait, otherDone: o.releaseDone}
	case s.Phase != protocol.ReleaseOwed && o.closeHandle(h):
		if s.Ending == protocol.Outlived {
			p.err = o.lost
		}
		return p
	}
	if s.Phase == protocol.Held {
		if p.nextWaiter = o.handOver(now); p.nextWaiter != nil {
			h.end = s.Validity.Until()
			p.step = stepHanded
			return p
		}
	}
	s.ExpectKeysAfterGap(now.Instant)
	o.beginDelete(&p)
	return p
}

// beginDelete ends the lease for its holder and begins a release round, whose deletes deleteKeys sends.
// o.mu must be held.
func (o *owner) beginDelete(p *releasePlan) {
	s := &o.state
	if s.Phase != protocol.ReleaseOwed {
		o.left = p.left
		o.clearMarkerOnRelease()
		if s.MinHold > 0 {
			s.KeepUntil = s.HeldSince.Mono + s.MinHold
		}
	}
	p.step, p.left = stepDelete, o.left
	o.releaseReported = true
	p.seq = s.BeginRelease()
	o.result = protocol.ReleaseOpen
	o.decided = o.l.newSignal()
	o.wakeExtenders()
	o.cancelAll(ErrReleased)
	o.l.releases.enter() // before the scheduler drops the lease, so that Shutdown cannot miss it
	o.l.sched.Drop(&o.due)
}

// deleteKeys sends the deletes and waits for the verdict.
func (o *owner) deleteKeys(ctx context.Context, p *releasePlan, now clock.Moment, deadline time.Time) error {
	defer o.l.releases.leave()          // after the hooks, since the process may exit once Shutdown returns
	uncancelled := context.Background() //mutant:ReleaseOnCtx ctx // hazard H32
	// A token that recurs may be that of a later lease by the time a repeated delete arrives.
	mayRepeat := !o.state.Recurs //mutant:RecurringRetry true
	if deadline.IsZero() || !mayRepeat {
		o.sendDeletes(p.seq, now, len(o.l.nodes.Voters) == 1)
		_ = o.await(uncancelled)
	} else {
		o.deleteThroughOutage(uncancelled, p.seq, now, deadline)
	}
	o.l.lines.AfterReleaseReplies(&o.inLine, o.opts.bucket)
	if o.awaitsAllDeletes() {
		o.l.lines.RemoveHolder(&o.inLine) // the next caller need not wait for the others
		o.awaitOtherDeletes()
	}
	err := o.finishRelease(p.left)
	if mayRepeat && lacksQuorum(err) && !marker.IsInterrupted(ctx) {
		o.withdrawCrashMarker()
	}
	o.l.lines.RemoveHolder(&o.inLine)
	o.reportRelease(ctx, p, err)
	return err
}

// deleteThroughOutage sends the deletes of round seq, and further rounds while no quorum answers: until the deadline, or
// until the keys have expired anyway.
func (o *owner) deleteThroughOutage(ctx context.Context, seq uint32, now clock.Moment, deadline time.Time) {
	o.mu.Lock()
	deadline = earlier(deadline, time.Now().Add(o.state.KeysLeft(now.Instant)))
	o.mu.Unlock()
	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	isFirst := true
	_ = o.l.retryForQuorum(ctx, func() time.Time { return deadline }, func() error { // finishRelease builds the error
		if isFirst { // it gets its whole node timeout, as without the option
			isFirst = false
			o.sendDeletes(seq, now, len(o.l.nodes.Voters) == 1)
			_ = o.await(ctx)
		} else {
			o.sendDeletes(o.repeatRelease(), clock.Quick(o.l.settings.clock), false)
			_ = o.await(bounded)
		}

		var outage error
		o.mu.Lock()
		outcome := o.settleRelease()
		if outcome == protocol.ReleaseNoQuorum {
			outage = o.releaseError()
		}
		o.mu.Unlock()

		if outage != nil {
			o.l.lines.RemoveHolder(&o.inLine) // the callers of this Locker no longer wait for a holder, but for the nodes
		}
		return outage
	})
}

// repeatRelease begins a further round of a release, and returns its number.
func (o *owner) repeatRelease() uint32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.result = protocol.ReleaseOpen
	o.drainSignal()
	return o.state.BeginRelease()
}

// settleRelease decides the release round without the answers that are missing, and returns its outcome. o.mu must be held.
func (o *owner) settleRelease() protocol.ReleaseOutcome {
	if o.result == protocol.ReleaseOpen {
		o.result = cmp.Or(o.state.ExpireRelease(), protocol.ReleaseNoQuorum)
	}
	return o.result
}

// finishRelease ends a release round, wakes concurrent Release calls, and returns the result.
// left is the validity that remained when Release was first called.
func (o *owner) finishRelease(left time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.state
	outcome := o.settleRelease()
	o.recycleSignal()
	if o.releaseDone != nil {
		close(o.releaseDone)
		o.releaseDone = nil
	}
	switch s.EndRelease(outcome, left) {
	case protocol.ReleaseLost:
		if o.lost == nil {
			reason := LostTaken
			if left <= 0 {
				reason = LostExpired
			}
			o.lost = o.lostError(reason, "release")
		}
		return o.lost
	case protocol.ReleaseNoQuorum:
		return o.releaseError()
	}
	return nil
}

// releaseError returns the error of a release round that has found no quorum. o.mu must be held.
func (o *owner) releaseError() error {
	s := &o.state
	done := s.DeletedCount()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: done, Failed: len(s.Nodes) - done,
		Nodes: o.nodeErrors("release"), late: true,
	}
}

// handOver passes the lease to the next waiter of this Locker that has the same lease options, without contacting a
// node. It returns that waiter, which the caller must wake with wakeNextWaiter, or nil if there is no hand-over.
// o.mu must be held.
//
// The token keeps its owner, so the pipelines and the owed deletes are not affected. Only the Lease that the owner
// serves changes, atomically under o.mu.
func (o *owner) handOver(now clock.Moment) *waiter {
	owedToQueue := o.asked || o.opts.fair
	if owedToQueue || !o.state.CanHandOver(now) || o.l.isStopping() {
		return nil
	}
	if o.outgrown {
		return nil // a crash of the next holder would block the lock for longer than its TTL
	}
	if o.undoesMarker {
		return nil // a late undo would delete the next holder's crash marker, which has the same token
	}
	t := o.l.lines.NextWaiter(&o.inLine, func(wants *lockSettings) bool { return wants.leaseOptions == o.opts.leaseOptions })
	if t == nil {
		return nil
	}
	o.cancelAll(ErrReleased) // before the next holder has the lease
	o.cancel, o.handles, o.hiddenFromHooks = nil, handles{}, false
	o.state.HandOver(now, t.Data.Options.minHold)
	o.wanted = nil // the next holder gets its own channel
	o.maxHold = t.Data.Options.maxHold
	o.wakeExtenders()
	o.schedule()
	return t
}

// wakeNextWaiter wakes the waiter that handOver returned. o.mu must not be held.
func (o *owner) wakeNextWaiter(w *waiter) {
	//mutant:Ownerless o.undo() // as is done to a token whose owner is gone
	o.l.lines.SignalCaller(w)
}

// deadliner returns a child of a context, with the deadline of a call's wait.
type deadliner = func(context.Context) (context.Context, context.CancelFunc)

// acceptHandOver reports whether w can use the lease that was handed to it, extending it first if necessary. It
// returns false if the lease has ended, the extension fails, another process is next or ctx has ended. bound limits the
// wait for the extension.
func (o *owner) acceptHandOver(ctx context.Context, w *waiter, bound deadliner) bool {
	l := o.l
	now := clock.Read(l.settings.clock)
	o.mu.Lock()
	gen := o.state.Generation
	held := o.state.Phase == protocol.Held
	alive, short := o.state.CheckHandOver(now)
	o.mu.Unlock()
	if !held {
		o.declineHandOver() // lost in the meantime
		return false
	}
	if !alive || ctx.Err() != nil || !o.confirmHandOver(ctx, w, bound, gen, short) {
		o.declineHandOver()
		return false
	}
	if o.check(gen) != nil { //mutant:StaleGift false
		o.declineHandOver()
		return false
	}
	return true
}

// confirmHandOver reports whether the call may keep a lease that was handed to it. It takes one round trip if the lease
// is short, or if this process has had its turn: then it renews the lease, and gives way to any other waiter.
func (o *owner) confirmHandOver(ctx context.Context, w *waiter, bound deadliner, gen uint32, short bool) bool {
	search := o.l.lines.BeginRivalSearch(w, &o.inLine)
	if search == nil && !short {
		return true
	}
	until, cancel := bound(ctx)
	defer cancel()

	err := o.extend(until, o.opts.ttl, gen)
	if lacksQuorum(err) {
		o.l.lines.RecordOutage(w, err) // the line makes no attempt that could notice it while the lease is passed along
	}
	if err != nil || ctx.Err() != nil {
		return false
	}
	return search == nil || o.l.lines.EndRivalSearch(&o.inLine, search)
}

// declineHandOver disposes of a lease that was handed to a call that cannot use it: it hands the lease to the next
// waiter, or else releases it. It does not wait for the nodes.
func (o *owner) declineHandOver() {
	l := o.l
	now := clock.Read(l.settings.clock)
	o.mu.Lock()
	s := &o.state
	leftLongKeys := s.Phase == protocol.Left && s.Long != nil
	if s.Phase != protocol.Held && !leftLongKeys {
		o.mu.Unlock()
		return
	}
	var nextWaiter *waiter
	if s.MinHold = 0; s.Validity.Left(now.Instant) > 0 { // the lease was never used, so no min hold applies
		nextWaiter = o.handOver(now)
	}
	var seq uint32
	if nextWaiter == nil {
		o.clearMarkerOnRelease()
		seq = s.ReleaseUnused()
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

// clearMarkerOnRelease makes the coming release delete the crash marker, unless the lease was lost. After a loss the
// marker stays, because the work was interrupted and its requests may still be in flight. o.mu must be held.
func (o *owner) clearMarkerOnRelease() {
	orderly := o.lost == nil //mutant:OrderlyLoss true
	if o.hasCrashMarker && orderly && o.state.CrashKey == "" {
		o.state.CrashKey = backend.CrashPrefix + o.state.Key
	}
}

// withdrawCrashMarker owes the nodes the delete of the crash marker that a failed release has left, if any. The owed
// release is not enough: it deletes the marker only while the lock lasts, and no exit waits for it.
func (o *owner) withdrawCrashMarker() {
	o.mu.Lock()
	isLeft := o.state.CrashKey != ""
	o.mu.Unlock()

	if isLeft {
		marker.NewCrash(o.l.nodes, o.state.Name, o.opts.bucket).WithdrawReleased(o.state.ID)
	}
}
