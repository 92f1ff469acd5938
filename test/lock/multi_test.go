package lock_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAcquireAll(t *testing.T) {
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

// Two callers that name the same in another order.
func TestAcquireAllDoesNotDeadlock(t *testing.T) {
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

// The most names that a lease may hold, on a real server, where they are the keys of one
// script; one more is refused before anything is sent.
func TestAcquireAllAtMost128(t *testing.T) {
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
func TestAcquireAllOnACluster(t *testing.T) {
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
func TestAcquireAllTakesOneNumber(t *testing.T) {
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
