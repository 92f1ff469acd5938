package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file ends a lease without a release: it is lost, reaches its max hold, or its Locker is closed. Start at
// leaseDriver.end. lease_release.go has the orderly end.

// end ends a held lease and cancels its Contexts; for any other phase it does nothing. The state machine decides what
// becomes of the keys (protocol.Ending). ld.mu must be held.
func (ld *leaseDriver) end(reason LostReason) effects {
	if ld.state.Phase != protocol.Held {
		return effects{}
	}

	lost := ld.lostError(reason, "extend")
	if reason == LostNoQuorum {
		lost.Nodes = ld.whyUnrenewed()
	}
	return ld.endWith(lost)
}

// endWith is end for an error that may be that of another part. ld.mu must be held.
func (ld *leaseDriver) endWith(lost *LostError) (fx effects) {
	s := &ld.state
	if s.Phase != protocol.Held {
		return fx
	}

	now := clock.Quick(ld.l.settings.clock)
	ld.lost = lost
	s.End(endingOf(lost.Reason))
	fx.lost = ld.lost
	fx.held = now.Mono - s.HeldSince.Mono
	fx.hiddenFromHooks = ld.hiddenFromHooks || ld.isLaterPart()
	ld.cancelAll(fx.lost)
	ld.wakeExtenders()

	// If the keys are left on the nodes, no delete follows that would wake this Locker's next waiter.
	fx.wakeNext = s.Phase == protocol.Left

	// A lease whose keys are to be deleted later stays in the scheduler. After RanOut the scheduler deletes them.
	// Otherwise the entry only lets Shutdown wait for the holder's release.
	if s.AwaitsDelete() {
		ld.scheduleEnded(now)
		return fx
	}
	ld.l.sched.Drop(&ld.due)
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

// Expire implements [schedule.Lease]. It ends the lease if its validity or max hold has run out, and reports whether it
// did.
func (ld *leaseDriver) Expire(now clock.Moment) bool {
	var fx effects
	ld.mu.Lock()
	switch s := &ld.state; {
	case s.Phase != protocol.Held:
	case s.Validity.Left(now.Instant) <= s.Margin(): // the margin allows for a timer that fires late
		fx = ld.end(ld.expiryReason())
	case ld.maxHold > 0 && now.LongestSince(s.HeldSince) >= ld.maxHold:
		fx = ld.end(LostMaxHold)
	}
	ld.mu.Unlock()

	ld.apply(&fx)
	return fx.lost != nil
}

// check returns nil if the lease of generation gen is still valid, and otherwise why it ended. It reads the clock and
// ends an expired lease itself, because the scheduler's timer may be late.
func (ld *leaseDriver) check(gen uint32) error {
	ld.mu.Lock()
	fx, err := ld.checkLocked(gen)
	ld.mu.Unlock()
	ld.apply(&fx)

	if next := ld.nextPart(); next != nil && err == nil { //mutant:PartUnchecked false
		return next.check(gen)
	}
	return err
}

// checkLocked is like check, but leaves the effects to its caller. ld.mu must be held.
func (ld *leaseDriver) checkLocked(gen uint32) (fx effects, err error) {
	s := &ld.state
	if gen != s.Generation {
		return fx, ErrReleased
	}

	if s.Phase == protocol.Held {
		if s.IsAlive(clock.Read(ld.l.settings.clock).Instant) {
			return fx, nil
		}
		fx = ld.end(ld.expiryReason())
	}

	if ld.lost != nil {
		return fx, ld.lost
	}
	return fx, ErrReleased
}

// scheduleEnded plans the next visit to a lease that has ended. That is within the max TTL, since the Lease may be
// abandoned meanwhile. ld.mu must be held.
func (ld *leaseDriver) scheduleEnded(now clock.Moment) {
	at := min(ld.keptKeys(now.Instant).End(), now.Mono+ld.l.settings.maxTTL)
	ld.l.sched.Set(&ld.due, at, at)
}

// keptKeys returns for how long a lease that has ended stays in the scheduler: its validity, or the life of its long keys
// if a holder can still release them. ld.mu must be held.
func (ld *leaseDriver) keptKeys(now clock.Instant) protocol.Validity {
	s := &ld.state
	releasable := ld.state.AwaitsRelease() && !ld.abandoned
	if !releasable || s.Long == nil || s.TrustsExpiry() {
		return s.Validity
	}
	return s.Validity.Later(s.Long.Expiry(), now)
}

// takeExpiredKeys reports, once, that the keys of a lost lease may be deleted. They stay until Lease.Until, on which
// the holder may rely; before that time it schedules another call. ld.mu must be held.
func (ld *leaseDriver) takeExpiredKeys(now clock.Moment) (free bool) {
	s := &ld.state
	if s.AwaitsDelete() && ld.keptKeys(now.Instant).Left(now.Instant) > 0 {
		ld.scheduleEnded(now)
		return false
	}

	ld.l.sched.Drop(&ld.due)
	return s.KeepUntilExpiry.Swap(false)
}

// endAt returns the monotonic time at which the scheduler must end the lease: a margin before the end of its validity,
// or at the end of its max hold if that is earlier. ld.mu must be held.
func (ld *leaseDriver) endAt() time.Duration {
	s := &ld.state
	at := s.Validity.End() - s.Margin()
	if ld.maxHold > 0 {
		at = min(at, s.HeldSince.Mono+ld.maxHold)
	}
	return at
}
