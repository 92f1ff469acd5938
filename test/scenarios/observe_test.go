package scenarios

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// notes is what the hooks told, in order.
type notes struct {
	mu       sync.Mutex
	acquired []redlock.AcquireEvent
	renewed  []redlock.RenewEvent
	lost     []redlock.LostEvent
	released []redlock.ReleaseEvent
	down     []redlock.NodeEvent
	order    []string
}

func (n *notes) hooks() redlock.Option {
	note := func(what string, f func()) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.order = append(n.order, what)
		f()
	}
	return redlock.WithHooks(redlock.Hooks{
		AcquireDone: func(_ context.Context, e redlock.AcquireEvent) {
			note("acquired", func() { n.acquired = append(n.acquired, e) })
		},
		Renewed: func(e redlock.RenewEvent) {
			what := "renewed"
			if e.Err != nil {
				what = "renewal failed"
			}
			note(what, func() { n.renewed = append(n.renewed, e) })
		},
		Lost: func(e redlock.LostEvent) { note("lost", func() { n.lost = append(n.lost, e) }) },
		Released: func(_ context.Context, e redlock.ReleaseEvent) {
			note("released", func() { n.released = append(n.released, e) })
		},
		NodeDown: func(e redlock.NodeEvent) { note("down", func() { n.down = append(n.down, e) }) },
	})
}

// Contention can be seen: attempts, time waited, time held, validity left, and
// how each call ended.
func TestOBS01_ContentionIsVisible(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var n notes
		c, other := w.client(n.hooks()), w.client()
		theirs := other.held("hot")
		time.AfterFunc(5*time.Second, func() { _ = theirs.Release(context.Background()) })
		var wg sync.WaitGroup
		for range 64 {
			wg.Go(func() {
				require.NoError(t, c.Do(t.Context(), "hot", func(context.Context) error {
					time.Sleep(100 * time.Millisecond)
					return nil
				}))
			})
		}
		wg.Wait()
		synctest.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		require.Len(t, n.acquired, 64)
		require.Len(t, n.released, 64)
		attempts, waited := 0, time.Duration(0)
		for _, e := range n.acquired {
			require.NoError(t, e.Err)
			attempts += e.Attempts
			waited = max(waited, e.Waited)
		}
		require.Greater(t, attempts, 64, "the first in line had to try again")
		require.Less(t, attempts, 64*10, "and the others lined up")
		require.GreaterOrEqual(t, waited, 5*time.Second+63*100*time.Millisecond)
		for _, e := range n.released {
			require.NoError(t, e.Err)
			require.GreaterOrEqual(t, e.Held, 100*time.Millisecond)
			require.Positive(t, e.Left)
		}
	})
}

// Whichever verb it is: the hooks of an acquire are called, once.
func TestOBS01_EveryVerbIsSeen(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var started []string
		var done []redlock.AcquireEvent
		c := w.client(redlock.WithHooks(redlock.Hooks{
			AcquireStart: func(ctx context.Context, name string) context.Context {
				started = append(started, name)
				return ctx
			},
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { done = append(done, e) },
		}))
		ctx, nothing := t.Context(), func(context.Context) error { return nil }
		for _, verb := range []func() error{
			func() error { return c.Do(ctx, "do", nothing) },
			func() error { return c.Do(ctx, "fair", nothing, redlock.WithFair()) },
			func() error { return c.DoAll(ctx, []string{"all", "b"}, nothing) },
			func() error { return c.DoShared(ctx, "shared", nothing) },
			func() error { return c.DoShared(ctx, "", nothing) }, // refused: nothing began
		} {
			_ = verb()
		}
		require.Equal(t, []string{"do", "fair", "all", "shared"}, started)
		require.Len(t, done, 4)
		for i, e := range done {
			require.NoError(t, e.Err)
			require.Equal(t, 1, min(e.Attempts, 1), "%+v", e)
			require.Equal(t, started[i], e.Name)
			require.Equal(t, i == 3, e.Shared)
		}
		require.Equal(t, []string{"all", "b"}, done[2].Names)
	})
}

// A renewal that fails is told each time with the nodes' causes, and the loss
// once, after them. A slow observer delays no renewal.
func TestOBS02_FailedRenewalsThenLostOnce(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var n notes
		c := w.client(n.hooks())
		lease := c.held("x", redlock.WithTTL(3*time.Second))
		time.Sleep(5 * time.Second)
		w.nodes[0].Hang()
		w.nodes[1].Hang()
		<-lease.Context().Done()
		time.Sleep(10 * time.Second)
		w.nodes[0].Resume()
		w.nodes[1].Resume()
		synctest.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		failed := 0
		for _, e := range n.renewed {
			if e.Err == nil {
				continue
			}
			failed++
			require.ErrorIs(t, e.Err, redlock.ErrNoQuorum)
			require.ErrorContains(t, e.Err, "mem0")
		}
		require.NotZero(t, failed)
		require.Len(t, n.lost, 1)
		require.Equal(t, redlock.LostNoQuorum, n.lost[0].Err.Reason)
		seenLost := false
		for _, what := range n.order {
			seenLost = seenLost || what == "lost"
			require.False(t, seenLost && what == "renewal failed", "%v", n.order)
		}
	})
	virtual(t, 3, func(t *testing.T, w *world) {
		blocked := make(chan struct{})
		c := w.client(redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { <-blocked }}))
		lease := c.held("x", redlock.WithTTL(time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err(), "the observer sleeps, the renewals do not")
		close(blocked)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A release after the end of the lease is told as what it is.
func TestOBS03_AReleaseAfterTheEndIsTold(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var n notes
		c := w.client(n.hooks())
		lease := c.held("x", redlock.WithTTL(300*time.Millisecond), redlock.WithoutRenewal())
		time.Sleep(500 * time.Millisecond)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		synctest.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		require.Len(t, n.released, 1)
		require.ErrorIs(t, n.released[0].Err, redlock.ErrLost)
		require.Negative(t, n.released[0].Left)
		require.Len(t, n.lost, 1)
	})
}

// Ten minutes without a majority, and many waiters: at most one warning per
// node and ten seconds. Nothing is said when all is well.
func TestOBS04_TheLogIsNotFlooded(t *testing.T) {
	testmain.Long(t)
	var out bytes.Buffer
	var mu sync.Mutex
	logger := slog.New(slog.NewTextHandler(writer(func(p []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return out.Write(p)
	}), nil))
	virtual(t, 3, func(t *testing.T, w *world) {
		c := w.client(redlock.WithLogger(logger))
		for range 100 {
			require.NoError(t, c.Do(t.Context(), "x", nothing))
		}
		lease := c.held("kept")
		time.Sleep(time.Minute)
		require.NoError(t, lease.Release(t.Context()))
		mu.Lock()
		require.Empty(t, out.String(), "silent when healthy")
		mu.Unlock()

		w.nodes[0].Kill()
		w.nodes[1].Hang()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				_, err := c.Acquire(ctx, fmt.Sprint("x", i))
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
			})
		}
		wg.Wait()
		w.nodes[1].Resume()
		mu.Lock()
		defer mu.Unlock()
		lines := strings.Count(out.String(), "\n")
		require.NotZero(t, lines)
		require.LessOrEqual(t, lines, 2*61, "two nodes, sixty times ten seconds")
	})
}

// A name that somebody has while a node is down is no reason for a warning of its own;
// a key that no lock would leave is.
func TestOBS04_WhatStandsInTheWay(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var out bytes.Buffer
		w.nodes[2].Kill()
		c, other := w.client(redlock.WithLogger(slog.New(slog.NewTextHandler(&out, nil)))), w.client()
		for i := range 10 {
			lease := other.held(fmt.Sprint("x", i))
			_, err := c.Acquire(t.Context(), fmt.Sprint("x", i), redlock.WithWait(time.Second))
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, lease.Release(t.Context()))
		}
		require.Equal(t, 1, strings.Count(out.String(), "\n"), "that the node is down: %s", &out)
		w.put("lock:y", "stuck", 0, 0, 1)
		_, err := c.Acquire(t.Context(), "y", redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Contains(t, out.String(), "blocked by a key that never expires")
		require.Contains(t, out.String(), "key lock:y has no TTL")
	})
}

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

// Pipelines that a crowd opened are idle afterwards, and do not notice that their node is gone.
// The one that does must be enough.
func TestOBS03_ANodeIsDownThoughLanesToItAreOpen(t *testing.T) {
	for name, end := range map[string]func(*memnode.Node){"killed": (*memnode.Node).Kill, "hung": (*memnode.Node).Hang} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *world) {
				var downs, ups atomic.Int32
				c := w.client(redlock.WithHooks(redlock.Hooks{
					NodeDown: func(redlock.NodeEvent) { downs.Add(1) }, NodeUp: func(redlock.NodeEvent) { ups.Add(1) },
				}))
				for _, n := range w.nodes {
					n.Delay(5 * time.Millisecond) // far enough away for several pipelines
				}
				require.NoError(t, c.Do(t.Context(), "x", nothing)) // a pipeline is open, and is too few for a crowd
				var crowd sync.WaitGroup
				for i := range 500 {
					crowd.Go(func() { assert.NoError(t, c.Do(t.Context(), fmt.Sprint("x", i), nothing)) })
				}
				crowd.Wait()
				end(w.nodes[1])
				for range 100 { // a loop as tight as it gets
					require.NoError(t, c.Do(t.Context(), "y", nothing))
				}
				time.Sleep(5 * time.Second)
				require.Equal(t, []int32{1, 0}, []int32{downs.Load(), ups.Load()})
				w.nodes[1].Resume()
				w.nodes[1].Start()
				time.Sleep(5 * time.Second)
				require.NoError(t, c.Do(t.Context(), "y", nothing))
				synctest.Wait()
				require.Equal(t, []int32{1, 1}, []int32{downs.Load(), ups.Load()})
			})
		})
	}
}

// A node that is down is told once, however often it is tried, and so is its return;
// what never was down does not come back.
func TestOBS03_ANodeIsDownOnceAndBackOnce(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *world) {
		var mu sync.Mutex
		var told []string
		note := func(what string) func(redlock.NodeEvent) {
			return func(e redlock.NodeEvent) {
				mu.Lock()
				defer mu.Unlock()
				told = append(told, what+" "+e.Node)
			}
		}
		c := w.client(redlock.WithHooks(redlock.Hooks{NodeDown: note("down"), NodeUp: note("up")}))
		lease := c.held("x")
		for range 2 {
			w.nodes[1].Kill()
			time.Sleep(20 * time.Second)
			w.nodes[1].Start()
			time.Sleep(5 * time.Second)
		}
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, []string{"down mem1", "up mem1", "down mem1", "up mem1"}, told)
	})
}
