package lock_test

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

// Who has a name again and again has it by numbers of one block, and only each ninth time by the
// script.
func TestWhoComesBackHasNumbersLeft(t *testing.T) {
	require.Empty(t, locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		var all []redlock.Fence
		ends := make(map[string]int)
		for range 3 * protocol.FenceBlock {
			all = append(all, locktest.GrantedFence(t, a))
			synctest.Wait() // the slowest node may not have answered
			end, _, _ := mems[0].Get("redlock:f:lock:x")
			ends[end]++
		}
		for i := range all[1:] {
			require.Greater(t, all[i+1], all[i])
		}
		delete(ends, "") // where the others were faster, the first grant went without this node
		require.Len(t, ends, 3)
		return ""
	}, redlock.WithFencing()))
}

// A node that knows nothing of the block answers by its clock, which is then far ahead of the
// block's end. All three have to count.
func TestNumbersLeftBesideANodeThatHasNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(10*time.Second), redlock.WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		first := locktest.GrantedFence(t, l)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[3].Kill()
		mems[4].Kill()
		time.Sleep(seal.Quarantine(10*time.Second)/2 - 100*time.Millisecond)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), first)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The counters are ahead of the clocks, and a third node has a number that lies in the block: of an
// attempt that reached it alone. Its next block must begin behind the numbers that were used.
func TestBlocksDoNotOverlap(t *testing.T) {
	require.Empty(t, locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		away := func(err error, nodes ...int) {
			for _, i := range nodes {
				mems[i].Refuse(backend.Acquire, err)
			}
		}
		oom := errors.New("OOM command not allowed")
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(500*time.Millisecond).UnixMicro()), time.Hour)
		}
		away(oom, 0, 1)
		before, _, _ := mems[2].Get("redlock:f:lock:x")
		for now := before; now == before; now, _, _ = mems[2].Get("redlock:f:lock:x") {
			_, err := b.AcquireAll(t.Context(), []string{"x", "y"}, redlock.WithWait(0)) // takes one number
			require.Error(t, err)
			synctest.Wait()
		}
		away(nil, 0, 1)
		away(oom, 2)
		var last redlock.Fence
		for range 5 {
			last = locktest.GrantedFence(t, a)
		}
		away(nil, 2)
		away(oom, 0)
		require.Greater(t, locktest.GrantedFence(t, a), last)
		return ""
	}, redlock.WithFencing()))
}

// The votes are asked for in time, and come when a node that lost a grant votes again.
func TestNumbersThatGrewOldOnTheWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		opts := []redlock.Option{redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(time.Minute), redlock.WithFencing()}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		warm := func(l *redlock.Locker) { _ = l.Do(t.Context(), "warm", func(context.Context) error { return nil }) }
		warm(a)
		warm(b)
		locktest.GrantedFence(t, a)
		synctest.Wait()
		copied := mems[0].Snapshot()
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		second := locktest.GrantedFence(t, b)
		synctest.Wait()
		mems[0].Restore(copied)
		mems[2].Refuse(backend.Acquire, nil)
		warm(b)
		synctest.Wait()
		q := seal.Quarantine(time.Minute)
		time.Sleep(q/2 - time.Second)
		mems[1].Kill()
		mems[0].Hang()
		mems[2].Hang()
		time.AfterFunc(q/2+2*time.Second, func() { mems[0].Resume(); mems[2].Resume() })
		if lease, err := a.TryAcquire(t.Context(), "x"); err == nil {
			require.Greater(t, lease.Fence(), second)
		}
	})
}

// One counter that is far ahead has no say, also where most of the others show an old end.
func TestNumbersLeftBesideACounterFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		oom := errors.New("OOM command not allowed")
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(10*time.Second), redlock.WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		mems[3].Refuse(backend.Acquire, oom)
		first := locktest.GrantedFence(t, l)
		synctest.Wait()
		mems[3].Refuse(backend.Acquire, nil)
		mems[4].Refuse(backend.Acquire, oom)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), first)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A process whose lease began inside a block leaves the name to others no later than any.
func TestWhoHasFewNumbersLeftStandsBack(t *testing.T) {
	for before := range 4 {
		require.Empty(t, locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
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
			first, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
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
					return ""
				}
			}
		}, redlock.WithFencing()))
	}
}
