package lock_test

import (
	"bytes"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

// closingClock has somebody call Close at its n-th reading, and goes on once Close has
// begun, as far as that comes.
type closingClock struct {
	l     atomic.Pointer[redlock.Locker]
	at, n atomic.Int64
	over  chan struct{}
}

func (*closingClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *closingClock) Now() time.Time {
	if l := c.l.Load(); l != nil && c.n.Add(1) == c.at.Load() {
		go func() {
			_ = l.Close()
			close(c.over)
		}()
		for range 100 { // the reader may have a lock that Close wants
			runtime.Gosched()
		}
	}
	return time.Now()
}

// wrongClock is a host's whose clock is off.
type wrongClock time.Duration

func (c wrongClock) Now() time.Time { return time.Now().Add(time.Duration(c)) }

func (wrongClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// jumpClock is ahead at its n-th reading, and from then on or only this once: a machine
// that was suspended there, or a process that stood still.
type jumpClock struct {
	mu     sync.Mutex
	who    string // whose goroutine's readings count for seen
	at, n  int
	stays  bool
	seen   time.Time // the last that who has read
	jumped bool
}

const clockJump = time.Minute

func (c *jumpClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.at > 0 {
		c.n++
		c.jumped = c.jumped || c.n == c.at
	}
	if c.jumped && (c.stays || c.n == c.at) {
		now = now.Add(clockJump)
	}
	if c.who == goroutine() {
		c.seen = now
	}
	return now
}

func (*jumpClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// goroutine names the one that runs.
func goroutine() string {
	name := make([]byte, 32)
	name = name[:runtime.Stack(name, false)]
	return string(bytes.Fields(name)[1])
}

// begin counts readings from here on, and end no longer; it says whether the jump came.
func (c *jumpClock) begin(at int, stays bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.who, c.at, c.n, c.stays = goroutine(), at, 0, stays
}

func (c *jumpClock) end() (came bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = 0
	return c.jumped
}

// outlives says whether a lease was over by what its caller had read.
func (c *jumpClock) outlives(lease *redlock.Lease) bool {
	until := lease.Until() // first: a late answer reads the clock under the lease's mutex
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.seen.Before(until)
}

// lateClock is the bubble's clock whose timers come far too late.
type lateClock struct{ late time.Duration }

func (*lateClock) Now() time.Time { return time.Now() }

func (c *lateClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d+c.late, f).Stop
}

// movedClock is the system's clock, whose wall part and whose suspended time a
// test moves. In a bubble its time is virtual.
type movedClock struct {
	mu         sync.Mutex
	start      time.Time
	wall, boot time.Duration
}

func newMovedClock() *movedClock { return &movedClock{start: time.Now()} }

func (*movedClock) Now() time.Time { return time.Now() }

func (*movedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *movedClock) Instant() (mono, boot, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mono = time.Since(c.start)
	return mono, mono + c.boot, mono + c.wall
}

func (c *movedClock) move(wall, boot time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += wall
	c.boot += boot
}
