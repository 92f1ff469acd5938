package lock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Tickets and wishes go over real servers, with the rights that redlock acl prints.
func TestTicketOnServers(t *testing.T) {
	t.Parallel()
	a := locktest.StartACL(t, 3)
	giver, taker := a.Locker(t, time.Second), a.Locker(t, time.Second)
	require.NoError(t, giver.Init(t.Context()))
	old, err := giver.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithLabel("web"))
	require.NoError(t, err)
	require.NoError(t, taker.AskFor(t.Context(), "x"))
	<-old.Wanted()
	ticket, err := old.Ticket(t.Context(), time.Minute)
	require.NoError(t, err)
	_, err = taker.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrHeld)

	lease, err := taker.Redeem(t.Context(), ticket, redlock.WithLabel("worker"))
	require.NoError(t, err)
	require.Greater(t, lease.Fence(), old.Fence())
	s, err := giver.Inspect(t.Context(), "x")
	require.NoError(t, err)
	require.Equal(t, []string{lease.Token(), "worker"}, []string{s.Token, s.Label})
	_, err = giver.Redeem(t.Context(), ticket)
	require.Equal(t, &redlock.TicketError{Name: "x", Used: true}, err)
	require.NoError(t, lease.Release(t.Context()))
	next, err := giver.TryAcquire(t.Context(), "x", redlock.WithFencing())
	require.NoError(t, err)
	require.Greater(t, next.Fence(), lease.Fence())
	require.NoError(t, next.Release(t.Context()))
	require.Empty(t, a.Refused(t))
}
