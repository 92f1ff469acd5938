package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A lease that is too short to outlast the old master's confirmations is renewed as soon as that master has stepped down.
func TestShortLease_IsRenewedOnceTheOldMasterStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newDuos(1)[0]
		l := duos{p}.client(t, redlock.WithMaxTTL(6*time.Second), redlock.WithTTL(6*time.Second))
		require.NoError(t, l.InitForce(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2500 * time.Millisecond) // it is renewed every 2 s

		p.Mems[1].Restore(p.copied())
		p.Mems[1].Promote()
		p.Names(1, 2)
		before := lease.Until()
		time.Sleep(2 * time.Second)
		require.Equal(t, before, lease.Until())

		p.Mems[0].Demote()
		time.Sleep(3*node.SentinelEvery + 100*time.Millisecond) // one was asked just before, the next asks, and the one after counts
		require.Greater(t, lease.Until(), before)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The longer quarantine is written on the node, and callers are refused until it ends.
func TestLagLengthensTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		var nodes []redlock.Node
		for _, m := range mems {
			nodes = append(nodes, redlock.NodeOver(locktest.LaggingDialer{Dialer: m.Dialer(), By: trust.DeposedFor}))
		}
		l, err := redlock.New(nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		require.NoError(t, l.InitForce(t.Context()))

		// A server that has lost its data gets the longer quarantine.
		mems[0].Forget()
		_, _ = l.TryAcquire(t.Context(), "x")
		synctest.Wait()
		time.Sleep(time.Second)
		_, ttl, ok := mems[0].Get("redlock:quarantine:lock:")
		require.True(t, ok)
		require.InDelta(t, (seal.Quarantine(time.Second) + trust.DeposedFor - time.Second).Seconds(), ttl.Seconds(), 0.1)

		// So does a server that Reseal closes.
		require.NoError(t, l.Reseal(t.Context()))
		_, ttl, ok = mems[1].Get("redlock:quarantine:lock:")
		require.True(t, ok)
		require.Equal(t, seal.Quarantine(time.Second)+trust.DeposedFor, ttl)

		// The lock is refused until that quarantine ends.
		time.Sleep(ttl - time.Millisecond)
		_, err = l.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		time.Sleep(2 * time.Second)
		lease, err := l.TryAcquire(t.Context(), "y")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// After SENTINEL FAILOVER the old master calls itself a master for 8 s or more, or is shut down.
func TestSentinelFailoverEndsNoLeaseOfTheDefaultTTL(t *testing.T) {
	const ttl = 10 * time.Second
	for age := time.Duration(0); age < ttl/2; age += ttl / 50 {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(2)
			group := locktest.NewFakeGroup(mems).Names(0, 1)
			l := locktest.OverGroup(t, group, redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl))
			require.NoError(t, l.InitForce(t.Context()))
			held, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)

			time.Sleep(age)
			mems[1].TakeOver(mems[0].Snapshot())
			unreplicated, err := l.Acquire(t.Context(), "z")
			require.NoError(t, err)

			time.Sleep(2 * time.Second)
			group.Names(1, 2).Now()
			time.Sleep(seal.Quarantine(ttl) + trust.DeposedFor + ttl)
			require.NoError(t, held.Release(t.Context()), "failover after %v", age)
			require.NoError(t, unreplicated.Release(t.Context()))
		})
	}
}
