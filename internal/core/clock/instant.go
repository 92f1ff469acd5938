package clock

import "time"

// Source is where time comes from. The root package's Clock is one.
type Source interface {
	Now() time.Time
	// AfterFunc calls f in a goroutine of its own after d; stop reports
	// whether it kept f from being called.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// Instant is one moment on the three clocks of a machine (hazard H23): Go's
// monotonic clock stops in suspend, CLOCK_BOOTTIME stops in a VM snapshot, the
// wall clock steps. No one of them can be trusted to bound a lease.
type Instant struct{ Mono, Boot, Wall time.Duration }

// Since is the time from a to now for what must end in time: the largest of
// the three, which also ignores a wall clock that stepped backwards.
func (now Instant) Since(a Instant) time.Duration {
	return max(now.Mono-a.Mono, now.Boot-a.Boot, now.Wall-a.Wall)
}

// Waited is the time from a to now for what must not end too early: the
// smallest of the three.
func (now Instant) Waited(a Instant) time.Duration {
	return min(now.Mono-a.Mono, now.Boot-a.Boot, now.Wall-a.Wall)
}

// Moment is an instant together with the time.Time that a caller is shown.
type Moment struct {
	Instant
	At time.Time
}

// instanter is the optional part of a Source.
type instanter interface {
	Instant() (mono, boot, wall time.Duration)
}

// Read takes all readings of a clock.
func Read(c Source) Moment {
	if s, ok := c.(*Machine); ok {
		return s.read()
	}
	now := c.Now()
	if i, ok := c.(instanter); ok {
		mono, boot, wall := i.Instant()
		return Moment{Instant{mono, boot, wall}, now}
	}
	wall := time.Duration(now.UnixNano())
	return Moment{Instant{wall, wall, wall}, now}
}

// Quick reads the clocks that a pipeline needs: where it waits for safety it takes
// the smallest, which the boot clock never is.
func Quick(c Source) Moment {
	if s, ok := c.(*Machine); ok {
		now := time.Now()
		mono := now.Sub(s.origin)
		return Moment{Instant{mono, mono, time.Duration(now.UnixNano())}, now}
	}
	return Read(c)
}

// Longest keeps sums of durations far from overflow.
const Longest = 10 * 365 * 24 * time.Hour

// CeilMillis rounds up to the milliseconds that Redis counts in.
func CeilMillis(d time.Duration) time.Duration {
	if d <= 0 || d > Longest {
		return d // refused anyway, as it was given; the sum below might overflow
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}
