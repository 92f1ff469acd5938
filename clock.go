package redlock

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Clock tells a Locker the time. The default is the machine's own. Another one serves tests and
// simulations: the hazard of this lock is that clocks disagree, so each Locker has its own.
//
// A Clock may also have Instant() (mono, boot, wall time.Duration): readings of
// a clock that stops in suspend, of one that does not, and of the wall clock,
// each since any fixed origin. Without it Now serves as all three.
type Clock interface {
	Now() time.Time
	// AfterFunc calls f in a goroutine of its own after d; stop reports
	// whether it kept f from being called.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// Drift bounds how far the clocks of two machines run apart within one lease:
// a share of the TTL, for their rates, and a fixed part, for the milliseconds
// in which Redis counts. The zero Drift is refused by New; the default is 1 %
// and 2 ms, as in the Redis documentation of the algorithm.
type Drift struct {
	Rate  float64 // share of the TTL, 0 ≤ Rate < 0.5
	Fixed time.Duration
}

// of is the margin that a lease of the given TTL loses to drift.
func (d Drift) of(ttl time.Duration) time.Duration {
	return time.Duration(math.Ceil(float64(ttl)*d.Rate)) + d.Fixed
}

// validity is how long a holder may rely on its lease: a length from the moment
// before the first byte of the round that confirmed it was sent (hazard H25),
// and never from the moment of an answer.
type validity struct {
	from   clock.Moment
	length time.Duration
}

// validFrom is the validity that a majority gives when it confirms a TTL in a
// round that began at from: T0 + ttl − drift.
func validFrom(from clock.Moment, ttl time.Duration, d Drift) validity {
	return validity{from: from, length: ttl - d.of(ttl)}
}

// left is what remains of it; zero or less when it has ended.
func (v validity) left(now clock.Instant) time.Duration { return v.length - now.Since(v.from.Instant) }

// end is when it ends, on the monotonic clock.
func (v validity) end() time.Duration { return v.from.Mono + v.length }

// until is the end on the clock that callers see.
func (v validity) until() time.Time { return v.from.At.Add(v.length) }

// extended is the later of two validities: an extension never shortens
// (promise P9). What is left of them is compared now, not when the round began:
// a wall clock that stepped since counts against each from its own start.
func (v validity) extended(by validity, now clock.Instant) validity {
	if v.left(now) > by.left(now) {
		return v
	}
	return by
}

// margin is how much before the end of the validity a Lease.Context is done, so
// that a timer which fires a little late still fires in time (promise P6).
func margin(ttl time.Duration) time.Duration {
	return max(5*time.Millisecond, min(ttl/50, 50*time.Millisecond))
}
