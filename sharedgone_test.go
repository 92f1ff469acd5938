package redlock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/waiters"
)

// A reader that left early and one that died keep no writer out for the time that the
// first might have read.
func TestReadersThatAreGone(t *testing.T) {
	for name, write := range map[string]func(context.Context, *Locker) (*Lease, error){
		"Acquire": func(ctx context.Context, l *Locker) (*Lease, error) { return l.Acquire(ctx, "x") },
		"fair":    func(ctx context.Context, l *Locker) (*Lease, error) { return l.Acquire(ctx, "x", WithFair()) },
		"AcquireAll": func(ctx context.Context, l *Locker) (*Lease, error) {
			return l.AcquireAll(ctx, []string{"y", "x"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := memNodes(3)
				opts := []Option{WithMaxTTL(time.Hour), WithTTL(time.Second)}
				a, dies, l := overMem(t, mems, opts...), overMem(t, mems, opts...), overMem(t, mems, opts...)
				require.NoError(t, a.Init(t.Context()))
				long, err := a.AcquireShared(t.Context(), "x", WithTTL(time.Hour))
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
