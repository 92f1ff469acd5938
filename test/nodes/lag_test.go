package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The longer quarantine is written on the node, and told to who waits.
func TestLagLengthensTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		var nodes []redlock.Node
		for _, m := range mems {
			nodes = append(nodes, redlock.NodeOver(locktest.LaggingDialer{Dialer: m.Dialer(), By: node.DeposedFor}))
		}
		l, err := redlock.New(nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		require.NoError(t, l.Init(t.Context()))
		mems[0].Forget()
		_, _ = l.TryAcquire(t.Context(), "x")
		synctest.Wait()
		time.Sleep(time.Second)
		_, ttl, ok := mems[0].Get("redlock:quarantine:lock:")
		require.True(t, ok)
		require.InDelta(t, (seal.Quarantine(time.Second) + node.DeposedFor - time.Second).Seconds(), ttl.Seconds(), 0.1)
		require.NoError(t, l.Reseal(t.Context()))
		_, ttl, ok = mems[1].Get("redlock:quarantine:lock:")
		require.True(t, ok)
		require.Equal(t, seal.Quarantine(time.Second)+node.DeposedFor, ttl)
		time.Sleep(ttl - time.Millisecond)
		_, err = l.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		time.Sleep(2 * time.Second)
		lease, err := l.TryAcquire(t.Context(), "y")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}
