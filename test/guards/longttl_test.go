package guards_test

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"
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

// This file is the leases whose TTL exceeds the max TTL.

// partitioned returns a Locker, and a function that sets the nodes which it cannot reach.
func partitioned(t *testing.T, mems []*memnode.Node) (l *redlock.Locker, cutOff func(nodes ...int)) {
	cut := make([]atomic.Bool, len(mems))
	l = locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if cut[node].Load() {
			return io.EOF
		}
		return next(calls, replies)
	}, locktest.NoLog)
	return l, func(nodes ...int) {
		synctest.Wait()
		for i := range cut {
			cut[i].Store(slices.Contains(nodes, i))
		}
	}
}

func holdLong(t *testing.T, l *redlock.Locker, ttl time.Duration) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(ttl), redlock.WithoutRenewal())
	require.NoError(t, err)
	synctest.Wait()
	return lease
}

func lockLong(t *testing.T, l *redlock.Locker) *redsync.Mutex {
	t.Helper()
	return mustLock(t, redsync.Over(l).NewMutex("x", redsync.WithExpiry(time.Hour)))
}

// acquiresWithin lets a new process wait for the lock.
func acquiresWithin(t *testing.T, mems []*memnode.Node, wait time.Duration) bool {
	_, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "x", redlock.WithWait(wait))
	return err == nil
}

// scenarioLongHolderCutOff: the nodes restart empty while a holder of an hour cannot reach them.
func scenarioLongHolderCutOff(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		lease := holdLong(t, l, time.Hour)
		cutOff(0, 1, 2)
		mems[0].Forget()
		mems[1].Forget()
		require.True(t, acquiresWithin(t, mems, time.Minute))
		if lease.Err() == nil {
			return "two hold the lock"
		}
		return ""
	})
}

// scenarioLongLeaseEnds: a lease of 30 s without renewal is never released.
func scenarioLongLeaseEnds(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		lease := holdLong(t, locktest.OverMem(t, mems, locktest.NoLog), 30*time.Second)
		if !acquiresWithin(t, mems, 32*time.Second) || lease.Err() == nil {
			return "the lock outlasts its TTL"
		}
		return ""
	})
}

// scenarioLongAttemptDies: a process reaches the nodes for the last time with an acquire of an hour.
func scenarioLongAttemptDies(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		dead := make([]atomic.Bool, len(mems))
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if dead[node].Load() {
				return io.EOF
			}
			err := next(calls, replies)
			if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Acquire }) {
				dead[node].Store(true)
				time.Sleep(time.Millisecond) // so that the acquire is sent to every node
				return io.EOF
			}
			return err
		}, locktest.NoLog)

		_, err := l.TryAcquire(t.Context(), "x", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
		require.Error(t, err)
		if !acquiresWithin(t, mems, 12*time.Second) {
			return "an attempt that failed blocks the lock beyond the max TTL"
		}
		return ""
	})
}

// scenarioLongHolderExits: a process acquires a lock for an hour, and exits.
func scenarioLongHolderExits(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems, locktest.NoLog)
		holdLong(t, l, time.Hour)
		require.NoError(t, l.Close())
		if acquiresWithin(t, mems, 20*time.Second) {
			return "the lock is free before its TTL"
		}
		return ""
	})
}

// scenarioLongDeleteRefused: the nodes refuse a release for two minutes, and the client does nothing else.
func scenarioLongDeleteRefused(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		lease := holdLong(t, locktest.OverMem(t, mems, locktest.NoLog), time.Hour)
		for _, n := range mems {
			n.Refuse(backend.Release, errors.New("MISCONF Errors writing to the AOF file"))
		}
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(2 * time.Minute)
		for _, n := range mems {
			n.Refuse(backend.Release, nil)
		}
		if !acquiresWithin(t, mems, 3*time.Second) {
			return "a lock that was released stays taken"
		}
		return ""
	})
}

// scenarioBrokenSweeper: a lease is broken, and another acquires the lock. The first holder reaches only one node.
func scenarioBrokenSweeper(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		broken, other := holdLong(t, l, time.Hour), locktest.OverMem(t, mems, locktest.NoLog)
		cutOff(1, 2)
		require.NoError(t, other.Break(t.Context(), "x", broken.Token()))
		next := holdLong(t, other, time.Hour)
		time.Sleep(5 * time.Second)
		if value, _, _ := mems[0].Get("lock:x"); value != next.Token() {
			return "the key of a live holder is deleted"
		}
		return ""
	})
}

// scenarioAttemptBesideHolder: a node has voted for an attempt with a long TTL, which is slow to collect the other votes.
func scenarioAttemptBesideHolder(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems, locktest.NoLog)
		earlier := holdLong(t, l, time.Hour)
		require.NoError(t, earlier.Release(t.Context()))
		synctest.Wait()
		mems[0].Put("lock:x", earlier.Token(), 10*time.Second)
		holdLong(t, l, time.Hour)
		if value, _, _ := mems[0].Get("lock:x"); value != earlier.Token() {
			return "the vote of an attempt is deleted"
		}
		return ""
	})
}

// scenarioLongHolderSlowToStop: a holder of an hour is told to stop in an outage, and works on.
func scenarioLongHolderSlowToStop(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		lease := holdLong(t, l, time.Hour)
		cutOff(0, 1, 2)
		<-lease.Context().Done()
		cutOff()
		if acquiresWithin(t, mems, 20*time.Second) {
			return "the lock is free before its TTL and its release"
		}
		return ""
	})
}

// scenarioMutexInRollingRestart: the nodes restart empty, one after the quarantine of the other.
func scenarioMutexInRollingRestart(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		for _, m := range mems {
			m.Forget()
			if sin := sinIfLockedBeside(t, mems, holder); sin != "" {
				return sin
			}
		}
		return ""
	})
}

// scenarioMutexOnBareQuorum: a mutex reaches two nodes, and one of them restarts.
func scenarioMutexOnBareQuorum(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		cutOff(2)
		holder := lockLong(t, l)
		mems[0].Forget()
		return sinIfLockedBeside(t, mems, holder)
	})
}

// scenarioMutexWonInRollingRestart: a mutex is won while a node is down. Each node stops soon after the one before it
// has returned, and the last stays out of the holder's reach.
func scenarioMutexWonInRollingRestart(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		cutOff(0)
		holder := lockLong(t, l)
		time.Sleep(time.Second)
		mems[0].Forget()
		cutOff(1)
		time.Sleep(10 * time.Second)
		mems[1].Forget()
		cutOff(2)
		time.Sleep(10 * time.Second)
		mems[2].Forget()
		return sinIfLockedBeside(t, mems, holder)
	})
}

// scenarioRestartAfterRefill: a mutex is won on a bare quorum. The third node gets its key for the second time; the first
// time, the early renewal of any lease makes that key count. A second later another node restarts out of the holder's reach,
// and then the holder exits.
func scenarioRestartAfterRefill(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		mems[2].Put("lock:x", "other", time.Second)
		holder := lockLong(t, l)
		time.Sleep(5 * time.Second)
		mems[2].Delete("lock:x")
		time.Sleep(3500 * time.Millisecond)

		cutOff(0)
		mems[0].Forget()
		time.Sleep(15 * time.Second)
		require.NoError(t, l.Close())
		return sinIfLockedBeside(t, mems, holder)
	})
}

// sinIfUnlockIsUndone reports a key of holder on node 0, where an unlock by value has deleted it.
func sinIfUnlockIsUndone(mems []*memnode.Node, holder *redsync.Mutex) string {
	time.Sleep(10 * time.Second)
	if value, _, _ := mems[0].Get("lock:x"); value == holder.Value() {
		return "an unlock by value is undone"
	}
	return ""
}

// scenarioUnlockedByValue: another library unlocks a long mutex by its value, and misses one node.
func scenarioUnlockedByValue(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		holder := lockLong(t, l)
		cutOff(1)
		mems[0].Delete("lock:x")
		mems[1].Delete("lock:x")
		return sinIfUnlockIsUndone(mems, holder)
	})
}

// scenarioUnlockedInAGap: the same while the holder is cut off. It comes back when one of the two nodes has restarted.
func scenarioUnlockedInAGap(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		holder := lockLong(t, l)
		cutOff(0, 1, 2)
		mems[0].Delete("lock:x")
		mems[1].Delete("lock:x")
		time.Sleep(20 * time.Second)
		mems[0].Forget()
		cutOff(1)
		return sinIfUnlockIsUndone(mems, holder)
	})
}

// scenarioUnlockedBeforeRestarts: an unlock by value reaches all nodes, and two of them restart before the next refresh.
func scenarioUnlockedBeforeRestarts(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		cutOff(0)
		holder := lockLong(t, l)
		cutOff(2)
		mems[2].Delete("lock:x")
		mems[0].Forget()
		mems[1].Forget()
		mems[0].Delay(time.Millisecond)
		time.Sleep(10 * time.Second)
		if valid, _ := holder.Valid(); valid {
			return "an unlock by value is undone"
		}
		return ""
	})
}

// The node that never had the key answers first, so each refresh has failed before the last answer shows the loss.
func TestALongMutexEndsAfterAnUnlockByValue(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		mems[0].Put("lock:x", "other", time.Second)
		mems[2].Delay(time.Millisecond)
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		mems[1].Delete("lock:x")
		mems[2].Delete("lock:x")
		time.Sleep(4 * time.Second)
		require.ErrorIs(t, holder.Lease().Err(), redlock.ErrLost)
		return ""
	})
}

// scenarioRivalInAGap: the last refresh of a mutex misses a node. That node and another return empty while the holder is
// cut off, and a rival wins on them.
func scenarioRivalInAGap(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l, cutOff := partitioned(t, mems)
		holder := lockLong(t, l)
		cutOff(0)
		time.Sleep(5 * time.Second)
		cutOff(0, 1, 2)
		mems[0].Forget()
		mems[1].Forget()
		require.True(t, acquiresWithin(t, mems, time.Minute))
		cutOff()
		if ok, _ := holder.Unlock(); ok {
			return "Unlock succeeds although another has held the lock"
		}
		return ""
	})
}

// scenarioUnlockedBeforeARefill: a refresh finds a node empty, and the mutex is unlocked by its value before the refill.
func scenarioUnlockedBeforeARefill(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		holder := lockLong(t, locktest.OverMem(t, mems, locktest.NoLog))
		mems[0].Forget()
		time.Sleep(3400 * time.Millisecond)

		// These two answer last. Their answers end the lease, and the refill would not be sent after that.
		for _, unlocked := range mems[1:] {
			unlocked.Delete("lock:x")
			unlocked.Delay(time.Millisecond)
		}
		time.Sleep(time.Second)
		return sinIfUnlockIsUndone(mems, holder)
	})
}
