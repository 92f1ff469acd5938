package frozen

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

func TestPromiseOncePerTick(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		tick := redlock.WithTick(time.Now())
		require.NoError(t, w.a.Do(ctx, "x", succeed, tick))
		time.Sleep(time.Hour)
		require.ErrorIs(t, w.b.Do(ctx, "x", succeed, tick), redlock.ErrDone)
		require.NoError(t, w.b.Do(ctx, "x", succeed, redlock.WithTick(time.Now())))
	})
}

func TestPromiseShutdownWaitsForHolders(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		cause := make(chan error, 1)
		go w.a.Do(ctx, "x", func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Minute)
			cause <- context.Cause(ctx)
			return nil
		})
		settle()
		require.NoError(t, w.a.Shutdown(ctx))
		require.Len(t, cause, 1)
		require.ErrorIs(t, <-cause, redlock.ErrShutdown)
		w.requireFree(t, "x")
	})
}

func TestPromiseProcessesAcquireInOrderOfArrival(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease, turns := must(w.a.Acquire(ctx, "x")), make(chan int, 3)
		for i, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}, nil} {
			go w.nodes.NewLocker(t).Do(ctx, "x", func(context.Context) error { turns <- i; return nil }, opts...)
			time.Sleep(time.Second)
		}
		require.Len(t, must(w.b.Inspect(ctx, "x")).Waiting, 3)
		lease.Release(ctx)
		require.Equal(t, []int{0, 1, 2}, []int{<-turns, <-turns, <-turns})
	})
}

func TestPromiseHooksAddUp(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		calls := 0
		count := redlock.WithHooks(redlock.Hooks{AcquireDone: func(context.Context, redlock.AcquireEvent) { calls++ }})
		must(w.nodes.NewLocker(t, count, count).Acquire(ctx, "x"))
		require.Equal(t, 2, calls)
	})
}

func TestPromiseARedsyncKeyHasItsWholeExpiry(t *testing.T) {
	play(t, func(t *testing.T, _ world) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		value := redsync.WithGenValueFunc(func() (string, error) { return "mine", nil })
		require.NoError(t, redsync.Over(l).NewMutex("x", redsync.WithExpiry(10*time.Minute), value).Lock())
		time.Sleep(time.Minute)
		stored, ttl, _ := nodes.At(0).Get("x")
		require.Equal(t, "mine", stored)
		require.InDelta(t, 9, ttl.Minutes(), 0.2)
		require.True(t, must(redsync.Over(l).NewMutex("x", redsync.WithValue("mine")).Unlock()))
	})
}

func TestPromiseIdempotentOptions(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		store, options := httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{Keys: 1}), httplock.Options{RequireKey: true, MaxRequestBytes: 8}
		service := httplock.IdempotentWithOptions(w.a, store, basicUser, options)(orders("order"))
		require.Equal(t, 400, post(service, "ann", "", "").Code)
		require.Equal(t, 403, post(service, "", "key", "").Code)
		require.Equal(t, 413, post(service, "ann", "key", "too many books").Code)
		require.Equal(t, 201, post(service, "ann", "key", "").Code)
		require.Equal(t, 503, post(service, "ann", "other", "").Code)
	})
}
