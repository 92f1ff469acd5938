package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestRealLifeCycle(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		servers := redistest.Start(t, n, redisproc.Options{})
		l := locktest.OverServers(t, servers)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
		require.NoError(t, err)
		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK, "%+v", r)
		}
	}
}

// closingClock has somebody call Close at its n-th reading, and goes on once Close has
// begun, as far as that comes.
type closingClock struct {
	l     atomic.Pointer[redlock.Locker]
	at, n atomic.Int64
	over  chan struct{}
}

func (*closingClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *closingClock) Now() time.Time {
	if l := c.l.Load(); l != nil && c.n.Add(1) == c.at.Load() {
		go func() {
			_ = l.Close()
			close(c.over)
		}()
		for range 100 { // the reader may have a lock that Close wants
			runtime.Gosched()
		}
	}
	return time.Now()
}

// Close ends the Context of every lease, whatever the scheduler does with it just then.
func TestCloseAtAnyReading(t *testing.T) {
	readings := 0
	for came := true; came; readings++ {
		synctest.Test(t, func(t *testing.T) {
			c := &closingClock{over: make(chan struct{})}
			l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithClock(c), redlock.WithTTL(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, l.Init(t.Context()))
			var held []*redlock.Lease
			for i := range 3 {
				lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
				require.NoError(t, err)
				lease.Context()
				held = append(held, lease)
			}
			synctest.Wait()
			c.at.Store(int64(readings + 1))
			c.l.Store(l)
			time.Sleep(time.Second) // renewals are due in it
			if came = c.n.Load() > int64(readings); !came {
				return
			}
			<-c.over
			for _, lease := range held {
				select {
				case <-lease.Context().Done():
				default:
					t.Errorf("reading %d: Close has returned, and the Context of %v is not done", readings+1, lease.Names())
				}
			}
		})
	}
	require.Greater(t, readings, 10)
}

// A lock key among the lock's own keys could be overwritten by another lock's
// label, and then two would hold it.
func TestNamesKeepAwayFromTheLocksOwnKeys(t *testing.T) {
	for prefix, name := range map[string]string{"": "redlock:l:x", "red": "lock:b:x", "redlock:": "x"} {
		l := locktest.OverMem(t, locktest.MemNodes(1), redlock.WithKeyPrefix(prefix))
		_, err := l.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "redlock:")
	}
}

func TestFullJitterWantsBothTimes(t *testing.T) {
	for _, b := range []redlock.Backoff{redlock.FullJitter(0, -1), redlock.FullJitter(-1, 1), redlock.FullJitter(1, 0)} {
		_, err := redlock.New([]redlock.Node{redlock.NodeOver(locktest.MemNodes(1)[0].Dialer())}, redlock.WithBackoff(b))
		require.ErrorIs(t, err, redlock.ErrConfig)
	}
}

// A misconfigured node beside a verdict of the others does not make it a
// configuration error (promise P2), but can be found.
func TestAMisconfiguredNodeIsNoConfigErrorOfTheCall(t *testing.T) {
	mems := locktest.MemNodes(3)
	l := locktest.OverMem(t, mems)
	require.NoError(t, l.Init(t.Context()))
	mems[0].RefuseAll(errors.New("NOAUTH Authentication required"))
	mems[1].Kill()
	fresh := locktest.OverMem(t, mems)
	_, err := fresh.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NotErrorIs(t, err, redlock.ErrConfig)
	var conf *redlock.ConfigError
	require.ErrorAs(t, err, &conf)
}

// A quarantined node without a key says nothing about who holds it.
func TestInspectDoesNotCallFreeWhatMayBeForgotten(t *testing.T) {
	mems := locktest.MemNodes(3)
	l := locktest.OverMem(t, mems)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	for _, n := range mems {
		n.Flush()
	}
	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	s, err := l.Inspect(t.Context(), "x")
	require.NoError(t, err)
	require.False(t, s.Known)
	require.False(t, s.Held)
}
