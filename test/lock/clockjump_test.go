package lock_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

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

// A clock that jumps ahead at any one of its readings makes no call last longer than it
// may, and gives out no lease that is over.
func TestClockJumpsAtAnyReading(t *testing.T) {
	ctx := func(t *testing.T, d time.Duration) context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		t.Cleanup(cancel)
		return ctx
	}
	calls := map[string]func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()){
		"Acquire": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.Acquire(ctx(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Acquire with a fence": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.TryAcquire(ctx(t, time.Second), "x", redlock.WithFencing()); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Extend": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			begin()
			if lease.Extend(ctx(t, time.Second), 5*time.Second) == nil {
				require.False(t, c.outlives(lease), "a lease that is over was extended")
			}
		},
		"Release": func(t *testing.T, l *redlock.Locker, _ *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			begin()
			_ = lease.Release(t.Context())
		},
		"hand-over": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			time.Sleep(time.Second)
			go func() {
				time.Sleep(time.Millisecond) // the other one waits by then
				_ = lease.Release(context.Background())
			}()
			begin()
			if next, err := l.Acquire(ctx(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(next), "a lease that is over was handed on")
			}
		},
	}
	for name, call := range calls {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s over %d", name, nodes), func(t *testing.T) {
				for at, came := 1, true; came; at++ {
					for _, stays := range []bool{false, true} {
						synctest.Test(t, func(t *testing.T) {
							c := &jumpClock{}
							l := locktest.OverMem(t, locktest.MemNodes(nodes), redlock.WithClock(c), redlock.WithLogger(slog.New(slog.DiscardHandler)))
							require.NoError(t, l.Init(t.Context()))
							var began time.Time
							call(t, l, c, func() {
								synctest.Wait()
								c.begin(at, stays)
								began = time.Now()
							})
							came = c.end()
							require.LessOrEqual(t, time.Since(began), time.Second+locktest.NodeTimeoutOf(l), "reading %d, stays: %v", at, stays)
						})
					}
				}
			})
		}
	}
}
