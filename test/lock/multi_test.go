package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAcquireAll_HoldsAllLocksOrNone(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		one, err := l.Acquire(t.Context(), "b")
		require.NoError(t, err)
		_, err = l.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithWait(300*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		synctest.Wait()
		_, _, ok := mems[0].Get("lock:a")
		require.False(t, ok)
		require.NoError(t, one.Release(t.Context()))
		all, err := l.AcquireAll(t.Context(), []string{"a", "b", "c", "a"}, redlock.WithLabel("me"))
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c"}, all.Names())
		require.Greater(t, all.Fence(), one.Fence())
		time.Sleep(10 * time.Second)
		require.NoError(t, all.Err(), "renewed")
		_, err = locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)).TryAcquire(t.Context(), "c")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, all.Release(t.Context()))
		synctest.Wait()
		for _, key := range []string{"lock:a", "lock:b", "lock:c", "redlock:l:lock:b"} {
			_, _, ok := mems[0].Get(key)
			require.False(t, ok, key)
		}
		next, err := l.Acquire(t.Context(), "c")
		require.NoError(t, err)
		require.Greater(t, next.Fence(), all.Fence())
		require.NoError(t, next.Release(t.Context()))
		_, err = l.AcquireAll(t.Context(), nil)
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

// Several names are all locked or none: nothing stays of a try that ended, and
// nothing renews it.
func TestAcquireAll_LeavesNothingWhenItFails(t *testing.T) {
	names := []string{"a", "b", "c"}
	for name, c := range map[string]struct {
		try  func(ctx context.Context, w *scene, a *client) error
		want error
	}{
		"the wait is up": {func(ctx context.Context, _ *scene, a *client) error {
			_, err := a.AcquireAll(ctx, names, redlock.WithWait(500*time.Millisecond))
			return err
		}, redlock.ErrHeld},
		"cancelled midway": {func(ctx context.Context, _ *scene, a *client) error {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(500*time.Microsecond, cancel) // the nodes take 1 ms
			_, err := a.AcquireAll(ctx, names)
			return err
		}, context.Canceled},
		"a node stops midway": {func(ctx context.Context, w *scene, a *client) error {
			time.AfterFunc(500*time.Microsecond, w.nodes[1].Hang)
			time.AfterFunc(600*time.Millisecond, w.nodes[1].Resume)
			_, err := a.AcquireAll(ctx, names, redlock.WithWait(500*time.Millisecond))
			return err
		}, redlock.ErrHeld},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				theirs, a := w.client().held("c"), w.client()
				w.warm(a)
				require.ErrorIs(t, c.try(t.Context(), w, a), c.want)
				w.pass(300 * time.Millisecond)
				w.gone("lock:a")
				w.gone("lock:b")
				w.pass(time.Minute)
				require.Zero(t, a.count(backend.Extend))
				w.holds("lock:c", theirs.Token(), 0, 1, 2)
				lease, err := w.client().AcquireAll(t.Context(), names[:2], redlock.WithWait(0))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				require.NoError(t, theirs.Release(t.Context()))
			})
		})
	}
}

// Two callers that name the same in another order.
func TestDoAll_DoesNotDeadlockOnOppositeOrders(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, _ []*memnode.Node, l *redlock.Locker) {
		done := make(chan error)
		for _, names := range [][]string{{"a", "b"}, {"b", "a"}} {
			go func() {
				var err error
				for range 100 {
					if err == nil {
						err = l.DoAll(t.Context(), names, func(context.Context) error { return nil })
					}
				}
				done <- err
			}()
		}
		require.NoError(t, <-done)
		require.NoError(t, <-done)
	})
}

// Two clients that name the same in another order do not wait for each other for
// ever.
func TestML01_AnyOrderOfNames(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		w.first(3, func(n *memnode.Node) { n.Delay(time.Millisecond) })
		var inside atomic.Int32
		results := make(chan error)
		for _, names := range [][]string{{"a", "b"}, {"b", "a"}} {
			c := w.client()
			go func() {
				var all error
				for range 1000 {
					all = errors.Join(all, c.DoAll(t.Context(), names, func(context.Context) error {
						inside.Add(1)
						w.pass(time.Millisecond)
						if inside.Add(-1) != 0 {
							return errors.New("both are inside")
						}
						return nil
					}))
				}
				results <- all
			}()
		}
		require.NoError(t, <-results)
		require.NoError(t, <-results)
		w.pass(time.Second)
		w.gone("lock:a")
		w.gone("lock:b")
	})
}

// The most names that a lease may hold, on a real server, where they are the keys of one
// script; one more is refused before anything is sent.
func TestAcquireAll_TakesAtMost128Names_OnRedis(t *testing.T) {
	l := locktest.OverServers(t, redistest.Start(t, 1, redisproc.Options{}))
	require.NoError(t, l.Init(t.Context()))
	var names []string
	for i := range 128 {
		names = append(names, fmt.Sprint("name", i))
	}
	all, err := l.AcquireAll(t.Context(), append(names, names...), redlock.WithFencing(), redlock.WithLabel("me"))
	require.NoError(t, err, "they are counted once")
	require.Equal(t, names, all.Names())
	require.NoError(t, all.Extend(t.Context(), 10*time.Second))
	for _, name := range []string{names[0], names[127]} {
		s, err := l.Inspect(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, []string{all.Token(), "me"}, []string{s.Token, s.Label})
	}
	require.NoError(t, all.Release(t.Context()))
	_, err = l.AcquireAll(t.Context(), append(names, "one more"))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "at most 128")
	s, err := l.Inspect(t.Context(), names[0])
	require.NoError(t, err)
	require.Empty(t, s.Token)
}

// Several names as one lease on the three masters of a real Cluster.
func TestAcquireAll_NeedsOneBucketInACluster_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	opts := []redlock.Option{redlock.WithMaxTTL(2 * time.Second), redlock.WithTTL(2 * time.Second), redlock.WithFencing()}
	plain, pinned := locktest.OverCluster(t, c, 3, opts...), locktest.OverCluster(t, c, 3, append(opts, redlock.WithBucket("orders"))...)
	require.NoError(t, plain.Init(t.Context()))
	names := []string{locktest.NameInBucket(t, 3), locktest.NameInBucket(t, 40), "a", "b"}

	_, err := plain.AcquireAll(t.Context(), names)
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, names[0])
	require.ErrorContains(t, err, names[1])
	require.Equal(t, 2, strings.Count(err.Error(), " bucket "), "it names both: %v", err)
	require.ErrorContains(t, err, "WithBucket")

	one, err := plain.Acquire(t.Context(), "a", redlock.WithBucket("orders"))
	require.NoError(t, err)
	_, err = pinned.AcquireAll(t.Context(), names, redlock.WithWait(100*time.Millisecond))
	require.ErrorIs(t, err, redlock.ErrHeld, "one of them is held")
	require.NoError(t, one.Release(t.Context()))

	all, err := pinned.AcquireAll(t.Context(), names, redlock.WithLabel("me"))
	require.NoError(t, err)
	require.Greater(t, all.Fence(), one.Fence())
	for _, name := range names {
		_, err := plain.TryAcquire(t.Context(), name, redlock.WithBucket("orders"))
		require.ErrorIs(t, err, redlock.ErrHeld)
		s, err := pinned.Inspect(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, all.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		s, err = plain.Inspect(t.Context(), name)
		require.NoError(t, err)
		require.Empty(t, s.Token, "the name's own bucket is another one")
	}
	require.NoError(t, all.Extend(t.Context(), 2*time.Second))
	require.NoError(t, all.Release(t.Context()))
	_, err = plain.AcquireAll(t.Context(), []string{"b", names[1]}, redlock.WithBucket("other\nline"))
	require.ErrorIs(t, err, redlock.ErrConfig)

	next, err := plain.AcquireAll(t.Context(), []string{"b", names[1]}, redlock.WithBucket("orders"))
	require.NoError(t, err, "free on all three at once")
	require.Greater(t, next.Fence(), all.Fence())
	require.NoError(t, pinned.Break(t.Context(), "b", next.Token()))
	require.Error(t, next.Release(t.Context()))
}

// What holds several names is never handed over, so a grant takes one number.
func TestAcquireAll_TakesOneFencingToken(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		all, err := l.AcquireAll(t.Context(), []string{"a", "b"})
		require.NoError(t, err)
		synctest.Wait()
		text, _, ok := mems[0].Get("redlock:f:lock:b")
		require.True(t, ok)
		require.Equal(t, fmt.Sprint(all.Fence()), text, "what is stored is the one number")
		require.NoError(t, all.Release(t.Context()))
		var last redlock.Fence
		for range 20 { // and the counters' order holds between the two kinds
			require.NoError(t, l.DoAll(t.Context(), []string{"a", "x"}, func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				require.Greater(t, lease.Fence(), last)
				last = lease.Fence()
				return nil
			}))
			f := locktest.GrantedFence(t, l)
			require.Greater(t, f, last)
			last = f
		}
	})
}

func TestAcquireAll_IsWokenByItsLastLock(t *testing.T) {
	for _, last := range []int{0, 1} {
		for _, between := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second} {
			t.Run(fmt.Sprint(last, " ", between), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					held := []*redlock.Lease{w.hold(hot), w.hold("other")}
					w.join(0, w.process(), multiKind)
					w.sleep(3 * time.Second)
					w.release(held[1-last])
					w.sleep(between)
					freed := w.release(held[last])
					w.within(5, w.lastGrant().Sub(freed), "from the release to the grant")
				})
			})
		}
	}
}

// The two locks are never free at the same time by themselves.
func TestAcquireAll_IsNotStarvedByShortHolds(t *testing.T) {
	atEachDistance(t, func(w *world) {
		l, all := w.process(), w.processes(6)
		for i, busy := range all {
			w.keepBusy(i, busy, named([]string{hot, "other"}[i%2]), time.Duration(50+7*i)*time.Millisecond)
		}
		w.sleep(time.Second)
		began := time.Now()
		w.keepBusy(len(all), l, multiKind, 50*time.Millisecond)
		turn := 100*time.Millisecond + 4*w.roundTrip
		w.sleep(50 * turn)
		for who := range len(all) + 1 {
			require.Less(w, w.longestWait(who, began), 8*turn, "process %d", who)
		}
	})
}

// The holder of one lock wants the other one, for which a multi-lock has waited longer.
func TestAcquireAll_LetsAHolderNest(t *testing.T) {
	for _, names := range [][2]string{{hot, "other"}, {"other", hot}} {
		for _, innerIsHeld := range []bool{false, true} {
			t.Run(fmt.Sprint(names, innerIsHeld), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					l := w.process()
					outer, err := l.Acquire(w.ctx, names[0])
					require.NoError(w, err)
					if innerIsHeld {
						later(w.T, w.hold(names[1]), 3*time.Second)
					}
					w.join(1, w.process(), multiKind)
					require.NoError(w, w.use(outer.Context(), 0, l, named(names[1]), 0, redlock.WithFair(), redlock.WithWait(5*time.Second+12*w.roundTrip)))
					w.release(outer)
					require.Equal(w, upTo(2), w.order())
				})
			})
		}
	}
}

func TestAcquireAll_IsRefusedInOneRound(t *testing.T) {
	atEachDistance(t, func(w *world) {
		var names []string
		for i := range 128 {
			names = append(names, fmt.Sprint("n", i))
		}
		w.hold(names[77])
		l, began := w.process(), time.Now()
		_, err := l.AcquireAll(w.ctx, names, redlock.WithWait(0))
		w.within(1, time.Since(began), "a refusal")
		var q *redlock.QuorumError
		require.ErrorAs(w, err, &q)
		require.ErrorIs(w, err, redlock.ErrHeld)
		require.Greater(w, q.RetryAfter, 5*time.Second)
		w.settle()
		undoes := func(c backend.Call) bool { return c.Op == backend.Release } // where the answer came after the verdict
		require.Len(w, slices.DeleteFunc(w.sentBy(l), undoes), 1)

		w.callers.Go(func() { _, _ = l.AcquireAll(w.ctx, names) })
		w.sleep(5 * time.Second)
		w.sentBy(l)
		w.sleep(6 * time.Second)
		calls := w.sentBy(l)
		require.LessOrEqual(w, len(calls), 10, "a waiter polls the one lock that is in its way")
		require.False(w, slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op != backend.Register }))
	})
}

// The multi-lock has its turn at one lock, and waits for the other one, whose holder wants the first.
func TestAcquireAll_KeepsItsFirstTurnBriefly(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		first, _ := w.hold("other"), w.hold(hot)
		w.wait(w.process(), multiKind)
		w.settle()
		q := w.process()
		w.release(first)
		w.served(100*time.Millisecond, q, named("other"))
	})
}
