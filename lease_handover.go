package redlock

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file passes a released lease to the next caller of the same Locker, which keeps its token and its keys. The
// rules are in handover.go of package protocol.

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
	if ld.part != nil {
		return nil // a hand-over would have to change all drivers in one step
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
