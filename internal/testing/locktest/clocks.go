package locktest

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Instant returns a reading of the three clocks.
func Instant(mono, boot, wall time.Duration) clock.Instant {
	return clock.Instant{Mono: mono, Boot: boot, Wall: wall}
}

// SuspendedClock is the system's clock, of which a test moves the suspended time.
type SuspendedClock struct {
	Start     time.Time
	Suspended atomic.Int64
}

// Now returns the machine's time.
func (*SuspendedClock) Now() time.Time { return time.Now() }

// AfterFunc is time.AfterFunc.
func (*SuspendedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return clock.AfterFunc(d, f)
}

// Instant returns readings of which only the boot clock has the suspended time.
func (c *SuspendedClock) Instant() (mono, boot, wall time.Duration) {
	mono = time.Since(c.Start)
	return mono, mono + time.Duration(c.Suspended.Load()), mono
}

// OffClock is the machine's clock with a wall clock that is off.
type OffClock struct{ By time.Duration }

// Now returns the machine's time.
func (OffClock) Now() time.Time { return time.Now() }

// AfterFunc is time.AfterFunc.
func (OffClock) AfterFunc(d time.Duration, f func()) func() bool { return clock.AfterFunc(d, f) }

// Instant returns readings of which the wall clock is off.
func (c OffClock) Instant() (mono, boot, wall time.Duration) {
	now := time.Duration(time.Now().UnixNano())
	return now - time.Hour, now - time.Hour, now + c.By // the first two have an origin of their own
}
