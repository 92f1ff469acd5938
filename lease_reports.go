package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file reports leases to the hooks and to Locker.Health. The hooks hear only of leases that a caller has received.

// setReported sets whether the end of the lease of generation gen is reported to the hooks, which must not see a lease
// that was never admitted. It returns whether the lease has a crash marker.
func (ld *leaseDriver) setReported(gen uint32, reported bool) (hasCrashMarker bool) {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	if gen == ld.state.Generation {
		ld.hiddenFromHooks = !reported
	}
	return ld.hasCrashMarker
}

// setReported is leaseDriver.setReported for this holder.
func (h *hold) setReported(reported bool) (hasCrashMarker bool) {
	return h.driver.setReported(h.gen, reported)
}

// reportsRenewals reports whether a hook is to hear of extend rounds. ld.mu must be held.
func (ld *leaseDriver) reportsRenewals() bool { return ld.l.hasRenewedHook() && !ld.hiddenFromHooks }

// renewEvent returns the event for the latest extend round. ld.mu must be held.
func (ld *leaseDriver) renewEvent(err error) *RenewEvent {
	s := &ld.state
	return &RenewEvent{Names: ld.names(), Until: ld.validUntil(), Err: err, Took: clock.Quick(ld.l.settings.clock).Mono - s.RoundStart.Mono}
}

// overdueAfter returns how long a renewal is in flight before the Renewed hook is warned, while there is time to act.
func (ld *leaseDriver) overdueAfter() time.Duration {
	return max(ld.l.settings.nodeTimeout, ld.state.Period()/6)
}

// reportRelease reports a Release to the hooks, unless the lease is hidden from them.
func (ld *leaseDriver) reportRelease(ctx context.Context, p *releasePlan, err error) {
	if !p.hiddenFromHooks && !ld.isLaterPart() && ld.l.settings.hooks != nil {
		ld.l.notifyReleased(ctx, ReleaseEvent{Names: ld.names(), Held: p.held, Left: p.left, Err: err})
	}
}

// countLeases counts the leases that this Locker holds.
func (l *Locker) countLeases() (n int) {
	for _, e := range l.sched.All() {
		ld := e.Lease
		ld.mu.Lock()
		if ld.state.Phase == protocol.Held && !ld.isLaterPart() {
			n++
		}
		ld.mu.Unlock()
	}
	return n
}
