package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the guards of the cut of a quarantine, after a server's clock was set back.

// setBackInALongerQuarantine lets a server forget a lease of a minute, lowers the max TTL to a second, and sets the
// server's clock back. meanwhile runs before a client with the lower max TTL waits for the lock.
func setBackInALongerQuarantine(t *testing.T, meanwhile func(*memnode.Node)) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		earlier := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithMaxTTL(time.Minute))
		require.NoError(t, earlier.InitForce(t.Context()))
		held, err := earlier.Acquire(t.Context(), "x", redlock.WithTTL(time.Minute), redlock.WithoutRenewal())
		require.NoError(t, err)

		operator := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithMaxTTL(time.Second))
		require.NoError(t, operator.Reseal(t.Context()))
		require.NoError(t, operator.Close())
		mems[0].Delete(locktest.DefaultPrefix + "x")
		mems[0].StepClock(-time.Hour)
		meanwhile(mems[0])

		later := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithMaxTTL(time.Second))
		second, err := later.Acquire(t.Context(), "x", redlock.WithWait(30*time.Second))
		if err == nil {
			require.NoError(t, held.Err())
			violation = "a quarantine ended before a lease of the earlier max TTL"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return violation
}

func scenarioEndedUnwaited(t *testing.T) string {
	return setBackInALongerQuarantine(t, func(*memnode.Node) {})
}

// scenarioBoundOfAnotherSeal has a new seal beside the key of the earlier one, as data of 0.x may.
func scenarioBoundOfAnotherSeal(t *testing.T) string {
	return setBackInALongerQuarantine(t, func(n *memnode.Node) {
		n.Put(backend.QuarantinePrefix+locktest.DefaultPrefix, "3010|v1|strict|1|1000|0|1|"+n.Replid(), time.Hour)
	})
}
