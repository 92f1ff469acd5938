package guards_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// These scenarios are of a process into which the variable of the test mode has leaked.

func leakedInto(t *testing.T, mems []*memnode.Node) *redlock.Locker {
	t.Helper()
	return locktest.OverMem(t, mems, redlock.WithUnsafeTestMode(), redlock.WithLogger(slog.New(slog.DiscardHandler)))
}

// secondHolder lets the leaked process try to acquire the lock "x" under a lease that lives.
func secondHolder(t *testing.T, leaked *redlock.Locker, lease *redlock.Lease) string {
	t.Helper()
	_, err := leaked.TryAcquire(t.Context(), "x")
	require.NoError(t, lease.Err())
	if err == nil {
		return "a second holder, in test mode"
	}
	require.ErrorIs(t, err, redlock.ErrConfig)
	return ""
}

// restartUnder lets the leaked process see the nodes, which then restart empty under a lease of holder.
func restartUnder(t *testing.T, mems []*memnode.Node, holder *redlock.Locker) string {
	t.Helper()
	leaked := leakedInto(t, mems)
	_, _ = leaked.TryAcquire(t.Context(), "other")
	lease, err := holder.Acquire(t.Context(), "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	synctest.Wait()
	for _, n := range mems {
		n.Forget()
	}
	return secondHolder(t, leaked, lease)
}

func scenarioTestModeAnywhere(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		return restartUnder(t, mems, a)
	})
}

// scenarioRefusalForgotten: two nodes have restarted empty, and the third fails after the leaked process has seen its seal.
func scenarioRefusalForgotten(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		mems[1].Forget()
		mems[2].Forget()
		leaked := leakedInto(t, mems)
		require.ErrorIs(t, leaked.Init(t.Context()), redlock.ErrConfig)
		mems[0].Kill()
		return secondHolder(t, leaked, lease)
	})
}

// scenarioEndlessCopy: a test met the service in its first quarantine, and the variable leaks a week later.
func scenarioEndlessCopy(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		service := func() *redlock.Locker {
			return locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		}

		first, test := service(), leakedInto(t, mems)
		for _, l := range []*redlock.Locker{first, test} {
			_, err := l.Seal(t.Context(), 0)
			require.NoError(t, err)
		}
		require.NoError(t, test.Close())

		require.NoError(t, first.Do(t.Context(), "other", func(context.Context) error { return nil }))
		time.Sleep(time.Minute)
		require.NoError(t, first.Close())

		time.Sleep(7 * 24 * time.Hour)
		violation = restartUnder(t, mems, service())
	})
	return violation
}
