package locktest

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

func Instant(mono, boot, wall time.Duration) clock.Instant {
	return clock.Instant{Mono: mono, Boot: boot, Wall: wall}
}

// SuspendedClock is the system's clock, of which a test moves the suspended time.
type SuspendedClock struct {
	Start     time.Time
	Suspended atomic.Int64
}

func (*SuspendedClock) Now() time.Time { return time.Now() }

func (*SuspendedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *SuspendedClock) Instant() (mono, boot, wall time.Duration) {
	mono = time.Since(c.Start)
	return mono, mono + time.Duration(c.Suspended.Load()), mono
}

// OffClock is the machine's clock with a wall clock that is off.
type OffClock struct{ By time.Duration }

func (OffClock) Now() time.Time { return time.Now() }

func (OffClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

func (c OffClock) Instant() (mono, boot, wall time.Duration) {
	now := time.Duration(time.Now().UnixNano())
	return now - time.Hour, now - time.Hour, now + c.By // the first two have an origin of their own
}
