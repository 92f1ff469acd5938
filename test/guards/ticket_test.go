package guards_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// storyTicketAgain: a renewal of the giver comes after the ticket was redeemed, and the lease released.
func storyTicketAgain(t *testing.T) (sin string) {
	nodes := locktest.MemNodes(1)
	l := locktest.OverMem(t, nodes)
	require.NoError(t, l.Init(t.Context()))
	old, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	ticket, err := old.Ticket(t.Context(), time.Minute)
	require.NoError(t, err)
	lease, err := l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	key := "lock:x"
	late := backend.Call{Op: backend.Extend, Key: key, Token: old.Token(), MarkKey: backend.MarkKey(key, old.Token()), TTL: time.Second}
	require.NoError(t, nodes[0].Exec(nodes[0].NewSession(), []backend.Call{late}, make([]backend.Reply, 1)))
	if _, err := l.Redeem(t.Context(), ticket); err == nil {
		return "a ticket gave two leases"
	}
	return ""
}

// storyLongTicket: a caller gives up while the nodes confirm its ticket. It has the lease as before, and may rely
// on it for no longer than on any other: nodes that forget keep quiet for the max TTL only.
func storyLongTicket(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		for _, n := range nodes {
			n.Delay(10 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
		defer cancel()
		_, err = lease.Ticket(ctx, time.Hour)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.Sleep(time.Second)
		require.NoError(t, lease.Err())
		if time.Until(lease.Until()) >= locktest.DefaultTTL {
			sin = "the lease outlives a quarantine"
		}
		require.NoError(t, lease.Release(t.Context()))
	})
	return sin
}
