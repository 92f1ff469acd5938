package locktest

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// OnBothBackends runs a test of calls on an empty in-memory node and on an empty redis-server. do runs one call, which
// the node must not refuse.
func OnBothBackends(t *testing.T, test func(t *testing.T, do func(backend.Call) *backend.Reply)) {
	on := func(t *testing.T, d backend.Dialer) {
		conn, err := d.Dial(t.Context(), 5*time.Second)
		require.NoError(t, err)
		defer conn.Close()
		test(t, func(c backend.Call) *backend.Reply {
			t.Helper()
			r := &redistest.Do(t, conn, c)[0]
			require.NoError(t, r.Err, c.Name())
			return r
		})
	}
	t.Run("in memory", func(t *testing.T) { on(t, MemNodes(1)[0].Dialer()) })
	t.Run("on Redis", func(t *testing.T) {
		on(t, redisconn.New(&redis.Options{Addr: redistest.Start(t, 1, redisproc.Options{})[0].Addr()}))
	})
}
