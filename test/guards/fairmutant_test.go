package guards_test

import (
	"context"
	"errors"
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

// The stories of the queue's mutants.

// storyFreshTicket: two of three nodes lose the queue while two wait, and the second
// is the first to notice.
func storyFreshTicket(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		q.Queue(t.Context(), all[1], 0)
		time.Sleep(waiters.WaiterPoll / 2)
		q.Queue(t.Context(), all[2], 1)
		time.Sleep(waiters.WaiterPoll * 3 / 4) // the first has just refreshed its entry, the second is next
		for _, n := range mems[:2] {
			n.Delete(backend.QueuePrefix + "lock:x")
			n.Delete(backend.EndsPrefix + "lock:x")
			n.Delete(backend.TicketPrefix + "lock:x")
		}
		time.Sleep(2 * waiters.WaiterPoll)
		require.NoError(t, held.Release(t.Context()))
		if order := q.Took(2); order[0] != 0 {
			sin = "who came second was first, after nodes lost the queue"
		}
	})
	return sin
}

// storyNoPrune: the first of the queue is gone without a word.
func storyNoPrune(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		q := locktest.NewFairTurns(t)
		ctx, cancel := context.WithCancel(t.Context())
		q.Queue(ctx, all[1], 0)
		for _, n := range mems {
			n.Refuse(backend.Leave, errors.New("ERR refused"))
		}
		cancel()
		require.ErrorIs(t, <-q.Ended, context.Canceled)
		synctest.Wait()
		for _, n := range mems {
			n.Refuse(backend.Leave, nil)
		}
		require.NoError(t, held.Release(t.Context()))
		if _, err := all[2].Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithWait(10*time.Second)); err != nil {
			sin = "a dead waiter blocks the queue"
		}
	})
	return sin
}

// storyArrivalTicket: on one node the second waiter gets a smaller ticket than the
// first one has there, another node is gone.
func storyArrivalTicket(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 3, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x", redlock.WithFair())
		require.NoError(t, err)
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		q := locktest.NewFairTurns(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		q.Queue(ctx, all[1], 0)
		mems[1].StepClock(-200 * time.Millisecond)
		mems[1].Delete(backend.TicketPrefix + "lock:x")
		q.Queue(ctx, all[2], 1)
		require.NoError(t, held.Release(t.Context()))
		for range 2 {
			if <-q.Ended != nil {
				sin = "the nodes do not agree on who is first, and nobody gets the name"
			}
		}
	})
	return sin
}

func storyReleaseDeletes(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 2, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		held, err := all[0].Acquire(t.Context(), "x")
		require.NoError(t, err)
		locktest.EnqueueDeadWaiter(t, all[1], "slow.1", 1)
		require.NoError(t, held.Release(t.Context()))
		if _, err := all[1].TryAcquire(t.Context(), "x"); err == nil {
			sin = "somebody got in before the first of the queue"
		}
	})
	return sin
}

// storyReservedVote: another has the name on two nodes, and on one of them it was kept
// for a waiter once.
func storyReservedVote(t *testing.T) (sin string) {
	locktest.FairWorld(t, 3, 1, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		l := all[0]
		d := locktest.SubscriptionsOf(l).Designated("x", "")
		mems[d].Put("lock:x", "another", 20*time.Second)
		mems[(d+1)%3].Put("lock:x", "another", 20*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		q := locktest.NewFairTurns(t)
		q.Queue(ctx, l, 0)
		for _, who := range locktest.SubscriptionsOf(l).Fair.Entries() {
			go locktest.SubscriptionsOf(l).Fair.Heard(who, d)
		}
		if err := <-q.Ended; err == nil {
			sin = "a name was had that another had on a majority"
		}
	})
	return sin
}
