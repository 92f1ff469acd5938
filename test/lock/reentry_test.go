package lock_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
)

func TestAcquire_RefusesToNestWithoutWithReentry(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x")
		requireError(t, errOf(a.Acquire(outer.Context(), "x")), redlock.ErrConfig, "WithReentry")
		require.NoError(t, a.Do(outer.Context(), "y", nothing), "another name is no matter")
		require.ErrorIs(t, errOf(w.locker().TryAcquire(outer.Context(), "x", redlock.WithReentry())), redlock.ErrHeld, "another Locker's lease is another's")
	})
}

// A second lock of the same name by the same client waits as anybody's would, or
// is refused at once where it would wait for itself. It touches the first lease
// in neither case.
func TestAcquire_LeavesAnEarlierLeaseOfItsLockerAlone(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		first := acquire(t, a, "x")
		for _, opts := range [][]redlock.LockOption{nil, {redlock.WithReentry()}} {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			start := time.Now()
			second, err := a.Acquire(ctx, "x", opts...)
			require.Equal(t, 300*time.Millisecond, time.Since(start))
			require.Nil(t, second)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorIs(t, err, redlock.ErrHeld)
			cancel()
			require.ErrorIs(t, errOf(a.TryAcquire(t.Context(), "x", opts...)), redlock.ErrHeld)
		}
		require.Zero(t, took(func() {
			_, err := a.Acquire(first.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.NotErrorIs(t, err, redlock.ErrHeld)
		}))
		time.Sleep(time.Second)
		w.holds("lock:x", first.Token(), 0, 1, 2)
		require.NoError(t, first.Err())
		require.NoError(t, first.Release(t.Context()))
		w.gone("lock:x")
	})
}

func nested(t *testing.T, c acquirer, outer *redlock.Lease, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	inner, err := c.TryAcquire(outer.Context(), "x", append(opts, redlock.WithReentry())...)
	require.NoError(t, err)
	return inner
}

func TestWithReentry_FreesTheLockWithTheLastRelease(t *testing.T) {
	for name, order := range map[string][3]int{
		"inside out": {2, 1, 0}, "outside in": {0, 1, 2}, "any": {1, 0, 2},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			a := w.spy()
			outer := acquire(t, a, "x")
			synctest.Wait()
			acquires := a.count(backend.Acquire)
			inner := nested(t, a, outer)
			all := []*redlock.Lease{outer, inner, nested(t, a, inner)}
			require.Equal(t, acquires, a.count(backend.Acquire), "a nested lease asks nobody")
			for i, k := range order {
				le := all[k]
				ctx := le.Context()
				require.NoError(t, le.Err())
				require.Equal(t, outer.Token(), le.Token())
				require.Contains(t, w.mems[0].Keys(), "lock:x")
				require.NoError(t, le.Release(t.Context()))
				require.ErrorIs(t, le.Err(), redlock.ErrReleased)
				require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
				require.ErrorIs(t, le.Release(t.Context()), redlock.ErrReleased)
				require.ErrorIs(t, le.Extend(t.Context(), time.Second), redlock.ErrReleased)
				require.ErrorIs(t, context.Cause(le.Context()), redlock.ErrReleased)
				for _, other := range order[i+1:] {
					require.NoError(t, all[other].Err())
				}
			}
			w.gone("lock:x")
		})
	}
}

func TestWithReentry_ChangesNothingOfTheOuterLease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.spy()
		outer := acquire(t, a, "x", redlock.WithTTL(4*time.Second), redlock.WithoutRenewal())
		until := outer.Until()
		for _, ttl := range []time.Duration{time.Second, 8 * time.Second} {
			inner := nested(t, a, outer, redlock.WithTTL(ttl), redlock.WithRenewal(), redlock.WithLabel("inner"))
			require.Equal(t, until, inner.Until())
			time.Sleep(500 * time.Millisecond)
			require.NoError(t, inner.Release(t.Context()))
			require.Equal(t, until, outer.Until())
		}
		require.Zero(t, a.count(backend.Extend))
		for _, opt := range []redlock.LockOption{redlock.WithMaxHold(time.Second), redlock.WithMinHold(time.Second)} {
			require.ErrorIs(t, errOf(a.Acquire(outer.Context(), "x", redlock.WithReentry(), opt)), redlock.ErrConfig)
		}
		inner := nested(t, a, outer)
		require.NoError(t, inner.Extend(t.Context(), 8*time.Second))
		require.Equal(t, inner.Until(), outer.Until(), "there is one validity")
		require.True(t, outer.Until().After(until))
	})
}

// Nested leases have one renewal among them, at the pace of the outer one, and
// none when all are released.
func TestWithReentry_SharesOneRenewal(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.spy(redlock.WithReentry())
		outer := acquire(t, a, "x", redlock.WithTTL(3*time.Second))
		until := outer.Until()
		all := []*redlock.Lease{outer}
		for _, ttl := range []time.Duration{time.Second, 10 * time.Second} {
			inner, err := a.Acquire(all[len(all)-1].Context(), "x", redlock.WithTTL(ttl))
			require.NoError(t, err)
			require.Equal(t, until, outer.Until(), "a nested TTL of %v changes nothing", ttl)
			all = append(all, inner)
		}
		time.Sleep(30500 * time.Millisecond)
		require.InDelta(t, 3*30, a.count(backend.Extend), 6, "one extend per second and node")
		for _, lease := range all {
			require.NoError(t, lease.Err())
			require.NoError(t, lease.Release(t.Context()))
		}
		synctest.Wait()
		sent := a.count(backend.Extend)
		time.Sleep(time.Hour)
		require.Equal(t, sent, a.count(backend.Extend))
		w.gone("lock:x")
	})
}

func TestWithReentry_LosesAllLeasesTogether(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x", redlock.WithTTL(time.Second))
		inner := nested(t, a, outer)
		octx, ictx := outer.Context(), inner.Context()
		w.mems.Kill()
		time.Sleep(time.Second)
		for _, ctx := range []context.Context{octx, ictx} {
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
		}
		require.ErrorIs(t, inner.Release(t.Context()), redlock.ErrLost)
		require.ErrorIs(t, outer.Release(t.Context()), redlock.ErrLost)
	})
}

// Do nests, and its function's context carries the innermost lease that stands.
func TestWithReentry_NestsDo(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker(redlock.WithReentry())
		boom := errors.New("boom")
		require.NoError(t, a.Do(t.Context(), "x", func(ctx context.Context) error {
			var inside context.Context
			err := a.Do(ctx, "x", func(ctx context.Context) error {
				inside = context.WithoutCancel(ctx) //nolint:fatcontext // it is to outlive the lease
				return boom
			})
			require.ErrorIs(t, err, boom)
			require.NoError(t, ctx.Err())
			// Under a nested lease that is over, the outer one still stands.
			return a.Do(inside, "x", nothing)
		}))
		w.gone("lock:x")
	})
}

func TestWithReentry_HandsOverWithTheLastRelease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x", redlock.WithReentry())
		inner := nested(t, a, outer)
		got := wants(t, a, redlock.WithReentry())
		synctest.Wait()
		require.NoError(t, outer.Release(t.Context()))
		synctest.Wait()
		require.Empty(t, got)
		require.NoError(t, inner.Release(t.Context()))
		next := <-got
		require.Equal(t, outer.Token(), next.Token(), "it was handed over")
		for _, old := range []*redlock.Lease{outer, inner} {
			require.ErrorIs(t, old.Release(t.Context()), redlock.ErrReleased)
		}
		require.NoError(t, next.Err())
		require.NoError(t, next.Release(t.Context()))
	})
}

func TestWithReentry_FreesTheLockOfAForgottenLease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x")
		func() { nested(t, a, outer) }()
		for range 5 {
			runtime.GC()
			synctest.Wait()
		}
		require.NoError(t, outer.Release(t.Context()))
		time.Sleep(20 * time.Second)
		w.gone("lock:x")
	})
}
