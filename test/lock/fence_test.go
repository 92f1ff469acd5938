package lock_test

import (
	"context"
	"database/sql/driver"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
)

// fenced sets the nodes' clocks off by skew, and returns a connected Locker with fencing.
func (w *world) fenced(skew ...time.Duration) *redlock.Locker {
	for i, d := range skew {
		w.mems[i].SkewClock(d, 1)
	}
	return w.connected(redlock.WithFencing())
}

func TestFence_RisesWhateverTheClocks(t *testing.T) {
	for name, skew := range map[string][]time.Duration{
		"one node": {0}, "three": {0, 0, 0}, "skewed": {0, 300 * time.Millisecond, -300 * time.Millisecond},
		"one far off": {0, time.Hour, 0}, "five": {0, 90 * time.Second, 5, -time.Hour, 100 * time.Millisecond},
	} {
		inCase(t, name, setup{nodes: len(skew), ttl: time.Second}, func(t *testing.T, w *world) {
			l := w.fenced(skew...)
			var last redlock.Fence
			for range 200 {
				f := locktest.GrantedFence(t, l)
				require.Greater(t, f, last)
				require.Less(t, f, redlock.Fence(time.Now().Add(2*time.Second).UnixMicro()))
				last = f
			}
		})
	}
}

func TestFence_NeedsWithFencingAndOutlastsExtend(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.locker()
		require.Zero(t, locktest.GrantedFence(t, l))

		lease := acquire(t, l, "x", redlock.WithFencing(), redlock.WithLabel("me"))
		synctest.Wait()
		_, ttl, ok := w.mems[0].Get("redlock:f:lock:x")
		require.True(t, ok)
		require.Equal(t, time.Hour, ttl)

		was := lease.Fence()
		require.NoError(t, lease.Extend(t.Context(), time.Second))
		require.Equal(t, was, lease.Fence(), "extending does not change it")
		synctest.Wait()
		w.holds("redlock:l:lock:x", "me", 0)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestFence_IsASQLValue(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 5)
	require.NotNil(t, nodes.At(4))

	for _, fence := range []redlock.Fence{7, locktest.GrantedFence(t, l, redlock.WithFencing())} {
		require.NotZero(t, fence)
		v, err := fence.Value()
		require.NoError(t, err)
		require.Equal(t, driver.Value(int64(fence)), v)
	}

	require.ErrorIs(t, errOf(redlock.Fence(1<<53).Value()), redlock.ErrConfig)
}

// A grant costs one round trip where the nodes' clocks are alike and none has missed the one
// before: one call to each node, and its closing check.
func TestFence_TakesOneRoundTrip(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced(0, 40*time.Millisecond, -40*time.Millisecond)
		for i := range 50 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
			before := w.mems[0].Commands()
			lease := acquire(t, l, "x")
			synctest.Wait()
			if i > 0 { // from here on the clocks are known
				require.Equal(t, 2, w.mems[0].Commands()-before)
			}
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

// Every hand-over inside the process has a higher number than the one before, and
// the next acquire a higher one than all of them.
func TestFence_RisesWithEachHandOver(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced()
		got := make(chan redlock.Fence, 100)
		done := make(chan error, 30)
		for range 30 {
			go func() {
				done <- l.Do(t.Context(), "x", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					got <- lease.Fence()
					return nil
				})
			}()
		}
		for range 30 {
			require.NoError(t, <-done)
		}

		last, alike := redlock.Fence(0), 0
		for range 30 {
			f := <-got
			require.Greater(t, f, last)
			if f == last+1 {
				alike++
			}
			last = f
		}
		require.Greater(t, alike, 15, "hand-overs take the numbers of one block")
	})
}

func TestWithFencing_FailsWithErrClockSpread(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced(0, time.Minute, -time.Minute)

		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrClockSpread)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, "its clock is 1m0s behind the median of the nodes, and fencing allows 753ms; set its clock (NTP)")

		synctest.Wait()
		require.NotContains(t, w.mems[0].Keys(), "lock:x", "the attempt was undone")
		tryAcquire(t, w.locker(), "plain")

		w.mems[1].SkewClock(0, 1)
		require.Positive(t, locktest.GrantedFence(t, l))
	})
}

// A counter that is far ahead on one node does not lift the others' for ever.
func TestWithFencing_IgnoresOneCounterFarAhead(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced()
		w.mems[1].Put("redlock:f:lock:x", "9000000000000000", time.Hour)
		require.Less(t, locktest.GrantedFence(t, l), redlock.Fence(time.Now().Add(time.Minute).UnixMicro()))

		w.mems[0].Kill()
		requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrClockSpread, "delete redlock:f:lock:x on that node")

		w.mems[2].Put("redlock:f:lock:x", "no number", time.Hour)
		require.ErrorContains(t, errOf(l.TryAcquire(t.Context(), "x")), "FENCE the counter redlock:f:lock:x is no number")
	})
}

func TestWithFencing_FreesTheLockWhenTheWriteBackFails(t *testing.T) {
	inWorld(t, setup{ttl: time.Second}, func(t *testing.T, w *world) {
		l := w.fenced()
		for i, n := range w.mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Duration(i+1)*100*time.Millisecond).UnixMicro()), time.Hour)
		}
		w.mems[:2].Refuse(backend.Raise, errOOM)

		requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrNoQuorum, "the fencing token could not be written to a quorum", "OOM")
		w.gone("lock:x")

		ctx := expiring(t, 30*time.Millisecond)
		for _, n := range w.mems {
			n.Refuse(backend.Raise, nil)
			n.Delay(20 * time.Millisecond) // the second round does not come to an end
		}
		require.ErrorIs(t, errOf(l.Acquire(ctx, "x")), context.DeadlineExceeded)
	})
}

// The nodes are retired between the vote and the write-back. The error names that, and not the fence.
func TestWithFencing_NamesNodesRetiredBeforeTheWriteBack(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		for i, n := range w.mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Duration(i+1)*100*time.Millisecond).UnixMicro()), time.Hour)
		}

		var retiring atomic.Bool
		var retireErr error
		operator, retired := w.locker(), make(chan struct{})
		l := w.through(func(b batch) error {
			if b.has(backend.Raise) {
				if !retiring.Swap(true) {
					retireErr = operator.Retire(t.Context())
					close(retired)
				}
				<-retired
			}
			return b.send()
		})

		_, err := l.TryAcquire(t.Context(), "x", redlock.WithFencing())
		require.True(t, retiring.Load(), "no write-back: %v", err)
		<-retired
		require.NoError(t, retireErr)

		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "retired")
	})
}

// A counter that another Locker has made costs no second round trip.
func TestWithFencing_TakesOneRoundTripAtAnyDistance(t *testing.T) {
	for _, trip := range []time.Duration{node.NearLink, 20 * time.Millisecond} {
		inCase(t, trip.String(), setup{nodes: 1, opts: []redlock.Option{redlock.WithFencing()}}, func(t *testing.T, w *world) {
			w.mems.Delay(trip)
			a, b := w.connected(), w.connected()
			var last redlock.Fence
			for _, l := range []*redlock.Locker{a, a, b, a} {
				time.Sleep(2 * trip) // nothing is in flight
				start := time.Now()
				lease := acquire(t, l, "x")
				require.Equal(t, trip, time.Since(start))
				require.Greater(t, lease.Fence(), last)
				last = lease.Fence()
				require.NoError(t, lease.Release(t.Context()))
			}
		})
	}
}

// fencedSetup is for the tests of fencing, whose limits follow from the max TTL.
var fencedSetup = setup{ttl: time.Second, opts: []redlock.Option{redlock.WithFencing()}}

// That node answers by its clock, which is then far ahead of the block's end, and its vote is needed.
func TestFence_RisesBesideANodeThatMissedTheBlock(t *testing.T) {
	for name, ahead := range map[string]bool{"two others are down": false, "another's counter is far ahead": true} {
		inCase(t, name, setup{nodes: 5}, func(t *testing.T, w *world) {
			l := w.fenced()
			if ahead {
				w.mems[2].Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
			}

			w.mems[3].Refuse(backend.Acquire, errOOM)
			first := locktest.GrantedFence(t, l)
			synctest.Wait()

			w.mems[3].Refuse(backend.Acquire, nil)
			if ahead {
				w.mems[4].Refuse(backend.Acquire, errOOM)
			} else {
				w.mems[:2].Kill()
				time.Sleep(seal.Quarantine(locktest.DefaultTTL)/2 - 100*time.Millisecond)
			}

			lease := tryAcquire(t, l, "x")
			require.Greater(t, lease.Fence(), first)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// The counters are ahead of the clocks, and a third node has a number that lies in the block: of an
// attempt that reached it alone. Its next block must begin behind the numbers that were used.
func TestFence_RisesPastAnOverlappingBlock(t *testing.T) {
	inWorld(t, fencedSetup, func(t *testing.T, w *world) {
		a, b := w.process(), w.process()
		away := func(err error, nodes ...int) {
			for _, i := range nodes {
				w.mems[i].Refuse(backend.Acquire, err)
			}
		}

		// A failed attempt advances the counter of node 2 alone.
		w.mems.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(500*time.Millisecond).UnixMicro()), time.Hour)
		away(errOOM, 0, 1)
		before, _, _ := w.mems[2].Get("redlock:f:lock:x")
		for now := before; now == before; now, _, _ = w.mems[2].Get("redlock:f:lock:x") {
			_, err := b.AcquireAll(t.Context(), []string{"x", "y"}, redlock.WithWait(0)) // takes one number
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			synctest.Wait()
		}

		// Nodes 0 and 1 grant a block, and five of its tokens are used.
		away(nil, 0, 1)
		away(errOOM, 2)
		var last redlock.Fence
		for range 5 {
			last = locktest.GrantedFence(t, a)
		}

		// The next grant needs the vote of node 2.
		away(nil, 2)
		away(errOOM, 0)
		require.Greater(t, locktest.GrantedFence(t, a), last)
	})
}

// The votes are asked for in time, and come when a node that lost a grant votes again.
func TestFence_RisesWhenTheVotesOutlastAQuarantine(t *testing.T) {
	inWorld(t, setup{ttl: time.Minute, opts: []redlock.Option{redlock.WithNodeTimeout(time.Minute), redlock.WithFencing()}}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		w.warm(a)
		w.warm(b)
		locktest.GrantedFence(t, a)
		time.Sleep(time.Second)

		// Node 2 misses the second grant, and node 0 loses it by a restore. Its quarantine begins with the next call.
		copied := w.mems[0].Snapshot()
		w.mems[2].Refuse(backend.Acquire, errOOM)
		second := locktest.GrantedFence(t, b)
		time.Sleep(time.Second)
		w.mems[0].Restore(copied)
		w.mems[2].Refuse(backend.Acquire, nil)
		w.warm(b)

		// Node 1 alone remembers that grant, and dies. The others answer only after the quarantine of node 0.
		q := seal.Quarantine(time.Minute)
		time.Sleep(q/2 - time.Second)
		w.mems[1].Kill()
		w.mems[0].Hang()
		w.mems[2].Hang()
		time.AfterFunc(q/2+2*time.Second, func() { w.mems[0].Resume(); w.mems[2].Resume() })

		// Both answer within the node timeout, and are a quorum by then: the lock is granted, though neither knows the second grant.
		require.Greater(t, tryAcquire(t, a, "x").Fence(), second)
	})
}

// Earlier leases of the process do not change the limit.
func TestWithFencing_KeepsTheLimitOfHandOvers(t *testing.T) {
	for before := range 4 {
		inCase(t, fmt.Sprintf("%d earlier leases", before), fencedSetup, func(t *testing.T, w *world) {
			a, b := w.process(), w.process()
			for range before {
				locktest.GrantedFence(t, a)
			}
			who := make(chan string, 100)
			run := func(l *redlock.Locker, name string) {
				lease, err := l.Acquire(t.Context(), "x")
				if err != nil {
					return
				}
				who <- name
				time.Sleep(5 * time.Millisecond)
				_ = lease.Release(t.Context())
			}

			// Forty callers of the holder's process wait, and then one of another process.
			first := acquire(t, a, "x")
			for range 40 {
				go run(a, "a")
			}
			synctest.Wait()
			go run(b, "b")
			time.Sleep(20 * time.Millisecond)

			require.NoError(t, first.Release(t.Context()))
			time.Sleep(time.Second)
			for in := 0; ; in++ {
				if name := <-who; name == "b" {
					require.LessOrEqual(t, in, protocol.MaxHandOvers, "before %d", before)
					return
				}
			}
		})
	}
}
