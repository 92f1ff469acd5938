package clock

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// With timers of package time, this test crashes the race detector, provided that it gets two cores.
func TestAfterFuncRunsManyDueFunctionsAtOnce(t *testing.T) {
	const goroutines, each = 8, 2000
	synctest.Test(t, func(t *testing.T) {
		var ran atomic.Int64
		for range goroutines {
			go func() {
				for range each {
					System().AfterFunc(0, func() { ran.Add(1) })
				}
			}()
		}
		synctest.Wait()
		require.EqualValues(t, goroutines*each, ran.Load())
	})
}

// With time.After, this test crashes the race detector too.
func TestAfterWakesManyGoroutinesThatWereBusy(t *testing.T) {
	const goroutines, each = 8, 2000
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var group sync.WaitGroup
		for range goroutines {
			group.Go(func() {
				timers := make([]<-chan struct{}, each)
				for i := range timers {
					timers[i] = After(time.Second)
				}

				time.Sleep(2 * time.Second)
				for _, over := range timers {
					<-over
				}
				<-After(time.Second)
			})
		}

		group.Wait()
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestAfterFuncStopsOnlyWhatIsNotDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ran := make(chan time.Duration) // unbuffered: f must not run in the caller's goroutine
		start := func(d time.Duration) func() bool { return AfterFunc(d, func() { ran <- d }) }
		start(2 * time.Second)
		require.True(t, start(time.Second)())
		require.False(t, start(-time.Second)())
		require.Equal(t, -time.Second, <-ran)
		require.Equal(t, 2*time.Second, <-ran)
	})
}
