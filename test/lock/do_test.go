package lock_test

import (
	"cmp"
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
)

func TestP05_Do_ReleasesHoweverItsFunctionEnds(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, mine, cause := w.connected(), errors.New("mine"), errors.New("the request has ended")
		for _, result := range []error{nil, mine, context.Canceled} {
			require.ErrorIs(t, l.Do(t.Context(), "x", func(context.Context) error { return result }), result)
			w.gone("lock:x")

			err := l.Do(cancelling(t, time.Second, cause), "x", func(ctx context.Context) error {
				<-ctx.Done()
				require.ErrorIs(t, ctx.Err(), context.Canceled, "the function returns %v", result)
				require.ErrorIs(t, context.Cause(ctx), cause, "the function returns %v", result)
				lease, ok := redlock.FromContext(ctx)
				require.True(t, ok, "the function returns %v", result)
				require.NoError(t, lease.Err(), "cancelling the call does not lose the lease")
				return result
			})
			require.ErrorIs(t, err, result)
			require.NotErrorIs(t, err, redlock.ErrLost, "the function returns %v", result)
			w.gone("lock:x")
		}

		// A panic and a Goexit release the lock too.
		require.PanicsWithValue(t, "boom", func() { _ = l.Do(t.Context(), "x", func(context.Context) error { panic("boom") }) })
		w.gone("lock:x")
		w.callers.Go(func() { _ = l.Do(t.Context(), "x", func(context.Context) error { runtime.Goexit(); return nil }) })
		w.callers.Wait()
		w.gone("lock:x")
		require.NoError(t, acquire(t, l, "x").Release(t.Context()))

		_, ok := redlock.FromContext(t.Context())
		require.False(t, ok, "outside Do")
	})
}

func TestP05_Do_FailsWithErrLostAfterALoss(t *testing.T) {
	for name, c := range map[string]struct {
		notices bool
		result  error
	}{"the work fails": {true, errors.New("mine")}, "the work stops": {true, nil}, "the work overruns": {false, nil}} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			err := w.connected().Do(t.Context(), "x", func(ctx context.Context) error {
				synctest.Wait() // all three have it
				w.mems[:2].Delete("lock:x")
				if c.notices {
					<-ctx.Done()
					requireLost(t, context.Cause(ctx), redlock.LostTaken, "lost (taken: the nodes no longer have its key")
				} else {
					time.Sleep(20 * time.Second)
				}
				return c.result
			})

			require.ErrorIs(t, err, redlock.ErrLost)
			require.ErrorIs(t, err, cmp.Or(c.result, redlock.ErrLost))
		})
	}
}

// Do releases strictly after the function has returned, so what is committed in
// it is committed under the lock.
func TestDo_HoldsTheLockUntilItsFunctionReturns(t *testing.T) {
	inCase(t, "the lock is held at the commit", setup{}, func(t *testing.T, w *world) {
		a := w.spy()
		require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error {
			time.Sleep(time.Minute) // a long transaction, with its commit
			for i := range w.mems {
				token, _, ok := w.mems[i].Get("lock:x")
				require.True(t, ok && token != "", "still locked at the commit")
			}
			require.Zero(t, a.count(backend.Release))
			return nil
		}))
		w.gone("lock:x")
	})

	inCase(t, "no update is lost", setup{}, func(t *testing.T, w *world) {
		var balance, lost atomic.Int64 // read, think, write: fifty times by five processes
		for range 5 {
			c := w.spy()
			for range 10 {
				w.callers.Go(func() {
					require.NoError(t, c.Do(t.Context(), "account", func(context.Context) error {
						v := balance.Load()
						time.Sleep(time.Millisecond)
						if !balance.CompareAndSwap(v, v+1) {
							lost.Add(1)
						}
						return nil
					}))
				})
			}
		}
		w.callers.Wait()

		require.EqualValues(t, 50, balance.Load())
		require.Zero(t, lost.Load(), "no lost update")
	})
}

// Five that want to lead, while the key is deleted by hand every two seconds: at
// most one believes to lead beyond a renewal interval, and each deposed one is
// back in line.
func TestDo_StopsADeposedLeaderWithinOneRenewal(t *testing.T) {
	const ttl = 3 * time.Second
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		leads := map[int]time.Time{} // who believes to lead, since when
		terms := map[int]int{}
		var overlap time.Duration
		for id := range 5 {
			c := w.locker(redlock.WithTTL(ttl))
			w.callers.Go(func() {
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
							overlap = max(overlap, min(time.Since(since), time.Since(began)))
						}
						mu.Unlock()
						return ctx.Err()
					})
				}
			})
		}

		for range 30 {
			time.Sleep(2 * time.Second)
			w.mems[0].Delete("lock:leader")
		}
		cancel()
		w.callers.Wait()

		require.LessOrEqual(t, overlap, ttl/3+100*time.Millisecond, "one renewal interval")

		total, again := 0, 0
		for _, n := range terms {
			total, again = total+n, max(again, n)
		}
		require.Greater(t, total, 15, "each deletion gives another term")
		require.Greater(t, again, 1, "the deposed come back: %v", terms)
	})
}

func TestDo_RunsNothingOnReplicas(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		for _, n := range w.mems {
			n.Demote()
		}
		require.ErrorIs(t, w.locker().Do(t.Context(), "bill", func(context.Context) error { panic("it ran") }, redlock.WithWait(time.Second)), redlock.ErrNoQuorum)
	})
}

// There is no way to run without the lock, and a SET whose answer was lost does
// not let two run, also where a best effort is all that was asked for.
func TestDo_RunsNothingWithoutAQuorum(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{
		"strict": {redlock.WithMinHold(0)}, "best effort": {redlock.WithBestEffort()},
	} {
		inCase(t, name, setup{opts: opts}, func(t *testing.T, w *world) {
			const processes, each = 4, 5
			const callers = processes * each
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

			run := func() (broken int) {
				results := make(chan error, callers)
				for range processes {
					c := w.locker()
					for range each {
						w.callers.Go(func() { results <- c.Do(t.Context(), "x", work, redlock.WithWait(3*time.Second)) })
					}
				}
				w.callers.Wait()

				for range callers {
					if err := <-results; err != nil {
						require.True(t, errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld), "%v", err)
						broken++
					}
				}
				return broken
			}

			w.mems[:2].LoseReplies(true)
			require.Equal(t, callers, run())
			require.Zero(t, ran.Load(), "without a majority nothing is run")

			// The replies are lost for the first second only, and the callers outwait that.
			time.AfterFunc(time.Second, func() { w.mems[:2].LoseReplies(false) })
			w.mems[:2].LoseReplies(true)
			require.Zero(t, run())
			require.Equal(t, int32(callers), ran.Load())
		})
	}
}
