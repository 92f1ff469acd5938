package interleave

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// seeds is enough for each of two outcomes to be seen.
const seeds = 20

// play runs body under each seed, with stalls, and counts how often it returned.
func play(t *testing.T, body func(*Schedule)) (returned int) {
	t.Helper()
	for seed := range uint64(seeds) {
		synctest.Test(t, func(*testing.T) {
			s := New(seed, Odds{Stall: 3, Freeze: 10, Longest: time.Second})
			if s.Play(time.Hour, func() { body(s) }) {
				returned++
			}
		})
	}
	return returned
}

// twice runs f in two goroutines, and waits for both.
func twice(f func()) {
	var both WaitGroup
	both.Go(f)
	both.Go(f)
	both.Wait()
}

func TestSomeSeedsLoseAnUpdateUnlessAMutexIsHeld(t *testing.T) {
	sums := func(around func(add func())) map[int]bool {
		seen := make(map[int]bool)
		require.Equal(t, seeds, play(t, func(*Schedule) {
			sum := 0
			twice(func() {
				around(func() {
					was := sum
					Now() // a reading of the clock lets the other one go on
					sum = was + 1
				})
			})
			seen[sum] = true
		}))
		return seen
	}

	require.Equal(t, map[int]bool{1: true, 2: true}, sums(func(add func()) { add() }))

	var mu Mutex
	require.Equal(t, map[int]bool{2: true}, sums(func(add func()) {
		mu.Lock()
		defer mu.Unlock()
		add()
	}))

	require.Panics(t, mu.Unlock)
}

func TestOnce_BlocksASecondCallerUntilTheFirstReturns(t *testing.T) {
	require.Equal(t, seeds, play(t, func(*Schedule) {
		var once Once
		calls := 0
		twice(func() {
			once.Do(func() {
				Sleep(time.Minute)
				calls++
			})
			assert.Equal(t, 1, calls)
		})
	}))
}

func TestAChannelKeepsItsOrderAndTellsItsEnd(t *testing.T) {
	require.Equal(t, seeds, play(t, func(*Schedule) {
		c := make(chan int)
		var sender WaitGroup
		sender.Go(func() {
			Put(c)(1)
			Put(c)(2)
			Close(c)
		})
		assert.Equal(t, []int{1, 2}, []int{Take(c), Take(c)})
		end := From(c)
		Select(false, end)
		assert.False(t, end.OK)
		sender.Wait()
	}))
}

func TestSelectTakesAnyCaseThatIsReady(t *testing.T) {
	taken := make(map[int]bool)
	play(t, func(*Schedule) {
		silent, roomy := make(chan int), make(chan int, 1)
		taken[Select(true, From(silent), To(roomy)(1), To(roomy)(2))] = true
		assert.Equal(t, -1, Select(true, From(silent), To(roomy)(3)))
	})
	require.Equal(t, map[int]bool{1: true, 2: true}, taken)
}

func TestStop_TakesNoTimeAfterCalm(t *testing.T) {
	stops := func() time.Duration {
		began := time.Now()
		for range 50 {
			Stop()
		}
		return time.Since(began)
	}
	require.Equal(t, seeds, play(t, func(s *Schedule) {
		assert.Positive(t, stops())
		s.Calm()
		assert.Zero(t, stops())
	}))
}
