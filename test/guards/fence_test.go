package guards_test

import (
	"context"
	"errors"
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

// ahead puts the counters of some nodes ahead of their clocks.
func ahead(mems ...*memnode.Node) {
	for _, n := range mems {
		n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(300*time.Millisecond).UnixMicro()), time.Hour)
	}
}

// scenarioLoneWriteBack: the write-back reaches only the node that had the number.
func scenarioLoneWriteBack(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, _, b *redlock.Locker) string {
		ahead(mems[0])
		mems[2].Delay(20 * time.Millisecond) // the others answer first
		for _, n := range mems[1:] {
			n.Refuse(backend.Raise, errors.New("OOM command not allowed"))
		}
		var first redlock.Fence
		if lease, err := b.TryAcquire(t.Context(), "x"); err == nil {
			first = lease.Fence()
			require.NoError(t, lease.Release(t.Context()))
		}
		mems[0].Kill()
		time.Sleep(50 * time.Millisecond)
		second := locktest.GrantedFence(t, b)
		if second < first {
			return "a grant on the other two nodes had a lower fence"
		}
		return ""
	}, redlock.WithFencing())
}

// scenarioAnyFence: the next grant meets a node that had no part in the one before.
func scenarioAnyFence(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, _, b *redlock.Locker) string {
		ahead(mems[1:]...)
		mems[0].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		first := locktest.GrantedFence(t, b)
		synctest.Wait()
		mems[0].Refuse(backend.Acquire, nil)
		mems[2].Delay(20 * time.Millisecond) // the others answer first
		if second := locktest.GrantedFence(t, b); second < first {
			return "a grant had the fence of a node that had not heard of the one before"
		}
		return ""
	}, redlock.WithFencing())
}

// scenarioBlockStart: the counters are ahead of the clocks, as after a clock that was
// fast, so that what is stored is all that keeps two grants apart.
func scenarioBlockStart(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		}
		first, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		heir := make(chan *redlock.Lease)
		go func() {
			lease, _ := a.Acquire(t.Context(), "x")
			heir <- lease
		}()
		synctest.Wait()
		require.NoError(t, first.Release(t.Context()))
		second := <-heir
		require.Equal(t, first.Token(), second.Token(), "handed over")
		require.NoError(t, second.Release(t.Context()))
		third, err := b.Acquire(t.Context(), "x")
		require.NoError(t, err)
		if third.Fence() <= second.Fence() {
			return "a grant had no higher fence than a hand-over before it"
		}
		return ""
	}, redlock.WithFencing())
}

// scenarioNoSpread: one clock of three is a year fast.
func scenarioNoSpread(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, _, b *redlock.Locker) string {
		mems[1].StepClock(365 * 24 * time.Hour)
		mems[0].Delay(20 * time.Millisecond) // the first two answers disagree
		for range 20 {
			lease, err := b.Acquire(t.Context(), "x", redlock.WithWait(2*time.Second))
			if err != nil {
				return "one clock that is a year fast kept the name from everybody: " + err.Error()
			}
			if lease.Fence() > redlock.Fence(time.Now().Add(time.Hour).UnixMicro()) {
				return "a fence came from a clock that is a year fast"
			}
			require.NoError(t, lease.Release(t.Context()))
		}
		return ""
	}, redlock.WithFencing())
}

// scenarioFarWriteBack: two clocks of three are a year fast, so that they are the
// majority; the third node's counter must not follow them.
func scenarioFarWriteBack(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, _, b *redlock.Locker) string {
		for i, n := range mems[:2] {
			n.StepClock(365*24*time.Hour + time.Duration(i)*time.Millisecond)
		}
		mems[2].Delay(20 * time.Millisecond) // its vote is open when the write-back goes out
		for range 3 {
			lease, err := b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond) // what was queued for it goes out while the lease stands
			require.NoError(t, lease.Release(t.Context()))
			text, _, _ := mems[2].Get("redlock:f:lock:x")
			var counter int64
			if _, err := fmt.Sscan(text, &counter); err == nil && counter > time.Now().Add(time.Hour).UnixMicro() {
				return "a counter was lifted a year beyond its node's clock"
			}
		}
		return ""
	}, redlock.WithFencing())
}

// scenarioBlindNumbers: somebody else has the name before it comes back to who had it first.
func scenarioBlindNumbers(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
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

// scenarioOldNumbers: one node is set back to what it knew before the other's grant, the second
// had no part in that grant, and the third is gone when the first holder comes back.
func scenarioOldNumbers(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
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

// scenarioOldEnd: B's fencing token is 3 s ahead, by the clock of node 2. Node 1 is set back to before B's
// grant. A's next attempt asks node 0 at once, and reaches node 1 when that is just out of quarantine.
func scenarioOldEnd(t *testing.T) (violation string) {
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
			violation = "a node had lost a grant and showed the end before it, and the fencing token fell"
		}
	})
	return violation
}

// scenarioPastBlock: the counters are ahead of the clocks, the last number of a block is held, and
// another call of the process waits.
func scenarioPastBlock(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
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
