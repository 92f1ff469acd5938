package lock_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// hookLog notes which hooks of one set were called.
type hookLog struct {
	mu    sync.Mutex
	calls map[string]bool
}

func (h *hookLog) note(hook string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls[hook] = true
}

type hookLogKey struct{}

func (h *hookLog) option() redlock.Option {
	h.calls = map[string]bool{}
	return redlock.WithHooks(redlock.Hooks{
		AcquireStart: func(ctx context.Context, _ string) context.Context { return context.WithValue(ctx, hookLogKey{}, h) },
		AcquireDone: func(ctx context.Context, _ redlock.AcquireEvent) {
			h.note(fmt.Sprint("AcquireDone with its own context: ", ctx.Value(hookLogKey{}) == h))
		},
		Renewed:  func(redlock.RenewEvent) { h.note("Renewed") },
		Lost:     func(redlock.LostEvent) { h.note("Lost") },
		Released: func(context.Context, redlock.ReleaseEvent) { h.note("Released") },
		NodeDown: func(redlock.NodeEvent) { h.note("NodeDown") },
		NodeUp:   func(redlock.NodeEvent) { h.note("NodeUp") },
	})
}

// Metrics, traces and a service's own hooks are several sets. Neither an empty one nor one that panics silences the others.
func TestHooksAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := make([]hookLog, 5)
		opts := []redlock.Option{redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithHooks(redlock.Hooks{
			AcquireStart: func(context.Context, string) context.Context { panic("start") },
			AcquireDone:  func(context.Context, redlock.AcquireEvent) { panic("done") },
			Lost:         func(redlock.LostEvent) { panic("lost") },
			Released:     func(context.Context, redlock.ReleaseEvent) { panic("released") },
		})}
		for i := range logs {
			opts = append(opts, logs[i].option(), redlock.WithHooks(redlock.Hooks{}))
		}
		l, nodes := redlocktest.NewLocker(t, 1, opts...)
		err := l.Do(t.Context(), "x", func(ctx context.Context) error {
			nodes.At(0).Kill()
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		nodes.At(0).Start()
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		time.Sleep(time.Second)
		require.NoError(t, l.Close())
		for i := range logs {
			require.Equal(t, map[string]bool{
				"AcquireDone with its own context: true": true, "Renewed": true, "Lost": true, "Released": true, "NodeDown": true, "NodeUp": true,
			}, logs[i].calls, "set %d", i)
		}
	})
}

func TestProcessLabel(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1, redlock.WithProcessLabel())
	require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
		host, _ := os.Hostname()
		state, err := l.Inspect(ctx, "x")
		require.Equal(t, fmt.Sprint(host, " pid ", os.Getpid()), state.Label)
		return err
	}))
}
