package guards_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the scenarios of the queue's guards.

// moment is time for a few round trips, and far too little for a periodic poll.
const moment = 50 * time.Millisecond

// queueScenario runs f over three nodes that take a millisecond, and three processes.
func queueScenario(t *testing.T, f func(t *testing.T, mems []*memnode.Node, a, b, c *redlock.Locker) string) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		var all []*redlock.Locker
		for range 3 {
			all = append(all, locktest.OverMem(t, mems, locktest.NoLog))
		}
		require.NoError(t, all[0].InitForce(t.Context()))
		for _, l := range all {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		for _, n := range mems {
			n.Delay(time.Millisecond)
		}
		violation = f(t, mems, all[0], all[1], all[2])
	})
	return violation
}

// hold takes a lock on all nodes. Acquire returns with a majority, and the next caller could be first at the last node.
func hold(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), name, opts...)
	require.NoError(t, err)
	synctest.Wait()
	return lease
}

// acquirer is Locker.Acquire, or a call of another kind.
type acquirer func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error)

// join lets a caller wait for x, for 10 s at most, and returns when it stands in the queue. The channel gets its
// lease, or nil.
func join(ctx context.Context, acquire acquirer, opts ...redlock.LockOption) <-chan *redlock.Lease {
	got := make(chan *redlock.Lease, 1)
	go func() {
		lease, _ := acquire(ctx, "x", append(opts, redlock.WithWait(10*time.Second))...)
		got <- lease
	}()
	time.Sleep(moment)
	return got
}

// isServed reports whether a caller gets its lease within d, and releases that.
func isServed(got <-chan *redlock.Lease, d time.Duration) bool {
	select {
	case lease := <-got:
		return lease != nil && lease.Release(context.Background()) == nil
	case <-time.After(d):
		return false
	}
}

func unless(ok bool, violation string) string {
	if ok {
		return ""
	}
	return violation
}

func loseQueue(n *memnode.Node) {
	for _, prefix := range []string{backend.QueuePrefix, backend.EndsPrefix, backend.QueueCounterPrefix} {
		n.Delete(prefix + "lock:x")
	}
}

// scenarioUndoWakes: a failed attempt, which a minority granted, is undone while somebody waits.
func scenarioUndoWakes(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, b, c *redlock.Locker) string {
		defer hold(t, a, "x").Release(t.Context())
		join(t.Context(), b.Acquire)
		mems[0].Delete("lock:x")
		_, err := c.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(moment)
		value, _, _ := mems[0].Get("lock:x")
		return unless(!strings.HasPrefix(value, backend.Reserved), "a node keeps the lock for a waiter while another holds it")
	})
}

// scenarioWokenWaiterLeaves: the first waiter gives up while the release that wakes it is on its way.
func scenarioWokenWaiterLeaves(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		ctx, cancel := context.WithCancel(t.Context())
		first, second := join(ctx, b.Acquire), join(t.Context(), c.Acquire)
		time.AfterFunc(100*time.Microsecond, cancel)
		require.NoError(t, held.Release(t.Context()))
		require.Nil(t, <-first)
		return unless(isServed(second, moment), "the next waiter slept beside a lock that nobody held")
	})
}

// scenarioNoPoll: the lock is free, and no release has told anybody.
func scenarioNoPoll(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, _, _ *redlock.Locker) string {
		for _, n := range mems {
			n.Put("lock:x", "another", 9*time.Second)
		}
		got := join(t.Context(), a.Acquire)
		for _, n := range mems {
			n.Delete("lock:x")
		}
		return unless(isServed(got, time.Second), "a waiter that was not woken slept beside a free lock")
	})
}

// scenarioNoPrune: the first of the queue is gone without a word.
func scenarioNoPrune(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		join(t.Context(), b.Acquire)
		second := join(t.Context(), c.Acquire)
		for _, n := range mems {
			n.Refuse(backend.Leave, errors.New("ERR refused"))
		}
		require.NoError(t, b.Close())
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(second, waiters.EntryLife+moment), "a dead waiter blocks the queue")
	})
}

// scenarioArrivalTicket: one node loses the queue before the second waiter comes, and another node goes down.
func scenarioArrivalTicket(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		first := join(t.Context(), b.Acquire)
		loseQueue(mems[1])
		second := join(t.Context(), c.Acquire)
		time.Sleep(2 * waiters.PollEvery)
		mems[2].Kill()
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(first, moment) && isServed(second, moment), "the nodes do not agree on who is first")
	})
}

// scenarioFreshTicket: two of three nodes lose the queue while two wait, and the first waiter is the last to poll.
func scenarioFreshTicket(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		first := join(t.Context(), b.Acquire, fair...)
		time.Sleep(waiters.PollEvery/2 - moment)
		second := join(t.Context(), c.Acquire, fair...)
		time.Sleep(waiters.PollEvery*3/4 - moment) // the first has just polled, the second is next
		loseQueue(mems[0])
		loseQueue(mems[1])
		time.Sleep(waiters.PollEvery)
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(first, moment) && isServed(second, moment), "the first waiter has lost its place")
	})
}

// scenarioReleaseDeletes: somebody tries while the first waiter is slow to take its turn.
func scenarioReleaseDeletes(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, _ *redlock.Locker) string {
		held := hold(t, a, "x")
		locktest.EnqueueDeadWaiter(t, b, "slow.1f", 1)
		require.NoError(t, held.Release(t.Context()))
		_, err := b.TryAcquire(t.Context(), "x")
		return unless(err != nil, "somebody got in before the first of the queue")
	})
}

// scenarioReservedVote: wake-ups arrive late, when another holds the lock on a quorum.
func scenarioReservedVote(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, _, _ *redlock.Locker) string {
		for _, n := range mems[1:] {
			n.Put("lock:x", "another", 9*time.Second)
		}
		got := join(t.Context(), a.Acquire)
		entries, _ := locktest.LinesOf(a).Entries("x")
		require.Len(t, entries, 1)
		for i := range mems {
			locktest.LinesOf(a).HandleWakeUp(entries[0], i)
		}
		time.Sleep(moment)
		return unless(len(got) == 0, "a waiter got a lock that another holds on a quorum")
	})
}

// scenarioKeepsPlace: two callers of one process came before that of another. Their TTLs differ, so there is no hand-over.
func scenarioKeepsPlace(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		first := join(t.Context(), b.Acquire)
		join(t.Context(), b.Acquire, redlock.WithTTL(time.Second))
		other := join(t.Context(), c.Acquire)
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(first, moment) && isServed(other, moment), "a process had two turns in a row while another waited")
	})
}

// scenarioHopelessFirst: the TTL of the first waiter is shorter than its round trip.
func scenarioHopelessFirst(t *testing.T) (violation string) {
	trips := []time.Duration{time.Millisecond, 15 * time.Millisecond, time.Millisecond}
	locktest.FarWorld(t, trips, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		held := hold(t, all[0], "x")
		join(t.Context(), all[1].Acquire, redlock.WithTTL(10*time.Millisecond))
		second := join(t.Context(), all[2].Acquire)
		require.NoError(t, held.Release(t.Context()))
		violation = unless(isServed(second, 5*time.Second), "a caller that cannot win holds up the queue")
	})
	return violation
}

// scenarioInheritedNumber: a fair caller of another process comes between two of one process.
func scenarioInheritedNumber(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		turns, ended := make(chan int, 3), make(chan error, 3)
		for i, l := range []*redlock.Locker{b, c, b} {
			work := func(context.Context) error { turns <- i; time.Sleep(3 * time.Millisecond); return nil }
			go func() { ended <- l.Do(t.Context(), "x", work, redlock.WithFair()) }()
			time.Sleep(20 * time.Millisecond)
		}
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, errors.Join(<-ended, <-ended, <-ended))
		order := []int{<-turns, <-turns, <-turns}
		return unless(slices.IsSorted(order), fmt.Sprint("fair callers got the lock in the order ", order))
	})
}

// scenarioDepartedTurn: the same, and the first one gives up just before the wake-up. Its line is waiting for the answers
// to a poll, so the nodes still have its number.
func scenarioDepartedTurn(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		ctx, cancel := context.WithCancel(t.Context())
		join(ctx, b.Acquire, fair...)
		second := join(t.Context(), c.Acquire, fair...)
		join(t.Context(), b.Acquire, fair...)
		go func() { _, _ = b.Acquire(t.Context(), "x", fair...) }() // it begins a poll, which takes a millisecond
		synctest.Wait()
		cancel()
		synctest.Wait()
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(second, moment), "a fair caller went before one that came earlier")
	})
}

// withY is a multi-lock of the name and y.
func withY(l *redlock.Locker) acquirer {
	return func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{name, "y"}, opts...)
	}
}

// scenarioNestedLocking: a multi-lock has the turn at x and waits for y, whose holder then wants x.
func scenarioNestedLocking(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		x, y := hold(t, a, "x"), hold(t, b, "y")
		both := join(t.Context(), withY(c))
		require.NoError(t, x.Release(t.Context()))
		if !isServed(join(t.Context(), b.Acquire), 3*time.Second) {
			return "a multi-lock and a caller that takes its locks one by one are in a deadlock"
		}
		require.NoError(t, y.Release(t.Context()))
		require.True(t, isServed(both, time.Second))
		return ""
	})
}

// scenarioBusyLocks: two processes take turns at both locks of a multi-lock, so that the two are never free together.
func scenarioBusyLocks(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer cancel()
		for _, name := range []string{"x", "y"} {
			for _, l := range []*redlock.Locker{a, b} {
				all.Go(func() {
					for ctx.Err() == nil {
						_ = l.Do(ctx, name, func(context.Context) error { time.Sleep(4 * moment); return nil })
					}
				})
			}
			time.Sleep(2 * moment)
		}
		return unless(isServed(join(ctx, withY(c)), 3*time.Second), "a multi-lock starves among short holds")
	})
}

// scenarioAskerBehind: a plain caller waits already when another asks for the lock.
func scenarioAskerBehind(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, c *redlock.Locker) string {
		held := hold(t, a, "x")
		join(t.Context(), b.Acquire)
		asker := join(t.Context(), c.Acquire, redlock.WithAsking())
		<-held.Wanted()
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(asker, moment), "the lock went to a caller that had not asked for it")
	})
}

// scenarioNoYield: the process that asked stands in no queue, and another caller of the holder's process waits.
func scenarioNoYield(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, _ *redlock.Locker) string {
		held := hold(t, a, "x")
		join(t.Context(), a.Acquire)
		require.NoError(t, b.AskFor(t.Context(), "x"))
		<-held.Wanted()
		require.NoError(t, held.Release(t.Context()))
		return unless(isServed(tryLater(t, b), moment), "the lock stayed in the process that was asked for it")
	})
}

// tryLater is a caller that stands in no queue, and sends a plain SET NX after a moment.
func tryLater(t *testing.T, l *redlock.Locker) <-chan *redlock.Lease {
	time.Sleep(moment)
	got := make(chan *redlock.Lease, 1)
	lease, _ := l.TryAcquire(t.Context(), "x")
	got <- lease
	return got
}

// scenarioNoNotify: a caller waits for a semaphore, and one of the permits is released.
func scenarioNoNotify(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, _ []*memnode.Node, a, b, _ *redlock.Locker) string {
		permit := func(l *redlock.Locker) acquirer {
			return func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error) {
				return redlock.NewSemaphore(l, name, 2).Acquire(ctx, opts...)
			}
		}
		one, two := join(t.Context(), permit(a)), join(t.Context(), permit(a))
		third := join(t.Context(), permit(b))
		defer isServed(one, moment)
		require.True(t, isServed(two, moment))
		return unless(isServed(third, moment), "a waiter slept beside a free permit")
	})
}
