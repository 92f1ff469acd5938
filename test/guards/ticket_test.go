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
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// ticketOf returns a ticket of six hours for the lock x, and the lease that it was.
func ticketOf(t *testing.T, l *redlock.Locker) (string, *redlock.Lease) {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	ticket, err := lease.Ticket(t.Context(), 6*time.Hour)
	require.NoError(t, err)
	synctest.Wait()
	return ticket, lease
}

// redeemAndRelease uses a ticket up.
func redeemAndRelease(t *testing.T, l *redlock.Locker, ticket string) {
	t.Helper()
	lease, err := l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	synctest.Wait()
}

func sinIfRedeemed(t *testing.T, l *redlock.Locker, ticket string) string {
	if _, err := l.Redeem(t.Context(), ticket); err == nil {
		return "a ticket gave two leases"
	}
	return ""
}

// scenarioAnyTicket: a used ticket is redeemed again while another caller holds the lock.
func scenarioAnyTicket(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems)
		ticket, _ := ticketOf(t, l)
		redeemAndRelease(t, l, ticket)
		_, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		return sinIfRedeemed(t, l, ticket)
	})
}

// scenarioTicketNumber: a lease with a fencing token is passed on twice, since the first holder may have drawn a whole
// block of tokens.
func scenarioTicketNumber(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems)
		lease, err := l.Acquire(t.Context(), "x", redlock.WithFencing())
		require.NoError(t, err)
		for range 2 {
			synctest.Wait()
			before := lease.Fence()
			ticket, err := lease.Ticket(t.Context(), time.Hour)
			require.NoError(t, err)
			lease, err = l.Redeem(t.Context(), ticket)
			require.NoError(t, err)
			if lease.Fence() <= before {
				return "the redeemer's fencing token is not above the giver's"
			}
		}
		return ""
	})
}

// scenarioTicketAgain: the giver's SET arrives after the ticket was redeemed, and the lease released.
func scenarioTicketAgain(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems)
		ticket, old := ticketOf(t, l)
		redeemAndRelease(t, l, ticket)
		for _, m := range mems {
			m.Put("lock:x", old.Token(), time.Second)
		}
		return sinIfRedeemed(t, l, ticket)
	})
}

// scenarioTicketSnapshot: all nodes come back from snapshots that were taken before the ticket was redeemed.
func scenarioTicketSnapshot(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems, locktest.NoLog)
		ticket, _ := ticketOf(t, l)
		old := []memnode.Snapshot{mems[0].Snapshot(), mems[1].Snapshot(), mems[2].Snapshot()}
		redeemAndRelease(t, l, ticket)
		for i, m := range mems {
			m.Restore(old[i])
		}
		_, err := l.Acquire(t.Context(), "another") // which waits for the quarantine
		require.NoError(t, err)
		return sinIfRedeemed(t, l, ticket)
	})
}

// givesUpMidway returns a context that ends while a request is on its way to the nodes.
func givesUpMidway(t *testing.T, mems []*memnode.Node) context.Context {
	for _, m := range mems {
		m.Delay(10 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// scenarioLongTicket: a caller gives up while the nodes take its offer. Later its process crashes.
func scenarioLongTicket(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		_, err = lease.Ticket(givesUpMidway(t, mems), time.Hour)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err())
		require.NoError(t, l.Close())
		time.Sleep(locktest.DefaultTTL + time.Second)
		if _, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x"); err != nil {
			return "a ticket that nobody has keeps the lock"
		}
		return ""
	})
}

// scenarioRedeemGivenUp: a caller gives up while the nodes take its ticket.
func scenarioRedeemGivenUp(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		l := locktest.OverMem(t, mems)
		ticket, _ := ticketOf(t, l)
		_, err := l.Redeem(givesUpMidway(t, mems), ticket)
		require.Error(t, err)
		time.Sleep(time.Hour)
		if _, again := l.Redeem(t.Context(), ticket); again != nil {
			return "a Redeem that failed has used the ticket up"
		}
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, redlock.ErrRedeemUnknown)
		return ""
	})
}

// scenarioForeignLongLock: another library holds the lock for an hour, and two nodes have lost its key.
func scenarioForeignLongLock(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		mems[0].Put("lock:x", "foreign", time.Hour)
		mems[1].Put("lock:x", "another", time.Hour)
		_, err := locktest.OverMem(t, mems).Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		if !errors.Is(err, redlock.ErrHeld) {
			return "the long lock of another library was deleted"
		}
		return ""
	})
}

// scenarioOfferSwept: a Ticket call has failed, its undoing is lost, and the lease goes on. One of its two nodes restarts
// empty, so that the offer looks like a dead ticket.
func scenarioOfferSwept(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		holder, other := locktest.OverMem(t, mems, locktest.NoLog), locktest.OverMem(t, mems, locktest.NoLog)
		mems[2].Put("lock:x", "brief", time.Millisecond)
		lease, err := holder.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		offer := locktest.NodesOf(holder).Deployment.TicketCall(backend.TicketOffer, "lock:x", lease.Token())
		offer.Token, offer.TTL, offer.KeepFor = "offer", time.Hour, locktest.DefaultTTL
		require.NoError(t, mems[0].Exec(mems[0].NewSession(), []backend.Call{offer}, make([]backend.Reply, 1)))
		mems[1].Forget()
		_, err = other.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		require.NoError(t, err, "the key is cut to the max TTL")
		if lease.Err() == nil {
			return "two hold the lock"
		}
		return ""
	})
}
