package nodes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A connection to the old master that was begun before the switch and is there
// after it serves nobody either.
func TestSentinelSwitchWhileALaneConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *redlock.Locker
		_, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f := locktest.NewFakeGroup(mems).Names(0, 1)
			f.Slow = 3 * node.ViewFresh
			l = locktest.OverGroup(t, f)
			go func() { _, _ = l.TryAcquire(t.Context(), "warm") }()
			time.Sleep(f.Slow / 2)
			f.Names(1, 2)
			time.Sleep(node.ViewFresh)
			subscription, err := locktest.NodesOf(l).Voters[0].Dialer.(backend.Listener).Listen("c", time.Second)
			require.NoError(t, err)
			subscription.Close()
		})
		require.Empty(t, locktest.FindSecondHolder(t, l, held))
	})
}

// A machine that was suspended asks the sentinels before it sends anything: the
// background has not had its turn yet.
func TestSentinelIsAskedAfterASuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := &locktest.SuspendedClock{Start: time.Now()}
		var f *locktest.FakeGroup
		var l *redlock.Locker
		mems, held := locktest.TwoMasters(t, func(mems []*memnode.Node) {
			f = locktest.NewFakeGroup(mems).Names(0, 1)
			l = locktest.OverGroup(t, f, redlock.WithClock(clock))
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		})
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }), "it was there in time")
		clock.Suspended.Add(int64(30 * time.Second))
		f.Cut(1, 2)
		sent := mems[0].Commands()
		require.Empty(t, locktest.FindSecondHolder(t, l, held))
		require.Equal(t, sent, mems[0].Commands(), "sent before anybody was asked")
	})
}
