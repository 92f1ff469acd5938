package lock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A validity that Extend made longer than the TTL is renewed no more often than others.
func TestRenewalAfterALongExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithTTL(time.Second), redlock.WithMaxTTL(10*time.Second), redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { rounds++ }}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, rounds, 16+1)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// survivesRollingRestart restarts three nodes empty, one after the other, under a lease of the given TTL.
// Each is down for a time, and the next one follows after a pause.
func survivesRollingRestart(t *testing.T, ttl, down, pause time.Duration) (survived bool) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(ttl))
		require.NoError(t, err)
		time.Sleep(ttl / 9)
		for _, n := range mems {
			n.Kill()
			time.Sleep(down)
			n.Forget()
			n.Start()
			time.Sleep(pause)
		}
		time.Sleep(2 * ttl)
		survived = lease.Err() == nil
	})
	return survived
}

func TestRollingRestart(t *testing.T) {
	const s = time.Second
	for _, ttl := range []time.Duration{s, 10 * s} {
		for _, down := range []time.Duration{0, ttl / 2, 2 * ttl} {
			require.True(t, survivesRollingRestart(t, ttl, down, 13*s), "TTL %v, down for %v, and each quarantine is waited for", ttl, down)
		}
	}
	for _, down := range []time.Duration{0, 2 * s, 4 * s, 6 * s, 8 * s} {
		require.True(t, survivesRollingRestart(t, 10*s, down, 4*s), "down for %v: each is back while it backs the lease", down)
	}
	require.True(t, survivesRollingRestart(t, s, 600*time.Millisecond, 4*s), "each is back between two dials, while it backs the lease")
	// To the holder this looks like storyShorterTTL, where going on would make two holders.
	require.False(t, survivesRollingRestart(t, s, 2*s, 4*s), "down for longer than the TTL, and the next one within the quarantine")
}
