package lock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestRealLifeCycle(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		servers := redistest.Start(t, n, redisproc.Options{})
		l := locktest.OverServers(t, servers)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
		require.NoError(t, err)
		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK, "%+v", r)
		}
	}
}
