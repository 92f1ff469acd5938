package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file implements Lease.Extend: the caller waits for its turn, begins a round (lease_renewal.go), and waits for
// the result.

// extend implements Lease.Extend.
func (h *hold) extend(ctx context.Context, ttl time.Duration) error {
	if h.isHandleClosed() {
		return ErrReleased
	}

	deadline := h.quorumDeadline()
	isRetry := false
	err := h.retryWhileValid(ctx, deadline, func(context.Context) error { // a round that was cut short would have no verdict
		if isRetry {
			if refusal := h.driver.lateRefusal(h.gen); refusal != nil {
				return refusal
			}
		}

		isRetry = true
		return h.driver.atOnce(func(ld *leaseDriver) error { return ld.extendOrRefill(ctx, clock.CeilMillis(ttl), h.gen) })
	})
	return h.explainReleased(h.advise(err, deadline))
}

// extendResult is what the callers of Extend wait for. It keeps the error of its own round, because the scheduler may run
// another, for a shorter TTL, before a caller wakes.
type extendResult struct {
	decided chan struct{}
	err     error // set before decided is closed
}

// wakeExtenders wakes all goroutines that wait for an extend round. ld.mu must be held.
func (ld *leaseDriver) wakeExtenders() {
	if ld.extending != nil {
		ld.extending.err = ld.state.ExtendErr
		close(ld.extending.decided)
		ld.extending = nil
	}
}

// extend implements Lease.Extend. It waits for any round that is in flight, and then runs its own.
func (ld *leaseDriver) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for first := true; ; first = false {
		if err := ld.check(gen); err != nil {
			return err
		}

		sent, round := ld.beginExtend(ttl, gen)
		if round == nil {
			continue // the lease has ended since the check, which now says why
		}

		decided, err := ld.awaitExtend(ctx, round.decided)
		if err != nil {
			return &diag.Ended{Ctx: err, Cause: context.Cause(ctx)}
		}

		// A round that this call did not send gets a second wait, in which a dropped connection is replaced.
		waitsAgain := first && !sent
		if !decided && !waitsAgain {
			if err := ld.leaveExtend(round); err != nil {
				return cmp.Or(ld.check(gen), err)
			}
		}

		// Only the call's own round has asked for its TTL. After any other, the loop sends that round.
		if sent {
			return cmp.Or(ld.check(gen), round.err)
		}
	}
}

// beginExtend sends an extend round, unless one is in flight, and returns the result to wait for. A refresh in flight is
// replaced. If the lease of generation gen has ended, nothing is sent and round is nil.
func (ld *leaseDriver) beginExtend(ttl time.Duration, gen uint32) (sent bool, round *extendResult) {
	return ld.beginRound(ttl, gen, nil)
}

// awaitExtend is awaitNodes for an extend round. A caller does not wait for nodes that are down, although the round may.
func (ld *leaseDriver) awaitExtend(ctx context.Context, done <-chan struct{}) (decided bool, err error) {
	up := 0
	for _, v := range ld.l.nodes.Voters {
		if !v.ForKey(ld.state.RoutingKey).IsDown() {
			up++
		}
	}

	if up < ld.l.nodes.Majority && !ld.shouldRedial() {
		return false, nil
	}
	return ld.awaitNodes(ctx, done)
}

// leaveExtend ends a caller's wait for a round. For a lease that renews itself the round goes on, and leaveExtend
// returns the caller's error. Otherwise it fails the round if that is still open, and round.err has the result.
func (ld *leaseDriver) leaveExtend(round *extendResult) error {
	var fx effects
	defer ld.apply(&fx) // deferred first, so that it runs after the unlock

	ld.mu.Lock()
	defer ld.mu.Unlock()
	switch {
	case ld.extending != round:
		return nil // the round was decided just as the wait ended
	case !ld.renew:
		fx = ld.expireExtend()
		return nil
	}
	return ld.unansweredError()
}
