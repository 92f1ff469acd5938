package guards_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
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

		// The next grant comes from the two nodes that refused the write-back.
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

// scenarioPastBlock: the counters are ahead of the clocks, the last number of a block is held, and
// another call of the process waits.
func scenarioPastBlock(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		}

		// The lease is handed over once for each fencing token of a block.
		last, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		for range protocol.FenceBlock {
			heir := make(chan *redlock.Lease)
			go func() {
				lease, _ := a.Acquire(t.Context(), "x")
				heir <- lease
			}()
			synctest.Wait()
			require.NoError(t, last.Release(t.Context()))
			last = <-heir
		}
		require.NoError(t, last.Release(t.Context()))

		if locktest.GrantedFence(t, b) <= last.Fence() {
			return "a hand-over had a number that the next grant had, too"
		}
		return ""
	}, redlock.WithFencing())
}
