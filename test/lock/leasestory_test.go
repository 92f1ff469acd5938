package lock_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Stories of guards of the lease's own: what a Release leaves, and what is handed on.

// TestMinHoldOfALateAcquire: the keys are older than the lease, so a Release has to let them
// stand for longer than they would.
func TestMinHoldOfALateAcquire(t *testing.T) {
	for _, how := range []func(context.Context, *redlock.Locker) (*redlock.Lease, error){
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "job", redlock.WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"job", "other"}, redlock.WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireShared(ctx, "job", redlock.WithMinHold(900*time.Millisecond))
		},
	} {
		require.Empty(t, locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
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
			require.ErrorIs(t, err, redlock.ErrHeld, "%v after the acquire", time.Since(got))
			second, err := b.Acquire(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, second.Release(t.Context()))
			return ""
		}, redlock.WithNodeTimeout(500*time.Millisecond)))
	}
}
