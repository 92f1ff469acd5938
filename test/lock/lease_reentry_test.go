package lock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func TestAcquire_RefusesToNestWithoutWithReentry(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x")
		requireError(t, errOf(a.Acquire(outer.Context(), "x")), redlock.ErrConfig, "WithReentry")
		require.NoError(t, a.Do(outer.Context(), "y", nothing), "another name is no matter")
		require.ErrorIs(t, errOf(w.locker().TryAcquire(outer.Context(), "x", redlock.WithReentry())), redlock.ErrHeld, "another Locker's lease is another's")
	})
}

// The refusal of a nested call advises a goroutine to use context.Background(), which keeps it out while the holder works.
func TestWithReentry_KeepsOutAGoroutineThatFollowsTheAdvice(t *testing.T) {
	type doFunc func(context.Context, func(context.Context) error, ...redlock.LockOption) error
	const work = time.Second

	for kind, doOf := range map[string]func(*redlock.Locker) doFunc{
		"lock": func(l *redlock.Locker) doFunc {
			return func(ctx context.Context, fn func(context.Context) error, opts ...redlock.LockOption) error {
				return l.Do(ctx, "x", fn, opts...)
			}
		},
		"semaphore": func(l *redlock.Locker) doFunc { return redlock.NewSemaphore(l, "x", 1).Do },
	} {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, setup{}, func(t *testing.T, w *world) {
				do := doOf(w.locker())

				// overlaps reports whether a goroutine gets in while the holder that started it still works.
				overlaps := func(derive func(context.Context) context.Context, opts ...redlock.LockOption) (both bool) {
					var entered atomic.Bool
					enter := func(context.Context) error { entered.Store(true); return nil }
					done := make(chan error, 1)
					require.NoError(t, do(t.Context(), func(ctx context.Context) error {
						go func() { done <- do(derive(ctx), enter, opts...) }()
						time.Sleep(work)
						both = entered.Load()
						return nil
					}))
					require.NoError(t, <-done)
					return both
				}
				background := func(context.Context) context.Context { return context.Background() }

				refusal := do(t.Context(), func(ctx context.Context) error { return do(context.WithoutCancel(ctx), nothing) })
				requireError(t, refusal, redlock.ErrConfig, "in another goroutine, wait your turn under context.Background()")

				require.False(t, overlaps(background))
				require.False(t, overlaps(background, redlock.WithReentry()))
				require.True(t, overlaps(context.WithoutCancel, redlock.WithReentry()), "the manual warns of this")
			})
		})
	}
}

// A second lock of the same name by the same client waits as anybody's would, or
// is refused at once where it would wait for itself. It touches the first lease
// in neither case.
func TestAcquire_LeavesAnEarlierLeaseOfItsLockerAlone(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		first := acquire(t, a, "x")

		// Without the context of the first lease, a caller waits like any other, also with WithReentry.
		for _, opts := range [][]redlock.LockOption{nil, {redlock.WithReentry()}} {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			start := time.Now()
			second, err := a.Acquire(ctx, "x", opts...)
			require.Equal(t, 300*time.Millisecond, time.Since(start), "reentry: %t", opts != nil)
			require.Nil(t, second, "reentry: %t", opts != nil)
			require.ErrorIs(t, err, context.DeadlineExceeded, "reentry: %t", opts != nil)
			require.ErrorIs(t, err, redlock.ErrHeld, "reentry: %t", opts != nil)
			cancel()
			require.ErrorIs(t, errOf(a.TryAcquire(t.Context(), "x", opts...)), redlock.ErrHeld, "reentry: %t", opts != nil)
		}

		// With that context it would wait for itself, so it is refused at once.
		require.Zero(t, took(func() {
			_, err := a.Acquire(first.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.NotErrorIs(t, err, redlock.ErrHeld)
		}))

		time.Sleep(time.Second)
		w.holds("lock:x", first.Token(), 0, 1, 2)
		require.NoError(t, first.Err())
		require.NoError(t, first.Release(t.Context()))
		w.gone("lock:x")
	})
}

func nested(t *testing.T, c acquirer, outer *redlock.Lease, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	inner, err := c.TryAcquire(outer.Context(), "x", append(opts, redlock.WithReentry())...)
	require.NoError(t, err)
	return inner
}

func TestWithReentry_FreesTheLockWithTheLastRelease(t *testing.T) {
	for name, order := range map[string][3]int{
		"inside out": {2, 1, 0}, "outside in": {0, 1, 2}, "any": {1, 0, 2},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			a := w.spy()
			outer := acquire(t, a, "x")
			synctest.Wait()
			acquires := a.count(backend.Acquire)

			inner := nested(t, a, outer)
			all := []*redlock.Lease{outer, inner, nested(t, a, inner)}
			require.Equal(t, acquires, a.count(backend.Acquire), "a nested lease asks nobody")
			for i, k := range order {
				le := all[k]
				ctx := le.Context()
				require.NoError(t, le.Err())
				require.Equal(t, outer.Token(), le.Token())
				require.Contains(t, w.mems[0].Keys(), "lock:x")

				require.NoError(t, le.Release(t.Context()))
				require.ErrorIs(t, le.Err(), redlock.ErrReleased)
				require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
				require.ErrorIs(t, le.Release(t.Context()), redlock.ErrReleased)
				require.ErrorIs(t, le.Extend(t.Context(), time.Second), redlock.ErrReleased)
				require.ErrorIs(t, context.Cause(le.Context()), redlock.ErrReleased)

				for _, other := range order[i+1:] {
					require.NoError(t, all[other].Err())
				}
			}

			w.gone("lock:x")
		})
	}
}

func TestWithReentry_ChangesNothingOfTheOuterLease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.spy()
		outer := acquire(t, a, "x", redlock.WithTTL(4*time.Second), redlock.WithoutRenewal())
		until := outer.Until()

		for _, ttl := range []time.Duration{time.Second, 8 * time.Second} {
			inner := nested(t, a, outer, redlock.WithTTL(ttl), redlock.WithRenewal(), redlock.WithLabel("inner"))
			require.Equal(t, until, inner.Until(), "TTL %v", ttl)
			time.Sleep(500 * time.Millisecond)
			require.NoError(t, inner.Release(t.Context()))
			require.Equal(t, until, outer.Until(), "TTL %v", ttl)
		}
		require.Zero(t, a.count(backend.Extend))

		for i, opt := range []redlock.LockOption{redlock.WithMaxHold(time.Second), redlock.WithMinHold(time.Second)} {
			require.ErrorIs(t, errOf(a.Acquire(outer.Context(), "x", redlock.WithReentry(), opt)), redlock.ErrConfig, "option %d", i)
		}

		inner := nested(t, a, outer)
		require.NoError(t, inner.Extend(t.Context(), 8*time.Second))
		require.Equal(t, inner.Until(), outer.Until(), "there is one validity")
		require.True(t, outer.Until().After(until))
	})
}

// Nested leases have one renewal among them, at the pace of the outer one, and
// none when all are released.
func TestWithReentry_SharesOneRenewal(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.spy(redlock.WithReentry())
		outer := acquire(t, a, "x", redlock.WithTTL(3*time.Second))
		until := outer.Until()
		all := []*redlock.Lease{outer}
		for _, ttl := range []time.Duration{time.Second, 10 * time.Second} {
			inner, err := a.Acquire(all[len(all)-1].Context(), "x", redlock.WithTTL(ttl))
			require.NoError(t, err, "TTL %v", ttl)
			require.Equal(t, until, outer.Until(), "a nested TTL of %v changes nothing", ttl)
			all = append(all, inner)
		}

		time.Sleep(30500 * time.Millisecond)
		require.InDelta(t, 3*30, a.count(backend.Extend), 6, "one extend per second and node")
		for _, lease := range all {
			require.NoError(t, lease.Err())
			require.NoError(t, lease.Release(t.Context()))
		}

		synctest.Wait()
		sent := a.count(backend.Extend)
		time.Sleep(time.Hour)
		require.Equal(t, sent, a.count(backend.Extend))
		w.gone("lock:x")
	})
}

func TestWithReentry_LosesAllLeasesTogether(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x", redlock.WithTTL(time.Second))
		inner := nested(t, a, outer)
		octx, ictx := outer.Context(), inner.Context()

		w.mems.Kill()
		time.Sleep(time.Second)
		for _, ctx := range []context.Context{octx, ictx} {
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
		}
		require.ErrorIs(t, inner.Release(t.Context()), redlock.ErrLost)
		require.ErrorIs(t, outer.Release(t.Context()), redlock.ErrLost)
	})
}

// Do nests, and its function's context carries the innermost lease that stands.
func TestWithReentry_NestsDo(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker(redlock.WithReentry())
		boom := errors.New("boom")
		require.NoError(t, a.Do(t.Context(), "x", func(ctx context.Context) error {
			var inside context.Context
			err := a.Do(ctx, "x", func(ctx context.Context) error {
				inside = context.WithoutCancel(ctx) //nolint:fatcontext // it is to outlive the lease
				return boom
			})
			require.ErrorIs(t, err, boom)
			require.NoError(t, ctx.Err())
			// Under a nested lease that is over, the outer one still stands.
			return a.Do(inside, "x", nothing)
		}))
		w.gone("lock:x")
	})
}

func TestWithReentry_HandsOverWithTheLastRelease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a := w.locker()
		outer := acquire(t, a, "x", redlock.WithReentry())
		inner := nested(t, a, outer)
		got := wants(t, a, redlock.WithReentry())
		synctest.Wait()

		require.NoError(t, outer.Release(t.Context()))
		synctest.Wait()
		require.Empty(t, got)

		require.NoError(t, inner.Release(t.Context()))
		next := <-got
		require.Equal(t, outer.Token(), next.Token(), "it was handed over")

		for _, old := range []*redlock.Lease{outer, inner} {
			require.ErrorIs(t, old.Release(t.Context()), redlock.ErrReleased)
		}
		require.NoError(t, next.Err())
		require.NoError(t, next.Release(t.Context()))
	})
}

// outerLeases are the ways to hold the lock "x" in which a reader can nest.
var outerLeases = map[string]func(context.Context, *redlock.Locker) (*redlock.Lease, error){
	"a reader": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.AcquireShared(ctx, "x") },
	"a writer": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.Acquire(ctx, "x") },
	"a multi-lock": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{"y", "x"})
	},
	"a job": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
		return l.Acquire(ctx, "x", redlock.WithOncePer(time.Hour), redlock.WithLabel("job"), redlock.WithFencing())
	},
}

// underEachLease runs a test with each of outerLeases. The Locker has opts.
func underEachLease(t *testing.T, test func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease), opts ...redlock.Option) {
	t.Helper()
	for name, hold := range outerLeases {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.connected(opts...)
			outer, err := hold(w.ctx, l)
			require.NoError(t, err)
			synctest.Wait()
			test(t, w, l, outer)
		})
	}
}

func nestedReader(t *testing.T, l *redlock.Locker, outer *redlock.Lease, name string) *redlock.Lease {
	t.Helper()
	reader, err := l.AcquireShared(outer.Context(), name, redlock.WithReentry())
	require.NoError(t, err)
	return reader
}

func TestWithReentry_NestsAReaderInAnyLease(t *testing.T) {
	for name, order := range map[string][2]int{"inside out": {1, 0}, "outside in": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			underEachLease(t, func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease) {
				other := w.connected()
				mayRead := func() bool { return other.DoShared(w.ctx, "x", nothing, redlock.WithWait(0)) == nil }
				wasShared := mayRead()
				requireError(t, errOf(l.AcquireShared(outer.Context(), "x")), redlock.ErrConfig, "WithReentry")

				reader := nestedReader(t, l, outer, "x")
				innermost, _ := redlock.FromContext(reader.Context())
				require.Same(t, reader, innermost)
				require.Equal(t, outer.Token(), reader.Token())
				require.Equal(t, outer.Fence(), reader.Fence())

				both := []*redlock.Lease{outer, reader}
				first, last := both[order[0]], both[order[1]]
				require.NoError(t, first.Release(w.ctx))
				time.Sleep(time.Minute)
				require.NoError(t, last.Err(), "the lease is still renewed")
				require.ErrorIs(t, errOf(other.TryAcquire(w.ctx, "x")), redlock.ErrHeld)
				require.Equal(t, wasShared, mayRead())

				require.NoError(t, last.Release(w.ctx))
				w.gone("lock:x")
			})
		})
	}
}

// An ordinary reader would queue behind the writer, which waits for the outer lease.
func TestWithReentry_LetsAReaderPassAWaitingWriter(t *testing.T) {
	underEachLease(t, func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease) {
		other := w.connected()
		written := make(chan error, 1)
		w.callers.Go(func() { written <- other.Do(w.ctx, "x", nothing) })
		time.Sleep(time.Second)

		require.Zero(t, took(func() { require.NoError(t, l.DoShared(outer.Context(), "x", nothing)) }))
		require.Empty(t, written)
		require.NoError(t, outer.Release(w.ctx))
		require.NoError(t, <-written)
	}, redlock.WithReentry())
}

func TestWithReentry_NeverLetsAReaderWrite(t *testing.T) {
	underEachLease(t, func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease) {
		reader := nestedReader(t, l, outer, "x")
		inner := nestedReader(t, l, reader, "x")
		for _, lease := range []*redlock.Lease{reader, inner} {
			requireError(t, errOf(l.Acquire(lease.Context(), "x")), redlock.ErrConfig, "read-locked")
		}

		require.NoError(t, errors.Join(inner.Release(w.ctx), outer.Release(w.ctx)))
		requireError(t, errOf(l.Acquire(reader.Context(), "x")), redlock.ErrConfig, "read-locked")
		requireError(t, errOf(reader.Ticket(w.ctx, time.Minute)), redlock.ErrConfig, "exclusive")
		require.NoError(t, reader.Release(w.ctx))
	}, redlock.WithReentry())
}

func TestWithReentry_KeepsTheOtherLocksOfAMultiLockWritable(t *testing.T) {
	inWorld(t, setup{opts: []redlock.Option{redlock.WithReentry(), redlock.WithFencing()}}, func(t *testing.T, w *world) {
		l := w.connected()
		outer, err := l.AcquireAll(w.ctx, []string{"x", "y", "z"})
		require.NoError(t, err)
		reader := nestedReader(t, l, nestedReader(t, l, outer, "x"), "y")

		writer, err := l.Acquire(reader.Context(), "z")
		require.NoError(t, err)
		require.Equal(t, outer.Fence(), writer.Fence())
		for _, name := range []string{"x", "y"} {
			requireError(t, errOf(l.Acquire(writer.Context(), name)), redlock.ErrConfig, "read-locked")
			require.NoError(t, l.Do(outer.Context(), name, nothing), "the outer lease may still write")
		}
	})
}

func TestWithReentry_LosesAReaderWithTheOuterLease(t *testing.T) {
	underEachLease(t, func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease) {
		err := l.DoShared(outer.Context(), "x", func(ctx context.Context) error {
			w.mems.Delete("lock:x")
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorIs(t, l.DoShared(outer.Context(), "x", nothing), context.Canceled)

		// A lost lease protects nothing, so this reader has to ask the nodes.
		reader, err := l.AcquireShared(context.WithoutCancel(outer.Context()), "x")
		require.NoError(t, err)
		require.NotEqual(t, outer.Token(), reader.Token())
		require.NoError(t, reader.Release(w.ctx))
	}, redlock.WithReentry())
}

func TestWithReentry_ReportsNoNestedReaderToTheHooks(t *testing.T) {
	var acquires, releases atomic.Int32
	hooks := redlock.WithHooks(redlock.Hooks{
		AcquireDone: func(context.Context, redlock.AcquireEvent) { acquires.Add(1) },
		Released:    func(context.Context, redlock.ReleaseEvent) { releases.Add(1) },
	})
	underEachLease(t, func(t *testing.T, w *world, l *redlock.Locker, outer *redlock.Lease) {
		reader := nestedReader(t, l, outer, "x")
		require.NoError(t, errors.Join(outer.Release(w.ctx), reader.Release(w.ctx)))
		synctest.Wait()
		require.EqualValues(t, 1, acquires.Swap(0))
		require.EqualValues(t, 1, releases.Swap(0))
	}, hooks)
}

func TestWithReentry_NestsAReaderInItsShard(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		mems := locktest.MemNodes(2)
		s := redlock.Shard(newLocker(t, locktest.NodesAt(mems, 0)), newLocker(t, locktest.NodesAt(mems, 1)))
		require.NoError(t, s.InitForce(w.ctx))
		for _, name := range []string{"a", "b", "c", "d"} {
			read := func(ctx context.Context) error { return s.DoShared(ctx, name, nothing, redlock.WithReentry()) }
			require.NoError(t, errors.Join(s.Do(w.ctx, name, read), s.DoShared(w.ctx, name, read)), name)
		}
	})
}

func TestWithReentry_LeavesReadersWithoutAnOuterLeaseApart(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected(redlock.WithReentry())
		first, second := acquireShared(t, l, "x"), acquireShared(t, l, "x")
		require.NotEqual(t, first.Token(), second.Token())
		require.NoError(t, errors.Join(first.Release(w.ctx), second.Release(w.ctx)))

		writer := acquire(t, l, "x")
		require.ErrorIs(t, l.DoShared(w.ctx, "x", nothing, redlock.WithWait(time.Second)), redlock.ErrHeld)
		require.NoError(t, writer.Release(w.ctx))
	})
}

func TestWithReentry_TakesNoReadLockForAPermit(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected(redlock.WithReentry())
		reader := acquireShared(t, l, "s#0")
		permit, err := redlock.NewSemaphore(l, "s", 2).Acquire(reader.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"s#1"}, permit.Names())
		require.Equal(t, permit.Token(), nestedReader(t, l, permit, "s#1").Token())
	})
}
