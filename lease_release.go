package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file implements Lease.Release, which either hands the lease over to the next caller of this Locker or deletes
// its keys on every node.

// releasePlan is the result of beginRelease: what a Release still has to do once ld.mu is unlocked.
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
func (ld *leaseDriver) release(ctx context.Context, h *hold, deadline time.Time) error {
	for {
		now := clock.Read(ld.l.settings.clock)
		ld.mu.Lock()
		hiddenFromHooks := ld.hiddenFromHooks // read first, since a hand-over resets it for the next holder
		p := ld.beginRelease(h, now)
		p.hiddenFromHooks = hiddenFromHooks
		ld.mu.Unlock()

		// After stepExpired and stepWait the lease is in another phase, so the loop makes a new plan.
		switch p.step {
		case stepExpired:
			ld.apply(&p.effects)
		case stepWait:
			<-p.otherDone // bounded by the other Release's timeouts
		case stepHanded:
			ld.wakeNextWaiter(p.nextWaiter)
			ld.reportRelease(ctx, &p, nil)
			return nil
		case stepDelete:
			return ld.deleteKeys(ctx, &p, now, deadline)
		case stepNone:
			if p.notify {
				ld.reportRelease(ctx, &p, p.err)
			}
			return p.err
		}
	}
}

// reportRelease reports a Release to the hooks, unless the lease is hidden from them.
func (ld *leaseDriver) reportRelease(ctx context.Context, p *releasePlan, err error) {
	if !p.hiddenFromHooks && ld.l.settings.hooks != nil {
		ld.l.notifyReleased(ctx, ReleaseEvent{Names: ld.state.Names(), Held: p.held, Left: p.left, Err: err})
	}
}

// beginRelease decides what a Release has to do, and makes the state changes for it. ld.mu must be held.
func (ld *leaseDriver) beginRelease(h *hold, now clock.Moment) (p releasePlan) {
	s := &ld.state

	// A Lease that was handed over, given away or closed must not free the lock, which others may hold with its token.
	handedOver := h.gen != s.Generation                 //mutant:OldHandle false
	released := !handedOver && h.isHandleClosedLocked() //mutant:ReleasedTwice false
	if handedOver || released {
		return releasePlan{err: ErrReleased}
	}

	p.held = now.Mono - s.HeldSince.Mono
	p.left = s.Validity.Left(now.Instant)
	switch {
	case s.Phase == protocol.Held && p.left <= 0:
		return releasePlan{step: stepExpired, effects: ld.end(ld.expiryReason())} // the timer has not fired yet
	case s.Phase == protocol.Lost:
		p.err = ld.lost
		p.notify = !ld.releaseReported // only the first Release of a lost lease calls the hook
		ld.releaseReported = true
		return p
	case s.Phase == protocol.Released:
		return releasePlan{err: ErrReleased}
	case s.Phase == protocol.Releasing:
		if ld.releaseDone == nil {
			ld.releaseDone = make(chan struct{})
		}
		return releasePlan{step: stepWait, otherDone: ld.releaseDone}
	case s.Phase != protocol.ReleaseOwed:
		// With reentry, only the last open Lease frees the lock. A Release that retries its deletes was the last.
		if othersRemain := ld.closeHandle(h); othersRemain {
			if s.Ending == protocol.Outlived {
				p.err = ld.lost
			}
			return p
		}
	}

	if s.Phase == protocol.Held {
		p.nextWaiter = ld.handOver(now)
		if p.nextWaiter != nil {
			h.end = s.Validity.Until()
			p.step = stepHanded
			return p
		}
	}

	ld.beginDelete(&p, now)
	return p
}

// beginDelete ends the lease for its holder and begins a release round, whose deletes deleteKeys sends.
// ld.mu must be held.
func (ld *leaseDriver) beginDelete(p *releasePlan, now clock.Moment) {
	s := &ld.state
	// A Release that retries its deletes keeps what the first one has found: the holder stopped working then.
	if s.Phase != protocol.ReleaseOwed {
		ld.left = p.left
		ld.clearMarkerOnRelease()
		if s.MinHold > 0 {
			s.KeepUntil = s.HeldSince.Mono + s.MinHold // the nodes then shorten the key to this time, and do not delete it
		}

		// If a long mutex of package redsync has gone unconfirmed for a max TTL, another holder may have won. Every node
		// that lacks the key then counts towards a loss.
		s.ExpectKeysAfterGap(now.Instant)
		for i := range ld.traces {
			ld.traces[i] = node.DeleteTrace{ValidUntil: s.Validity.End(), HasGap: s.IsPastQuarantine(now.Instant)}
		}
	}

	p.step = stepDelete
	p.left = ld.left
	ld.releaseReported = true
	p.seq = s.BeginRelease()
	ld.result = protocol.ReleaseOpen
	ld.decided = ld.l.newSignal()

	ld.wakeExtenders()
	ld.cancelAll(ErrReleased)

	// The release is counted before the scheduler drops the lease, so that Shutdown cannot miss it.
	ld.l.releases.enter()
	ld.l.sched.Drop(&ld.due)
}

// deleteKeys sends the deletes and waits for the verdict.
func (ld *leaseDriver) deleteKeys(ctx context.Context, p *releasePlan, now clock.Moment, deadline time.Time) error {
	defer ld.l.releases.leave() // after the hooks, since the process may exit once Shutdown returns

	// A deferred Release often has a context that is done. It must still free the lock, and report the result.
	uncancelled := context.Background() //mutant:ReleaseOnCtx ctx // hazard H32

	// A mutex of package redsync may reuse its token, so a repeated delete could free a later lease.
	mayRepeat := !ld.state.Recurs //mutant:RecurringRetry true
	if deadline.IsZero() || !mayRepeat {
		ld.sendDeletes(p.seq, now, len(ld.l.nodes.Voters) == 1)
		_ = ld.await(uncancelled) // fails only with its context
	} else {
		ld.deleteThroughOutage(uncancelled, p.seq, now, deadline)
	}
	ld.l.lines.AfterReleaseReplies(&ld.inLine, ld.opts.bucket)

	if ld.awaitsAllDeletes() {
		ld.l.lines.RemoveHolder(&ld.inLine) // the next caller need not wait for the remaining nodes
		ld.awaitOtherDeletes()
	}

	err := ld.finishRelease(p.left)

	// The holder has finished, so a failed release is to cause no crash pause, unless the work was interrupted.
	if mayRepeat && lacksQuorum(err) && !marker.IsInterrupted(ctx) {
		ld.withdrawCrashMarker()
	}

	ld.l.lines.RemoveHolder(&ld.inLine)
	ld.reportRelease(ctx, p, err)
	return err
}

// deleteThroughOutage sends the deletes of round seq, and further rounds while no quorum answers: until the deadline, or
// until the keys have expired anyway.
func (ld *leaseDriver) deleteThroughOutage(ctx context.Context, seq uint32, now clock.Moment, deadline time.Time) {
	ld.mu.Lock()
	deadline = earlier(deadline, time.Now().Add(ld.state.KeysLeft(now.Instant)))
	ld.mu.Unlock()

	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	isFirst := true
	_ = ld.l.retryForQuorum(ctx, func() time.Time { return deadline }, func() error { // finishRelease builds the error
		if isFirst { // the first round gets its whole node timeout, as without WithQuorumWait
			isFirst = false
			ld.sendDeletes(seq, now, len(ld.l.nodes.Voters) == 1)
			_ = ld.await(ctx)
		} else {
			ld.sendDeletes(ld.repeatRelease(), clock.Quick(ld.l.settings.clock), false)
			_ = ld.await(bounded)
		}

		var outage error
		ld.mu.Lock()
		outcome := ld.settleRelease()
		if outcome == protocol.ReleaseNoQuorum {
			outage = ld.releaseError()
		}
		ld.mu.Unlock()

		if outage != nil {
			ld.l.lines.RemoveHolder(&ld.inLine) // the callers of this Locker no longer wait for a holder, but for the nodes
		}
		return outage
	})
}

// repeatRelease begins a further round of a release, and returns its number.
func (ld *leaseDriver) repeatRelease() uint32 {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.result = protocol.ReleaseOpen
	ld.drainSignal()
	return ld.state.BeginRelease()
}

// settleRelease decides the release round without the answers that are missing, and returns its outcome. ld.mu must be held.
func (ld *leaseDriver) settleRelease() protocol.ReleaseOutcome {
	if ld.result == protocol.ReleaseOpen {
		ld.result = cmp.Or(ld.state.ExpireRelease(), protocol.ReleaseNoQuorum)
	}
	return ld.result
}

// finishRelease ends a release round, wakes concurrent Release calls, and returns the result.
// left is the validity that remained when Release was first called.
func (ld *leaseDriver) finishRelease(left time.Duration) error {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	s := &ld.state
	outcome := ld.settleRelease()
	ld.recycleSignal()
	if ld.releaseDone != nil {
		close(ld.releaseDone)
		ld.releaseDone = nil
	}

	switch s.EndRelease(outcome, left) {
	case protocol.ReleaseLost:
		if ld.lost == nil { // the release is the first to notice the loss
			reason := LostTaken
			if left <= 0 {
				reason = LostExpired
			}
			ld.lost = ld.lostError(reason, "release")
		}
		return ld.lost
	case protocol.ReleaseNoQuorum:
		return ld.releaseError()
	}
	return nil
}

// releaseError returns the error of a release round that has found no quorum. ld.mu must be held.
func (ld *leaseDriver) releaseError() error {
	s := &ld.state
	done := s.DeletedCount()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: done, Failed: len(s.Nodes) - done,
		Nodes: ld.nodeErrors("release"), late: true,
	}
}

// handOver passes the lease to the next waiter of this Locker that has the same lease options, without contacting a
// node. It returns that waiter, which the caller must wake with wakeNextWaiter, or nil if there is no hand-over.
// ld.mu must be held.
//
// The token keeps its driver, so the calls in flight and the owed deletes are not affected. Only the Lease that the
// driver serves changes, atomically under ld.mu.
func (ld *leaseDriver) handOver(now clock.Moment) *waiter {
	// A process that has asked for the lock, or the next caller in a fair queue, must not be overtaken.
	owedToQueue := ld.asked || ld.opts.fair
	if owedToQueue || !ld.state.CanHandOver(now) || ld.l.isStopping() {
		return nil
	}
	if ld.extendedPastTTL {
		return nil // a crash of the next holder would block the lock for longer than its TTL
	}
	if ld.undoesMarker {
		return nil // a late undo would delete the next holder's crash marker, which has the same token
	}

	next := ld.l.lines.NextWaiter(&ld.inLine, func(wants *lockSettings) bool { return wants.leaseOptions == ld.opts.leaseOptions })
	if next == nil {
		return nil
	}

	// The old holder's contexts end before the next holder has the lease, so that the two never overlap.
	ld.cancelAll(ErrReleased)
	ld.cancel = nil
	ld.handles = handles{}
	ld.hiddenFromHooks = false

	ld.state.HandOver(now, next.Data.Options.minHold)
	ld.wanted = nil // the next holder gets its own channel
	ld.maxHold = next.Data.Options.maxHold
	ld.wakeExtenders()
	ld.schedule()
	return next
}

// wakeNextWaiter wakes the waiter that handOver returned. ld.mu must not be held.
func (ld *leaseDriver) wakeNextWaiter(w *waiter) {
	//mutant:Ownerless ld.undo() // deletes the keys between two holders, as if nobody held the token
	ld.l.lines.SignalCaller(w)
}

// deadliner returns a child of a context, with the deadline of a call's wait.
type deadliner = func(context.Context) (context.Context, context.CancelFunc)

// acceptHandOver reports whether w can use the lease that was handed to it, extending it first if necessary. It
// returns false if the lease has ended, the extension fails, another process is next or ctx has ended. bound limits the
// wait for the extension.
func (ld *leaseDriver) acceptHandOver(ctx context.Context, w *waiter, bound deadliner) bool {
	l := ld.l
	now := clock.Read(l.settings.clock)
	ld.mu.Lock()
	gen := ld.state.Generation
	held := ld.state.Phase == protocol.Held
	alive, mustExtend := ld.state.CheckHandOver(now)
	ld.mu.Unlock()

	if !held {
		ld.declineHandOver() // lost in the meantime
		return false
	}
	if !alive || ctx.Err() != nil {
		ld.declineHandOver()
		return false
	}

	if confirmed := ld.confirmHandOver(ctx, w, bound, gen, mustExtend); !confirmed {
		ld.declineHandOver()
		return false
	}

	// Check the validity last: the confirmation takes time, and this goroutine may have been paused.
	if ld.check(gen) != nil { //mutant:StaleGift false
		ld.declineHandOver()
		return false
	}
	return true
}

// confirmHandOver reports whether the call may keep a lease that was handed to it. It takes one round trip to renew the
// lease if mustExtend is set, or if this process has had the lock for its share of time. In the second case it also
// reads the queue, and gives way to any other waiter.
func (ld *leaseDriver) confirmHandOver(ctx context.Context, w *waiter, bound deadliner, gen uint32, mustExtend bool) bool {
	search := ld.l.lines.BeginRivalSearch(w, &ld.inLine)
	if search == nil && !mustExtend {
		return true
	}

	until, cancel := bound(ctx)
	defer cancel()

	err := ld.extend(until, ld.opts.ttl, gen)
	if lacksQuorum(err) {
		ld.l.lines.RecordOutage(w, err) // the line makes no attempt that could notice it while the lease is passed along
	}
	if err != nil || ctx.Err() != nil {
		return false
	}

	// A node answers in order, so the quorum of the renewal has answered the search, too.
	return search == nil || ld.l.lines.EndRivalSearch(&ld.inLine, search)
}

// declineHandOver disposes of a lease that was handed to a call that cannot use it: it hands the lease to the next
// waiter, or else releases it. It does not wait for the nodes.
func (ld *leaseDriver) declineHandOver() {
	l := ld.l
	now := clock.Read(l.settings.clock)

	// A lease that has ended needs no release, unless it has left long keys, which would block the lock for their TTL.
	ld.mu.Lock()
	s := &ld.state
	leftLongKeys := s.Phase == protocol.Left && s.Long != nil
	if s.Phase != protocol.Held && !leftLongKeys {
		ld.mu.Unlock()
		return
	}

	var nextWaiter *waiter
	s.MinHold = 0 // the lease was never used, so no min hold applies
	if s.Validity.Left(now.Instant) > 0 {
		nextWaiter = ld.handOver(now)
	}

	var seq uint32
	if nextWaiter == nil {
		ld.clearMarkerOnRelease()
		seq = s.ReleaseUnused()
		ld.wakeExtenders()
		l.sched.Drop(&ld.due)
	}
	ld.mu.Unlock()

	if nextWaiter != nil {
		ld.wakeNextWaiter(nextWaiter)
		return
	}
	ld.sendDeletes(seq, now, false)
	l.lines.RemoveHolder(&ld.inLine)
}

// clearMarkerOnRelease makes the coming release delete the crash marker, unless the lease was lost. After a loss the
// marker stays, because the work was interrupted and its requests may still be in flight. ld.mu must be held.
func (ld *leaseDriver) clearMarkerOnRelease() {
	orderly := ld.lost == nil //mutant:OrderlyLoss true
	if ld.hasCrashMarker && orderly && ld.state.CrashKey == "" {
		ld.state.CrashKey = backend.CrashPrefix + ld.state.Key
	}
}

// withdrawCrashMarker deletes the crash marker that a failed release has left, if any, as soon as the nodes answer. The
// release's pending deletes are not enough: they delete the marker only while the lock lasts, and Close does not wait
// for them.
func (ld *leaseDriver) withdrawCrashMarker() {
	ld.mu.Lock()
	isLeft := ld.state.CrashKey != ""
	ld.mu.Unlock()

	if isLeft {
		marker.NewCrash(ld.l.nodes, ld.state.Name, ld.opts.bucket).WithdrawReleased(ld.state.ID)
	}
}
