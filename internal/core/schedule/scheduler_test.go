package schedule

import (
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// movingClock gains a nanosecond with every reading, as a real clock would. Its origin is arbitrary.
type movingClock struct {
	clock.Source
	origin              time.Time
	readings, suspended atomic.Int64
}

func (c *movingClock) Instant() (mono, boot, wall time.Duration) {
	mono = time.Since(c.origin) + time.Duration(c.readings.Add(1))
	return mono, mono + time.Duration(c.suspended.Load()), mono
}

// ticker is a lease that never expires.
type ticker func(now time.Duration)

func (ticker) Expire(clock.Moment) bool { return false }
func (f ticker) Tick(now clock.Moment)  { f(now.Mono) }

// tooOften ends a lease that spins, since virtual time would stand still.
const tooOften = 10_000

// add schedules a lease, now and in each Tick, for the times that next returns. It returns the count of its Ticks.
func add(s *Scheduler[ticker], next func(now time.Duration) (due, end time.Duration)) *atomic.Int64 {
	e := &Entry[ticker]{}
	ticks := &atomic.Int64{}
	set := func(now time.Duration) {
		due, end := next(now)
		s.Set(e, due, end)
	}
	e.Lease = func(now time.Duration) {
		if ticks.Add(1) < tooOften {
			set(now)
		}
	}
	set(clock.Read(s.clock).Mono)
	return ticks
}

func TestScheduler_ExtremeTimesOfOneLeaseDelayNoOther(t *testing.T) {
	times := []time.Duration{math.MinInt64, math.MinInt64 + time.Second, -1, 0, 1, clock.Longest, math.MaxInt64}
	for _, origin := range []time.Duration{-time.Hour, time.Hour} {
		for _, due := range times {
			for _, end := range times {
				synctest.Test(t, func(t *testing.T) {
					s := New[ticker](&movingClock{Source: clock.System(), origin: time.Now().Add(origin)})
					defer s.Close()
					odd := add(s, func(time.Duration) (_, _ time.Duration) { return due, end })
					usual := add(s, func(now time.Duration) (_, _ time.Duration) { return now + 10*time.Millisecond, now + time.Second })

					time.Sleep(105 * time.Millisecond)
					require.EqualValues(t, 10, usual.Load(), "due %v, end %v", due, end)
					require.Less(t, odd.Load(), int64(110), "due %v, end %v", due, end)
				})
			}
		}
	}
}

func TestASuspendIsNoticedWhileOneLeaseKeepsTheSchedulerBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &movingClock{Source: clock.System(), origin: time.Now()}
		s := New[ticker](c)
		defer s.Close()
		quiet := add(s, func(now time.Duration) (_, _ time.Duration) { return now + time.Hour, now + time.Hour })
		add(s, func(now time.Duration) (_, _ time.Duration) {
			time.Sleep(2 * minGap)
			return now, now + time.Hour
		})

		time.Sleep(time.Second)
		c.suspended.Store(int64(time.Hour))
		time.Sleep(clockCheckEvery)
		require.EqualValues(t, 1, quiet.Load())
	})
}
