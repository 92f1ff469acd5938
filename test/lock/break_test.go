package lock_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// TestBreakOneAfterTheOther: each of them is told, whoever was ended after it.
func TestBreakOneAfterTheOther(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		var leases []*redlock.Lease
		for range 3 {
			reader, err := a.AcquireShared(t.Context(), "x")
			require.NoError(t, err)
			leases = append(leases, reader)
		}
		synctest.Wait() // what is late would come after the Break
		for _, reader := range leases {
			require.NoError(t, b.Break(t.Context(), "x", reader.Token()))
		}
		for _, l := range []*redlock.Locker{a, b} {
			synctest.Wait()
			writer, err := l.TryAcquire(t.Context(), "x")
			require.NoError(t, err)
			leases = append(leases, writer)
			synctest.Wait()
			require.NoError(t, b.Break(t.Context(), "x", writer.Token()))
		}
		for i, lease := range leases {
			<-lease.Context().Done()
			lost, ok := errors.AsType[*redlock.LostError](lease.Err())
			require.True(t, ok, "%d: %v", i, lease.Err())
			require.Equal(t, redlock.LostBroken, lost.Reason, i)
		}
		synctest.Wait()
		for _, n := range mems {
			require.NotContains(t, n.Keys(), "lock:x")
		}
	})
}
