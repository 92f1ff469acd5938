package guards_test

import (
	"context"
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
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
)

// This file is the calls that wait for a quorum, the idle Locker, and the lease that lacks a vote.

// scenarioRecurringRetry: an Unlock deletes its keys, but gets no answers for a while. The next holder has the same value.
func scenarioRecurringRetry(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		var deaf atomic.Bool
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			isRelease := slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Release })
			if !isRelease || !deaf.Load() {
				return next(calls, replies)
			}
			return errors.Join(next(calls, make([]backend.Reply, len(calls))), io.EOF)
		}, locktest.NoLog, redlock.WithQuorumWait(time.Minute))
		first := mustLock(t, redsync.Over(l).NewMutex("x", sameValue()))

		deaf.Store(true)
		go func() { _, _ = first.Unlock() }()
		time.Sleep(2 * time.Second)

		next := mustLock(t, mutexIn(t, mems, sameValue(), redsync.WithExpiry(time.Hour)))
		deaf.Store(false)
		time.Sleep(time.Minute)
		return sinIfLockedBeside(t, mems, next)
	})
}

// scenarioIdleBesideEmpty: a forgotten client outlasts its deployment, whose servers are emptied for other settings.
func scenarioIdleBesideEmpty(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		require.NoError(t, runOnce(t, mems))
		time.Sleep(time.Minute)
		for _, m := range mems {
			m.Forget()
		}
		time.Sleep(time.Minute)
		if locktest.OverMem(t, mems, locktest.NoLog, redlock.WithMaxTTL(time.Minute)).InitForce(t.Context()) != nil {
			return "the servers are sealed for the forgotten client's settings"
		}
		return ""
	})
}

// scenarioBareQuorum: a lease wins two votes of three, since the previous holder's release is late on the third node. A
// second later one of the two crashes.
func scenarioBareQuorum(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		for _, late := range []time.Duration{0, 10 * time.Millisecond} { // the refusal comes before the win, or after it
			mems[2].Put("lock:x", "previous", 50*time.Millisecond)
			mems[0].Delay(time.Millisecond)
			mems[2].Delay(late)
			l := locktest.OverMem(t, mems, locktest.NoLog)
			require.NoError(t, l.InitForce(t.Context()))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)

			time.Sleep(time.Second)
			mems[0].Hang()
			time.Sleep(time.Minute)
			mems[0].Resume()
			if lease.Release(t.Context()) != nil {
				return "the failure of one node of three has ended the lease"
			}

			time.Sleep(time.Minute)
		}
		return ""
	})
}

// scenarioSpreadInOutage: two hosts have a job with only a spread, and one of them gets no answers until that is over.
func scenarioSpreadInOutage(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		scheduled := redlock.WithWait(0).(interface {
			Scheduled(terms marker.Scheduled) redlock.LockOption
		}).Scheduled(marker.Scheduled{QuorumWait: time.Minute})
		run := func() error {
			l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithQuorumWait(time.Minute))
			return l.Do(t.Context(), "job", func(context.Context) error { return nil }, scheduled, redlock.WithMinHold(2*time.Second))
		}

		require.NoError(t, run())
		synctest.Wait()

		for _, m := range mems {
			m.Hang()
			time.AfterFunc(5*time.Second, m.Resume)
		}
		defer time.Sleep(5 * time.Second)

		if run() == nil {
			return "the job has run twice"
		}
		return ""
	})
}

// scenarioPeriodInOutage: two hosts have a job with a period, and one of them gets no answers until that is over.
func scenarioPeriodInOutage(t *testing.T) string { return outwaitPeriod(t, redlock.WithWait(0)) }

// scenarioPeriodInLine is scenarioPeriodInOutage for a host that spends the outage in a line.
func scenarioPeriodInLine(t *testing.T) string {
	return outwaitPeriod(t, redlock.WithHolderWait(time.Second))
}

func outwaitPeriod(t *testing.T, wait redlock.LockOption) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		opts := []redlock.LockOption{wait, redlock.WithQuorumWait(time.Minute), redlock.WithOncePer(5 * time.Second)}
		require.NoError(t, runOnce(t, mems, opts...))
		synctest.Wait()
		for _, m := range mems {
			m.Hang()
			time.AfterFunc(20*time.Second, m.Resume)
		}
		err := runOnce(t, mems, opts...)
		if err == nil {
			return "the job has run twice for one period"
		}
		require.ErrorIs(t, err, redlock.ErrDone)
		require.NoError(t, runOnce(t, mems, opts...), "a caller that arrives after the period")
		return ""
	})
}
