package redlock

import (
	"context"
	"runtime"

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

// leaseIn returns the lease on name that ctx carries, or nil. Acquiring name again would wait for that lease.
func (l *Locker) leaseIn(ctx context.Context, name string) *Lease {
	if _, under := FromContext(ctx); !under {
		return nil
	}
	le, _ := ctx.Value(heldKey{l, name}).(*Lease)
	return le
}

// nest returns a lease that is nested in r.outer. It returns nil, nil if r.outer has just ended; the call then proceeds
// as an ordinary acquire.
func (r *request) nest(ctx context.Context) (*Lease, error) {
	outer, opts := r.outer, r.opts
	o := outer.owner
	o.mu.Lock()
	origin := lockSettings{leaseOptions: o.opts.leaseOptions, holdOptions: holdOptions{o.maxHold, o.state.MinHold}}
	if o.hasCrashMarker && origin.crashPause == 0 { // the crash marker came with a ticket
		origin.crashPause = opts.crashPause
	}
	o.mu.Unlock()
	optionErr := r.l.fitOptions(callNested, &opts, &origin) // may log, so o.mu must not be held
	o.mu.Lock()
	defer o.mu.Unlock()
	now := clock.Read(r.l.settings.clock).Instant
	if outer.gen != o.state.Generation || outer.isHandleClosedLocked() || !o.state.IsAlive(now) {
		return nil, nil //nolint:nilnil // neither a lease nor an error: go on
	}
	if optionErr != nil { //mutant:NestedUnfenced false
		return nil, optionErr
	}
	g := &handle{owner: o, finishing: r.l.shutDown.Load()}
	o.handles.nested = append(o.handles.nested, g)
	le := &Lease{owner: o, gen: o.state.Generation, base: ctx, handle: g, fence: outer.fence, job: outer.job, rerun: outer.rerun}
	le.cleanup = runtime.AddCleanup(le, (*handle).abandon, g)
	return le, nil
}

// isHandleClosedLocked reports whether le was closed while other Leases of its owner remained open. le.owner.mu must be
// held.
func (le *Lease) isHandleClosedLocked() bool {
	if le.handle != nil {
		return le.handle.closed
	}
	return le.owner.handles.firstClosed
}

// isHandleClosed is like isHandleClosedLocked, but locks le.owner.mu itself. It returns false after a hand-over.
func (le *Lease) isHandleClosed() bool {
	le.owner.mu.Lock()
	defer le.owner.mu.Unlock()
	return le.gen == le.owner.state.Generation && le.isHandleClosedLocked()
}

// closeHandle closes le if its owner has other open Leases, and reports whether it did. The last Lease is not closed
// here, since it has to release the lock. o.mu must be held.
func (o *owner) closeHandle(le *Lease) bool {
	if o.handles.openCount() <= 1 { //mutant:InnerFrees true
		return false
	}
	le.end = o.state.Validity.Until()
	cancel := o.cancel
	if g := le.handle; g != nil {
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
