package lock_test

import (
	"io"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// cutDialer breaks the connection once a lock was taken over, before the answer is out.
type cutDialer struct {
	backend.Dialer
	cut *atomic.Bool
}

type cutConn struct {
	backend.Conn
	cut *atomic.Bool
}

func (d cutDialer) Dial(timeout time.Duration) (backend.Conn, error) {
	c, err := d.Dialer.Dial(timeout)
	return cutConn{c, d.cut}, err
}

func (c cutConn) Do(calls []backend.Call, replies []backend.Reply) error {
	err := c.Conn.Do(calls, replies)
	for i := range calls {
		if calls[i].From != "" && c.cut.Swap(false) {
			clear(replies)
			c.Close()
			return io.EOF
		}
	}
	return err
}

// A connection that breaks in the middle of a Redeem does not use up the ticket.
func TestRedeemOverABrokenConnection(t *testing.T) {
	var cut atomic.Bool
	cut.Store(true)
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(cutDialer{locktest.MemNodes(1)[0].Dialer(), &cut})})
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	ticket, err := lease.Ticket(t.Context(), time.Minute)
	require.NoError(t, err)
	lease, err = l.Redeem(t.Context(), ticket)
	require.NoError(t, err)
	require.False(t, cut.Load())
	require.NoError(t, lease.Release(t.Context()))
}

// Those who wait in the giver's process wait for the new holder from then on.
func TestTicketAndWhoeverWaitsHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		giver, taker, old, ticket := givenAway(t, time.Minute)
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		lease, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		next, err := giver.Acquire(t.Context(), "y")
		require.NoError(t, err)
		got := make(chan *redlock.Lease, 1)
		for _, name := range []string{"x", "y"} {
			go func() {
				lease, err := giver.Acquire(t.Context(), name)
				if err != nil {
					t.Error(err)
				}
				got <- lease
			}()
		}
		time.Sleep(time.Second)
		ticket, err = next.Ticket(t.Context(), time.Minute) // while somebody waits for it here
		require.NoError(t, err)
		other, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Empty(t, got)
		for _, l := range []*redlock.Lease{lease, other} {
			freed := time.Now()
			require.NoError(t, l.Release(t.Context()))
			select {
			case next := <-got:
				require.NoError(t, next.Release(t.Context()))
			case <-time.After(time.Minute):
				t.Fatal("nobody was woken")
			}
			require.Less(t, time.Since(freed), 100*time.Millisecond, "woken")
		}
	})
}

// A ticket that most nodes have forgotten is over, and to see that takes one round.
func TestTicketThatOneNodeRemembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ticket, err := lease.Ticket(t.Context(), time.Minute)
		require.NoError(t, err)
		synctest.Wait()
		nodes[0].Delete("lock:x")
		nodes[1].Delete("lock:x")
		start := time.Now()
		_, err = l.Redeem(t.Context(), ticket)
		require.Equal(t, &redlock.TicketError{Name: "x"}, err)
		require.Zero(t, time.Since(start))
		_, err = l.TryAcquire(t.Context(), "x")
		require.NoError(t, err, "and nothing of it is left")
	})
}

// A node that was away when a ticket was redeemed does not keep the old token for the time of the ticket.
func TestTicketAndANodeThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		l := locktest.OverMem(t, nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, l.Init(t.Context()))
		old, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait() // until all nodes have it
		ticket, err := old.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		synctest.Wait()
		nodes[2].Kill()
		lease, err := l.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		nodes[2].Start()
		time.Sleep(5 * time.Minute)
		token, _, _ := nodes[2].Get("lock:x")
		require.Equal(t, lease.Token(), token)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// unreachable is a node that one of two processes does not reach.
type unreachable struct{ backend.Dialer }

func (unreachable) Dial(time.Duration) (backend.Conn, error) { return nil, syscall.ECONNREFUSED }

// What waits for a slow node when the lease is given away does not go out later: the key would stand
// there for a ticket that was redeemed long ago.
func TestTicketAndASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		giver := locktest.OverMem(t, nodes)
		taker, err := redlock.New([]redlock.Node{redlock.NodeOver(nodes[0].Dialer()), redlock.NodeOver(nodes[1].Dialer()), redlock.NodeOver(unreachable{nodes[2].Dialer()})},
			redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, err)
		defer taker.Close()
		require.NoError(t, giver.Init(t.Context()))
		old, err := giver.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		nodes[2].Hang()
		require.NoError(t, old.Extend(t.Context(), time.Second)) // behind which the ticket's waits
		synctest.Wait()                                          // until it is out: else both may share a batch
		ticket, err := old.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		lease, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		nodes[2].Resume()
		time.Sleep(2 * locktest.DefaultTTL)
		require.NotContains(t, nodes[2].Keys(), "lock:x")
	})
}

// The pause after a crash goes along with the ticket: it concerns the new holder, and a late
// Release by the old one does not end it.
func TestTicketKeepsTheCrashPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		giver, taker, old, ticket := givenAway(t, time.Minute, redlock.WithCrashPause(time.Minute))
		require.Equal(t, redlock.ErrGivenAway, old.Release(t.Context()))
		_, err := taker.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, taker.Close()) // as if it had crashed
		start := time.Now()
		lease, err := giver.Acquire(t.Context(), "x", redlock.WithCrashPause(time.Minute))
		require.NoError(t, err)
		require.Greater(t, time.Since(start), time.Minute)
		require.NoError(t, lease.Release(t.Context()))
	})
}
