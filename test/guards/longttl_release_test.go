package guards_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
)

// This file is the second round of a long lock, and the ways in which its release could leave it blocked.

// sinIfLocked reports a key of the lock x, which has been released.
func sinIfLocked(servers ...*memnode.Node) string {
	for _, n := range servers {
		if _, _, ok := n.Get("lock:x"); ok {
			return "a lock that was released stays taken"
		}
	}
	return ""
}

// scenarioUnconfirmedTTL: a caller relies on a long TTL without renewing it, and the nodes refuse to lengthen its keys.
func scenarioUnconfirmedTTL(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		for _, n := range mems {
			n.Refuse(backend.Extend, errors.New("OOM command not allowed"))
		}
		l := locktest.OverMem(t, mems, locktest.NoLog)
		if _, err := l.TryAcquire(t.Context(), "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal()); err == nil {
			return "the caller relies on a TTL that the keys do not have"
		}
		return ""
	})
}

// scenarioUnlockAndExit: a program exits when Unlock returns, and one of its deletes has to wait for a slow reply.
func scenarioUnlockAndExit(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		m := mustLock(t, mutexIn(t, mems, redsync.WithExpiry(time.Hour)))
		mems[2].Hang()
		time.AfterFunc(100*time.Millisecond, mems[2].Resume)
		defer time.Sleep(time.Second)
		_, err := m.Unlock()
		require.NoError(t, err)
		return sinIfLocked(mems...)
	})
}

// scenarioExitInOutage: a process releases while its servers restart, and shuts down.
func scenarioExitInOutage(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease := holdLong(t, l, time.Hour)
		synctest.Wait()
		for _, n := range mems {
			n.Kill()
			time.AfterFunc(2*time.Second, n.Start)
		}
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		require.NoError(t, l.Shutdown(t.Context()))
		time.Sleep(time.Minute)
		if !acquiresWithin(t, mems, time.Minute) {
			return "a lock that was released stays taken"
		}
		return ""
	})
}

// scenarioExitInFailover: a process releases on the old master and shuts down, when only one sentinel knows the new one.
func scenarioExitInFailover(t *testing.T) string {
	return exitBeforeNewMaster(t, func(g *locktest.FakeGroup) { g.Names(1, 2, 0) })
}

// scenarioExitInPartition: the same, when the process reaches only one sentinel, which knows of no failover.
func scenarioExitInPartition(t *testing.T) string {
	return exitBeforeNewMaster(t, func(g *locktest.FakeGroup) { g.Cut(1, 2) })
}

// exitBeforeNewMaster releases and shuts down after prepare, a second before all sentinels name the new master.
func exitBeforeNewMaster(t *testing.T, prepare func(*locktest.FakeGroup)) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		g := locktest.NewFakeGroup(mems).Names(0, 1)
		l := locktest.OverGroup(t, g, locktest.NoLog, redlock.WithMaxTTL(10*time.Second))
		require.NoError(t, l.InitForce(t.Context()))
		lease := holdLong(t, l, time.Hour)
		synctest.Wait()
		mems[1].TakeOver(mems[0].Snapshot())
		prepare(g)
		time.AfterFunc(time.Second, func() { g.Names(1, 2) })
		defer time.Sleep(time.Second)
		require.NoError(t, errors.Join(lease.Release(t.Context()), l.Shutdown(t.Context())))
		violation = sinIfLocked(mems[1])
	})
	return violation
}

// scenarioReleaseOnOldPrimary: an endpoint has moved when a process releases over its old connection. It then stays idle.
func scenarioReleaseOnOldPrimary(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t, locktest.NoLog)
		locktest.StopListWatch(p.A)
		lease := holdLong(t, p.A, time.Hour)
		synctest.Wait()
		p.FailOver()
		require.NoError(t, lease.Release(t.Context()))
		require.NotEmpty(t, sinIfLocked(p.Heir))
		time.Sleep(15 * time.Second)
		violation = sinIfLocked(p.Heir)
	})
	return violation
}

// scenarioRecurringAfterRestart: a mutex is unlocked, and the next one has the same value. Then the servers restart.
func scenarioRecurringAfterRestart(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		_, err := mustLock(t, mutexIn(t, mems, sameValue(), redsync.WithExpiry(time.Hour))).Unlock()
		require.NoError(t, err)

		l := locktest.OverMem(t, mems, locktest.NoLog)
		next := mustLock(t, redsync.Over(l).NewMutex("x", sameValue(), redsync.WithExpiry(time.Hour)))
		require.NoError(t, l.Close()) // a holder that runs would put its key back

		time.Sleep(time.Minute)
		for _, n := range mems {
			n.Kill()
			n.Start()
		}
		time.Sleep(time.Minute)
		return sinIfLockedBeside(t, mems, next)
	})
}
