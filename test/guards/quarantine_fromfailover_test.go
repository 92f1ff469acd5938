package guards_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the quarantines that count from a Sentinel group's failover.

// onAgedGroup gives x to a holder on a master that has run for an hour, as its replica has. Then event returns the group as
// a rival sees it, who waits for x. own is the holder's view, and copied the master's data before the grant.
func onAgedGroup(t *testing.T, event func(own *locktest.FakeGroup, copied memnode.Snapshot) *locktest.FakeGroup) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		opts := []redlock.Option{locktest.NoLog, redlock.WithMaxTTL(10 * time.Second), redlock.WithTTL(10 * time.Second)}
		own := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
		own.Mems[1].Follow(own.Mems[0], locktest.FakeAddr(1))
		l := locktest.OverGroup(t, own, opts...)
		require.NoError(t, l.InitForce(t.Context()))
		time.Sleep(time.Hour)

		copied := own.Mems[0].Snapshot()
		held, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)

		_, err = locktest.OverGroup(t, event(own, copied), opts...).Acquire(t.Context(), "x")
		require.NoError(t, err)
		if held.Err() == nil {
			violation = "two hold the lock"
		}
	})
	return violation
}

// scenarioFreshFailover: the holder is cut off with the old master, and a replica that lags has just been promoted.
func scenarioFreshFailover(t *testing.T) string {
	return onAgedGroup(t, func(own *locktest.FakeGroup, copied memnode.Snapshot) *locktest.FakeGroup {
		own.Cut(1, 2)
		own.Mems[1].TakeOver(copied)
		return locktest.NewFakeGroup(own.Mems).Names(1, 2).Now()
	})
}

// scenarioFlushOfAnOldMaster: a master that the sentinels have named for long is flushed.
func scenarioFlushOfAnOldMaster(t *testing.T) string {
	return onAgedGroup(t, func(own *locktest.FakeGroup, _ memnode.Snapshot) *locktest.FakeGroup {
		own.Mems[0].Flush()
		return own
	})
}

// scenarioAddressTakenOver: a new process has the master's address. The old one serves its holder for another 11 s.
func scenarioAddressTakenOver(t *testing.T) string {
	return onAgedGroup(t, func(own *locktest.FakeGroup, _ memnode.Snapshot) *locktest.FakeGroup {
		time.AfterFunc(11*time.Second, own.Mems[0].Kill)
		return locktest.NewFakeGroup([]*memnode.Node{memnode.New("new", nil)}).Names(0, 1)
	})
}

// scenarioBackWithinALookup: the master is replaced and promoted again, with old data, between a client's lookup and its next
// request. The master in between still serves a holder.
func scenarioBackWithinALookup(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		stale := locktest.NewFakeGroup(mems).Names(0, 1)
		rival := locktest.OverGroup(t, stale, locktest.NoLog)
		require.NoError(t, rival.InitForce(t.Context()))
		time.Sleep(time.Hour)
		require.NoError(t, rival.Do(t.Context(), "warm", func(context.Context) error { return nil }))

		between := locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(1, 2), locktest.NoLog)
		require.NoError(t, between.InitForce(t.Context())) // which stands for a hand-over without a quarantine
		held, err := between.Acquire(t.Context(), "x")
		require.NoError(t, err)

		mems[0].TakeOver(mems[0].Snapshot())
		stale.Cut(0, 1, 2)
		_, err = rival.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))
		if err == nil && held.Err() == nil {
			violation = "two hold the lock"
		}
	})
	return violation
}

// scenarioPlanOfAnEarlierTerm: a client that only reads finds that the master has evicted a key. The master is then replaced,
// and named again, before that client asks for a lock. The master in between still serves a holder.
func scenarioPlanOfAnEarlierTerm(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		mems[0].SetMaxMemory(1<<20, "volatile-lru")
		g := locktest.NewFakeGroup(mems).Names(0, 1)
		rival := locktest.OverGroup(t, g, locktest.NoLog)
		require.NoError(t, rival.InitForce(t.Context()))

		mems[0].Put("cached", "", time.Hour)
		mems[0].Evict("cached")
		rival.Check(t.Context())

		between := locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(1, 2), locktest.NoLog)
		require.NoError(t, between.InitForce(t.Context()))
		held, err := between.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Minute)

		g.Names(0, 3).Now()
		_, err = rival.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))
		if err == nil && held.Err() == nil {
			violation = "two hold the lock"
		}
	})
	return violation
}
