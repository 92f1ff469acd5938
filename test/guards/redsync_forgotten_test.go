package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the long mutexes of package redsync that a single server forgets.

func onOneNode(t *testing.T, scenario func(t *testing.T, mems []*memnode.Node) string) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { violation = scenario(t, locktest.InitialisedNodes(t, 1)) })
	return violation
}

// scenarioMutexAloneInRestart: the only server restarts empty.
func scenarioMutexAloneInRestart(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		mems[0].Forget()
		if acquiresWithin(t, mems, time.Minute) {
			return "two hold the lock, if the first calls nothing"
		}
		require.NoError(t, holder.Lease().Err())
		return ""
	})
}

// scenarioMutexDeletedAlone: another library unlocks the mutex by its value. The server restarts after the next refresh.
func scenarioMutexDeletedAlone(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		mems[0].Delete("lock:x")
		time.Sleep(4 * time.Second)
		if holder.Lease().Err() == nil {
			return "a mutex that was unlocked by its value goes on"
		}
		return ""
	})
}

// scenarioMutexDeletedInQuarantine: another library unlocks the mutex by its value, once its key is back after a restart.
func scenarioMutexDeletedInQuarantine(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		mems[0].Forget()
		time.Sleep(5 * time.Second)
		mems[0].Delete("lock:x")
		return sinIfUnlockIsUndone(mems, holder)
	})
}

// scenarioMutexBrokenBeforeRefill: the server is flushed, and the mutex is broken before it has put its key back. The
// quarantine outlasts the mark of the Break.
func scenarioMutexBrokenBeforeRefill(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems, locktest.NoLog)
		holder := lockLong(t, l)
		mems[0].Flush()
		require.NoError(t, l.Break(t.Context(), "x", holder.Value()))
		time.Sleep(2 * time.Second)
		return sinIfUnlockIsUndone(mems, holder)
	})
}

// scenarioStaleMutexReturns: a mutex is cut off through a whole quarantine, and another is granted the lock. The first is
// back when the server restarts again, and the second two seconds later.
func scenarioStaleMutexReturns(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		first, cutOffFirst := partitioned(t, mems)
		second, cutOffSecond := partitioned(t, mems)
		stale := lockLong(t, first)
		cutOffFirst(0)
		mems[0].Forget()
		successor := lockLong(t, second)

		cutOffSecond(0)
		mems[0].Forget()
		cutOffFirst()
		time.Sleep(2 * time.Second)
		cutOffSecond()

		time.Sleep(20 * time.Second)
		if stale.Lease().Err() == nil || successor.Lease().Err() != nil {
			return "a mutex that had lost its lock displaces its successor"
		}
		return ""
	})
}

// scenarioRefillAfterQuarantine: a mutex finds its key forgotten, and is then cut off until the quarantine is over.
func scenarioRefillAfterQuarantine(t *testing.T) string {
	return onOneNode(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		holder := lockLong(t, l)
		mems[0].Flush()
		time.Sleep(3400 * time.Millisecond) // between the first refresh and the refill
		cutOff(0)
		time.Sleep(20 * time.Second)
		cutOff()

		time.Sleep(3 * time.Second)
		if value, _, _ := mems[0].Get("lock:x"); value == holder.Value() {
			return "a key is put back where another may have had the lock"
		}
		return ""
	})
}
