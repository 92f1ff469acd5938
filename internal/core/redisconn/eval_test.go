package redisconn_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

func TestAResultOfAnotherKindEndsTheConnection(t *testing.T) {
	call := backend.Evaluation{Script: scripts.Load("peek"), Keys: []string{"k"}, Outcome: backend.Text.Outcome}.Call("")
	conn, _ := redisconn.Scripted(":1\r\n")
	require.ErrorIs(t, backend.Do(conn, []backend.Call{call}, make([]backend.Reply, 1)), redisconn.ErrProtocol)
}

// Callers index a Result without looking, so no other shape than the script's may reach them.
func TestAMalformedResultEndsTheConnection(t *testing.T) {
	empty := redisconn.Bulk("")
	for _, call := range []backend.Call{inspect.Call("k", ""), inspect.BreakCall("k", "", "t", time.Second), marker.RecordKeys{Lock: "k", Marker: "m"}.Call("", "", nil)} {
		for _, said := range []string{
			"+OK\r\n", "$-1\r\n", "$1\r\n1\r\n", ":3\r\n", ":-1\r\n", "*0\r\n", "*1\r\n:1\r\n",
			"*6\r\n:3\r\n:1\r\n" + empty + empty + ":1\r\n" + empty, "*6\r\n" + strings.Repeat(":1\r\n", 6), "*8\r\n" + strings.Repeat(":1\r\n", 8),
		} {
			conn, _ := redisconn.Scripted(said)
			r := make([]backend.Reply, 1)
			err := backend.Do(conn, []backend.Call{call}, r)
			require.ErrorIs(t, err, redisconn.ErrProtocol, "%s: %q", call.Name(), said)
			require.ErrorContains(t, err, call.Name())
			require.Zero(t, r[0])
		}
	}
}
