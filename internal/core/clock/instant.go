package clock

import "time"

// Source provides the time and timers. The root package's Clock implements it.
type Source interface {
	Now() time.Time
	// AfterFunc calls f in its own goroutine after d. stop cancels the call, and reports whether it prevented it.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// Instant is one moment on the three clocks of a machine (hazard H23). None of them alone can bound a lease: Go's
// monotonic clock stops during a suspend, CLOCK_BOOTTIME stops in a VM snapshot, and the wall clock can be stepped.
type Instant struct{ Mono, Boot, Wall time.Duration }

// LongestSince returns the time from a to now by the clock that advanced most. Use it for periods that must not end too late.
// A wall clock that was stepped backwards does not affect it.
func (now Instant) LongestSince(a Instant) time.Duration {
	return max(now.Mono-a.Mono, now.Boot-a.Boot, now.Wall-a.Wall)
}

// ShortestSince returns the time from a to now by the clock that advanced least. Use it for periods that must not end too
// early.
func (now Instant) ShortestSince(a Instant) time.Duration {
	return min(now.Mono-a.Mono, now.Boot-a.Boot, now.Wall-a.Wall)
}

// Add returns the instant that is d later on each clock.
func (now Instant) Add(d time.Duration) Instant {
	return Instant{now.Mono + d, now.Boot + d, now.Wall + d}
}

// Earliest returns the earlier reading of a and b on each clock, so that LongestSince it is no less than since either.
func Earliest(a, b Instant) Instant {
	return Instant{min(a.Mono, b.Mono), min(a.Boot, b.Boot), min(a.Wall, b.Wall)}
}

// Moment is an Instant together with the time.Time that is shown to callers.
type Moment struct {
	Instant
	At time.Time
}

// instanter is implemented by a Source that provides all three readings.
type instanter interface {
	Instant() (mono, boot, wall time.Duration)
}

// Read returns the current readings of all three clocks of c.
func Read(c Source) Moment {
	if s, ok := c.(*Machine); ok {
		return s.read()
	}

	now := c.Now()
	if i, ok := c.(instanter); ok {
		mono, boot, wall := i.Instant()
		return Moment{Instant{mono, boot, wall}, now}
	}

	// A Source that has only Now, such as the user's fake clock, stands for all three.
	wall := time.Duration(now.UnixNano())
	return Moment{Instant{wall, wall, wall}, now}
}

// Quick is like Read, but for a Machine it skips the boot clock and sets Boot to Mono. That is enough for
// [Instant.ShortestSince], which uses the clock that advanced least, and that is never the boot clock. [Instant.LongestSince] between
// two such readings can detect a suspend only by the wall clock. The Boot of Quick cannot be compared with that of
// Read.
func Quick(c Source) Moment {
	if s, ok := c.(*Machine); ok {
		now := time.Now()
		mono := now.Sub(s.origin)
		return Moment{Instant{mono, mono, time.Duration(now.UnixNano())}, now}
	}
	return Read(c)
}
