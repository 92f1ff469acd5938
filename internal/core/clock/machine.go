package clock

import (
	"sync/atomic"
	"time"
)

// Machine is the Source that reads this machine's clocks.
type Machine struct {
	origin   time.Time
	boot     bootClock
	readBoot func(mono time.Duration) time.Duration // reads the boot clock
}

// System returns a new Machine.
func System() *Machine {
	c := &Machine{origin: time.Now(), readBoot: bootTime}
	if isVirtualTime() {
		c.readBoot = func(mono time.Duration) time.Duration { return mono }
	}
	return c
}

// isVirtualTime reports whether package time uses a fake clock, as in a testing/synctest bubble. CLOCK_BOOTTIME keeps
// running there, and on a busy machine it gets ahead of the fake clock, which would expire leases that are still valid.
func isVirtualTime() bool { return time.Since(realTime()).Abs() > time.Minute }

// Now returns time.Now, which has both a wall and a monotonic reading.
func (*Machine) Now() time.Time { return time.Now() }

// AfterFunc calls f after d, unless the returned function is called first.
func (*Machine) AfterFunc(d time.Duration, f func()) func() bool { return AfterFunc(d, f) }

// read returns the readings of all three clocks.
func (c *Machine) read() Moment {
	now := time.Now()
	mono := now.Sub(c.origin)
	wall := time.Duration(now.UnixNano())
	return Moment{Instant{mono, c.boot.at(mono, wall, c.readBoot), wall}, now}
}

// bootClock caches the offset of CLOCK_BOOTTIME from the monotonic clock, which avoids most of the system calls that
// would otherwise take a sixth of a busy client's CPU time. On resume the kernel advances the wall clock and the boot
// clock together. So as long as the wall clock's offset is unchanged, there was no suspend and the cached offset is
// valid. If the wall clock is set back by exactly the length of a suspend, the next real reading, after bootAge,
// detects that.
type bootClock struct{ last atomic.Pointer[bootReading] }

// bootReading holds the offsets between the clocks at the last real reading of the boot clock.
type bootReading struct {
	mono  time.Duration // the monotonic time of the reading
	wall  time.Duration // wall clock minus monotonic clock
	ahead time.Duration // boot clock minus monotonic clock
}

// These limits compare clocks of one machine, so they do not depend on network latency.
const (
	bootAge   = 100 * time.Millisecond // how long a bootReading is used, by the monotonic clock
	bootSlack = 100 * time.Microsecond // how far the wall clock's offset may change before a new reading
)

// at returns the boot clock's time for the given readings of the other two. It calls readBoot if the cache is not
// valid.
func (b *bootClock) at(mono, wall time.Duration, readBoot func(mono time.Duration) time.Duration) time.Duration {
	was := b.last.Load()
	if was != nil && mono-was.mono < bootAge && (wall-mono-was.wall).Abs() <= bootSlack {
		return mono + was.ahead
	}

	boot := readBoot(mono)
	now := &bootReading{mono: mono, wall: wall - mono, ahead: boot - mono}

	// The boot clock is read after the monotonic one, so the smallest offset is the most accurate. Only a suspend makes
	// the offset much larger.
	if was != nil && now.ahead > was.ahead && now.ahead <= was.ahead+bootSlack {
		now.ahead = was.ahead
	}
	b.last.Store(now)
	return boot
}
