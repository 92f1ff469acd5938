package guards_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file plays the fencing tokens of best effort, which skip ahead where other modes have a quarantine.

// lossGap is the least time between two losses of data for which the guide promises distinct tokens.
const lossGap = 5 * time.Second

// unwaiting returns a Locker with best effort, whose calls fail rather than wait.
func unwaiting(t *testing.T, mems ...*memnode.Node) *redlock.Locker {
	t.Helper()
	return locktest.OverMem(t, mems, redlock.WithBestEffort(), redlock.WithWait(0),
		redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), locktest.NoLog)
}

// scenarioMastersSideBySide: three masters replace each other. Each lacks the latest counter, has a clock that is a second
// behind the last one's, and goes on granting locks for as long as an old master can.
func scenarioMastersSideBySide(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		require.NoError(t, unwaiting(t, mems[0]).InitForce(t.Context()))
		tokens := make([][]redlock.Fence, len(mems))
		var lockers []*redlock.Locker
		var replacedAt []time.Time

		for i, n := range mems {
			n.StepClock(-time.Duration(i) * time.Second)
			if i > 0 {
				n.Demote()
				n.Restore(mems[i-1].Snapshot())
				n.Promote()
				replacedAt = append(replacedAt, time.Now())
			}
			lockers = append(lockers, unwaiting(t, n))

			reign := lossGap
			if i == len(mems)-1 {
				reign = time.Minute // its clock overtakes its floor
			}
			for end := time.Now().Add(reign); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				for j, l := range lockers {
					if j == i || time.Since(replacedAt[j]) <= trust.DeposedFor {
						tokens[j] = append(tokens[j], locktest.GrantedFence(t, l, redlock.WithFencing()))
					}
				}
			}
		}

		if !isRising(slices.Concat(tokens...)) {
			violation = "a master gave a fencing token that was not above all of the master before it"
		}
	})
	return violation
}

// isRising reports whether each token is higher than the one before.
func isRising(tokens []redlock.Fence) bool {
	return slices.IsSorted(tokens) && len(slices.Compact(slices.Clone(tokens))) == len(tokens)
}

// scenarioFlushes: a server is flushed twice. Each time the lock is the first to be asked for, or is asked for only after a
// quarantine would have ended, by the client that wrote the seal or by a new one.
func scenarioFlushes(t *testing.T) (violation string) {
	for _, c := range []struct{ isLate, isNewClient bool }{{false, false}, {true, false}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			n := memnode.New("mem", nil)
			l := unwaiting(t, n)
			require.NoError(t, l.InitForce(t.Context()))
			tokens := []redlock.Fence{locktest.GrantedFence(t, l, redlock.WithFencing())}

			for range 2 {
				time.Sleep(lossGap)
				n.Flush()
				if c.isLate {
					require.NoError(t, l.Do(t.Context(), "other", context.Cause))
					time.Sleep(4 * time.Second)
				}
				if c.isNewClient {
					l = unwaiting(t, n)
				}
				tokens = append(tokens, locktest.GrantedFence(t, l, redlock.WithFencing()))
			}

			// A token that only follows the clock could be one that an old master gives.
			hasSkipped := tokens[2] > redlock.Fence(time.Now().Add(trust.DeposedFor).UnixMicro())
			if !isRising(tokens) || !hasSkipped {
				violation = fmt.Sprintf("a fencing token did not skip ahead after a flush: %+v", c)
			}
		})
	}
	return violation
}

// scenarioCounterEvictedAfterSkip: a server that is new evicts a counter.
func scenarioCounterEvictedAfterSkip(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("mem", nil)
		l := unwaiting(t, n)
		first := locktest.GrantedFence(t, l, redlock.WithFencing())

		time.Sleep(time.Second)
		n.Evict("redlock:f:lock:x")
		if locktest.GrantedFence(t, l, redlock.WithFencing()) <= first {
			violation = "a fencing token came again after its counter was evicted"
		}
	})
	return violation
}

// scenarioNodeMissesSkip: one node of three restarts, the tokens skip without the third, and then the first is down.
func scenarioNodeMissesSkip(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := unwaiting(t, mems...)
		require.NoError(t, l.InitForce(t.Context()))
		mems[0].Forget()

		var tokens []redlock.Fence
		for _, down := range []*memnode.Node{mems[2], mems[0]} {
			refusal := errors.New("OOM command not allowed")
			down.Refuse(backend.Acquire, refusal)
			down.Refuse(backend.Raise, refusal)
			lease, err := l.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithWait(time.Second))
			if err != nil {
				violation = "a skip of the fencing tokens kept the name from everybody: " + err.Error()
				return
			}
			tokens = append(tokens, lease.Fence())
			require.NoError(t, lease.Release(t.Context()))

			synctest.Wait()
			down.Refuse(backend.Acquire, nil)
			down.Refuse(backend.Raise, nil)
		}
		require.True(t, isRising(tokens))
	})
	return violation
}

// The first lock comes so long after the failover that another mode would write a seal without a timestamp.
func TestFenceWithBestEffort_SkipsLongAfterAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		group := locktest.NewFakeGroup(mems).Names(0, 1)
		mems[1].Follow(mems[0], locktest.FakeAddr(1))
		client := func() *redlock.Locker {
			return locktest.OverGroup(t, group, redlock.WithBestEffort(), redlock.WithMaxTTL(time.Second), locktest.NoLog)
		}
		time.Sleep(time.Hour)

		// The replica has the first seal, but no counter.
		before := client()
		require.NoError(t, before.Do(t.Context(), "other", context.Cause))
		time.Sleep(time.Hour)
		copied := mems[0].Snapshot()
		mems[0].Flush()
		first := locktest.GrantedFence(t, before, redlock.WithFencing())
		require.NoError(t, before.Close())

		time.Sleep(lossGap)
		mems[1].TakeOver(copied)
		mems[0].Kill()
		group.Names(1, 2).Now()
		time.Sleep(16 * time.Second) // the long quarantine of this max TTL is 15 s

		after := client()
		require.NoError(t, after.Do(t.Context(), "other", context.Cause))
		synctest.Wait()
		require.Greater(t, locktest.GrantedFence(t, after, redlock.WithFencing()), first)
	})
}
