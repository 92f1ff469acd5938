package lock_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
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
