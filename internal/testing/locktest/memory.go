package locktest

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// The library's documented defaults. They are written out here, so that a test notices a change.
const (
	DefaultPrefix = "lock:"
	DefaultTTL    = 10 * time.Second
)

// GrantedFence takes the name and gives it back.
func GrantedFence(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) redlock.Fence {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "x", opts...)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	return lease.Fence()
}

// NoLog is for nodes that a test breaks.
var NoLog = redlock.WithLogger(slog.New(slog.DiscardHandler))

// Scenario runs f in virtual time, over three nodes and two clients of which the
// second has its pipelines open.
func Scenario(t *testing.T, f func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string, opts ...redlock.Option) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := MemNodes(3)
		opts := append([]redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}, opts...)
		a, b := OverMem(t, mems, opts...), OverMem(t, mems, opts...)
		StopListWatch(a, b) // the nodes are asked what the scenario asks, and no more
		require.NoError(t, a.InitForce(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		violation = f(t, mems, a, b)
	})
	return violation
}

// InitialisedNodes is some nodes on which nobody holds a lock.
func InitialisedNodes(t *testing.T, n int) []*memnode.Node {
	t.Helper()
	mems := MemNodes(n)
	require.NoError(t, OverMem(t, mems).InitForce(t.Context()))
	return mems
}

// MemNodes makes n in-memory nodes.
func MemNodes(n int) []*memnode.Node {
	var nodes []*memnode.Node
	for i := range n {
		nodes = append(nodes, memnode.New(fmt.Sprint("mem", i), nil))
	}
	return nodes
}

// OverMem makes a Locker over in-memory nodes, which ends with the test.
func OverMem(t *testing.T, mems []*memnode.Node, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var nodes []redlock.Node
	for _, m := range mems {
		nodes = append(nodes, redlock.NodeOver(m.Dialer()))
	}
	l, err := redlock.New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// GroupFor returns the name of the group that has a lock.
func GroupFor(t *testing.T, s *redlock.Sharded, lock string) string {
	t.Helper()
	l, err := s.Group(lock)
	require.NoError(t, err)
	return l.GroupName()
}

// FarDialer is a node that a client reaches in a time of its own.
type FarDialer struct {
	backend.Dialer
	Trip func() time.Duration // there, or back
}

// Dial returns a connection whose calls and answers are delayed.
func (f FarDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	c, err := f.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return Intercept(c, func(calls []backend.Call, replies []backend.Reply, next Run) error {
		time.Sleep(f.Trip())
		defer func() { time.Sleep(f.Trip()) }()
		return next(calls, replies)
	}), nil
}
