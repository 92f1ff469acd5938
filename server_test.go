package redlock

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// overServers makes a Locker over real servers, initialised.
func overServers(tb testing.TB, servers []*redisproc.Server, opts ...Option) *Locker {
	tb.Helper()
	var nodes []Node
	for _, s := range servers {
		nodes = append(nodes, Master(&redis.Options{Addr: s.Addr()}))
	}
	l, err := New(nodes, unhurried(opts)...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, l.Close()) })
	return l
}

// realTimeout is the node timeout of real servers. The short TTLs of tests would make it 100 ms,
// and a busy machine stands still for longer.
const realTimeout = 500 * time.Millisecond

// unhurried adds it to options that have none.
func unhurried(opts []Option) []Option {
	return append([]Option{WithNodeTimeout(realTimeout)}, opts...)
}

func TestRealLifeCycle(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		servers := redistest.Start(t, n, redisproc.Options{})
		l := overServers(t, servers)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", WithLabel("me"))
		require.NoError(t, err)
		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), ErrReleased)
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK, "%+v", r)
		}
	}
}
