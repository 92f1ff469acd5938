package guards_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file tests what follows when a connection breaks under a call.

// overFaultyLink runs f with a Locker whose only node is behind a link.
func overFaultyLink(t *testing.T, f func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node)) {
	synctest.Test(t, func(t *testing.T) {
		n := locktest.MemNodes(1)[0]
		link := &faultyLink{Dialer: n.Dialer()}
		l, err := redlock.New([]redlock.Node{redlock.NodeOver(link)})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		require.NoError(t, l.Init(t.Context()))
		f(t, l, link, n)
	})
}

// storyRepeatRefused: the node grants each kind of acquire, and the connection breaks before the answer.
func storyRepeatRefused(t *testing.T) (sin string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		ctx, once := t.Context(), redlock.WithWait(0)
		for kind, acquire := range map[string]func(name string) (*redlock.Lease, error){
			"plain":   func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name) },
			"label":   func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithLabel("me")) },
			"fencing": func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithFencing()) },
			"fair":    func(name string) (*redlock.Lease, error) { return l.TryAcquire(ctx, name, redlock.WithFair()) },
			"all":     func(name string) (*redlock.Lease, error) { return l.AcquireAll(ctx, []string{name, "other"}, once) },
			"shared":  func(name string) (*redlock.Lease, error) { return l.AcquireShared(ctx, name, once) },
		} {
			link.plan(batchFault{op: backend.Acquire, dropReply: true})
			lease, err := acquire(kind)
			if err != nil {
				sin = fmt.Sprintf("a free lock was refused (%s)", kind)
				continue
			}
			require.NoError(t, lease.Release(ctx))
			require.NotContains(t, n.Keys(), "lock:"+kind)
		}
	})
	return sin
}

// storyDroppedConn: an acquire is held in a connection, and more connections break than a pipeline
// remembers, each before the server has read its kills.
func storyDroppedConn(t *testing.T) (sin string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		held := make(chan struct{})
		link.plan(batchFault{op: backend.Acquire, holdUntil: held})
		for range 10 {
			link.plan(batchFault{op: backend.Kill, dropRequest: true})
		}
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		arrive(held)
		require.Contains(t, n.Keys(), "lock:x", "its connection was never killed")
		require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
		if _, _, stands := n.Get("lock:x"); stands {
			sin = "the key of a failed attempt was left to its TTL"
		}
	})
	return sin
}

// storyOwedLeave: a fair waiter gives up while its node cannot be reached.
func storyOwedLeave(t *testing.T) (sin string) {
	overFaultyLink(t, func(t *testing.T, l *redlock.Locker, link *faultyLink, n *memnode.Node) {
		n.Put("lock:x", "the holder", time.Minute)
		time.AfterFunc(100*time.Millisecond, func() { link.setCut(true) })
		_, err := l.Acquire(t.Context(), "x", redlock.WithFair(), redlock.WithWait(200*time.Millisecond))
		require.Error(t, err)
		time.Sleep(50 * time.Millisecond)
		link.setCut(false)
		time.Sleep(time.Second) // less than an entry lives
		if len(n.Queued(backend.QueuePrefix+"lock:x", backend.EndsPrefix+"lock:x", 0)) > 0 {
			sin = "the entry of a waiter that gave up was left in the queue"
		}
	})
	return sin
}
