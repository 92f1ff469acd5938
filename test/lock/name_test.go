package lock_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A lock key among the lock's own keys could be overwritten by another lock's
// label, and then two would hold it.
func TestNamesKeepAwayFromTheLocksOwnKeys(t *testing.T) {
	for prefix, name := range map[string]string{"": "redlock:l:x", "red": "lock:b:x", "redlock:": "x"} {
		l := locktest.OverMem(t, locktest.MemNodes(1), redlock.WithKeyPrefix(prefix))
		_, err := l.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "redlock:")
	}
}

func TestFullJitterWantsBothTimes(t *testing.T) {
	for _, b := range []redlock.Backoff{redlock.FullJitter(0, -1), redlock.FullJitter(-1, 1), redlock.FullJitter(1, 0)} {
		_, err := redlock.New([]redlock.Node{redlock.NodeOver(locktest.MemNodes(1)[0].Dialer())}, redlock.WithBackoff(b))
		require.ErrorIs(t, err, redlock.ErrConfig)
	}
}

// A misconfigured node beside a verdict of the others does not make it a
// configuration error (promise P2), but can be found.
func TestAMisconfiguredNodeIsNoConfigErrorOfTheCall(t *testing.T) {
	mems := locktest.MemNodes(3)
	l := locktest.OverMem(t, mems)
	require.NoError(t, l.Init(t.Context()))
	mems[0].RefuseAll(errors.New("NOAUTH Authentication required"))
	mems[1].Kill()
	fresh := locktest.OverMem(t, mems)
	_, err := fresh.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NotErrorIs(t, err, redlock.ErrConfig)
	var conf *redlock.ConfigError
	require.ErrorAs(t, err, &conf)
}

// A quarantined node without a key says nothing about who holds it.
func TestInspectDoesNotCallFreeWhatMayBeForgotten(t *testing.T) {
	mems := locktest.MemNodes(3)
	l := locktest.OverMem(t, mems)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	for _, n := range mems {
		n.Flush()
	}
	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	s, err := l.Inspect(t.Context(), "x")
	require.NoError(t, err)
	require.False(t, s.Known)
	require.False(t, s.Held)
}
