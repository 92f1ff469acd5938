package guards_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/mutant"
)

// sealsDialer counts the Seals of its connections, and breaks those that carry one
// while cut is set.
type sealsDialer struct {
	backend.Dialer
	seals *atomic.Int32
	cut   *atomic.Bool
}

type sealsConn struct {
	backend.Conn
	d sealsDialer
}

func (d sealsDialer) Dial(timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(timeout)
	if err != nil {
		return nil, err
	}
	return sealsConn{conn, d}, nil
}

func (c sealsConn) Do(calls []backend.Call, replies []backend.Reply) error {
	for i := range calls {
		if calls[i].Op == backend.Seal {
			c.d.seals.Add(1)
			if c.d.cut.Load() {
				return io.EOF
			}
		}
	}
	return c.Conn.Do(calls, replies)
}

// storySealAtOnce: three new nodes refuse their seal for ten seconds, or break the
// connection that carries it. The wait between two tries grows from 10 ms to a second.
func storySealAtOnce(t *testing.T) (sin string) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			var nodes []redlock.Node
			d := sealsDialer{seals: new(atomic.Int32), cut: new(atomic.Bool)}
			d.cut.Store(cut)
			for _, mem := range mems {
				mem.Delay(time.Millisecond)
				if !cut {
					mem.Refuse(backend.Seal, errors.New("OOM command not allowed"))
				}
				d.Dialer = mem.Dialer()
				nodes = append(nodes, redlock.NodeOver(d))
			}
			l, err := redlock.New(nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)
			_, err = l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			time.Sleep(10 * time.Second)
			if n := d.seals.Load(); n > 3*20 {
				sin = "a seal was written at full speed, although the node does not take it"
			}
			_, err = l.TryAcquire(t.Context(), "x")
			if !mutant.Off(mutant.SealAtOnce) && !cut {
				require.ErrorContains(t, err, "OOM command not allowed (raise maxmemory")
			}
			d.cut.Store(false)
			for _, mem := range mems {
				mem.Refuse(backend.Seal, nil)
			}
			time.Sleep(node.MostSealWait + 4*time.Second) // and a quarantine of 3.01 s
			require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))
			require.NoError(t, l.Close())
		})
	}
	return sin
}

// storySealAge is a node that restarts before our eyes. Its clock is set once it is up, which
// ends its quarantine, and whoever sealed it has a clock that is two minutes slow.
func storySealAge(t *testing.T) (sin string) {
	w := node.NewDeployment([]string{"node"}, seal.Strict, locktest.DefaultPrefix, time.Second)
	n := node.NewState(0, "node", 0, w, 100*time.Millisecond)
	shows := func(replid string, sealed, now time.Duration) node.Eligibility {
		r := backend.Reply{Code: backend.OK, Master: true, Replid: replid, Seal: n.Spec().Text(sealed, replid)}
		return n.Assess(&r, clock.Moment{Instant: locktest.Instant(now, now, now)})
	}
	require.True(t, shows("a", time.Minute, time.Hour).Ok)
	if shows("b", time.Hour-2*time.Minute, time.Hour+time.Second).Ok {
		sin = "a node that had just restarted voted"
	}
	require.True(t, shows("b", time.Hour-2*time.Minute, time.Hour+w.Quarantine).Ok)
	return sin
}
