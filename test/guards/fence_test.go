package guards_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// storyBlindNumbers: somebody else has the name before it comes back to who had it first.
func storyBlindNumbers(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		var last redlock.Fence
		for _, l := range []*redlock.Locker{a, b, a} {
			f := locktest.GrantedFence(t, l)
			if f <= last {
				return "who came back had a lower fence than the one in between"
			}
			last = f
		}
		return ""
	}, redlock.WithFencing())
}

// storyOldNumbers: one node is set back to what it knew before the other's grant, the second
// had no part in that grant, and the third is gone when the first holder comes back.
func storyOldNumbers(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		locktest.GrantedFence(t, a)
		copied := mems[0].Snapshot()
		mems[2].Kill()
		second := locktest.GrantedFence(t, b)
		mems[0].Restore(copied)
		mems[2].Start()
		for range 20 { // until both vote again
			_ = b.Do(t.Context(), "warm", func(context.Context) error { return nil })
			time.Sleep(seal.Quarantine(time.Second) / 4)
		}
		// An acquire that is repeated on a new connection would use no leftovers.
		require.NoError(t, a.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		synctest.Wait()
		mems[1].Kill()
		if locktest.GrantedFence(t, a) <= second {
			return "a node had lost a grant, and the next one had a lower fence"
		}
		return ""
	}, redlock.WithFencing())
}

// storyOldEnd: B's fencing token is 3 s ahead, by the clock of node 2. Node 1 is set back to before B's
// grant. A's next attempt asks node 0 at once, and reaches node 1 when that is just out of quarantine.
func storyOldEnd(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		r := &rivals{t: t, nodes: locktest.MemNodes(3)}
		opts := []redlock.Option{redlock.WithFencing(), redlock.WithNodeTimeout(10 * time.Second)}
		a, b := r.connect(&r.aLinks, opts...), r.connect(&r.bLinks, opts...)
		locktest.StopListWatch(a)
		require.NoError(t, a.Init(t.Context()))
		require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error {
			synctest.Wait() // all three nodes have its block
			return nil
		}))
		synctest.Wait()
		r.start = time.Now()
		const counter = backend.FencePrefix + "lock:x"
		oldEnd, _, _ := r.nodes[1].Get(counter)

		r.nodes[2].StepClock(3 * time.Second)
		r.bLinks[0].setCut(true)
		second := locktest.GrantedFence(t, b)
		synctest.Wait()
		r.nodes[0].Delete(counter) // it gives a new block, as after an attempt that failed
		r.nodes[1].Flush()
		r.nodes[1].Put(counter, oldEnd, time.Hour)
		_, _ = b.TryAcquire(t.Context(), "begins the quarantine", redlock.WithoutRenewal())

		r.sleepUntil(2500)
		r.aLinks[2].setCut(true)
		r.aLinks[1].plan(batchFault{op: backend.Acquire, requestDelay: 9700 * time.Millisecond})
		if lease, err := a.TryAcquire(t.Context(), "x"); err == nil && lease.Fence() <= second {
			sin = "a node had lost a grant and showed the end before it, and the fencing token fell"
		}
	})
	return sin
}

// storyPastBlock: the counters are ahead of the clocks, the last number of a block is held, and
// another call of the process waits.
func storyPastBlock(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		}
		for range protocol.FenceBlock - 1 {
			locktest.GrantedFence(t, a)
		}
		last, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		heir := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(t.Context(), "x")
			heir <- lease
		}()
		synctest.Wait()
		require.NoError(t, last.Release(t.Context()))
		second := <-heir
		require.NoError(t, second.Release(t.Context()))
		if locktest.GrantedFence(t, b) <= second.Fence() {
			return "a hand-over had a number that the next grant had, too"
		}
		return ""
	}, redlock.WithFencing())
}
