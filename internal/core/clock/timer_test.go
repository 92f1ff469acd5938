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

// With a time.Timer, this test crashes the race detector too.
func TestAlarm_WakesManyGoroutinesThatWereBusy(t *testing.T) {
	const goroutines, each = 8, 2000
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var group sync.WaitGroup
		for range goroutines {
			group.Go(func() {
				alarms := make([]Alarm, each)
				for i := range alarms {
					alarms[i].Reset(time.Second)
				}

				time.Sleep(2 * time.Second)
				for i := range alarms {
					a := &alarms[i]
					<-a.C
					a.Reset(time.Hour)
					a.Reset(0)
					<-a.C
				}
			})
		}

		group.Wait()
		require.Equal(t, 2*time.Second, time.Since(began))
	})
}

func TestAlarm_SignalsOnlyTheLastReset(t *testing.T) {
	for name, earlier := range map[string]time.Duration{
		"was due at once": 0, "has fired": time.Second, "fires now": 2 * time.Second, "is sooner": 3 * time.Second, "is later": time.Hour,
	} {
		t.Run("the earlier one "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var a Alarm
				a.Reset(earlier)
				time.Sleep(2 * time.Second)

				began := time.Now()
				a.Reset(time.Minute)
				<-a.C
				require.Equal(t, time.Minute, time.Since(began))

				time.Sleep(2 * time.Hour)
				require.Empty(t, a.C)
			})
		})
	}
}

func TestAlarm_StopDropsASignal(t *testing.T) {
	var a Alarm
	a.Reset(0)
	a.Stop()
	require.Empty(t, a.C)
}

func TestAlarm_IsMovedWithoutAllocating(t *testing.T) {
	var a Alarm
	defer a.Stop()
	require.Zero(t, testing.AllocsPerRun(100, func() { a.Reset(Longest) }))
}
