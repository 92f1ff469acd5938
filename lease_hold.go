package redlock

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

// This file connects a Lease to its leaseDriver, apart from nesting (lease_reentry.go). A driver may serve several Leases:
// one after another through hand-overs, and nested ones at once. So the methods check that their Lease is still the
// current holder. They take the driver's mutex themselves, unless their comment says that it must be held.

// hold is one Lease's share of a token. It is a part of the Lease, so the driver must never refer to it.
type hold struct {
	driver     *leaseDriver
	fence      Fence
	gen        uint32          // differs from driver.state.Generation after a hand-over or a Ticket
	givenAway  atomic.Bool     // Ticket has given the lease away
	handle     *handle         // nil unless the lease is nested
	end        time.Time       // the final value of Until, once this Lease no longer holds the token; guarded by driver.mu
	quorumWait time.Duration   // the WithQuorumWait of this holder's call; 0 until the Lease is admitted
	cleanup    runtime.Cleanup // reports the Lease as leaked if it becomes unreachable (lease_leak.go)
}

// These values never change once the lease is won, so they need no mutex.

func (h *hold) name() string           { return h.driver.state.Name }
func (h *hold) names() []string        { return h.driver.names() }
func (h *hold) token() string          { return h.driver.state.ID }
func (h *hold) isShared() bool         { return h.driver.state.Shared }
func (h *hold) isNested() bool         { return h.handle != nil }
func (h *hold) options() *lockSettings { return h.driver.opts }

// open makes h the current holder of ld.
func (h *hold) open(ld *leaseDriver) {
	ld.mu.Lock()
	h.driver = ld
	h.gen = ld.state.Generation
	h.fence = Fence(ld.state.FencingToken())
	ld.mu.Unlock()

	h.cleanup = runtime.AddCleanup(h, (*leaseDriver).recordLeak, ld)
}

// until implements Lease.Until.
func (h *hold) until() time.Time {
	h.driver.mu.Lock()
	defer h.driver.mu.Unlock()

	if h.gen != h.driver.state.Generation || h.isHandleClosedLocked() {
		return h.end
	}
	return h.driver.validUntil()
}

// err implements Lease.Err.
func (h *hold) err() error {
	if h.isHandleClosed() {
		return ErrReleased
	}

	return h.explainReleased(h.driver.check(h.gen))
}

// release implements Lease.Release. It waits for a quorum until the deadline, if that is not zero.
func (h *hold) release(ctx context.Context, deadline time.Time) error {
	err := h.advise(h.driver.release(ctx, h, deadline), deadline)
	h.cleanup.Stop()
	runtime.KeepAlive(h) // or Stop might come too late, and the leak be charged to the next holder
	return h.explainReleased(err)
}

// waiveMinHold makes the release delete the keys at once.
func (h *hold) waiveMinHold() {
	for ld := range h.driver.eachPart {
		ld.mu.Lock()
		if h.gen == ld.state.Generation {
			ld.state.MinHold = 0
		}
		ld.mu.Unlock()
	}
}

// isHandleClosedLocked reports whether h was closed while other Leases of its driver remained open. h.driver.mu must be
// held.
func (h *hold) isHandleClosedLocked() bool {
	if h.handle != nil {
		return h.handle.closed
	}
	return h.driver.handles.firstClosed
}

// isHandleClosed is like isHandleClosedLocked, but locks h.driver.mu itself. It returns false after a hand-over.
func (h *hold) isHandleClosed() bool {
	h.driver.mu.Lock()
	defer h.driver.mu.Unlock()
	return h.gen == h.driver.state.Generation && h.isHandleClosedLocked()
}

// lengthen is leaseDriver.lengthen for this holder.
func (h *hold) lengthen(ctx context.Context) error {
	return h.driver.atOnce(func(ld *leaseDriver) error { return ld.lengthen(ctx, h.gen) })
}
