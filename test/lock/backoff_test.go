package lock_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The caller's Backoff runs under no mutex: it may use the Locker, take its time, or panic.
// None of that may be tried in virtual time, which stands still where somebody waits for a lock.
func TestBackoffOfTheCallers(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fair": {redlock.WithFair()}} {
		t.Run(name, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			l, other := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
			require.NoError(t, l.Init(t.Context()))
			lease, err := other.Acquire(t.Context(), "x")
			require.NoError(t, err)
			acquire := func(b redlock.Backoff) error {
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				defer cancel()
				_, err := l.Acquire(ctx, "x", append([]redlock.LockOption{redlock.WithBackoff(b)}, opts...)...)
				return err
			}
			soon := func(what string, f func()) {
				over := make(chan struct{})
				go func() {
					defer close(over)
					f()
				}()
				select {
				case <-over:
				case <-time.After(10 * time.Second):
					t.Fatal(what)
				}
			}

			asked := 0
			soon("a Backoff that uses the Locker waits for the call that asked it", func() {
				require.ErrorIs(t, acquire(func(int) time.Duration {
					asked++
					require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
					_, err := l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrHeld)
					return time.Millisecond
				}), context.DeadlineExceeded)
			})
			require.NotZero(t, asked)

			mems[2].Delay(5 * time.Millisecond) // its answer comes when the round is decided
			soon("a Backoff that panicked has left a guard behind", func() {
				require.Panics(t, func() { _ = acquire(func(int) time.Duration { panic("mine") }) })
				require.NoError(t, lease.Release(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				require.NoError(t, l.Close())
			})
		})
	}
}
