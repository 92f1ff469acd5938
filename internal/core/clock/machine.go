package clock

import (
	"sync/atomic"
	"time"
)

// Machine is the machine's clock.
type Machine struct {
	origin   time.Time
	boot     bootClock
	readBoot func(mono time.Duration) time.Duration // the boot clock
}

// System is the clock of this machine.
func System() *Machine {
	c := &Machine{origin: time.Now(), readBoot: bootTime}
	if isVirtualTime() {
		c.readBoot = func(mono time.Duration) time.Duration { return mono }
	}
	return c
}

// isVirtualTime says whether package time has left the machine's clocks, as in a bubble of
// testing/synctest. CLOCK_BOOTTIME goes on there, and on a busy machine runs ahead: leases
// would end by it that have all their time left.
func isVirtualTime() bool { return time.Since(realTime()).Abs() > time.Minute }

// Now reads the wall clock, and with it the monotonic one.
func (*Machine) Now() time.Time { return time.Now() }

// AfterFunc calls f after d, unless it is stopped before.
func (*Machine) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

// read takes the three clocks.
func (c *Machine) read() Moment {
	now := time.Now()
	mono, wall := now.Sub(c.origin), time.Duration(now.UnixNano())
	return Moment{Instant{mono, c.boot.at(mono, wall, c.readBoot), wall}, now}
}

// bootClock spares most system calls that CLOCK_BOOTTIME takes (they were a sixth of
// a busy client's CPU). A machine that slept has a wall clock that is further ahead
// of the monotonic one than before, since the kernel moves the wall clock and the
// boot clock together when it wakes. So while the two others stand as they stood, the
// boot clock does, too, and follows from the monotonic one. Whoever sets the wall
// clock back by just what the machine slept is found out by the next reading.
type bootClock struct{ last atomic.Pointer[bootReading] }

// bootReading is how the clocks stood to one another when all three were read.
type bootReading struct {
	mono  time.Duration // when
	wall  time.Duration // of the wall clock over the monotonic one
	ahead time.Duration // of the boot clock over the monotonic one
}

// These times compare clocks of one machine, so the network has no part in them.
const (
	bootAge   = 100 * time.Millisecond // of the monotonic clock: a reading is not used for longer…
	bootSlack = 100 * time.Microsecond // …nor once the others have moved by more against each other
)

// at is the boot clock when the others read mono and wall. ask reads it.
func (b *bootClock) at(mono, wall time.Duration, readBoot func(mono time.Duration) time.Duration) time.Duration {
	was := b.last.Load()
	if was != nil && mono-was.mono < bootAge && (wall-mono-was.wall).Abs() <= bootSlack {
		return mono + was.ahead
	}
	boot := readBoot(mono)
	now := &bootReading{mono: mono, wall: wall - mono, ahead: boot - mono}
	// The two are read one after the other: the least distance is the truest,
	// and only a suspend makes it much larger.
	if was != nil && now.ahead > was.ahead && now.ahead <= was.ahead+bootSlack {
		now.ahead = was.ahead
	}
	b.last.Store(now)
	return boot
}
