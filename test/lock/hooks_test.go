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
)

// heard is what the hooks have reported.
type heard struct {
	acquired        []redlock.AcquireEvent
	renewed, failed []redlock.RenewEvent
	renewedAt       []time.Time
	lost            []redlock.LostEvent
	released        []redlock.ReleaseEvent
	down            []redlock.NodeEvent
	outages         []string // as "down mem1" and "up mem1"
	failedAfterLoss bool
}

// recorder keeps what its hooks report.
type recorder struct {
	mu    sync.Mutex
	heard heard
}

func (r *recorder) read() heard {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.heard
}

func (r *recorder) hooks() redlock.Option {
	h, note := &r.heard, func(f func()) {
		r.mu.Lock()
		defer r.mu.Unlock()
		f()
	}
	return redlock.WithHooks(redlock.Hooks{
		AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { note(func() { h.acquired = append(h.acquired, e) }) },
		Released:    func(_ context.Context, e redlock.ReleaseEvent) { note(func() { h.released = append(h.released, e) }) },
		Lost:        func(e redlock.LostEvent) { note(func() { h.lost = append(h.lost, e) }) },
		NodeUp:      func(e redlock.NodeEvent) { note(func() { h.outages = append(h.outages, "up "+e.Node) }) },
		NodeDown: func(e redlock.NodeEvent) {
			note(func() { h.down, h.outages = append(h.down, e), append(h.outages, "down "+e.Node) })
		},
		Renewed: func(e redlock.RenewEvent) {
			if e.Err != nil {
				note(func() { h.failed, h.failedAfterLoss = append(h.failed, e), len(h.lost) > 0 })
			} else {
				note(func() { h.renewed, h.renewedAt = append(h.renewed, e), append(h.renewedAt, time.Now()) })
			}
		},
	})
}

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
func TestWithHooks_CallsEverySet(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		logs := make([]hookLog, 5)
		opts := []redlock.Option{locktest.NoLog, redlock.WithHooks(redlock.Hooks{
			AcquireStart: func(context.Context, string) context.Context { panic("start") },
			AcquireDone:  func(context.Context, redlock.AcquireEvent) { panic("done") },
			Lost:         func(redlock.LostEvent) { panic("lost") },
			Released:     func(context.Context, redlock.ReleaseEvent) { panic("released") },
		})}
		for i := range logs {
			opts = append(opts, logs[i].option(), redlock.WithHooks(redlock.Hooks{}))
		}
		l := w.connected(opts...)

		// An outage with a lost lease, and then a release, give each hook an event.
		err := l.Do(t.Context(), "x", func(ctx context.Context) error {
			w.mems[0].Kill()
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		w.mems[0].Start()
		require.NoError(t, l.Do(t.Context(), "y", nothing))
		time.Sleep(time.Second)
		require.NoError(t, l.Close())

		for i := range logs {
			require.Equal(t, map[string]bool{
				"AcquireDone with its own context: true": true, "Renewed": true, "Lost": true, "Released": true, "NodeDown": true, "NodeUp": true,
			}, logs[i].calls, "set %d", i)
		}
	})
}

// Contention can be seen: attempts, time waited, time held, validity left, and
// how each call ended.
func TestWithHooks_ReportsContention(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		const callers, blocked, hold = 64, 5 * time.Second, 100 * time.Millisecond
		var r recorder
		c, other := w.locker(r.hooks()), w.locker()
		theirs := acquire(t, other, "hot")
		later(t, theirs, blocked)

		for range callers {
			w.callers.Go(func() {
				require.NoError(t, c.Do(t.Context(), "hot", func(context.Context) error {
					time.Sleep(hold)
					return nil
				}))
			})
		}
		w.callers.Wait()
		synctest.Wait()

		n := r.read()
		require.Len(t, n.acquired, callers)
		require.Len(t, n.released, callers)

		attempts, waited := 0, time.Duration(0)
		for _, e := range n.acquired {
			require.NoError(t, e.Err)
			attempts += e.Attempts
			waited = max(waited, e.Waited)
		}
		require.Greater(t, attempts, callers, "the first in line had to try again")
		require.Less(t, attempts, callers*10, "and the others lined up")
		require.GreaterOrEqual(t, waited, blocked+(callers-1)*hold)

		for _, e := range n.released {
			require.NoError(t, e.Err)
			require.GreaterOrEqual(t, e.Held, hold)
			require.Positive(t, e.Left)
		}
	})
}

func TestWithHooks_ReportsEveryKindOfAcquireOnce(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var started []string
		var done []redlock.AcquireEvent
		c := w.locker(redlock.WithHooks(redlock.Hooks{
			AcquireStart: func(ctx context.Context, name string) context.Context {
				started = append(started, name)
				return ctx
			},
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { done = append(done, e) },
		}))

		ctx := t.Context()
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
			require.Equal(t, 1, e.Attempts, "%+v", e)
			require.Equal(t, started[i], e.Name)
			require.Equal(t, i == 3, e.Shared)
		}
		require.Equal(t, []string{"all", "b"}, done[2].Names)
	})
}

func TestWithHooks_ReportsFailedRenewalsAndThenOneLoss(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var r recorder
		lease := acquire(t, w.locker(r.hooks()), "x", redlock.WithTTL(3*time.Second))
		time.Sleep(5 * time.Second)

		w.mems[:2].Hang()
		<-lease.Context().Done()
		time.Sleep(10 * time.Second)
		w.mems.Resume()
		synctest.Wait()

		h := r.read()
		require.NotEmpty(t, h.failed)
		for _, e := range h.failed {
			requireError(t, e.Err, redlock.ErrNoQuorum, "mem0")
		}
		require.Len(t, h.lost, 1)
		require.Equal(t, redlock.LostNoQuorum, h.lost[0].Err.Reason)
		require.False(t, h.failedAfterLoss)
	})
}

func TestWithHooks_HarmsNoRenewalByAPanicOrAHang(t *testing.T) {
	for name, lost := range map[string]func(redlock.LostEvent){
		"panics": func(redlock.LostEvent) { panic("in a hook") },
		"blocks": func(redlock.LostEvent) { time.Sleep(10 * time.Second) },
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			calls := make(chan struct{}, 10)
			c := w.locker(redlock.WithHooks(redlock.Hooks{Lost: func(e redlock.LostEvent) {
				calls <- struct{}{}
				lost(e)
			}}))
			var others []*redlock.Lease
			for i := range 20 {
				others = append(others, acquire(t, c, fmt.Sprint("other", i), redlock.WithTTL(time.Second)))
			}
			lease := acquire(t, c, "x", redlock.WithTTL(time.Second))
			synctest.Wait()

			w.mems[:2].Delete("lock:x")
			<-lease.Context().Done()
			<-calls

			// The other leases are watched for 15 s, which is longer than the hook blocks.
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
	}
}

func TestWithHooks_DelaysNoRenewalWhileRenewedHangs(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { <-w.ctx.Done() }}))
		lease := acquire(t, l, "x", redlock.WithTTL(time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestWithHooks_ReportsEachOutageOnce(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var r recorder
		lease := acquire(t, w.locker(r.hooks()), "x")
		for range 2 {
			w.mems[1].Kill()
			time.Sleep(20 * time.Second)
			w.mems[1].Start()
			time.Sleep(5 * time.Second)
		}
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()
		require.Equal(t, []string{"down mem1", "up mem1", "down mem1", "up mem1"}, r.read().outages)
	})
}

// Pipelines that a crowd opened are idle afterwards, and do not notice that their node is gone.
// The one that does must be enough.
func TestWithHooks_ReportsAnOutageDespiteIdleConnections(t *testing.T) {
	for name, end := range map[string]func(*memnode.Node){"killed": (*memnode.Node).Kill, "hung": (*memnode.Node).Hang} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			var downs, ups atomic.Int32
			c := w.locker(redlock.WithHooks(redlock.Hooks{
				NodeDown: func(redlock.NodeEvent) { downs.Add(1) }, NodeUp: func(redlock.NodeEvent) { ups.Add(1) },
			}))
			w.mems.Delay(5 * time.Millisecond)                  // far enough away for several pipelines
			require.NoError(t, c.Do(t.Context(), "x", nothing)) // a pipeline is open, and is too few for a crowd
			for i := range 500 {
				w.callers.Go(func() { assert.NoError(t, c.Do(t.Context(), fmt.Sprint("x", i), nothing)) })
			}
			w.callers.Wait()

			end(w.mems[1])
			for range 100 { // a loop as tight as it gets
				require.NoError(t, c.Do(t.Context(), "y", nothing))
			}
			time.Sleep(5 * time.Second)
			require.Equal(t, []int32{1, 0}, []int32{downs.Load(), ups.Load()})

			w.mems[1].Resume()
			w.mems[1].Start()
			time.Sleep(5 * time.Second)
			require.NoError(t, c.Do(t.Context(), "y", nothing))
			synctest.Wait()
			require.Equal(t, []int32{1, 1}, []int32{downs.Load(), ups.Load()})
		})
	}
}

// Each death of a node is told once, and so is each return, whether the Locker is busy or
// has nothing to do: REDLOCK_TEST_DEATHS=200 TEST_SIZE=long go test -run EachOutageOnce_OnRedis ./test/lock plays more of them.
func TestWithHooks_ReportsEachOutageOnce_OnRedis(t *testing.T) {
	testmain.Long(t)
	deaths, err := strconv.Atoi(os.Getenv("REDLOCK_TEST_DEATHS"))
	if err != nil {
		deaths = 10
	}
	for name, callers := range map[string]int{"a caller now and then": 0, "callers in a tight loop": 16} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startServers(t, 3)
			var downs, ups [3]atomic.Int32
			which := func(e redlock.NodeEvent) int {
				for i, s := range servers {
					if s.Addr() == e.Node {
						return i
					}
				}
				panic(e.Node)
			}
			l := servers.locker(t, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(time.Second),
				redlock.WithHooks(redlock.Hooks{
					NodeDown: func(e redlock.NodeEvent) { downs[which(e)].Add(1) }, NodeUp: func(e redlock.NodeEvent) { ups[which(e)].Add(1) },
				}))
			require.NoError(t, l.InitForce(t.Context()))

			ctx, stop := context.WithCancel(t.Context())
			var work sync.WaitGroup
			defer work.Wait()
			defer stop()
			for i := range max(callers, 1) {
				work.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						_ = l.Do(ctx, fmt.Sprint(i, "/", n), nothing) // in quarantines it waits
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

			// The deaths went round the nodes, and no node has had a report beyond its own.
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
	var out locktest.ListHost
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		c := w.locker(logTo(&out))
		for range 100 {
			require.NoError(t, c.Do(t.Context(), "x", nothing))
		}
		lease := acquire(t, c, "kept")
		time.Sleep(time.Minute)
		require.NoError(t, lease.Release(t.Context()))
		require.Empty(t, out.Said(), "silent when healthy")

		w.mems[0].Kill()
		w.mems[1].Hang()
		ctx := expiring(t, 10*time.Minute)
		for i := range 20 {
			w.callers.Go(func() {
				_, err := c.Acquire(ctx, fmt.Sprint("x", i))
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
			})
		}
		w.callers.Wait()
		w.mems[1].Resume()

		lines := strings.Count(out.Said(), "\n")
		require.NotZero(t, lines)
		require.LessOrEqual(t, lines, 2*61, "two nodes, sixty times ten seconds")
	})
}

// A name that somebody has while a node is down is no reason for a warning of its own;
// a key that no lock would leave is.
func TestWithLogger_WarnsOfAStuckKeyButNotOfAHolder(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var out bytes.Buffer
		w.mems[2].Kill()
		c, other := w.locker(logTo(&out)), w.locker()

		for i := range 10 {
			lease := acquire(t, other, fmt.Sprint("x", i))
			require.ErrorIs(t, errOf(c.Acquire(t.Context(), fmt.Sprint("x", i), redlock.WithWait(time.Second))), redlock.ErrHeld)
			require.NoError(t, lease.Release(t.Context()))
		}
		require.Equal(t, 1, strings.Count(out.String(), "\n"), "that the node is down: %s", &out)

		w.mems[:2].Put("lock:y", "stuck", 0)
		require.ErrorIs(t, errOf(c.Acquire(t.Context(), "y", redlock.WithWait(time.Second))), redlock.ErrHeld)
		require.Contains(t, out.String(), "blocked by a key that never expires")
		require.Contains(t, out.String(), "key lock:y has no TTL")
	})
}

func TestWithLogger_DoesNotBlameAQuarantineForAHolder(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var out bytes.Buffer
		holder := acquire(t, w.process(), "x", redlock.WithTTL(time.Hour))
		synctest.Wait()
		w.mems[0].Forget()
		w.mems[1:].Delay(time.Millisecond)
		c := w.locker(logTo(&out))

		for range 3 {
			require.ErrorIs(t, errOf(c.TryAcquire(w.ctx, "x")), redlock.ErrHeld)
		}
		require.NoError(t, holder.Release(w.ctx))
		require.NoError(t, c.Close())
		require.NotContains(t, out.String(), "no quorum")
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
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		var armed atomic.Bool
		l := w.connected(redlock.WithLogger(slog.New(panicky{slog.DiscardHandler, &armed})))
		require.NoError(t, l.Do(t.Context(), "x", nothing))
		synctest.Wait()

		// The next batch has a connection check, whose failure is logged. It needs no probe, which another goroutine would await.
		const helloEvery = time.Minute
		time.Sleep(helloEvery - time.Second/2)
		require.NoError(t, l.Do(t.Context(), "x", nothing))
		time.Sleep(time.Second)
		w.mems[0].Refuse(backend.Hello, errors.New("NOPERM"))
		armed.Store(true)
		require.PanicsWithValue(t, "the log is full", func() { _, _ = l.TryAcquire(t.Context(), "y") })

		w.mems[0].Refuse(backend.Hello, nil)
		require.NoError(t, l.Do(expiring(t, time.Second), "x", nothing))
	})
}
