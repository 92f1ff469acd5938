package redsync_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
)

// onDistantNodes runs a test on three nodes that take a millisecond, with a free lock.
func onDistantNodes(t *testing.T, test func(w *longLock)) {
	synctest.Test(t, func(t *testing.T) {
		w := &longLock{T: t, mems: locktest.MemNodes(3)}
		require.NoError(t, locktest.OverMem(t, w.mems, redlock.WithKeyPrefix("")).InitForce(t.Context()))
		w.each(func(n *memnode.Node) { n.Delay(time.Millisecond) })
		test(w)
	})
}

func (w *longLock) each(do func(*memnode.Node)) {
	for _, n := range w.mems {
		do(n)
	}
}

// recorded is a delay of a second that records its arguments.
func recorded(calls *[]int) redsync.Option {
	return redsync.WithRetryDelayFunc(func(try int) time.Duration {
		*calls = append(*calls, try)
		return time.Second
	})
}

func TestTheDelayFollowsEachFailureButTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		before func(w *longLock)
		want   error
		calls  []int
	}{
		"free":       {func(*longLock) {}, nil, nil},
		"quarantine": {func(w *longLock) { w.each((*memnode.Node).Forget); _ = w.mutex("seals").TryLock() }, nil, nil},
		"dropped":    {func(w *longLock) { w.each((*memnode.Node).DropSilently) }, nil, []int{1}},
		"held":       {func(w *longLock) { w.lock(w.process("holder")) }, redlock.ErrHeld, []int{1, 2, 3}},
		"held here":  {func(w *longLock) { w.lock(w.process("caller")) }, redlock.ErrHeld, []int{1, 2, 3}},
		"down":       {func(w *longLock) { w.cut(true) }, redlock.ErrNoQuorum, []int{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			onDistantNodes(t, func(w *longLock) {
				locked(w.T, w.process("caller"), "connects")
				pass(time.Second)
				c.before(w)

				var calls []int
				require.ErrorIs(w, w.mutex("caller", redsync.WithTries(4), recorded(&calls)).Lock(), c.want)
				require.Equal(w, c.calls, calls)
			})
		})
	}
}

func TestADroppedConnectionCostsEachCallerOneTry(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		rs := w.process("caller")
		locked(w.T, rs, "connects")
		pass(time.Second)
		w.each((*memnode.Node).DropSilently)

		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				m := rs.NewMutex("job", redsync.WithTries(4))
				if assert.NoError(w, m.Lock()) {
					_, _ = m.Unlock()
				}
			})
		}
		all.Wait()
	})
}

// Twenty callers of one Redsync begin to Lock while all nodes hang for 30 s, and each acquires the lock in the end.
func TestCallersShareNoFailedTry(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		rs := w.process("caller")
		locked(w.T, rs, "connects")
		pass(time.Second)
		w.each((*memnode.Node).Hang)
		time.AfterFunc(30*time.Second, func() { w.each((*memnode.Node).Resume) })

		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				m := rs.NewMutex("job")
				if assert.NoError(w, m.Lock()) {
					_, _ = m.Unlock()
				}
			})
			time.Sleep(time.Millisecond)
		}
		all.Wait()
	})
}

// A key with the call's value may be that of its own failed try, but also a holder's.
func TestAnEqualValueIsNoGrantAfterAnOutage(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		w.holder = w.lock(w.process("holder"), valued("host"))
		w.cut(true)
		time.AfterFunc(time.Second, func() { w.cut(false) })
		require.ErrorIs(w, w.mutex("caller", valued("host")).Lock(), redlock.ErrHeld)
		succeeds(w.T)(w.holder.Unlock())
	})
}

func TestAnotherCallersBackoffDoesNotPaceTheTries(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		l := locktest.OverMem(w.T, w.mems, redlock.WithKeyPrefix(""), locktest.NoLog)
		w.cut(true)
		go func() {
			_, _ = l.Acquire(w.Context(), "job", redlock.WithBackoff(func(int) time.Duration { return 30 * time.Second }))
		}()
		pass(time.Second)

		start := time.Now()
		require.ErrorIs(w, redsync.Over(l).NewMutex("job", redsync.WithTries(10)).Lock(), redlock.ErrNoQuorum)
		require.Less(w, time.Since(start), 10*time.Second)
	})
}

func TestARivalsAttemptCostsNoTryInAQuarantine(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		w.mems[0].Forget()
		w.mems[1].Forget()
		w.mems[2].Put("job", "attempt", 100*time.Millisecond)
		require.NoError(w, w.mutex("caller", redsync.WithTries(1)).Lock())
	})
}

func TestAConnectionIsDroppedDuringTheWait(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		locked(w.T, w.process("holder"), "job", redsync.WithExpiry(2*time.Second))
		time.AfterFunc(time.Second, func() { w.each((*memnode.Node).DropSilently) })
		require.NoError(w, w.mutex("caller", redsync.WithTries(4), redsync.WithRetryDelay(time.Second)).Lock())
	})
}

func TestAWaiterKeepsItsPlaceFromTryToTry(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		holder, order := w.lock(w.process("holder")), make(chan rune, 4)

		var all sync.WaitGroup
		for _, name := range "abcd" {
			m := w.mutex(string(name), redsync.WithTries(200))
			all.Go(func() {
				err := m.Lock()
				order <- name
				_, _ = m.Unlock()
				assert.NoError(w, err)
			})
			pass(time.Second)
		}

		succeeds(w.T)(holder.Unlock())
		all.Wait()
		require.Equal(w, "abcd", string([]rune{<-order, <-order, <-order, <-order}))
	})
}

func TestOneTryRunsAJobOnceAfterAQuarantine(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		w.each((*memnode.Node).Forget)

		var runs atomic.Int32
		var all sync.WaitGroup
		for _, host := range "abc" {
			m := w.mutex(string(host), redsync.WithTries(1))
			all.Go(func() {
				if m.Lock() == nil {
					runs.Add(1)
					time.Sleep(50 * time.Millisecond)
					_, _ = m.Unlock()
				}
			})
			time.Sleep(70 * time.Millisecond)
		}
		all.Wait()

		require.EqualValues(w, 1, runs.Load())
	})
}

func TestAQuarantineDoesNotLengthenTheWaitForAHolder(t *testing.T) {
	for want, keys := range map[error]int{redlock.ErrHeld: 3, redlock.ErrQuarantined: 1} {
		onDistantNodes(t, func(w *longLock) {
			w.each((*memnode.Node).Forget)
			for _, n := range w.mems[:keys] {
				n.Put("job", "holder", 8*time.Second)
			}

			start := time.Now()
			require.ErrorIs(w, w.mutex("caller", redsync.WithTries(3), redsync.WithRetryDelay(time.Second)).Lock(), want)
			require.Equal(w, 2*time.Second, time.Since(start).Round(time.Second))
		})
	}
}

func TestLockWaitsForOnlyOneQuarantine(t *testing.T) {
	onDistantNodes(t, func(w *longLock) {
		w.each((*memnode.Node).Forget)
		time.AfterFunc(6*time.Second, func() { w.each((*memnode.Node).Forget) })
		require.ErrorIs(w, w.mutex("caller", redsync.WithTries(5)).Lock(), redlock.ErrQuarantined)
	})
}
