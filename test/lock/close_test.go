package lock_test

import (
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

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

// A pipeline's goroutine may run the pipeline more than once after Close, for a node that is down.
func TestCloseWhileANodeIsProbed(t *testing.T) {
	mems := locktest.MemNodes(1)
	l := locktest.OverMem(t, mems)
	v := locktest.NodesOf(l).Voters[0]
	v.Mu.Lock()
	v.Closed = true
	v.Mu.Unlock()
	over := make(chan struct{})
	go func() {
		defer close(over)
		for range 3 {
			v.Pipelines[0].Run(false)
		}
	}()
	select {
	case <-over:
	case <-time.After(10 * time.Second):
		t.Fatal("the pipeline's goroutine waits for itself, so Close would never return")
	}
	v.Mu.Lock()
	v.Closed = false
	v.Mu.Unlock()
}
