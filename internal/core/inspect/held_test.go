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

// A real server and the in-memory one list the same keys, and the same who waits.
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
		do(backend.Call{Op: backend.Hello, SealKey: "redlock:seal:l?:", QuarantineKey: "q"})
		for k := range 700 {
			do(backend.Call{Op: backend.Acquire, Key: fmt.Sprintf("l?:%03d", k), Token: "t", TTL: time.Minute})
		}
		do(backend.Call{Op: backend.Acquire, Key: "lx:1", Token: "t", TTL: time.Minute})
		for _, channel := range []string{"b", "a"} {
			do(backend.Call{Op: backend.Register, WakeKey: backend.WakePrefix + "l?:001", Channel: channel, TTL: time.Minute})
		}
		keys := make(map[string]bool)
		for at := ""; ; {
			r := do(backend.Call{Op: backend.Keys, Match: `l\?:*`, Value: at})
			for _, key := range r.Values {
				keys[key] = true
			}
			if at = r.Value; at == "" {
				break
			}
		}
		require.Len(t, keys, 700)
		for _, name := range []string{"l?:001", "l?:002"} {
			r := do(inspect.Call(name, ""))
			for _, w := range r.Waiting {
				require.Positive(t, w.Ticket)
				got[i] = append(got[i], w.Who)
			}
			r.Waiting, r.TTL = nil, 0
			got[i] = append(got[i], fmt.Sprintf("%+v", r))
		}
	}
	require.Equal(t, got[0], got[1])
	require.Equal(t, []string{"b", "a"}, got[0][:2])
}
