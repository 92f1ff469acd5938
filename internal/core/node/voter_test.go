package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// soleConn is its own dialer, and remembers what it was told.
type soleConn struct {
	backend.Conn
	backend.Dialer
	sole bool
}

func (c *soleConn) Dial(time.Duration) (backend.Conn, error) { return c, nil }
func (c *soleConn) SetSole()                                 { c.sole = true }
func (*soleConn) Do([]backend.Call, []backend.Reply) error   { return nil }

// answered is a Sink.
type answered func()

func (f answered) Answered(*Call, *Answer) { f() }

// A caller may ask again before the pipeline that answered it has come to rest.
func TestWhoWasJustAnsweredNeedsNoNewConnection(t *testing.T) {
	n := NewState(0, "a", 0, NewDeployment([]string{"a"}, seal.Strict, "lock:", time.Second), time.Second)
	v := NewVoter(n, nil, clock.System())
	v.OnNote = func(*Voter, Note) {}
	r, now := v.Pipelines[0], clock.Quick(v.Clock)
	r.Conn, r.Running, r.L.Phase, r.L.Checked = &soleConn{}, true, PhaseOpen, now.Instant
	var next *runner
	r.L.Submit(&Call{Op: backend.Probe, Own: &backend.Call{Op: backend.Probe}, Sink: answered(func() {
		n.RTT = RoundTrip{current: 2 * WideLink}
		next = v.Pick(&Call{Op: backend.Acquire})
	})}, now)
	r.Run(false)
	require.Same(t, r, next)

	r.Running = true
	require.NotSame(t, r, v.Pick(&Call{Op: backend.Acquire}), "the next batch is out")
}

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
