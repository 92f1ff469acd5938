package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seal"
	"github.com/redlock-go/redlock/internal/seam"
)

// soleConn is its own dialer, and remembers what it was told.
type soleConn struct {
	seam.Conn
	seam.Dialer
	sole bool
}

func (c *soleConn) Dial(time.Duration) (seam.Conn, error) { return c, nil }
func (c *soleConn) SetSole()                              { c.sole = true }

func TestAnOnlyNodeIsKeptAtWork(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		conn, only := &soleConn{}, len(names) == 1
		n := NewState(0, "a", 0, NewDeployment(names, seal.Strict, "lock:", time.Second), time.Second)
		r := NewVoter(n, conn, clock.System()).Pipelines[0]
		r.dial()
		require.Equal(t, only, conn.sole)

		require.False(t, r.gathers(), "a lone caller waits for nobody")
		r.busy, r.L.Queue = true, make([]*Call, enoughCalls-1)
		require.True(t, r.gathers())
		r.L.Queue = make([]*Call, enoughCalls)
		require.Equal(t, !only, r.gathers())
	}
}
