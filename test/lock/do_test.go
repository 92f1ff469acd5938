package lock_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/redlocktest"
)

// free waits until nothing stands at a key on any node: undo and stragglers are
// behind the caller's back.
func free(t *testing.T, nodes *redlocktest.Nodes, key string) {
	t.Helper()
	synctest.Wait()
	for i := range nodes.Len() {
		_, _, ok := nodes.At(i).Get(key)
		require.False(t, ok, "node %d still has %s", i, key)
	}
}

// P5: what Do returns, and when it releases.
func TestP05_Do_ReleasesHoweverItsFunctionEnds(t *testing.T) {
	mine := errors.New("mine")
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		require.ErrorIs(t, l.Do(t.Context(), "x", func(context.Context) error { return mine }), mine)
		free(t, nodes, "lock:x")

		err := l.Do(t.Context(), "x", func(ctx context.Context) error {
			synctest.Wait() // all three have it
			for i := range 2 {
				nodes.At(i).Delete("lock:x")
			}
			<-ctx.Done()
			lost, ok := errors.AsType[*redlock.LostError](context.Cause(ctx))
			require.True(t, ok)
			require.Equal(t, redlock.LostTaken, lost.Reason)
			require.ErrorContains(t, lost, "lost (taken: the nodes no longer have its key")
			return mine
		})
		require.ErrorIs(t, err, mine)
		require.ErrorIs(t, err, redlock.ErrLost)

		err = l.Do(t.Context(), "x", func(context.Context) error {
			synctest.Wait()
			for i := range 2 {
				nodes.At(i).Delete("lock:x")
			}
			time.Sleep(20 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost, "work that overran is no success")
	})
}

func TestP05_DoReleasesOnPanicAndGoexit(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		require.PanicsWithValue(t, "boom", func() {
			_ = l.Do(t.Context(), "x", func(context.Context) error { panic("boom") })
		})
		free(t, nodes, "lock:x")
		var wg sync.WaitGroup
		wg.Go(func() {
			_ = l.Do(t.Context(), "x", func(context.Context) error { runtime.Goexit(); return nil })
		})
		wg.Wait()
		free(t, nodes, "lock:x")
	})
}

func TestP05_DoFollowsTheCallersContext(t *testing.T) {
	cause := errors.New("deadline of the request")
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		ctx, cancel := context.WithCancelCause(t.Context())
		err := l.Do(ctx, "x", func(ctx context.Context) error {
			cancel(cause)
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), cause)
			lease, ok := redlock.FromContext(ctx)
			require.True(t, ok)
			require.NoError(t, lease.Err(), "cancelling the call does not lose the lease")
			return nil
		})
		require.NoError(t, err)
		free(t, nodes, "lock:x")
	})
}

// A job that fails, panics or is cancelled keeps nothing.
func TestAPI03_AFailedJobKeepsNothing(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a := w.client()
		boom := errors.New("boom")
		require.ErrorIs(t, a.Do(t.Context(), "job", func(context.Context) error { return boom }), boom)
		w.gone("lock:job")
		require.PanicsWithValue(t, "boom", func() {
			_ = a.Do(t.Context(), "job", func(context.Context) error { panic("boom") })
		})
		w.gone("lock:job")
		ctx, cancel := context.WithCancel(t.Context())
		err := a.Do(ctx, "job", func(ctx context.Context) error {
			cancel()
			<-ctx.Done()
			return ctx.Err()
		})
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, redlock.ErrLost)
		w.gone("lock:job")
		require.NoError(t, a.held("job").Release(t.Context()))
	})
}

// Do releases strictly after the function has returned, so what is committed in
// it is committed under the lock; its context ends, with a cause, on loss.
func TestDo_HoldsTheLockUntilItsFunctionReturns(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a := w.client()
		require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error {
			w.pass(time.Minute) // a long transaction, with its commit
			for i := range w.nodes {
				token, _, ok := w.nodes[i].Get("lock:x")
				require.True(t, ok && token != "", "still locked at the commit")
			}
			require.Zero(t, a.count(backend.Release))
			return nil
		}))
		w.gone("lock:x")

		var balance, lost atomic.Int64 // read, think, write: fifty times by five processes
		var wg sync.WaitGroup
		for range 5 {
			c := w.client()
			for range 10 {
				wg.Go(func() {
					require.NoError(t, c.Do(t.Context(), "account", func(context.Context) error {
						v := balance.Load()
						w.pass(time.Millisecond)
						if !balance.CompareAndSwap(v, v+1) {
							lost.Add(1)
						}
						return nil
					}))
				})
			}
		}
		wg.Wait()
		require.EqualValues(t, 50, balance.Load())
		require.Zero(t, lost.Load(), "no lost update")

		err := a.Do(t.Context(), "x", func(ctx context.Context) error {
			w.pass(time.Millisecond) // all three have it by now
			w.first(2, func(n *memnode.Node) { n.Delete("lock:x") })
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			return nil // the function did not notice: Do tells
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Five that want to lead, while the key is deleted by hand every two seconds: at
// most one believes to lead beyond a renewal interval, and each deposed one is
// back in line.
func TestDo_StopsADeposedLeaderWithinOneRenewal(t *testing.T) {
	const ttl = 3 * time.Second
	virtual(t, 1, func(t *testing.T, w *scene) {
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		leads := map[int]time.Time{} // who believes to lead, since when
		terms := map[int]int{}
		var overlap time.Duration
		var wg sync.WaitGroup
		for id := range 5 {
			c := w.client(redlock.WithTTL(ttl))
			wg.Go(func() {
				for ctx.Err() == nil {
					_ = c.Do(ctx, "leader", func(ctx context.Context) error {
						mu.Lock()
						began := time.Now()
						leads[id] = began
						terms[id]++
						mu.Unlock()
						<-ctx.Done()
						mu.Lock()
						delete(leads, id)
						for _, since := range leads { // they led beside us, until now
							overlap = max(overlap, time.Since(laterOf(since, began)))
						}
						mu.Unlock()
						return ctx.Err()
					})
				}
			})
		}
		for range 30 {
			w.pass(2 * time.Second)
			w.nodes[0].Delete("lock:leader")
		}
		cancel()
		wg.Wait()
		require.LessOrEqual(t, overlap, ttl/3+100*time.Millisecond, "one renewal interval")
		total := 0
		for _, n := range terms {
			total += n
		}
		require.Greater(t, total, 15, "each deletion gives another term")
		again := 0
		for _, n := range terms {
			again = max(again, n)
		}
		require.Greater(t, again, 1, "the deposed come back: %v", terms)
	})
}

// All nodes refuse writes: what must run under the lock does not run.
func TestDo_RunsNothingOnReplicas(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		for _, n := range w.nodes {
			n.Demote()
		}
		ran := false
		err := w.client().Do(t.Context(), "bill", func(context.Context) error {
			ran = true
			return nil
		}, redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.False(t, ran)
	})
}

// There is no way to run without the lock, and a SET whose answer was lost does
// not let two run, also where a best effort is all that was asked for.
func TestDo_RunsNothingWithoutAQuorum(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{
		"strict": {redlock.WithMinHold(0)}, "best effort": {redlock.WithBestEffort()},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				var ran, inside atomic.Int32
				work := func(ctx context.Context) error {
					ran.Add(1)
					if inside.Add(1) > 1 {
						t.Error("two run at a time")
					}
					select {
					case <-ctx.Done():
					case <-time.After(20 * time.Millisecond):
					}
					inside.Add(-1)
					return nil
				}
				var wg sync.WaitGroup
				run := func() (broken int) {
					results := make(chan error, 20)
					for range 4 {
						c := w.client(opts...)
						for range 5 {
							wg.Go(func() { results <- c.Do(t.Context(), "x", work, redlock.WithWait(3*time.Second)) })
						}
					}
					wg.Wait()
					for range 20 {
						if err := <-results; err != nil {
							require.True(t, errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld), "%v", err)
							broken++
						}
					}
					return broken
				}
				w.first(2, func(n *memnode.Node) { n.LoseReplies(true) })
				require.Equal(t, 20, run())
				require.Zero(t, ran.Load(), "without a majority nothing is run")
				time.AfterFunc(time.Second, func() { w.first(2, func(n *memnode.Node) { n.LoseReplies(false) }) })
				w.first(2, func(n *memnode.Node) { n.LoseReplies(true) })
				require.Zero(t, run())
				require.Equal(t, int32(20), ran.Load())
			}, opts...)
		})
	}
}
