package nodes_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// hookedClock calls a function at its next reading, once.
type hookedClock struct{ next atomic.Pointer[func()] }

func (c *hookedClock) atNextReading(f func()) { c.next.Store(&f) }

func (c *hookedClock) Now() time.Time {
	if f := c.next.Swap(nil); f != nil {
		(*f)()
	}
	return time.Now()
}

func (*hookedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

// A node that connects while AwaitSeals looks at the others gets its seal. Each look at a node reads the clock.
func TestAwaitSeals_SealsANodeThatConnectsBetweenTwoChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[2].Forget()
		var c hookedClock
		greet, greeted := make(chan struct{}), make(chan struct{})
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if node == 2 {
				select {
				case <-greet:
				case <-t.Context().Done():
				}
			}
			return next(calls, replies)
		}, redlock.WithClock(&c))
		locktest.StopListWatch(l)
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		set := locktest.NodesOf(l)
		require.True(t, set.Voters[2].IsConnecting())

		c.atNextReading(func() { // the look at node 0
			c.atNextReading(func() { // node 2 reads its greeting, under its mutex
				mems[2].Delay(time.Millisecond) // only who waits sees the seal
				close(greeted)
			})
			close(greet)
			<-greeted
		})
		set.AwaitSeals(t.Context())
		_, _, sealed := mems[2].Get(set.Deployment.SealKey)
		require.True(t, sealed)
	})
}
