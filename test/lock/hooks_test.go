package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

type hookLogKey struct{}

// hookLog notes which hooks of one set were called.
type hookLog struct {
	mu    sync.Mutex
	calls map[string]bool
}

func (h *hookLog) note(hook string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls[hook] = true
}

func (h *hookLog) option() redlock.Option {
	h.calls = map[string]bool{}
	return redlock.WithHooks(redlock.Hooks{
		AcquireStart: func(ctx context.Context, _ string) context.Context { return context.WithValue(ctx, hookLogKey{}, h) },
		AcquireDone: func(ctx context.Context, _ redlock.AcquireEvent) {
			h.note(fmt.Sprint("AcquireDone with its own context: ", ctx.Value(hookLogKey{}) == h))
		},
		Renewed:  func(redlock.RenewEvent) { h.note("Renewed") },
		Lost:     func(redlock.LostEvent) { h.note("Lost") },
		Released: func(context.Context, redlock.ReleaseEvent) { h.note("Released") },
		NodeDown: func(redlock.NodeEvent) { h.note("NodeDown") },
		NodeUp:   func(redlock.NodeEvent) { h.note("NodeUp") },
	})
}

// Metrics, traces and a service's own hooks are several sets. Neither an empty one nor one that panics silences the others.
func TestWithHooks_AddsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := make([]hookLog, 5)
		opts := []redlock.Option{redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithHooks(redlock.Hooks{
			AcquireStart: func(context.Context, string) context.Context { panic("start") },
			AcquireDone:  func(context.Context, redlock.AcquireEvent) { panic("done") },
			Lost:         func(redlock.LostEvent) { panic("lost") },
			Released:     func(context.Context, redlock.ReleaseEvent) { panic("released") },
		})}
		for i := range logs {
			opts = append(opts, logs[i].option(), redlock.WithHooks(redlock.Hooks{}))
		}
		l, nodes := redlocktest.NewLocker(t, 1, opts...)
		err := l.Do(t.Context(), "x", func(ctx context.Context) error {
			nodes.At(0).Kill()
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		nodes.At(0).Start()
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		time.Sleep(time.Second)
		require.NoError(t, l.Close())
		for i := range logs {
			require.Equal(t, map[string]bool{
				"AcquireDone with its own context: true": true, "Renewed": true, "Lost": true, "Released": true, "NodeDown": true, "NodeUp": true,
			}, logs[i].calls, "set %d", i)
		}
	})
}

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
func TestWithHooks_ReportsContention(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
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

func nothing(context.Context) error { return nil }

// Whichever verb it is: the hooks of an acquire are called, once.
func TestWithHooks_ReportsEveryKindOfAcquireOnce(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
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
func TestWithHooks_ReportsFailedRenewalsAndThenOneLoss(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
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
	virtual(t, 3, func(t *testing.T, w *scene) {
		blocked := make(chan struct{})
		c := w.client(redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { <-blocked }}))
		lease := c.held("x", redlock.WithTTL(time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err(), "the observer sleeps, the renewals do not")
		close(blocked)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// Hooks that panic or hang cost no other lease its renewal.
func TestWithHooks_HarmsNoRenewalByAPanicOrAHang(t *testing.T) {
	for name, lost := range map[string]func(redlock.LostEvent){
		"panics": func(redlock.LostEvent) { panic("in a hook") },
		"blocks": func(redlock.LostEvent) { time.Sleep(10 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				calls := make(chan struct{}, 10)
				c := w.client(redlock.WithHooks(redlock.Hooks{Lost: func(e redlock.LostEvent) {
					calls <- struct{}{}
					lost(e)
				}}))
				var others []*redlock.Lease
				for i := range 20 {
					others = append(others, c.held(fmt.Sprint("other", i), redlock.WithTTL(time.Second)))
				}
				lease := c.held("x", redlock.WithTTL(time.Second))
				synctest.Wait()
				w.nodes[0].Delete("lock:x")
				w.nodes[1].Delete("lock:x")
				<-lease.Context().Done()
				<-calls
				for range 150 {
					time.Sleep(100 * time.Millisecond)
					for _, other := range others {
						require.NoError(t, other.Err())
						require.Greater(t, time.Until(other.Until()), 600*time.Millisecond, "renewed in time")
					}
				}
				for _, other := range others {
					require.NoError(t, other.Release(t.Context()))
				}
			})
		})
	}
}

// A node that is down is told once, however often it is tried, and so is its return;
// what never was down does not come back.
func TestWithHooks_ReportsEachOutageOnce(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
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

// Pipelines that a crowd opened are idle afterwards, and do not notice that their node is gone.
// The one that does must be enough.
func TestWithHooks_ReportsAnOutageDespiteIdleConnections(t *testing.T) {
	for name, end := range map[string]func(*memnode.Node){"killed": (*memnode.Node).Kill, "hung": (*memnode.Node).Hang} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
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

// Each death of a node is told once, and so is each return, whether the Locker is busy or
// has nothing to do: REDLOCK_TEST_DEATHS=200 go test -run EachOutageOnce_OnRedis ./test/lock plays more of them.
func TestWithHooks_ReportsEachOutageOnce_OnRedis(t *testing.T) {
	testmain.Long(t)
	deaths, err := strconv.Atoi(os.Getenv("REDLOCK_TEST_DEATHS"))
	if err != nil {
		deaths = 10
	}
	for name, callers := range map[string]int{"a caller now and then": 0, "callers in a tight loop": 16} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := realServers(t)
			var downs, ups [3]atomic.Int32
			which := func(e redlock.NodeEvent) int {
				for i, s := range servers {
					if s.Addr() == e.Node {
						return i
					}
				}
				panic(e.Node)
			}
			l := overReal(t, servers, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(time.Second),
				redlock.WithHooks(redlock.Hooks{
					NodeDown: func(e redlock.NodeEvent) { downs[which(e)].Add(1) }, NodeUp: func(e redlock.NodeEvent) { ups[which(e)].Add(1) },
				}))
			require.NoError(t, l.Init(t.Context()))
			ctx, stop := context.WithCancel(t.Context())
			var work sync.WaitGroup
			defer work.Wait()
			defer stop()
			for i := range max(callers, 1) {
				work.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						_ = l.Do(ctx, fmt.Sprint(i, "/", n), func(context.Context) error { return nil }) // in quarantines it waits
						if callers == 0 {
							select {
							case <-time.After(50 * time.Millisecond):
							case <-ctx.Done():
							}
						}
					}
				})
			}
			for death := range deaths {
				i := death % 3
				before := [2]int32{downs[i].Load(), ups[i].Load()}
				told := func() [2]int32 { return [2]int32{downs[i].Load() - before[0], ups[i].Load() - before[1]} }
				servers[i].Kill()
				require.Eventually(t, func() bool { return told()[0] > 0 }, 20*time.Second, time.Millisecond, "death %d was told to nobody", death)
				require.NoError(t, servers[i].Restart(t.Context(), true))
				require.Eventually(t, func() bool { return told()[1] > 0 }, 20*time.Second, time.Millisecond, "return %d was told to nobody", death)
				require.Equal(t, [2]int32{1, 1}, told(), "death %d", death)
			}
			for i := range servers {
				require.Equal(t, []int32{int32((deaths + 2 - i) / 3), int32((deaths + 2 - i) / 3)}, []int32{downs[i].Load(), ups[i].Load()}, "node %d", i)
			}
		})
	}
}

// Ten minutes without a majority, and many waiters: at most one warning per
// node and ten seconds. Nothing is said when all is well.
func TestWithLogger_IsNotFloodedByAnOutage(t *testing.T) {
	testmain.Long(t)
	var out bytes.Buffer
	var mu sync.Mutex
	logger := slog.New(slog.NewTextHandler(writer(func(p []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return out.Write(p)
	}), nil))
	virtual(t, 3, func(t *testing.T, w *scene) {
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
func TestWithLogger_WarnsOfAStuckKeyButNotOfAHolder(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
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

// panicky is a log handler of the caller's that panics when it is armed.
type panicky struct {
	slog.Handler
	armed *atomic.Bool
}

func (p panicky) Enabled(context.Context, slog.Level) bool { return true }

func (p panicky) Handle(context.Context, slog.Record) error {
	if p.armed.Swap(false) {
		panic("the log is full")
	}
	return nil
}

// A log handler that panics in a caller's goroutine, and is recovered from, costs no pipeline.
func TestWithLogger_MayPanicInTheCallersGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var armed atomic.Bool
		mems := locktest.MemNodes(1)
		l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(panicky{slog.DiscardHandler, &armed})))
		require.NoError(t, l.Init(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		synctest.Wait()
		time.Sleep(2 * time.Minute) // the next batch has a connection check, whose failure is logged
		mems[0].Refuse(backend.Hello, errors.New("NOPERM"))
		armed.Store(true)
		require.Panics(t, func() { _, _ = l.TryAcquire(t.Context(), "y") })
		mems[0].Refuse(backend.Hello, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, l.Do(ctx, "x", func(context.Context) error { return nil }))
	})
}
