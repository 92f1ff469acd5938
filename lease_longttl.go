package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file drives long leases, whose TTL exceeds the max TTL. An attempt asks only for the max TTL, so that one that
// fails leaves no long key. The winner lengthens its keys, and the scheduler refreshes them. The rules are in long.go
// of package protocol.

// isLong reports whether keys with the given TTL may outlast a quarantine.
func (s *settings) isLong(ttl time.Duration) bool { return ttl > s.maxTTL }

// prepareFor makes the lease long if it is about to ask for a long ttl. ld.mu must be held, unless ld is new.
func (ld *leaseDriver) prepareFor(ttl time.Duration) {
	if !ld.l.settings.isLong(ttl) {
		return
	}

	if ld.state.Long == nil {
		ld.state.Long = &protocol.Long{MaxTTL: ld.l.settings.maxTTL, TrustsExpiry: ld.opts.byValue != nil}
	}
	ld.extendedPastTTL = ld.extendedPastTTL || ttl > ld.opts.ttl
}

// lengthen gives the keys of a long lease their whole TTL, before the caller of generation gen gets the lease. It waits for
// the answers only if the caller relies on that TTL. Its errors are those of an attempt.
func (ld *leaseDriver) lengthen(ctx context.Context, gen uint32) error {
	if !ld.l.settings.isLong(ld.opts.ttl) { //mutant:NeverLengthened true
		return nil
	}

	// If this round fails, the next renewal gives the keys their whole TTL. That does not help a lease without renewal,
	// nor one with a min hold, which may be released before then.
	//
	// A Redeem has just cut the ticket's keys to the max TTL. It waits so that a failure can still restore the ticket,
	// with the time that the ticket had left.
	ld.mu.Lock()
	done := ld.state.IsLengthened()
	reliesOnTTL := !ld.renew || ld.state.MinHold > 0 || ld.state.Redeems != nil //mutant:UnconfirmedTTL false
	ld.mu.Unlock()
	if done {
		return nil // the lease was handed over with keys that had just been lengthened
	}

	if !reliesOnTTL {
		ld.sendLengthening(ctx, gen)
		return nil
	}

	err := ld.extend(ctx, ld.opts.ttl, gen)
	if errors.Is(err, ErrLost) {
		return ld.l.lateError(ld.state.Name, "extend") // the caller has had no lease that it could lose
	}
	if err == nil && ld.opts.byValue != nil {
		ld.awaitAllNodes(ctx)
	}
	return err
}

// refillRounds is how many rounds follow one that finds the keys forgotten: one sets them, and one counts them.
const refillRounds = 2

// extendOrRefill is extend, which goes on if a quorum has forgotten a long mutex of package redsync. Its program would take
// the error for a loss, although the next refreshes put the keys back.
func (ld *leaseDriver) extendOrRefill(ctx context.Context, ttl time.Duration, gen uint32) error {
	err := ld.extend(ctx, ttl, gen)
	for range refillRounds {
		if err == nil || ctx.Err() != nil || !ld.isRefillable() {
			break
		}
		err = ld.extend(ctx, ttl, gen)
	}
	return err
}

// isRefillable is [protocol.State.IsRefillable] now.
func (ld *leaseDriver) isRefillable() bool {
	now := clock.Read(ld.l.settings.clock)
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return ld.state.IsRefillable(now.Instant)
}

// isKeptAlive reports whether the scheduler renews or refreshes the lease. ld.mu must be held.
func (ld *leaseDriver) isKeptAlive() bool {
	// Even without renewal long keys are refreshed, since a node that loses them is quarantined only for a max TTL.
	refreshes := ld.state.NeedsRefresh() && !ld.abandoned //mutant:NoRefresh false
	return ld.renew || refreshes
}

// scheduledTTL returns the TTL that the scheduler's rounds ask for. ld.mu must be held.
func (ld *leaseDriver) scheduledTTL() time.Duration {
	if ld.renew {
		return ld.opts.ttl
	}
	return protocol.Refresh
}

// keyTTL returns the lease's TTL, or the rest of a long Extend if that is more.
func (ld *leaseDriver) keyTTL() time.Duration {
	now := clock.Read(ld.l.settings.clock)
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return ld.state.KeyTTL(ld.opts.ttl, now.Instant)
}

// cutToMaxTTL limits the lease's validity to the max TTL after a failed Ticket call, since any caller may have
// shortened the keys of a ticket that was offered and never confirmed. Only a lease of package redsync can be longer
// than that.
func (ld *leaseDriver) cutToMaxTTL(offered clock.Moment) {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.state.CutToMaxTTL(offered) //mutant:LongAfterOffer skip
	ld.schedule()
}
