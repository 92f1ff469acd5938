package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/redsync"
)

// These scenarios are about the key that a mutex shares with go-redsync on a Cluster. A FakeCluster has it on its first master.

func mutexOnCluster(t *testing.T, f *locktest.FakeCluster) *redsync.Mutex {
	t.Helper()
	l := locktest.OverFake(t, f.Votes(3, 0, 1, 2), locktest.NoLog)
	require.NoError(t, l.InitForce(t.Context()))
	return redsync.Over(l).NewMutex("x", redsync.WithExpiry(time.Hour))
}

// scenarioOldReplicaOnCluster: a replica that still uses go-redsync holds the mutex.
func scenarioOldReplicaOnCluster(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		m := mutexOnCluster(t, f)
		old, err := f.Mems[0].Dialer().Dial(t.Context(), time.Second)
		require.NoError(t, err)
		defer old.Close()
		require.Equal(t, backend.OK, redistest.Do(t, old, redistest.Acquire("lock:x", "old"))[0].Code)

		violation = violationIf(m.TryLock() == nil, "two holders, one of each library")
	})
	return violation
}

// scenarioPlainKeyLeft: a client of 0.8 unlocks a mutex, and knows only its votes.
func scenarioPlainKeyLeft(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		m := mutexOnCluster(t, locktest.NewFakeCluster(3, 3))
		require.NoError(t, m.TryLock())
		require.NoError(t, m.Lease().Release(t.Context()))

		violation = violationIf(m.TryLock() != nil, "the lock stays taken for the whole expiry")
	})
	return violation
}
