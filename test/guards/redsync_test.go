package guards_test

import (
	"io"
	"slices"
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

// This file is the locks of package redsync, which belong to whoever has their value, and may outlast the max TTL.

// mutexIn returns a mutex of the lock x in a new process.
func mutexIn(t *testing.T, mems []*memnode.Node, options ...redsync.Option) *redsync.Mutex {
	return redsync.Over(locktest.OverMem(t, mems, locktest.NoLog)).NewMutex("x", options...)
}

func mustLock(t *testing.T, m *redsync.Mutex) *redsync.Mutex {
	t.Helper()
	require.NoError(t, m.Lock())
	synctest.Wait()
	return m
}

func sameValue() redsync.Option {
	return redsync.WithGenValueFunc(func() (string, error) { return "same", nil })
}

// sinIfLockedBeside lets a new process try the lock that holder relies on. A program need not call Until again, so a loss
// that it would report is no excuse.
func sinIfLockedBeside(t *testing.T, mems []*memnode.Node, holder *redsync.Mutex) string {
	if mutexIn(t, mems, redsync.WithTries(200)).Lock() == nil && time.Now().Before(holder.Lease().Until()) {
		return "two hold the lock"
	}
	return ""
}

// scenarioExtendedElsewhere: another process extends the lock by its value, and the first mutex's expiry passes.
func scenarioExtendedElsewhere(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		first := mustLock(t, mutexIn(t, mems))
		second := mutexIn(t, mems, redsync.WithValue(first.Value()), redsync.WithExpiry(time.Hour))
		_, err := second.Extend()
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Error(t, first.Lease().Err())
		return sinIfLockedBeside(t, mems, second)
	})
}

// scenarioValueRecurs: an Unlock gets no answers. When its process reaches the nodes again, the next holder has the same value.
func scenarioValueRecurs(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		first := mustLock(t, mutexIn(t, mems, sameValue()))
		next := mutexIn(t, mems, sameValue(), redsync.WithExpiry(time.Hour))
		for _, m := range mems {
			m.LoseReplies(true)
		}
		_, err := first.Unlock()
		require.Error(t, err)
		synctest.Wait() // a delete that is repeated at once goes unanswered too, or it would race with the next Lock
		for _, m := range mems {
			m.LoseReplies(false)
		}
		mustLock(t, next)
		time.Sleep(time.Minute)
		return sinIfLockedBeside(t, mems, next)
	})
}

// scenarioEqualValues: two callers have the same value, over Lockers that label their leases.
func scenarioEqualValues(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		rs := redsync.Over(locktest.OverMem(t, mems, redlock.WithLabel("host")))
		mustLock(t, rs.NewMutex("x", sameValue()))
		if rs.NewMutex("x", sameValue()).TryLock() == nil {
			return "two hold the lock"
		}
		return ""
	})
}

// scenarioOldValue: a process extends by the value of a lock that was unlocked.
func scenarioOldValue(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		if ok, _ := mutexIn(t, mems, redsync.WithValue("over")).Extend(); ok {
			return "a value that is over has the lock again"
		}
		return ""
	})
}

// scenarioExtendAfterExpiry: an Extend reaches the nodes after the expiry, when another holder has come and gone.
func scenarioExtendAfterExpiry(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		late := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if calls[0].Op == backend.Extend {
				time.Sleep(time.Second)
			}
			return next(calls, replies)
		}, redlock.WithNodeTimeout(5*time.Second))
		m := mustLock(t, redsync.Over(late).NewMutex("x"))

		// The Extend is sent shortly before the default expiry of 8 s, and arrives after it.
		time.Sleep(7500 * time.Millisecond)
		extended := make(chan bool, 1)
		go func() {
			ok, _ := m.Extend()
			extended <- ok
		}()

		time.Sleep(600 * time.Millisecond)
		_, err := mustLock(t, mutexIn(t, mems)).Unlock()
		require.NoError(t, err)
		if <-extended {
			return "an Extend hides that somebody else has had the lock"
		}
		return ""
	})
}

// scenarioAdoptedInQuarantine: the nodes forget the holder, and an Extend sets its own value there.
func scenarioAdoptedInQuarantine(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		mustLock(t, mutexIn(t, mems))
		for _, m := range mems {
			m.Forget()
		}
		if ok, _ := mutexIn(t, mems, redsync.WithValue("over"), redsync.WithSetNXOnExtend()).Extend(); ok {
			return "two hold the lock"
		}
		return ""
	})
}

// scenarioAdoptionGivenUp: a process gives up while the nodes run its Extend by the holder's value.
func scenarioAdoptionGivenUp(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		rs := redsync.Over(locktest.OverMem(t, mems))
		holder := mustLock(t, rs.NewMutex("x", redsync.WithExpiry(time.Hour)))
		_, err := rs.NewMutex("x", redsync.WithValue(holder.Value())).ExtendContext(givesUpMidway(t, mems))
		require.Error(t, err)
		return sinIfLockedBeside(t, mems, holder)
	})
}

// scenarioLongLockInRestarts: a lock of an hour is acquired while one node is in quarantine. Its process
// exits, and another node restarts.
func scenarioLongLockInRestarts(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		mems[2].Forget()
		l := locktest.OverMem(t, mems, locktest.NoLog)
		rs := redsync.Over(l)
		mustLock(t, rs.NewMutex("finds the quarantine"))
		holder := mustLock(t, rs.NewMutex("x", redsync.WithExpiry(time.Hour)))
		require.NoError(t, l.Close())
		mems[0].Forget()
		return sinIfLockedBeside(t, mems, holder)
	})
}

// scenarioLongOfferSwept: the Ticket call of a lock of an hour reaches one node, and its undoing is lost. The next caller
// cuts the key there to the max TTL, and a second node restarts.
func scenarioLongOfferSwept(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, func(c backend.Call) bool {
				return c.Op == backend.Ticket && (node > 0 || c.Step != backend.TicketOffer)
			}) {
				return io.EOF
			}
			return next(calls, replies)
		}, locktest.NoLog)
		holder := mustLock(t, redsync.Over(l).NewMutex("x", redsync.WithExpiry(time.Hour)))
		_, err := holder.Lease().Ticket(t.Context(), 2*time.Hour)
		require.Error(t, err)
		require.NoError(t, l.Close()) // or a refresh would lengthen the key again
		mems[1].Forget()
		return sinIfLockedBeside(t, mems, holder)
	})
}
