package redlock

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
)

// storyBlindNumbers: somebody else has the name before it comes back to who had it first.
func storyBlindNumbers(t *testing.T) string {
	return story(t, func(t *testing.T, _ []*memnode.Node, a, b *Locker) string {
		var last Fence
		for _, l := range []*Locker{a, b, a} {
			f := grant(t, l)
			if f <= last {
				return "who came back had a lower fence than the one in between"
			}
			last = f
		}
		return ""
	}, WithFencing())
}

// storyOldNumbers: one node is set back to what it knew before the other's grant, the second
// had no part in that grant, and the third is gone when the first holder comes back.
func storyOldNumbers(t *testing.T) string {
	return story(t, func(t *testing.T, mems []*memnode.Node, a, b *Locker) string {
		grant(t, a)
		copied := mems[0].Snapshot()
		mems[2].Kill()
		second := grant(t, b)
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
		if grant(t, a) <= second {
			return "a node had lost a grant, and the next one had a lower fence"
		}
		return ""
	}, WithFencing())
}

// storyOldEnd: B's fencing token is 3 s ahead, by the clock of node 2. Node 1 is set back to before B's
// grant. A's next attempt asks node 0 at once, and reaches node 1 when that is just out of quarantine.
func storyOldEnd(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		r := &rivals{t: t, nodes: memNodes(3)}
		opts := []Option{WithFencing(), WithNodeTimeout(10 * time.Second)}
		a, b := r.connect(&r.aLinks, opts...), r.connect(&r.bLinks, opts...)
		stopListWatch(a)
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
		second := grant(t, b)
		synctest.Wait()
		r.nodes[0].Delete(counter) // it gives a new block, as after an attempt that failed
		r.nodes[1].Flush()
		r.nodes[1].Put(counter, oldEnd, time.Hour)
		_, _ = b.TryAcquire(t.Context(), "begins the quarantine", WithoutRenewal())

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
	return story(t, func(t *testing.T, mems []*memnode.Node, a, b *Locker) string {
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		}
		for range protocol.FenceBlock - 1 {
			grant(t, a)
		}
		last, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		heir := make(chan *Lease)
		go func() {
			lease, _ := a.Acquire(t.Context(), "x")
			heir <- lease
		}()
		synctest.Wait()
		require.NoError(t, last.Release(t.Context()))
		second := <-heir
		require.NoError(t, second.Release(t.Context()))
		if grant(t, b) <= second.Fence() {
			return "a hand-over had a number that the next grant had, too"
		}
		return ""
	}, WithFencing())
}

// Who has a name again and again has it by numbers of one block, and only each ninth time by the
// script.
func TestWhoComesBackHasNumbersLeft(t *testing.T) {
	require.Empty(t, story(t, func(t *testing.T, mems []*memnode.Node, a, _ *Locker) string {
		var all []Fence
		ends := make(map[string]int)
		for range 3 * protocol.FenceBlock {
			all = append(all, grant(t, a))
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
	}, WithFencing()))
}

// A node that knows nothing of the block answers by its clock, which is then far ahead of the
// block's end. All three have to count.
func TestNumbersLeftBesideANodeThatHasNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(5)
		l := overMem(t, mems, WithMaxTTL(10*time.Second), WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		first := grant(t, l)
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
	require.Empty(t, story(t, func(t *testing.T, mems []*memnode.Node, a, b *Locker) string {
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
			_, err := b.AcquireAll(t.Context(), []string{"x", "y"}, WithWait(0)) // takes one number
			require.Error(t, err)
			synctest.Wait()
		}
		away(nil, 0, 1)
		away(oom, 2)
		var last Fence
		for range 5 {
			last = grant(t, a)
		}
		away(nil, 2)
		away(oom, 0)
		require.Greater(t, grant(t, a), last)
		return ""
	}, WithFencing()))
}

// The votes are asked for in time, and come when a node that lost a grant votes again.
func TestNumbersThatGrewOldOnTheWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		opts := []Option{WithMaxTTL(time.Minute), WithTTL(time.Minute), WithNodeTimeout(time.Minute), WithFencing()}
		a, b := overMem(t, mems, opts...), overMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		warm := func(l *Locker) { _ = l.Do(t.Context(), "warm", func(context.Context) error { return nil }) }
		warm(a)
		warm(b)
		grant(t, a)
		synctest.Wait()
		copied := mems[0].Snapshot()
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		second := grant(t, b)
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
		mems := memNodes(5)
		oom := errors.New("OOM command not allowed")
		l := overMem(t, mems, WithMaxTTL(10*time.Second), WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		mems[3].Refuse(backend.Acquire, oom)
		first := grant(t, l)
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
		require.Empty(t, story(t, func(t *testing.T, _ []*memnode.Node, a, b *Locker) string {
			for range before {
				grant(t, a)
			}
			who := make(chan string, 100)
			run := func(l *Locker, name string) {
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
		}, WithFencing()))
	}
}
