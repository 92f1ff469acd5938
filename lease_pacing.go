package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file decides when the scheduler next visits a lease, to renew it (lease_renewal.go). A lease's period is the
// time within which one successful round must follow another: the TTL, or the max TTL if the keys are long.

// dueAt returns the monotonic time at which the scheduler must next visit the lease. ld.mu must be held.
func (ld *leaseDriver) dueAt() time.Duration {
	switch {
	case ld.state.InFlight:
		return min(ld.state.RoundStart.Mono+ld.extendTimeout(), ld.askAgainAt())
	case ld.isKeptAlive():
		return ld.renewAt()
	}
	return ld.endAt()
}

// renewAt returns when the next extend round is due. A failed round is retried at once if a node has come back since
// that round began. ld.mu must be held.
func (ld *leaseDriver) renewAt() time.Duration {
	s := &ld.state
	if back := time.Duration(ld.l.nodeBackAt.Load()); s.FailedExtends > 0 && back > s.RoundStart.Mono {
		return back
	}
	return s.RenewAt()
}

// askAgainAt is like renewAt, for the nodes that have failed the round in flight. ld.mu must be held.
func (ld *leaseDriver) askAgainAt() time.Duration {
	if back := time.Duration(ld.l.nodeBackAt.Load()); back > ld.state.AskedAt {
		return back
	}
	return ld.state.AskAgainAt()
}

// extendTimeout returns how long a renewal may stay in flight: for most of the two thirds of the period that it has, so that
// it fails with its cause before the lease ends. Giving it up sooner would gain nothing. The next would wait behind it, perhaps
// for a later confirmation, and a pipeline replaces a dropped connection by itself.
func (ld *leaseDriver) extendTimeout() time.Duration {
	return max(ld.l.settings.nodeTimeout, ld.state.Period()/5*3)
}

// recordRenewal tells the nodes by when the round in flight needs their answers, if there is one. They wait less patiently
// for a silent connection as that time comes near. ld.mu must be held.
func (ld *leaseDriver) recordRenewal(now clock.Moment) {
	if s := &ld.state; s.Phase == protocol.Held && s.InFlight {
		ld.neededBy = s.Validity.End() - s.Margin()
		ld.l.nodes.Deployment.Demand.RecordRenewal(ld.neededBy, now.Mono)
	}
}

// retryFailedRenewals reschedules the leases so that failed renewals are retried at once. It is called when a node has
// come back.
func (l *Locker) retryFailedRenewals() {
	l.nodeBackAt.Store(int64(clock.Quick(l.settings.clock).Mono))
	if anyFailed := l.renewalFailed.Swap(false); !anyFailed {
		return
	}

	for _, e := range l.sched.All() {
		e.Lease.mu.Lock()
		e.Lease.schedule()
		e.Lease.mu.Unlock()
	}
}
