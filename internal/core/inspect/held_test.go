package inspect_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// A real server and the in-memory one list the same keys, and the same waiters: the first thousand, each with the
// EntryInfo that lives longest.
func TestDifferentialHeld(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	mem := locktest.MemNodes(1)[0]

	var got [2][]string
	for i, d := range []backend.Dialer{locktest.NodesOf(locktest.OverServers(t, servers)).Voters[0].Dialer(), mem.Dialer()} {
		conn, err := d.Dial(t.Context(), 5*time.Second)
		require.NoError(t, err)
		defer conn.Close()
		do := func(c backend.Call) backend.Reply {
			replies := make([]backend.Reply, 1)
			require.NoError(t, backend.Do(conn, []backend.Call{c}, replies))
			require.NoError(t, replies[0].Err)
			return replies[0]
		}
		do(backend.Call{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "redlock:seal:l?:", QuarantineKey: "q"}})

		for k := range 700 {
			do(backend.Call{Op: backend.Acquire, Key: fmt.Sprintf("l?:%03d", k), Token: "t", TTL: time.Minute})
		}
		do(backend.Call{Op: backend.Acquire, Key: "lx:1", Token: "t", TTL: time.Minute})

		entry := func(k int) string { return backend.Entry("p", uint64(k), backend.RoleOther) }
		register := func(k int, lease time.Duration, callers int) {
			c := backend.Call{Key: "l?:001", Queue: backend.Queue{QueueKey: backend.QueuePrefix + "l?:001", EndsKey: backend.EndsPrefix + "l?:001"}}
			c.Op = backend.Register
			c.CounterKey = "counter"
			c.Count = 1
			c.Who = entry(k)
			c.Number = int64(k + 1)
			c.Lease = lease
			if callers > 0 {
				c.EntryInfo = backend.EntryInfo{Who: c.Who, Since: time.UnixMilli(5), Callers: callers, Label: "a b"}.Member()
			}
			do(c)
		}
		for k := range 1003 {
			register(k, time.Hour, 0)
		}
		register(1, 3*time.Hour, 7)
		register(1, 2*time.Hour, 8)
		register(1002, time.Hour, 9)

		keys := make(map[string]bool)
		for at := ""; ; {
			r := do(backend.Call{Op: backend.Keys, Match: `l\?:*`, Value: at})
			for _, key := range r.Values {
				keys[key] = true
			}
			at = r.Value
			if at == "" {
				break
			}
		}
		require.Len(t, keys, 700)

		for _, name := range []string{"l?:001", "l?:002"} {
			reply := do(inspect.Call(name, ""))
			r := inspect.StateIn(&reply)
			r.TTL = 0
			if name == "l?:001" {
				require.Len(t, r.Queue, 1000)
				require.Equal(t, 3, r.Unlisted)
				require.Equal(t, []string{entry(1) + "\n5 7 a b"}, r.EntryInfos)
			}
			got[i] = append(got[i], fmt.Sprintf("%+v", r))
		}
	}

	require.Equal(t, got[0], got[1])
}
