package redlock

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file implements reentry (WithReentry). Nested leases share the driver of the outer lease, each through a handle
// of its own, and the last one to be released frees the lock. The nodes know nothing of the nesting.

// handle links a nested Lease to the driver of its token. The driver refers to the handle and never to the Lease;
// otherwise the Lease could not become unreachable, and its cleanup would never run.
type handle struct {
	closed bool // the Lease was released; guarded by the driver's mutex
	cancel context.CancelCauseFunc

	// duringShutdown is set if the Lease was acquired during a Shutdown, which does not cancel its Context: the holder
	// has been asked to stop, and needs a live context to finish its step.
	duringShutdown bool

	// readLocks are the locks that the Lease may only read, although its driver holds them exclusively. They never change.
	readLocks []string
}

// handles tracks the Leases that share a driver: the first one, which was acquired, and the nested ones.
type handles struct {
	firstClosed bool      // the first Lease was closed while nested ones remained
	leaked      int32     // how many of the open Leases have become unreachable
	nested      []*handle // the handles of the nested Leases that are still open
}

// openCount returns the number of open Leases, including the first.
func (g *handles) openCount() int {
	if g.firstClosed {
		return len(g.nested)
	}
	return 1 + len(g.nested)
}

// drop removes a nested handle.
func (g *handles) drop(one *handle) {
	for i, other := range g.nested {
		if other == one {
			g.nested = append(g.nested[:i], g.nested[i+1:]...)
			return
		}
	}
}

// closeHandle closes h if its driver has other open Leases, and reports whether it did. The last Lease is not closed
// here, since it has to release the lock. ld.mu must be held.
func (ld *leaseDriver) closeHandle(h *hold) bool {
	if ld.handles.openCount() <= 1 { //mutant:InnerFrees true
		return false
	}

	h.end = ld.validUntil()
	cancel := ld.cancel
	if g := h.handle; g != nil {
		g.closed = true
		cancel = g.cancel
		ld.handles.drop(g)
	} else {
		ld.handles.firstClosed = true
		ld.cancel = nil
	}

	if cancel != nil {
		cancel(ErrReleased)
	}

	ld.abandonIfLeaked() // h may have been the last Lease that the program could release
	return true
}

// limits returns the current holder's limits, and whether the token has a crash marker.
func (h *hold) limits() (maxHold, minHold time.Duration, hasCrashMarker bool) {
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()
	return ld.maxHold, ld.state.MinHold, ld.hasCrashMarker
}

// readLocks returns the locks that h may only read, although its driver holds them exclusively.
func (h *hold) readLocks() []string {
	if h.handle == nil {
		return nil
	}
	return h.handle.readLocks
}

// isReaderOf reports whether h holds the lock on name as a reader, which includes a reader that is nested in a writer.
func (h *hold) isReaderOf(name string) bool {
	return h.isShared() || slices.Contains(h.readLocks(), name)
}

// nestIn nests h in outer, unless outer has ended or optionErr is set. It returns optionErr only if outer has not ended.
func (h *hold) nestIn(outer *hold, readLocks []string, optionErr error) (nested bool, err error) {
	ld := outer.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()

	now := clock.Read(ld.l.settings.clock).Instant
	if outer.gen != ld.state.Generation || outer.isHandleClosedLocked() || !ld.state.IsAlive(now) {
		return false, nil
	}

	// A call must not get less than it has asked for, such as a lease without a fencing token. If outer has ended, the
	// call becomes an ordinary acquire, which can provide that.
	if optionErr != nil { //mutant:NestedUnfenced false
		return false, optionErr
	}

	g := &handle{duringShutdown: ld.l.shutDown.Load(), readLocks: readLocks}
	ld.handles.nested = append(ld.handles.nested, g)
	h.driver = ld
	h.gen = outer.gen
	h.handle = g
	h.fence = outer.fence
	h.cleanup = runtime.AddCleanup(h, (*leaseDriver).recordLeak, ld)
	return true, nil
}

// checkSharedNesting returns an error if a writer is nested in a reader of the same lock. It would wait for itself, or
// with reentry write beside other readers. A reader may nest in any lease, since each keeps the writers out.
func (r *request) checkSharedNesting() error {
	switch {
	case r.outer == nil || r.kind == kindShared:
		return nil
	case !r.outer.hold.isReaderOf(r.name): //mutant:Upgrades true
		return nil
	}
	return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is read-locked by the lease in this context, and no writer may nest in a reader; " +
		"release that lease first, or acquire the write lock in its place"}
}

// nestedReadLocks returns the locks that the call's nested lease may only read: those of the outer lease, and a reader's
// own. The other locks of a multi-lock stay open to nested writers.
func (r *request) nestedReadLocks() []string {
	outer := &r.outer.hold
	if r.kind != kindShared || outer.isReaderOf(r.name) {
		return outer.readLocks()
	}
	return slices.Concat(outer.readLocks(), []string{r.name})
}
