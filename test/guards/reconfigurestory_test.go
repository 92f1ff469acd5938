package guards_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The stories of a change of the list, in virtual time.

// storyOldStaysOpen: the operator reaches the new list and one node of the old one,
// and a client of that works on with the others.
func storyOldStaysOpen(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0).Init(t.Context()))
		lease, err := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}, 2), 0).Acquire(t.Context(), "x")
		require.NoError(t, err)
		now := locktest.OverList(t, locktest.ListOf(mems, []int{3, 4, 5}), 1)
		_ = now.Reconfigure(t.Context(), locktest.ListOf(mems, []int{0, 1, 2}, 0, 1))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client := locktest.OverList(t, locktest.ListOf(mems, []int{3, 4, 5}), 1)
		locktest.NodesOf(client).Deployment.ByHand.Add(1) // no list starts by itself while another is in force
		if _, err := client.Acquire(ctx, "x"); err == nil && lease.Err() == nil {
			sin = "a client of the old list and one of the new one held x together"
		}
	})
	return sin
}

// heldSeals is a way to a server on which a seal of some mode waits before it is
// written.
type heldSeals struct {
	backend.Dialer
	mode    string
	arrived chan struct{}
	open    chan struct{}
}

// holdSeals puts it before all nodes.
func holdSeals(nodes []redlock.Node, mode string) *heldSeals {
	h := &heldSeals{mode: mode, arrived: make(chan struct{}, len(nodes)), open: make(chan struct{})}
	for i := range nodes {
		own := *h
		own.Dialer = locktest.DialerOf(nodes[i])
		locktest.SetDialer(&nodes[i], own)
	}
	return h
}

// wait waits until one is on its way to each of n nodes.
func (d *heldSeals) wait(n int) {
	for range n {
		<-d.arrived
	}
}

func (d heldSeals) Dial(timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(timeout)
	return heldConn{conn, d}, err
}

type heldConn struct {
	backend.Conn
	d heldSeals
}

func (c heldConn) Do(calls []backend.Call, replies []backend.Reply) error {
	for _, call := range calls {
		if s, ok := seal.Parse(call.Value); ok && call.Op == backend.Seal && s.Mode == c.d.mode {
			c.d.arrived <- struct{}{}
			<-c.d.open
		}
	}
	return c.Conn.Do(calls, replies)
}

// storyUndoAtOnce: the second phase of a change is on its way when somebody takes
// the change back, and arrives in the middle of that.
func storyUndoAtOnce(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		from, to := []int{0, 1, 2}, []int{3, 4, 5}
		was := locktest.OverList(t, locktest.ListOf(mems, from), 0)
		require.NoError(t, was.Init(t.Context()))
		toOpen, toRetire := locktest.ListOf(mems, to), locktest.ListOf(mems, to)
		opens, retires := holdSeals(toOpen, seal.Strict), holdSeals(toRetire, seal.Retired)
		done := make(chan error, 2)
		next := locktest.OverList(t, toOpen, 1)
		go func() { done <- next.Reconfigure(t.Context(), locktest.ListOf(mems, from)) }()
		opens.wait(len(to))
		go func() { done <- was.UndoReconfigure(t.Context(), toRetire) }()
		retires.wait(len(to))
		close(opens.open)
		<-done
		close(retires.open)
		<-done
		lease, err := was.Acquire(t.Context(), "x")
		require.NoError(t, err, "the old list is in force again")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client := locktest.OverList(t, locktest.ListOf(mems, to), 1)
		if _, err := client.Acquire(ctx, "x"); err == nil && lease.Err() == nil {
			sin = "both lists were opened"
		}
		require.NoError(t, lease.Release(t.Context()))
	})
	return sin
}
