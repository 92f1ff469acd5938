package redlock

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file keeps track of a lease's crash marker (WithCrashPause), which only an orderly release deletes.

// markCrash records that the token has a crash marker on the nodes.
func (h *hold) markCrash() {
	for ld := range h.driver.eachPart {
		ld.mu.Lock()
		ld.hasCrashMarker = true
		ld.mu.Unlock()
	}
}

// forbidHandOver makes the release end the lease's token, because its crash marker is being withdrawn.
func (h *hold) forbidHandOver() {
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.undoesMarker = true
}

// clearMarkerOnRelease makes the coming release delete the crash marker, unless the lease was lost. After a loss the
// marker stays, because the work was interrupted and its requests may still be in flight. ld.mu must be held.
func (ld *leaseDriver) clearMarkerOnRelease() {
	orderly := ld.lost == nil //mutant:OrderlyLoss true
	if ld.hasCrashMarker && orderly && ld.state.CrashKey == "" {
		ld.state.CrashKey = backend.CrashPrefix + ld.state.Key
	}
}

// withdrawCrashMarker deletes the crash marker that a failed release has left, if any, as soon as the nodes answer. The
// release's pending deletes are not enough: they delete the marker only while the lock lasts, and Close does not wait
// for them.
func (ld *leaseDriver) withdrawCrashMarker() {
	ld.mu.Lock()
	isLeft := ld.state.CrashKey != ""
	ld.mu.Unlock()

	if isLeft {
		marker.NewCrash(ld.l.nodes, ld.state.Name, ld.opts.bucket).WithdrawReleased(ld.state.ID)
	}
}
