package redlock

import "github.com/redlock-go/redlock/internal/core/protocol"

// This file deals with a Lease that has become unreachable without a release. Its holder may still be working, so a leak
// neither stops the renewals nor frees the lock (promise P4). It only ends the waits for a release that cannot come.

// recordLeak is the cleanup of every Lease, nested or not. It can run because the driver has no reference to a Lease.
func (ld *leaseDriver) recordLeak() {
	ld.mu.Lock()
	// A mutex of package redsync is meant to stay until it expires, so it is no mistake to drop one.
	isMistake := ld.state.Phase == protocol.Held && ld.opts.byValue == nil
	ld.handles.leaked++
	ld.abandonIfLeaked()
	ld.mu.Unlock()

	if isMistake {
		ld.l.log.Warn("abandoned", "redlock: a lease became unreachable without Release; it keeps its lock until it is lost or the Locker is closed",
			"name", ld.state.Name)
	}
}

// abandonIfLeaked stops expecting a release once every open Lease has leaked. ld.mu must be held.
func (ld *leaseDriver) abandonIfLeaked() {
	if int(ld.handles.leaked) < ld.handles.openCount() {
		return
	}
	if ld.opts.byValue != nil {
		ld.forgetMutex()
		return
	}

	ld.markAbandoned()
}

// markAbandoned records that no release will come, for ld and the later parts. ld.mu must be held.
func (ld *leaseDriver) markAbandoned() {
	// A lease that is renewed never ends by itself, so Shutdown would wait for as long as its context allows.
	ld.abandoned = true
	if ld.renew && ld.state.Phase == protocol.Held {
		ld.l.sched.Exempt(&ld.due)
	}

	if next := ld.nextPart(); next != nil {
		next.mu.Lock()
		defer next.mu.Unlock()
		next.markAbandoned()
	}
}

// forgetMutex leaves the keys of a dropped mutex of package redsync to expire, and frees its memory. ld.mu must be held.
func (ld *leaseDriver) forgetMutex() {
	// A goroutine that waits on the Done channel of a Context does not keep the Lease reachable. If the mutex were
	// forgotten, nothing would tell that goroutine of the expiry (P6).
	held := ld.state.Phase == protocol.Held
	mayBeWatched := ld.cancel != nil || len(ld.handles.nested) > 0
	if held && mayBeWatched {
		return
	}

	ld.abandoned = true
	if held || ld.state.AwaitsRelease() {
		ld.l.sched.Drop(&ld.due)
	}
	if held {
		ld.state.End(protocol.LeftToExpire)
	}
}
