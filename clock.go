package redlock

import (
	"math"
	"time"
)

// This file is the validity of Redlock: step 4 of runRound in redlock.go, which has the whole algorithm. Once a quorum
// (quorum.go) has granted the lock, the holder may rely on it for
//
//	TTL - drift - the time since just before the request was sent
//
// Without the drift, a node whose clock runs fast would expire the key while the holder still relies on it.

// Clock is a Locker's source of time. The default is the system clock. Tests and simulations give each Locker a
// Clock of its own, since clocks that disagree are the main risk to this lock.
//
// A Clock may also have the method Instant() (mono, boot, wall time.Duration). It returns the readings of a clock
// that stops during suspend, of one that does not, and of the wall clock, each since any fixed origin. Without
// that method Now serves as all three.
type Clock interface {
	Now() time.Time
	// AfterFunc calls f in its own goroutine after d. stop cancels the call, and reports whether it did so in time.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// Drift bounds how far the clocks of two machines drift apart during one lease. Rate is a fraction of the TTL and
// covers the difference in clock rates; Fixed covers the millisecond resolution of Redis. New rejects the zero Drift.
// The default is 1 % and 2 ms, as in the Redis documentation of Redlock. Latency needs no allowance here, since a
// lease's validity is measured from before its request was sent.
type Drift struct {
	Rate  float64 // fraction of the TTL, 0 ≤ Rate < 0.5
	Fixed time.Duration
}

// of returns the drift allowance for a lease with the given TTL.
func (d Drift) of(ttl time.Duration) time.Duration {
	return time.Duration(math.Ceil(float64(ttl)*d.Rate)) + d.Fixed
}

// ValidFor returns how long a holder may rely on a lease that a quorum has granted or extended for ttl: the TTL less
// the drift. The time is measured from before the first byte of that round was sent (hazard H25), so the duration of
// the round is already deducted when the lease begins.
func (r rules) ValidFor(ttl time.Duration) time.Duration {
	//mutant:NoDrift return ttl
	return ttl - r.drift.of(ttl)
}

// Margin returns how long before the end of the validity a Lease.Context is cancelled, so that a timer that fires a
// little late still fires in time (promise P6). The timer is local, so the margin does not depend on network latency.
func (rules) Margin(ttl time.Duration) time.Duration {
	return max(5*time.Millisecond, min(ttl/50, 50*time.Millisecond))
}
