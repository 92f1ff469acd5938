package guards_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the scenarios of leases whose keys are in several buckets of a Cluster.

// onFakeCluster plays a scenario with two processes on a Cluster of three masters. The TTL is a second.
func onFakeCluster(t *testing.T, play func(t *testing.T, f *locktest.FakeCluster, a, b *redlock.Locker) string) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		a := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		require.NoError(t, a.InitForce(t.Context()))
		violation = play(t, f, a, locktest.OverFake(t, f.Votes(3), locktest.NoLog))
	})
	return violation
}

// scenarioNoOwnKey: one caller of a name has WithBucket, and another has not.
func scenarioNoOwnKey(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, _ *locktest.FakeCluster, a, b *redlock.Locker) string {
		name, bucket := locktest.Overlapping(0)
		first, err := a.TryAcquire(t.Context(), name, redlock.WithBucket(bucket))
		require.NoError(t, err)

		if _, err := b.TryAcquire(t.Context(), name); err == nil && first.Err() == nil {
			return "a name had two holders"
		}
		return ""
	})
}

// scenarioNoCopy: a client of 0.8 holds the lock in the bucket that the new caller gives too.
func scenarioNoCopy(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, a, _ *redlock.Locker) string {
		name, bucket := locktest.Overlapping(0)
		f.KeyIn(bucket, name).Put("old client", time.Second)

		if _, err := a.TryAcquire(t.Context(), name, redlock.WithBucket(bucket)); err == nil {
			return "a second holder beside the old client"
		}
		return ""
	})
}

// scenarioOverlap: on two of three votes the copy is the own key.
func scenarioOverlap(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, _ *locktest.FakeCluster, a, _ *redlock.Locker) string {
		name, bucket := locktest.Overlapping(2)
		lease, err := a.TryAcquire(t.Context(), name, redlock.WithBucket(bucket))
		if err != nil {
			return "a free lock was refused"
		}

		synctest.Wait()
		if err := lease.Release(t.Context()); err != nil {
			return "the release took its own delete for a loss"
		}
		return ""
	})
}

// scenarioOwnKeyRedeems: a ticket whose copy overlaps with the own key is redeemed, and then redeemed again.
func scenarioOwnKeyRedeems(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, _ *locktest.FakeCluster, a, b *redlock.Locker) string {
		name, bucket := locktest.Overlapping(2)
		given, err := a.TryAcquire(t.Context(), name, redlock.WithBucket(bucket))
		require.NoError(t, err)
		ticket, err := given.Ticket(t.Context(), time.Minute)
		require.NoError(t, err)
		first, err := b.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, first.Release(t.Context()))
		time.Sleep(2 * time.Minute) // the ticket's records expire

		if _, err := b.Redeem(t.Context(), ticket); err == nil {
			return "one ticket gave two leases"
		}
		return ""
	})
}

// scenarioPartsKept: a multi-lock wins its first part, and is refused the second.
func scenarioPartsKept(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, a, _ *redlock.Locker) string {
		names := locktest.NamesApart(2)
		f.OwnKey(names[1]).Put("another", time.Second)

		_, err := a.AcquireAll(t.Context(), names, redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)
		synctest.Wait()

		if f.OwnKey(names[0]).Count() > 0 {
			return "a call that was refused has kept a lock"
		}
		return ""
	})
}

// scenarioTriesAtOnce: two callers that do not wait want the same two locks. Each one's request for another bucket is slow.
func scenarioTriesAtOnce(t *testing.T) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// With one vote, the parts are on different masters and do not wait for each other.
		f := locktest.NewFakeCluster(2, 2)
		names := []string{locktest.NameInBucket(t, 1), locktest.NameInBucket(t, cluster.Buckets-2)}
		slowFor := map[string]string{"a": names[1], "b": names[0]}
		f.Before = func(calls []backend.Call) {
			for _, c := range calls {
				isSlow := c.Op == backend.Acquire && strings.HasSuffix(c.Key, locktest.DefaultPrefix+slowFor[c.Label])
				switch {
				case isSlow:
					time.Sleep(10 * time.Millisecond)
				case c.Op == backend.Release:
					time.Sleep(20 * time.Millisecond)
				}
			}
		}
		require.NoError(t, locktest.OverFake(t, f.Votes(1)).InitForce(t.Context()))

		var won atomic.Int32
		var callers sync.WaitGroup
		for label := range slowFor {
			l := locktest.OverFake(t, f.Votes(1), redlock.WithLabel(label), locktest.NoLog)
			callers.Go(func() {
				if _, err := l.AcquireAll(t.Context(), names, redlock.WithWait(0)); err == nil {
					won.Add(1)
				}
			})
		}
		callers.Wait()

		if won.Load() != 1 {
			violation = fmt.Sprint(won.Load(), " of two callers got the free locks")
		}
	})
	return violation
}

// scenarioFenceOfOnePart: each lock in turn has a counter that is ahead of the other's.
func scenarioFenceOfOnePart(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, _ *locktest.FakeCluster, a, _ *redlock.Locker) (violation string) {
		names := locktest.NamesApart(2)
		fenceOf := func(names ...string) redlock.Fence {
			lease, err := a.AcquireAll(t.Context(), names, redlock.WithFencing())
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
			return lease.Fence()
		}

		for i, ahead := range names {
			// No time passes, so each grant raises the counter further above the clock.
			var before redlock.Fence
			for range 5 {
				before = fenceOf(ahead)
			}

			both := fenceOf(names...)
			if after := fenceOf(names[1-i]); both <= before || after <= both {
				violation = fmt.Sprintf("the fencing tokens were %d, %d and %d", before, both, after)
			}
		}
		return violation
	})
}

// scenarioPartLostAlone: the keys of a multi-lock's second part are deleted, and another caller takes that lock.
func scenarioPartLostAlone(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, a, _ *redlock.Locker) string {
		names := locktest.NamesApart(2)
		lease, err := a.AcquireAll(t.Context(), names)
		require.NoError(t, err)
		ended := lease.Context().Done()
		synctest.Wait()

		f.OwnKey(names[1]).Put("another", time.Minute)
		select {
		case <-ended:
			return ""
		case <-time.After(time.Second):
			return "the holder went on although another holds the name"
		}
	})
}

// withLaggingPart returns a lease without renewal whose first part alone was extended, and when its second part ends.
func withLaggingPart(t *testing.T, f *locktest.FakeCluster, l *redlock.Locker) (*redlock.Lease, time.Time) {
	t.Helper()
	names := locktest.NamesApart(2)
	lease, err := l.AcquireAll(t.Context(), names, redlock.WithoutRenewal())
	require.NoError(t, err)
	until := lease.Until()

	time.Sleep(500 * time.Millisecond)
	f.OwnKey(names[1]).Refuse("ERR not now")
	require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrNoQuorum)
	return lease, until
}

// scenarioUntilOfOnePart: an Extend succeeds for one part only.
func scenarioUntilOfOnePart(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, a, _ *redlock.Locker) string {
		if lease, until := withLaggingPart(t, f, a); lease.Until().After(until) {
			return "Until promises a time in which a second holder may come"
		}
		return ""
	})
}

// timerless is a Clock whose timers never fire, as those of a process that gets no time.
type timerless struct{}

func (timerless) Now() time.Time { return time.Now() }
func (timerless) AfterFunc(time.Duration, func()) (stop func() bool) {
	return func() bool { return true }
}

// scenarioPartUnchecked: the second part expires, and no timer says so.
func scenarioPartUnchecked(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, _, _ *redlock.Locker) string {
		lease, until := withLaggingPart(t, f, locktest.OverFake(t, f.Votes(3), redlock.WithClock(timerless{}), locktest.NoLog))
		time.Sleep(time.Until(until) + 100*time.Millisecond)

		if !errors.Is(lease.Err(), redlock.ErrLost) {
			return "Err is nil although a second holder may have come"
		}
		return ""
	})
}

// scenarioStaysInLine: a caller waits for a client of 0.8, which holds only the copy.
func scenarioStaysInLine(t *testing.T) string {
	return onFakeCluster(t, func(t *testing.T, f *locktest.FakeCluster, _, _ *redlock.Locker) string {
		name, bucket := locktest.Overlapping(0)
		f.KeyIn(bucket, name).Put("old client", 5*time.Second)
		var attempts int
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { attempts = e.Attempts },
		}))

		_, err := l.Acquire(t.Context(), name, redlock.WithBucket(bucket))
		require.NoError(t, cmp.Or(err, l.Close()))

		if attempts > 4 {
			return fmt.Sprint("the caller took and gave back the own key ", attempts, " times")
		}
		return ""
	})
}
