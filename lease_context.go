package redlock

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/events"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file has the contexts that tell a holder to stop working. lease_loss.go, lease_release.go, lease_handover.go and
// lease_ticket.go cancel them, before another holder can have the lock.

// Context returns a context that is done when the lease is released or lost, or [Locker.Shutdown] asks its holder to
// stop. Its cause ([context.Cause]) is [ErrReleased], a *[LostError] or [ErrShutdown]. It carries the values of the
// context that was passed to Acquire, but not its cancellation. It is done before [Lease.Until], even if the network
// fails.
func (le *Lease) Context() context.Context {
	le.mu.Lock()
	defer le.mu.Unlock()

	if le.ctx == nil {
		inner, cancel := context.WithCancelCause(context.WithoutCancel(le.base))
		le.hold.watch(le.base, cancel)
		le.ctx = &leaseContext{Context: inner, lease: le, cancel: cancel}
	}
	return le.ctx
}

// leaseContext is a context that is cancelled when its lease ends.
type leaseContext struct {
	context.Context
	lease  *Lease
	cancel context.CancelCauseFunc
}

// Err also checks the lease against the clock, because the timer may be late. It cancels the context if the lease has
// ended or Shutdown has begun.
func (c *leaseContext) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}

	if err := c.lease.Err(); err != nil {
		c.cancel(err)
	} else if c.lease.hold.isAskedToStop() {
		c.cancel(ErrShutdown)
	}
	return c.Context.Err()
}

// Value returns the lease to FromContext, and to an Acquire that would otherwise wait for itself. It also exposes the
// Locker's log and its Closed channel to other packages of this module.
func (c *leaseContext) Value(key any) any {
	switch k := key.(type) {
	case leaseKey:
		return c.lease
	case events.LogKey:
		return c.lease.l.log
	case events.ClosedKey:
		return c.lease.l.nodes.Closed
	case heldKey:
		if k.l == c.lease.l && slices.Contains(c.lease.hold.names(), k.name) && c.lease.Err() == nil {
			return c.lease
		}
	}
	return c.Context.Value(key)
}

// leaseKey is the context key of the innermost lease.
type leaseKey struct{}

// heldKey is the context key of the innermost valid lease on one lock of one Locker.
type heldKey struct {
	l    *Locker
	name string
}

// run calls fn with a context that is cancelled when ctx or the lease ends.
func (le *Lease) run(ctx context.Context, fn func(ctx context.Context) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	held := le.Context()
	stop := context.AfterFunc(held, func() { cancel(context.Cause(held)) })
	defer func() {
		stop()
		cancel(nil)
	}()

	return fn(&leaseContext{Context: inner, lease: le, cancel: cancel})
}

// watch calls cancel when the lease ends, or its holder is asked to stop. base is the context of the acquire.
func (h *hold) watch(base context.Context, cancel context.CancelCauseFunc) {
	ld := h.driver
	ld.mu.Lock()
	switch {
	case h.gen != ld.state.Generation || h.isHandleClosedLocked():
		cancel(h.explainReleased(ErrReleased))
	case ld.lost != nil:
		cancel(ld.lost)
	case ld.state.Phase != protocol.Held:
		cancel(ErrReleased)
	case h.isAskedToStop():
		cancel(ErrShutdown)
	case h.handle != nil:
		h.handle.cancel = cancel
	default:
		ld.cancel = cancel
	}
	ld.mu.Unlock()

	if h.isNestedDuringShutdown() {
		forwardShutdown(base, cancel)
	}
}

// cancelAll cancels the Contexts of all open Leases. ld.mu must be held, so that the lease cannot pass to another holder
// while one of them is still live. That is safe because cancelling runs none of the caller's code.
func (ld *leaseDriver) cancelAll(cause error) {
	if ld.cancel != nil {
		ld.cancel(cause)
	}

	for _, g := range ld.handles.nested {
		mayFinish := g.duringShutdown && cause == ErrShutdown //nolint:errorlint // it is never wrapped here
		if g.cancel != nil && !mayFinish {
			g.cancel(cause)
		}
	}
}
