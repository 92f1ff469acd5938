package sentinel

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
)

// address leads to one of two masters. before, if not nil, runs before each batch, and returns where that goes.
type address struct {
	backend.Dialer
	old, successor *memnode.Node
	moved          atomic.Bool
	before         func(calls []backend.Call, conn backend.Conn) backend.Conn
}

func (a *address) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	if a.moved.Load() {
		return a.successor.Dialer().Dial(ctx, timeout)
	}
	conn, err := a.old.Dialer().Dial(ctx, timeout)
	return &watched{conn, a}, err
}

type watched struct {
	backend.Conn
	by *address
}

func (c *watched) Send(calls []backend.Call) {
	if c.by.before != nil {
		c.Conn = c.by.before(calls, c.Conn)
	}
	c.Conn.Send(calls)
}

// followerOf returns an Address that has met the old master of a new address.
func followerOf(t *testing.T, mode string) (*Address, *address) {
	t.Helper()
	a := &address{old: memnode.New("old", nil), successor: memnode.New("successor", nil)}
	a.Dialer = a.old.Dialer()
	c := node.Config{Timeout: time.Second, Deployment: node.NewDeployment(seal.NewSettings([]string{"a"}, mode, "p:", time.Second))}
	v := node.NewVoter(c, a, clock.System(), node.Watcher{OnEvent: func(*node.Voter, node.Event) {}, OnObserved: func() {}})
	w := FollowAddress(t.Context(), v, clock.System())
	t.Cleanup(func() {
		v.Close()
		w.Close()
	})
	require.NoError(t, w.Confirm(t.Context(), time.Second))
	return w, a
}

func (a *address) move(t *testing.T, w *Address) {
	t.Helper()
	a.moved.Store(true)
	require.NoError(t, w.Confirm(t.Context(), time.Second))
	w.outrank(trust.Outranked{ID: a.old.RunID(), IsReplaced: true}) // the voter is not connected, and so does not ask for it
	synctest.Wait()
}

// Callers that share the connection to an old master each get the reply to their own call, even if they read in reverse
// order.
func TestBorrowersGetTheirOwnReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := followerOf(t, seal.Strict)
		a.move(t, w)
		a.old.Delay(time.Millisecond)
		var all sync.WaitGroup
		for _, key := range []string{"a", "b", "c", "d"} {
			a.old.Put(key, key, 0)
			conn, err := w.spares.lend(t.Context(), a.old.RunID(), time.Second)
			require.NoError(t, err)
			calls := []backend.Call{{Op: backend.Seal, SealKeys: backend.SealKeys{SealKey: key, QuarantineKey: "q"}}}
			r := make([]backend.Reply, 1)
			conn.Send(calls)
			all.Go(func() {
				defer conn.Close()
				time.Sleep(time.Duration('d'-key[0]) * time.Microsecond) // the last to send is the first to read
				if assert.NoError(t, conn.Receive(calls, r)) {
					assert.Equal(t, key, r[0].Seal)
				}
			})
		}
		all.Wait()
	})
}

func TestOnlyOurSealOnAReplacedMasterIsMadeStale(t *testing.T) {
	const key = backend.SealPrefix + "p:"
	const ours, stale = "v1|strict|1|1000|0|+7|id/e3", "v1|strict|1|1000|0|+7|replaced"
	for name, c := range map[string]struct {
		stored, want string
		reader       bool
		then         func(a *address)
	}{
		"our own":               {stored: ours, want: stale},
		"none":                  {},
		"of another setting":    {stored: "v1|strict|3|1000|0|+7|id"},
		"of best effort":        {stored: "v1|best-effort|1|1000|0|+7|id"},
		"the client only reads": {stored: ours, reader: true},
		"of a replica": {stored: ours, then: func(a *address) {
			a.old.Demote()
			a.before = func(calls []backend.Call, conn backend.Conn) backend.Conn {
				assert.Empty(t, calls[0].Value, "which may be writable")
				return conn
			}
		}},
		"a proxy has moved the connection": {stored: ours, then: func(a *address) {
			conn, _ := a.successor.Dialer().Dial(context.Background(), time.Second)
			a.before = func([]backend.Call, backend.Conn) backend.Conn { return conn }
		}},
		"it is renewed in between": {stored: "v1|strict|1|1000|0|+9|id", want: stale, then: func(a *address) {
			a.before = func(calls []backend.Call, conn backend.Conn) backend.Conn {
				if calls[0].Value != "" && calls[0].Expect != ours {
					a.old.Put(key, ours, 0)
				}
				return conn
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mode := seal.Strict
				if strings.Contains(c.stored, seal.BestEffort) {
					mode = seal.BestEffort
				}
				w, a := followerOf(t, mode)
				if !c.reader {
					w.voter.Config().Deployment.EnableSealing()
				}

				if c.stored != "" {
					a.successor.Put(key, c.stored, 0)
					a.old.Put(key, c.stored, 0)
				}
				if c.then != nil {
					c.then(a)
				}

				a.move(t, w)
				got, _, _ := a.successor.Get(key)
				require.Equal(t, c.stored, got, "the successor's")
				got, _, _ = a.old.Get(key)
				if c.want == "" {
					require.Equal(t, c.stored, got)
					return
				}
				require.Equal(t, c.want, got)
			})
		})
	}
}
