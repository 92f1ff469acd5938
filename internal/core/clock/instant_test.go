package clock

import (
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A period that must end in time uses the clock that advanced most. One that must not end early uses the clock that
// advanced least (hazard H23).
func TestInstantElapsed(t *testing.T) {
	h := time.Hour
	s := time.Second
	for _, c := range []struct {
		name          string
		then, now     Instant
		since, waited time.Duration
	}{
		{"all agree", on(0, 0, 0), on(s, s, s), s, s},
		{"suspended: the monotonic clock stood still", on(0, 0, 0), on(s, h, h), h, s},
		{"a VM snapshot: only the wall clock knows", on(0, 0, 0), on(s, s, h), h, s},
		{"the wall clock stepped back", on(0, 0, h), on(s, s, 0), s, -h},
		{"the wall clock stepped forward", on(0, 0, 0), on(s, s, h+s), h + s, s},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.since, c.now.LongestSince(c.then))
			require.Equal(t, c.waited, c.now.ShortestSince(c.then))
		})
	}
}

func TestCeilMillis(t *testing.T) {
	require.Equal(t, 2*time.Millisecond, CeilMillis(1500*time.Microsecond))
	require.Equal(t, time.Millisecond, CeilMillis(1))
	require.Zero(t, CeilMillis(0))
	require.LessOrEqual(t, CeilMillis(-time.Second), time.Duration(0))
	require.Equal(t, time.Duration(math.MaxInt64), CeilMillis(math.MaxInt64), "no overflow")
}

// plainClock has only what the interface asks for.
type plainClock struct{ now time.Time }

func (c *plainClock) Now() time.Time { return c.now }

func (c *plainClock) AfterFunc(time.Duration, func()) func() bool {
	return func() bool { return false }
}

// tripleClock has the three readings too.
type tripleClock struct{ plainClock }

func (*tripleClock) Instant() (mono, boot, wall time.Duration) { return 1, 2, 3 }

// Read uses Now for all three clocks of a Source that has nothing else. Read and Quick use the three readings of one that
// has them.
func TestReadClocks(t *testing.T) {
	plain := &plainClock{now: time.Unix(7, 0)}
	want := 7 * time.Second
	require.Equal(t, Moment{on(want, want, want), plain.now}, Read(plain))
	triple := &tripleClock{*plain}
	require.Equal(t, Moment{on(1, 2, 3), plain.now}, Read(triple))
	require.Equal(t, Moment{on(1, 2, 3), plain.now}, Quick(triple))
}

// In a synctest bubble, the timers and all three readings of the system clock follow virtual time.
func TestSystemClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := System()
		a := Read(c)
		qa := Quick(c)
		fired := false
		c.AfterFunc(time.Minute, func() { fired = true })
		stop := c.AfterFunc(time.Minute, func() { t.Error("was stopped") })
		require.True(t, stop())
		time.Sleep(time.Hour)
		synctest.Wait()
		require.True(t, fired)
		b := Read(c)
		require.Equal(t, time.Hour, b.LongestSince(a.Instant))
		require.Equal(t, time.Hour, b.At.Sub(a.At))
		require.Equal(t, time.Hour, b.Wall-a.Wall)
		require.Equal(t, time.Hour, b.Boot-a.Boot, "no real time, which on a busy machine runs ahead")
		require.Equal(t, b.At, c.Now())
		require.Equal(t, time.Hour, Quick(c).ShortestSince(qa.Instant), "lanes do without the boot clock, which is never the smallest")
	})
}

func TestSystemClockReadsBoottime(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has it")
	}
	require.NotEqual(t, time.Duration(-1), bootTime(-1), "no CLOCK_BOOTTIME on Linux")
}

// machine is a machine that sleeps, and whose wall clock is set.
type machine struct {
	mono, boot, wall time.Duration
	asked            int
}

func (m *machine) read(b *bootClock) time.Duration {
	return b.at(m.mono, m.wall, func(time.Duration) time.Duration { m.asked++; return m.boot })
}

func (m *machine) pass(awake, asleep, step time.Duration) {
	m.mono += awake
	m.boot += awake + asleep
	m.wall += awake + asleep + step
}

// Through suspends and steps of the wall clock, the cached boot clock stays within twice the slack of the real one,
// which is seldom read.
func TestBootClock(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		m := machine{boot: time.Hour, wall: 1000 * time.Hour}
		var b bootClock
		for range 500 {
			var asleep, step time.Duration
			switch rnd.IntN(20) {
			case 0:
				asleep = time.Duration(1 + rnd.Int64N(int64(time.Hour)))
			case 1:
				asleep = time.Duration(1 + rnd.Int64N(int64(time.Millisecond)))
			case 2:
				step = time.Duration(rnd.Int64N(int64(time.Hour))) - 30*time.Minute
			case 3:
				asleep = time.Duration(1 + rnd.Int64N(int64(time.Hour)))
				step = time.Duration(rnd.Int64N(int64(time.Hour))) - 30*time.Minute
				if (asleep + step).Abs() <= bootSlack {
					step++
				}
			}

			m.pass(time.Duration(rnd.Int64N(int64(time.Millisecond))), asleep, step)
			require.InDelta(t, m.boot, m.read(&b), float64(2*bootSlack), "seed %d", seed)
		}
		require.Less(t, m.asked, 150, "seed %d", seed)
	}
}

// A suspend is hidden if the wall clock is set back by just as much. It shows once the cached reading has expired.
func TestBootClockDetectsASuspendThatTheWallClockHides(t *testing.T) {
	var m machine
	var b bootClock
	m.read(&b)
	m.pass(bootAge-1, time.Hour, -time.Hour)
	require.Equal(t, m.mono, m.read(&b))
	m.pass(1, 0, 0)
	require.Equal(t, m.boot, m.read(&b))
	require.Equal(t, 2, m.asked)
}

// A reading of the boot clock that came a little late, because the goroutine had to
// wait, moves nothing.
func TestBootClockIgnoresADelayedReading(t *testing.T) {
	m := machine{boot: time.Hour}
	var b bootClock
	m.read(&b)
	for _, c := range []struct{ moved, ahead time.Duration }{
		{-bootSlack, time.Hour - bootSlack},
		{bootSlack, time.Hour - bootSlack},
		{1, time.Hour + 1},
	} {
		m.pass(bootAge, 0, 0)
		m.boot += c.moved
		m.read(&b)
		require.Equal(t, m.mono+c.ahead, m.read(&b))
	}
	require.Equal(t, 4, m.asked)
}

func on(mono, boot, wall time.Duration) Instant { return Instant{mono, boot, wall} }
