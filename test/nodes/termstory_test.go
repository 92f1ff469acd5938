package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Sentinels that restart, all at once, cost nothing where somebody is at work: whoever
// has followed the master knows that it is the same, and writes that down for others.
func TestSentinelsThatRestartCostNothing(t *testing.T) {
	for _, epoch := range []int64{0, 7} { // they kept their data, or were made anew
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(1)
			f := locktest.NewFakeGroup(mems).Names(0, 7)
			l := locktest.OverGroup(t, f)
			require.NoError(t, l.Init(t.Context()))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			time.Sleep(time.Minute)
			f.Names(0, epoch).Now()
			time.Sleep(2 * time.Second)
			require.NoError(t, lease.Err())
			second, err := l.TryAcquire(t.Context(), "y")
			require.NoError(t, err)
			require.NoError(t, second.Release(t.Context()))
			synctest.Wait()
			third, err := locktest.OverGroup(t, f).TryAcquire(t.Context(), "y")
			require.NoError(t, err, "a new process")
			require.NoError(t, third.Release(t.Context()))
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// A group that is sealed right after its sentinels were started votes at once.
func TestANewGroupVotesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup([]*memnode.Node{locktest.MemNodes(1)[0]}).Names(0, 0).Now()
		time.Sleep(time.Second)
		require.NoError(t, locktest.OverGroup(t, f).Init(t.Context()))
		lease, err := locktest.OverGroup(t, f).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}
