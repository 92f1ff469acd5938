package interleave

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// order is in which order goroutines go on that are due at one moment, and the schedule's
// own word for it.
func order(t *testing.T, seed uint64) (who []int, digest uint64) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := New(seed, Odds{})
		require.True(t, s.Play(time.Minute, func() {
			var all WaitGroup
			for i := range 5 {
				for k := range 3 { // begun one nanosecond after the other
					AfterFunc(time.Second-time.Duration(i*k), func() { who = append(who, 100*k+i) })
				}
				all.Go(func() {
					Sleep(time.Second - time.Duration(i))
					who = append(who, 1000+i)
				})
				Sleep(1)
			}
			all.Wait()
			Sleep(time.Second)
		}))
		digest = s.Digest()
	})
	return who, digest
}

func TestSchedule_RepeatsItsOrderForTheSameSeed(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first, digest := order(t, 1)
	require.Len(t, first, 20)
	for range 20 {
		again, same := order(t, 1)
		require.Equal(t, first, again)
		require.Equal(t, digest, same)
	}
	other, _ := order(t, 2)
	require.NotEqual(t, first, other)
}

// The runtime numbers the goroutines of timers that fire together at random. That must not show when they meet again.
func TestTimersThatFireTogetherKeepTheirOrderAtLaterStops(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	play := func() (who []int) {
		synctest.Test(t, func(t *testing.T) {
			require.True(t, New(1, Odds{}).Play(time.Minute, func() {
				for i := range 5 {
					AfterFunc(time.Second, func() {
						Take(time.After(time.Second))
						who = append(who, i)
					})
				}
				Sleep(3 * time.Second)
			}))
		})
		return who
	}

	first := play()
	require.Len(t, first, 5)
	for range 20 {
		require.Equal(t, first, play())
	}
}
