package lock_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// With one node the caller's goroutine may run the batch itself. Its context bounds the
// call all the same, and who comes back too late gets no lease.
func TestOneNodeAndAContextThatEnds(t *testing.T) {
	for _, c := range []struct {
		name  string
		bound func(t *testing.T) context.Context
		most  time.Duration
	}{
		{"deadline", func(t *testing.T) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			t.Cleanup(cancel)
			return ctx
		}, 20 * time.Millisecond},
		{"cancelled", func(t *testing.T) context.Context {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(20*time.Millisecond, cancel)
			return ctx
		}, 150 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(1)
				l := locktest.OverMem(t, mems)
				require.NoError(t, l.Init(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				synctest.Wait()
				mems[0].Delay(150 * time.Millisecond)
				ctx, start := c.bound(t), time.Now()
				lease, err := l.TryAcquire(ctx, "x")
				require.Nil(t, lease)
				require.ErrorIs(t, err, ctx.Err())
				require.LessOrEqual(t, time.Since(start), c.most)
				time.Sleep(time.Second)
				_, _, held := mems[0].Get("lock:x")
				require.False(t, held, "what was set too late was undone")
			})
		})
	}
}

// panicky is a log handler of the caller's that panics when it is armed.
type panicky struct {
	slog.Handler
	armed *bool
}

func (p panicky) Enabled(context.Context, slog.Level) bool { return true }

func (p panicky) Handle(context.Context, slog.Record) error {
	if *p.armed {
		panic("the log is full")
	}
	return nil
}

// A log handler that panics in a caller's goroutine, and is recovered from, costs no pipeline.
func TestAPanicWhileTheCallerRunsTheLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		armed := false
		mems := locktest.MemNodes(1)
		l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(panicky{slog.DiscardHandler, &armed})))
		require.NoError(t, l.Init(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		synctest.Wait()
		v := locktest.NodesOf(l).Voters[0]
		told := v.OnNote
		v.OnNote = func(v *node.Voter, n node.Note) {
			armed = true
			defer func() { armed = false }()
			told(v, n)
		}
		v.Mu.Lock()
		v.State.Notes = append(v.State.Notes, node.Note{Seal: true, Err: diag.ErrSilent}) // told by who runs the pipeline next
		v.Mu.Unlock()
		require.Panics(t, func() { _, _ = l.TryAcquire(t.Context(), "y") })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, l.Do(ctx, "x", func(context.Context) error { return nil }))
	})
}

// A writer's claim and its end take one pipeline, however many there are: the end would
// overtake it else, and keep readers out for nobody.
func TestClaimsKeepTheirOrder(t *testing.T) {
	l := locktest.OverMem(t, locktest.MemNodes(1))
	v := locktest.NodesOf(l).Voters[0]
	v.Mu.Lock()
	defer v.Mu.Unlock()
	v.State.RTT.Measure(10*node.WideLink, 0)
	other := node.NewRunner(v, &node.Pipeline{N: v.State, Id: 1})
	v.Pipelines = append(v.Pipelines, other)
	defer func() { v.Pipelines = v.Pipelines[:1] }()
	first := v.Pipelines[0]
	first.L.Queue = []*node.Call{{Op: backend.Probe}}
	defer func() { first.L.Queue = nil }()
	require.Same(t, other, v.Pick(&node.Call{Op: backend.Probe}), "other calls go where less waits")
	require.Same(t, first, v.Pick(&node.Call{Op: backend.Claim}))
}

// pipelines says how many connections a Locker has, and how many goroutines for them.
func pipelines(l *redlock.Locker) (open, started int) {
	for _, v := range locktest.NodesOf(l).Voters {
		v.Mu.Lock()
		for _, r := range v.Pipelines {
			if r.Conn != nil {
				open++
			}
			if r.Started {
				started++
			}
		}
		v.Mu.Unlock()
	}
	return open, started
}

// Connections that many callers at once were worth go when the callers have gone.
func TestLanesGoWithTheNeed(t *testing.T) {
	for name, trouble := range map[string]func(hang, resume func()){
		"far nodes": func(_, _ func()) {},
		"nodes that hung for a second": func(hang, resume func()) {
			hang()
			time.AfterFunc(time.Second, resume)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				var nodes []redlock.Node
				for _, m := range mems {
					nodes = append(nodes, redlock.NodeOver(locktest.FarDialer{Dialer: m.Dialer(), Trip: func() time.Duration { return time.Millisecond }}))
				}
				l, err := redlock.New(nodes)
				require.NoError(t, err)
				defer func() { require.NoError(t, l.Close()) }()
				require.NoError(t, l.Init(t.Context()))
				crowd := func(round int) {
					var all sync.WaitGroup
					for i := range 200 {
						all.Go(func() {
							lease, err := l.Acquire(t.Context(), fmt.Sprint(round, "/", i))
							require.NoError(t, err)
							require.NoError(t, lease.Release(t.Context()))
						})
					}
					all.Wait()
				}
				crowd(0)
				trouble(func() { mems[0].Hang(); mems[1].Hang() }, func() { mems[0].Resume(); mems[1].Resume() })
				crowd(1)
				open, started := pipelines(l)
				require.Greater(t, open, 2*len(mems))
				require.Greater(t, started, 2*len(mems))
				time.Sleep(3 * node.IdleLife)
				open, started = pipelines(l)
				require.Equal(t, len(mems), open)
				require.Equal(t, len(mems), started)
				crowd(2)
			})
		})
	}
}
