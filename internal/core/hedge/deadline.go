package hedge

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file follows by when a Locker needs an answer. A lease counts from when its renewal is due until that succeeds, or the
// lease ends, and at least for CrowdPause. So a short lease always counts: it has no time to win a node back once it needs it.

// recordedEvery is the longest time between two records of a renewal that the scheduler repeats. Lease.Extend is recorded once.
const recordedEvery = 1250 * time.Millisecond

// deadline is the soonest end of the leases whose renewals were lately due.
type deadline struct {
	mu         sync.Mutex
	end        time.Duration // monotonic
	recordedAt time.Duration // monotonic
	isAwaited  bool          // that renewal has not succeeded
	isSet      bool
	grace      time.Duration
	isExiting  bool
}

// RecordRenewal records that a renewal is due or unanswered at now, for a lease that ends at end. Both times are monotonic.
func (d *Demand) RecordRenewal(end, now time.Duration) {
	l := &d.deadline
	l.mu.Lock()
	defer l.mu.Unlock()

	// A lease that is not recorded again may have been released, so its place goes to the next.
	isOutdated := now-l.recordedAt >= recordedEvery
	if !l.isAwaited || isOutdated || end <= l.end {
		l.end = end
		l.recordedAt = now
		l.isAwaited = true
		l.isSet = true
	}
}

// RecordRenewed records that the lease which [Demand.RecordRenewal] was given with end has been renewed.
func (d *Demand) RecordRenewed(end time.Duration) {
	d.deadline.mu.Lock()
	defer d.deadline.mu.Unlock()
	d.deadline.isAwaited = d.deadline.isAwaited && d.deadline.end != end
}

// SetGrace records that the holders stop their work so long before a lease ends, as "redlock run" does.
func (d *Demand) SetGrace(grace time.Duration) {
	d.deadline.mu.Lock()
	defer d.deadline.mu.Unlock()
	d.deadline.grace = grace
}

// RecordExit records that the Locker is about to close. What it owes the nodes must be sent now, or never.
func (d *Demand) RecordExit() {
	d.deadline.mu.Lock()
	defer d.deadline.mu.Unlock()
	d.deadline.isExiting = true
}

// leaseLeft returns the time until the Locker needs an answer, which may be negative. isDue is false if it needs none.
func (d *Demand) leaseLeft() (left time.Duration, isDue bool) {
	if d == nil {
		return 0, false
	}

	now := clock.Quick(d.clock).Mono
	l := &d.deadline
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.isExiting {
		return 0, true
	}
	isRecent := l.isSet && now-l.recordedAt < CrowdPause
	return l.end - l.grace - now, isRecent || l.isAwaited && now < l.end
}
