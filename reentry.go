package redlock

import (
	"context"
	"runtime"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file implements reentry: nested leases share an owner, each through a handle of its own.

// handle links a nested Lease to the owner of its token. The owner refers to the handle and never to the Lease;
// otherwise the Lease could not become unreachable, and its cleanup would never run.
type handle struct {
	owner  *owner
	closed bool // the Lease was released or became unreachable; guarded by owner.mu
	cancel context.CancelCauseFunc

	// finishing is set if the Lease was acquired during a Shutdown, which does not cancel its Context: the holder has been
	// asked to stop, and needs a live context to finish its step.
	finishing bool
}

// handles tracks the Leases that share an owner: the first one, which was acquired, and the nested ones.
type handles struct {
	firstClosed bool      // the first Lease was closed while nested ones remained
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

// closeHandle closes h if its owner has other open Leases, and reports whether it did. The last Lease is not closed
// here, since it has to release the lock. o.mu must be held.
func (o *owner) closeHandle(h *hold) bool {
	if o.handles.openCount() <= 1 { //mutant:InnerFrees true
		return false
	}
	h.end = o.state.Validity.Until()
	cancel := o.cancel
	if g := h.handle; g != nil {
		g.closed, cancel = true, g.cancel
		o.handles.drop(g)
	} else {
		o.handles.firstClosed, o.cancel = true, nil
	}
	if cancel != nil {
		cancel(ErrReleased)
	}
	return true
}

// cancelAll cancels the Contexts of all open Leases. o.mu must be held, so that the lease cannot pass to another holder
// while one of them is still live. That is safe because cancelling runs none of the caller's code.
func (o *owner) cancelAll(cause error) {
	if o.cancel != nil {
		o.cancel(cause)
	}
	for _, g := range o.handles.nested {
		mayFinish := g.finishing && cause == ErrShutdown //nolint:errorlint // it is never wrapped here
		if g.cancel != nil && !mayFinish {
			g.cancel(cause)
		}
	}
}

// abandon closes the handle of a nested Lease that has become unreachable. If it was the last open one, the lease
// itself is abandoned.
func (g *handle) abandon() {
	o := g.owner
	o.mu.Lock()
	last := o.handles.openCount() <= 1
	if !last {
		g.closed = true
		o.handles.drop(g)
	}
	o.mu.Unlock()
	if last {
		o.abandon()
	}
}

// limits returns the current holder's limits, and whether the token has a crash marker.
func (h *hold) limits() (maxHold, minHold time.Duration, marked bool) {
	o := h.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.maxHold, o.state.MinHold, o.hasCrashMarker
}

// nestIn nests h in outer, unless outer has ended or optionErr is set. It returns optionErr only if outer has not ended.
func (h *hold) nestIn(outer *hold, optionErr error) (nested bool, err error) {
	o := outer.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	now := clock.Read(o.l.settings.clock).Instant
	if outer.gen != o.state.Generation || outer.isHandleClosedLocked() || !o.state.IsAlive(now) {
		return false, nil
	}
	if optionErr != nil { //mutant:NestedUnfenced false
		return false, optionErr
	}
	g := &handle{owner: o, finishing: o.l.shutDown.Load()}
	o.handles.nested = append(o.handles.nested, g)
	h.owner, h.gen, h.handle, h.fence = o, outer.gen, g, outer.fence
	h.cleanup = runtime.AddCleanup(h, (*handle).abandon, g)
	return true, nil
}
