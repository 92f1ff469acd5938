package scenarios

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// P4: a program that keeps nothing of its lease but a function to be told of the end holds
// the name until then, and is told.
func TestP04_WhoWaitsForTheEndKeepsTheLease(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		told := make(chan struct{})
		func() {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			context.AfterFunc(lease.Context(), func() { close(told) })
		}()
		for range 5 {
			runtime.GC()
			time.Sleep(5 * time.Second)
		}
		select {
		case <-told:
			t.Fatal("a lease ended on whose end somebody relies")
		default:
		}
		synctest.Wait()
		for i := range 3 {
			nodes.At(i).Delete("lock:x")
		}
		<-told
	})
}
