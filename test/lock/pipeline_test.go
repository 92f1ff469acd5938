package lock_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// With one node the caller's goroutine may run the batch itself. Its context bounds the
// call all the same, and who comes back too late gets no lease.
func TestOneNodeAndAContextThatEnds(t *testing.T) {
	for _, c := range []struct {
		name  string
		bound func(t *testing.T) context.Context
		most  time.Duration
	}{
		{"deadline", func(t *testing.T) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			t.Cleanup(cancel)
			return ctx
		}, 20 * time.Millisecond},
		{"cancelled", func(t *testing.T) context.Context {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(20*time.Millisecond, cancel)
			return ctx
		}, 150 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(1)
				l := locktest.OverMem(t, mems)
				require.NoError(t, l.Init(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				synctest.Wait()
				mems[0].Delay(150 * time.Millisecond)
				ctx, start := c.bound(t), time.Now()
				lease, err := l.TryAcquire(ctx, "x")
				require.Nil(t, lease)
				require.ErrorIs(t, err, ctx.Err())
				require.LessOrEqual(t, time.Since(start), c.most)
				time.Sleep(time.Second)
				_, _, held := mems[0].Get("lock:x")
				require.False(t, held, "what was set too late was undone")
			})
		})
	}
}

// panicky is a log handler of the caller's that panics when it is armed.
type panicky struct {
	slog.Handler
	armed *atomic.Bool
}

func (p panicky) Enabled(context.Context, slog.Level) bool { return true }

func (p panicky) Handle(context.Context, slog.Record) error {
	if p.armed.Swap(false) {
		panic("the log is full")
	}
	return nil
}

// A log handler that panics in a caller's goroutine, and is recovered from, costs no pipeline.
func TestAPanicWhileTheCallerRunsThePipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var armed atomic.Bool
		mems := locktest.MemNodes(1)
		l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(panicky{slog.DiscardHandler, &armed})))
		require.NoError(t, l.Init(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		synctest.Wait()
		time.Sleep(2 * time.Minute) // the next batch has a connection check, whose failure is logged
		mems[0].Refuse(backend.Hello, errors.New("NOPERM"))
		armed.Store(true)
		require.Panics(t, func() { _, _ = l.TryAcquire(t.Context(), "y") })
		mems[0].Refuse(backend.Hello, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, l.Do(ctx, "x", func(context.Context) error { return nil }))
	})
}
