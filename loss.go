package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file ends a lease without a release: it is lost, reaches its max hold, or its Locker is closed. Start at
// owner.end. release.go has the orderly end.

// end ends a held lease and cancels its Contexts; for any other phase it does nothing. The state machine decides what
// becomes of the keys (protocol.Ending). If they are to be deleted later, the lease stays in the scheduler. After
// RanOut the scheduler deletes them. Otherwise it only lets Shutdown wait for the holder's release. o.mu must be held.
func (o *owner) end(reason LostReason) (fx effects) {
	s := &o.state
	if s.Phase != protocol.Held {
		return fx
	}
	now := clock.Quick(o.l.settings.clock)
	o.lost = o.lostError(reason, "extend")
	if reason == LostNoQuorum {
		o.lost.Nodes = o.whyUnrenewed()
	}
	s.End(endingOf(reason))
	fx.lost, fx.held, fx.hiddenFromHooks = o.lost, now.Mono-s.HeldSince.Mono, o.hiddenFromHooks
	o.cancelAll(fx.lost)
	o.wakeExtenders()
	fx.wakeNext = s.Phase == protocol.Left
	if s.AwaitsDelete() {
		o.scheduleEnded(now)
		return fx
	}
	o.l.sched.Drop(&o.due)
	fx.free = s.Phase == protocol.Lost
	return fx
}

// endingOf returns what has happened to a lease that is lost for the given reason, in the terms of the state machine.
func endingOf(reason LostReason) protocol.Ending {
	switch reason {
	case LostExpired, LostNoQuorum:
		return protocol.RanOut
	case LostMaxHold:
		return protocol.Overheld
	case LostClosed:
		return protocol.Closed
	}
	return protocol.Taken
}

// expiryReason returns the LostReason for a lease whose validity has run out. o.mu must be held.
func (o *owner) expiryReason() LostReason {
	if o.state.TrustsExpiry() && o.state.IsRefresh() {
		return LostExpired // no refresh could have prevented it
	}
	if o.state.FailedExtends > 0 || o.state.InFlight {
		return LostNoQuorum
	}
	return LostExpired
}

// lostError returns the error of a lease that was lost in a round of op. o.mu must be held.
func (o *owner) lostError(reason LostReason, op string) *LostError {
	stalled := reason == LostExpired && o.isKeptAlive() && !o.state.TrustsExpiry()
	return &LostError{Names: o.state.Names(), Reason: reason, Until: o.state.Validity.Until(), Nodes: o.nodeErrors(op), Stalled: stalled}
}

// Expire implements [schedule.Lease]. It ends the lease if its validity or max hold has run out, and reports whether it
// did.
func (o *owner) Expire(now clock.Moment) bool {
	var fx effects
	o.mu.Lock()
	switch s := &o.state; {
	case s.Phase != protocol.Held:
	case s.Validity.Left(now.Instant) <= s.Margin():
		fx = o.end(o.expiryReason())
	case o.maxHold > 0 && now.Since(s.HeldSince) >= o.maxHold:
		fx = o.end(LostMaxHold)
	}
	o.mu.Unlock()
	o.apply(&fx)
	return fx.lost != nil
}

// check returns nil if the lease of generation gen is still valid, and otherwise why it ended. It reads the clock and
// ends an expired lease itself, because the scheduler's timer may be late.
func (o *owner) check(gen uint32) error {
	o.mu.Lock()
	fx, err := o.checkLocked(gen)
	o.mu.Unlock()
	o.apply(&fx)
	return err
}

// aliveFor returns how much longer the lease of generation gen lasts without a renewal.
func (o *owner) aliveFor(gen uint32) time.Duration {
	now := clock.Read(o.l.settings.clock)
	o.mu.Lock()
	defer o.mu.Unlock()
	if gen != o.state.Generation || o.state.Phase != protocol.Held {
		return 0
	}
	return min(o.state.Validity.Left(now.Instant)-o.state.Margin(), o.endAt()-now.Mono)
}

// checkLocked is like check, but leaves the effects to its caller. o.mu must be held.
func (o *owner) checkLocked(gen uint32) (fx effects, err error) {
	s := &o.state
	if gen != s.Generation {
		return fx, ErrReleased
	}
	if s.Phase == protocol.Held {
		if s.IsAlive(clock.Read(o.l.settings.clock).Instant) {
			return fx, nil
		}
		fx = o.end(o.expiryReason())
	}
	if o.lost != nil {
		return fx, o.lost
	}
	return fx, ErrReleased
}

// endForClose ends the lease for Close. It returns the names of its locks if the holder had yet to release them.
func (o *owner) endForClose() []string {
	o.mu.Lock()
	fx := o.end(LostClosed)
	unreleased := fx.lost != nil || o.state.AwaitsRelease()
	o.mu.Unlock()
	o.apply(&fx)
	if unreleased {
		return o.state.Names()
	}
	return nil
}

// abandon stops renewing a lease whose Lease has become unreachable, and so can never be released.
func (o *owner) abandon() {
	o.mu.Lock()
	if o.handles.openCount() > 1 { // nested leases keep it alive
		o.handles.firstClosed = true
		o.mu.Unlock()
		return
	}
	held := o.state.Phase == protocol.Held
	o.renew, o.abandoned = false, true
	hasKeys := held || o.state.AwaitsRelease()
	if hasKeys && o.opts.byValue != nil { // a redsync lock is meant to stay until it expires, so just forget it
		if held {
			o.state.End(protocol.LeftToExpire)
		}
		o.l.sched.Drop(&o.due)
		held = false
	}
	o.mu.Unlock()
	if held {
		o.l.log.Warn("abandoned", "redlock: a lease became unreachable without Release; it is no longer renewed, and expires with its TTL",
			"name", o.state.Name)
	}
}

// scheduleEnded plans the next visit to a lease that has ended. That is within the max TTL, since the Lease may be
// abandoned meanwhile. o.mu must be held.
func (o *owner) scheduleEnded(now clock.Moment) {
	at := min(o.keptKeys(now.Instant).End(), now.Mono+o.l.settings.maxTTL)
	o.l.sched.Set(&o.due, at, at)
}

// keptKeys returns for how long a lease that has ended stays in the scheduler: its validity, or the life of its long keys
// if a holder can still release them. o.mu must be held.
func (o *owner) keptKeys(now clock.Instant) protocol.Validity {
	s := &o.state
	releasable := o.state.AwaitsRelease() && !o.abandoned
	if !releasable || s.Long == nil || s.TrustsExpiry() {
		return s.Validity
	}
	return s.Validity.Later(s.Long.Expiry(), now)
}

// takeExpiredKeys reports, once, that the keys of a lost lease may be deleted. They stay until Lease.Until, on which
// the holder may rely; before that time it schedules another call. o.mu must be held.
func (o *owner) takeExpiredKeys(now clock.Moment) (free bool) {
	s := &o.state
	if s.AwaitsDelete() && o.keptKeys(now.Instant).Left(now.Instant) > 0 {
		o.scheduleEnded(now)
		return false
	}
	o.l.sched.Drop(&o.due)
	return s.KeepUntilExpiry.Swap(false)
}
