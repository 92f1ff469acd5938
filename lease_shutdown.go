package redlock

import (
	"context"
	"errors"

	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file has what a Locker's Shutdown and Close (locker_shutdown.go) do to each of its leases.

// askToStop cancels the contexts of a held lease with ErrShutdown. The lease itself stays valid.
func (ld *leaseDriver) askToStop() {
	ld.mu.Lock()
	defer ld.mu.Unlock()
	if ld.state.Phase == protocol.Held {
		ld.cancelAll(ErrShutdown)
	}
}

// isAskedToStop reports whether a Shutdown has begun that concerns this holder.
func (h *hold) isAskedToStop() bool { return h.driver.l.shutDown.Load() && !h.isNestedDuringShutdown() }

// isNestedDuringShutdown reports whether h is a nested lease that was acquired during a Shutdown.
func (h *hold) isNestedDuringShutdown() bool { return h.handle != nil && h.handle.duringShutdown }

// forwardShutdown calls cancel if Shutdown cancels ctx, the context of a nested acquire. Its caller had then not heard
// of the Shutdown yet, and may be watching only the nested lease.
func forwardShutdown(ctx context.Context, cancel context.CancelCauseFunc) {
	context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), ErrShutdown) {
			cancel(ErrShutdown)
		}
	})
}

// endForClose ends the lease for Close. It returns the names of its locks if the holder had yet to release them.
func (ld *leaseDriver) endForClose() []string {
	if ld.isLaterPart() {
		return nil // it ends with the first
	}

	ld.mu.Lock()
	fx := ld.end(LostClosed)
	unreleased := fx.lost != nil || ld.state.AwaitsRelease()
	ld.mu.Unlock()
	ld.apply(&fx)

	if unreleased {
		return ld.names()
	}
	return nil
}
