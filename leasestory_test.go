package redlock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Stories of guards of the lease's own: what a Release leaves, and what is handed on.

// storyKeptNot: a majority hangs at the Release of a short job that is to keep its name.
func storyKeptNot(t *testing.T) string {
	return story(t, func(t *testing.T, mems []*memnode.Node, a, b *Locker) string {
		lease, err := a.Acquire(t.Context(), "job", WithMinHold(800*time.Millisecond))
		require.NoError(t, err)
		got := time.Now()
		for _, n := range mems[:2] {
			n.Hang()
		}
		require.ErrorIs(t, lease.Release(t.Context()), ErrNoQuorum)
		for _, n := range mems[:2] {
			n.Resume()
		}
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < 800*time.Millisecond {
			return "the deletes that were owed freed a name that was to stay taken"
		}
		return ""
	})
}

// TestMinHoldOfALateAcquire: the keys are older than the lease, so a Release has to let them
// stand for longer than they would.
func TestMinHoldOfALateAcquire(t *testing.T) {
	for _, how := range []func(context.Context, *Locker) (*Lease, error){
		func(ctx context.Context, l *Locker) (*Lease, error) {
			return l.Acquire(ctx, "job", WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *Locker) (*Lease, error) {
			return l.AcquireAll(ctx, []string{"job", "other"}, WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *Locker) (*Lease, error) {
			return l.AcquireShared(ctx, "job", WithMinHold(900*time.Millisecond))
		},
	} {
		require.Empty(t, story(t, func(t *testing.T, mems []*memnode.Node, a, b *Locker) string {
			delay := func(d time.Duration) {
				for _, n := range mems {
					n.Delay(d)
				}
			}
			delay(400 * time.Millisecond)
			lease, err := how(t.Context(), a)
			require.NoError(t, err)
			got := time.Now()
			delay(0)
			require.NoError(t, lease.Release(t.Context()))
			time.Sleep(895*time.Millisecond - time.Since(got)) // the release may have waited behind a slow renewal
			_, err = b.TryAcquire(t.Context(), "job")
			require.ErrorIs(t, err, ErrHeld, "%v after the acquire", time.Since(got))
			second, err := b.Acquire(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, second.Release(t.Context()))
			return ""
		}, WithNodeTimeout(500*time.Millisecond)))
	}
}

// next has another caller of the process wait for a name, after which it is released
// and handed over.
func next(t *testing.T, l *Locker, lease *Lease, before func(), opts ...LockOption) *Lease {
	t.Helper()
	got := make(chan *Lease)
	go func() {
		heir, err := l.Acquire(t.Context(), lease.Names()[0], opts...)
		if err != nil {
			t.Error(err)
		}
		got <- heir
	}()
	synctest.Wait()
	before()
	require.NoError(t, lease.Release(t.Context()))
	return <-got
}

// storyBriefGift: the lease that a caller is handed has less left than the caller's name
// is to stay taken.
func storyBriefGift(t *testing.T) string {
	return story(t, func(t *testing.T, _ []*memnode.Node, a, b *Locker) string {
		first, err := a.Acquire(t.Context(), "job", WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(5 * time.Millisecond)
		const least = 998 * time.Millisecond // the keys last for 995 yet
		heir := next(t, a, first, func() {}, WithoutRenewal(), WithMinHold(least))
		got := time.Now()
		require.Equal(t, first.Token(), heir.Token(), "it was handed over")
		<-heir.Context().Done() // a Release would have let the keys stand
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < least {
			return "a name was free before the min hold of who was handed it"
		}
		return ""
	})
}

// storyBlindGift: Break has ended a lease and another process has the name, when the lease
// is handed on.
func storyBlindGift(t *testing.T) string {
	return story(t, func(t *testing.T, _ []*memnode.Node, a, b *Locker) (sin string) {
		first, err := a.Acquire(t.Context(), "x", WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(50 * time.Millisecond)
		var other *Lease
		heir := next(t, a, first, func() {
			require.NoError(t, b.Break(t.Context(), "x", first.Token()))
			other, err = b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			go func() {
				time.Sleep(200 * time.Millisecond)
				_ = other.Release(t.Context())
			}()
		}, WithoutRenewal())
		if other.Err() == nil && heir.Err() == nil {
			sin = "a lease that Break had ended was handed to a new caller"
		}
		_ = heir.Release(t.Context())
		time.Sleep(200 * time.Millisecond) // for the other's release
		return sin
	})
}

// storyShortCounter: the clocks of two nodes are hours apart, as a long quarantine allows,
// and the first grant's counter is looked for after an hour.
func storyShortCounter(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		mems[0].StepClock(3 * time.Hour)
		opts := []Option{WithMaxTTL(24 * time.Hour), WithTTL(10 * time.Second), WithFencing()}
		a, b := overMem(t, mems, opts...), overMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		full := errors.New("OOM command not allowed")
		mems[2].Refuse(backend.Acquire, full)
		first := grant(t, a)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		time.Sleep(time.Hour + time.Minute)
		mems[0].Refuse(backend.Acquire, full)
		if second := grant(t, b); second <= first {
			sin = "a fence fell by two hours"
		}
	})
	return sin
}
