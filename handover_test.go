package redlock

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Whoever is handed a lease does not wait for the hook of the one who gave it.
func TestHandOverBeforeTheReleasedHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		l := overMem(t, memNodes(3), WithHooks(Hooks{Released: func(context.Context, ReleaseEvent) {
			if told.Add(1) == 1 {
				time.Sleep(time.Minute)
			}
		}}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		go func() {
			time.Sleep(time.Millisecond)
			_ = lease.Release(context.Background())
		}()
		start := time.Now()
		heir, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, lease.Token(), heir.Token())
		require.Less(t, time.Since(start), 100*time.Millisecond)
		require.NoError(t, heir.Release(t.Context()))
		time.Sleep(time.Minute)
	})
}

// At no moment may the next one have the lease while the old Context is open. And who is
// woken may only just have taken its place in the line.
func TestHandOverEndsTheOldContextFirst(t *testing.T) {
	l := overMem(t, memNodes(3))
	require.NoError(t, l.Init(t.Context()))
	for range 20 {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		old, b := lease.Context(), lease.owner
		first := l.lines.Enter("x", "", &l.settings.lock) // one who is about to contend stands before it
		second := l.lines.Enter("x", "", &l.settings.lock)
		require.Nil(t, l.lines.Exit("x", first))

		b.mu.Lock()
		heir := b.handOver(clock.Read(l.settings.clock))
		select {
		case <-old.Done():
		default:
			t.Error("the lease is another's, and the old Context is open")
		}
		b.mu.Unlock()
		require.Same(t, second, heir)
		var wg sync.WaitGroup
		wg.Go(func() { b.handed(heir) })
		_, got := l.lines.Step("x", second, 0)
		wg.Wait()
		require.Same(t, b, got.Lease)
		require.Nil(t, l.lines.Exit("x", second))
		l.decline(b)
	}
}

// The max hold of who is handed a lease counts from then on.
func TestHandOverWithAMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := overMem(t, memNodes(3))
		require.NoError(t, l.Init(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Second)
		heir := next(t, l, first, func() {}, WithMaxHold(100*time.Millisecond))
		start := time.Now()
		<-heir.Context().Done()
		require.Equal(t, 100*time.Millisecond, time.Since(start))
		lost, ok := errors.AsType[*LostError](context.Cause(heir.Context()))
		require.True(t, ok)
		require.Equal(t, LostMaxHold, lost.Reason)
	})
}

// A hand-over depends on what is asked of the nodes, and on no other option.
func TestHandOverNeedsTheSameLeaseOptions(t *testing.T) {
	for name, c := range map[string]struct {
		option     LockOption
		handedOver bool
	}{
		"the default TTL, spelt out": {WithTTL(usualTTL), true},
		"reentry":                    {WithReentry(), true},
		"backoff":                    {WithBackoff(FullJitter(time.Millisecond, time.Second)), true},
		"min hold":                   {WithMinHold(time.Millisecond), true},
		"TTL":                        {WithTTL(time.Second), false},
		"label":                      {WithLabel("other"), false},
		"renewal":                    {WithoutRenewal(), false},
		"fencing":                    {WithFencing(), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := overMem(t, memNodes(3))
				require.NoError(t, l.Init(t.Context()))
				first, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)
				second := next(t, l, first, func() {}, c.option)
				require.Equal(t, c.handedOver, first.Token() == second.Token())
			})
		})
	}
}

// A broken lease that was handed on all the same ends soon after.
func TestHandOverOfABrokenLease(t *testing.T) {
	_ = story(t, func(t *testing.T, _ []*memnode.Node, a, b *Locker) string {
		first, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		heir := next(t, a, first, func() { require.NoError(t, b.Break(t.Context(), "x", first.Token())) })
		require.Equal(t, first.Token(), heir.Token(), "nobody has looked at the nodes since")
		time.Sleep(3 * usualTTL / 100)
		require.ErrorIs(t, heir.Err(), ErrLost)
		return ""
	})
}

// The node that was asked first answers in the very moment in which it is waited for no
// longer: that is no verdict.
func TestAGateThatAnswersLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		l := overMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		synctest.Wait()
		for _, n := range mems {
			n.Delay(firstNodePatience)
		}
		for range 200 {
			b := l.newOwner("x", &l.settings.lock)
			require.NoError(t, b.runRound(t.Context(), 0))
			b.watch()
			require.NoError(t, newLease(t.Context(), b).Release(t.Context()))
		}
	})
}
