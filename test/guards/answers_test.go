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
)

// This file has the guards that keep an answer true after a lost reply, or beside a silent node.

// sinIfLost is the violation of a release whose lease has kept its keys.
func sinIfLost(err error) string {
	if err != nil {
		return "the release of an intact lease fails: " + err.Error()
	}
	return ""
}

// sinUnlessLost is the violation of a release whose lease has lost its keys.
func sinUnlessLost(err error) string {
	if !errors.Is(err, redlock.ErrLost) {
		return "the release does not report a lost lease"
	}
	return ""
}

// scenarioReleaseUnheard: the node deletes the key, and the connection breaks before the answer.
func scenarioReleaseUnheard(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, _ *memnode.Node) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)

		link.plan(batchFault{op: backend.Release, dropReply: true})
		violation = sinIfLost(lease.Release(t.Context()))
	})
	return violation
}

// releaseAfterOutage returns the result of a second Release, after a first one that was sent to no node. between runs
// in the outage.
func releaseAfterOutage(t *testing.T, between func()) error {
	var result error
	locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		for _, n := range mems {
			n.RefuseNew(true)
			n.Reset()
		}
		require.Error(t, a.Health(t.Context()).Err()) // or the release would be written to the old connections
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)

		between()
		for _, n := range mems {
			n.RefuseNew(false)
		}
		for result = lease.Release(t.Context()); errors.Is(result, redlock.ErrNoQuorum); result = lease.Release(t.Context()) {
			time.Sleep(10 * time.Millisecond)
		}
		return ""
	}, locktest.NoLog)
	return result
}

// scenarioOwedDeleteFirst: the owed delete runs ahead of the second Release.
func scenarioOwedDeleteFirst(t *testing.T) string {
	return sinIfLost(releaseAfterOutage(t, func() {}))
}

// scenarioExpiredInOutage: the keys expire between the first Release and the second.
func scenarioExpiredInOutage(t *testing.T) string {
	return sinIfLost(releaseAfterOutage(t, func() { time.Sleep(2 * time.Second) }))
}

// scenarioDeletedByHand: no delete of the lease has run before the one that misses the key.
func scenarioDeletedByHand(t *testing.T) (violation string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, _ *faultyLink, n *memnode.Node) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)

		n.Delete("lock:x")
		violation = sinUnlessLost(lease.Release(t.Context()))
	})
	return violation
}

// scenarioRestartUnderRelease: with best effort the server restarts empty, and the release is written to the old connection.
func scenarioRestartUnderRelease(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		n := locktest.MemNodes(1)[0]
		l, err := redlock.New([]redlock.Node{redlock.NodeOver(&faultyLink{Dialer: n.Dialer()})}, redlock.WithBestEffort(), locktest.NoLog)
		require.NoError(t, err)
		defer l.Close()

		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		n.Forget()
		violation = sinUnlessLost(lease.Release(t.Context()))
	})
	return violation
}

// scenarioKeyGoneFromBareQuorum: one node is down, and the key is deleted on one of the other two.
func scenarioKeyGoneFromBareQuorum(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		mems[0].Kill()
		lease, err := a.Acquire(t.Context(), "x", redlock.WithQuorumWait(time.Minute))
		require.NoError(t, err)

		mems[1].Delete("lock:x")
		return sinUnlessLost(lease.Release(t.Context()))
	}, locktest.NoLog)
}

// scenarioHolderPartlySilent: a lock is held on two nodes of three, and one of those goes down.
func scenarioHolderPartlySilent(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		mems[2].Put("lock:x", "a rival's vote", time.Millisecond)
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(10 * time.Millisecond)

		mems[0].Kill()
		s, err := b.Inspect(t.Context(), "x")
		require.NoError(t, errors.Join(err, lease.Err()))
		if s.Known && !s.Held {
			return "a held lock is known to be free"
		}
		return ""
	}, locktest.NoLog)
}
