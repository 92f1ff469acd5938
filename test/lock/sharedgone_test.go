package lock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A reader that left early and one that died keep no writer out for the time that the
// first might have read.
func TestReadersThatAreGone(t *testing.T) {
	for name, write := range map[string]func(context.Context, *redlock.Locker) (*redlock.Lease, error){
		"Acquire": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.Acquire(ctx, "x") },
		"fair": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "x", redlock.WithFair())
		},
		"AcquireAll": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"y", "x"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				opts := []redlock.Option{redlock.WithMaxTTL(time.Hour), redlock.WithTTL(time.Second)}
				a, dies, l := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
				require.NoError(t, a.Init(t.Context()))
				long, err := a.AcquireShared(t.Context(), "x", redlock.WithTTL(time.Hour))
				require.NoError(t, err)
				_, err = dies.AcquireShared(t.Context(), "x")
				require.NoError(t, err)
				require.NoError(t, dies.Close()) // its time is up in a second
				require.NoError(t, long.Release(t.Context()))
				start := time.Now()
				lease, err := write(t.Context(), l)
				require.NoError(t, err)
				require.Less(t, time.Since(start), time.Second+2*waiters.PollEvery)
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}
