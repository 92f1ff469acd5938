package scenarios

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestBestEffortCheckPromisesNoQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 1, redlock.WithBestEffort())
		n.At(0).SetMaxMemory(1<<20, "volatile-lru")
		require.NotContains(t, fmt.Sprint(l.Check(t.Context())), "does not vote for")
		require.Contains(t, fmt.Sprint(l.Check(t.Context())), "two clients may then hold the same lock")
	})
}

// The other nodes may have restarted empty since, so the one that shows a holder is believed.
func TestCrashPauseOnceAfterAReleaseThatANodeMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithCrashPause(time.Hour)
		le, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		n.At(0).Kill()
		require.NoError(t, le.Release(t.Context()))
		require.NoError(t, l.Close()) // or it would delete the marker when the node is back
		l = n.NewLocker(t)
		n.At(0).Start()
		_ = l.Health(t.Context())
		time.Sleep(time.Minute)
		_, err = l.TryAcquire(t.Context(), "x", p)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(time.Hour + time.Second)
		_, err = l.TryAcquire(t.Context(), "x", p)
		require.NoError(t, err)
	})
}

func TestCrashPauseBeginsWithTheNextCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithCrashPause(time.Minute)
		_, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		require.NoError(t, l.Close())
		time.Sleep(24 * time.Hour)
		asked := time.Now()
		_, err = n.NewLocker(t).Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(asked), time.Minute)
	})
}

func TestWhoIsTurnedAwayAsksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithOncePer(time.Hour)
		le, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		_, err = n.NewLocker(t).Acquire(t.Context(), "x", p, redlock.WithAsking())
		require.ErrorIs(t, err, redlock.ErrDone)
		select {
		case <-le.Wanted():
			t.Error("the job was asked to stop by a caller who will not run it")
		case <-time.After(time.Minute):
		}
	})
}
