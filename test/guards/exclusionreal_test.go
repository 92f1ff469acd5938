package guards_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file replays two schedules of exclusion_test.go on real servers, in real time.

// overLinks returns a connected Locker with a faultyLink to each server.
func overLinks(t *testing.T, servers []*redisproc.Server, opts ...redlock.Option) (*redlock.Locker, []*faultyLink) {
	var nodes []redlock.Node
	var links []*faultyLink
	for _, s := range servers {
		link := &faultyLink{Dialer: locktest.DialerOf(redlock.Master(&redis.Options{Addr: s.Addr()}))}
		nodes, links = append(nodes, redlock.NodeOver(link)), append(links, link)
	}
	l, err := redlock.New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	locktest.StopListWatch(l) // the nodes are asked what the story asks, and no more
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	return l, links
}

func twoHolders(first, second *redlock.Lease) string {
	if second != nil && second.Err() == nil && first.Err() == nil {
		return "two holders"
	}
	return ""
}

// storyRealLostAnswer is storyLostAnswer.
func storyRealLostAnswer(t *testing.T) string {
	const ttl = 4 * time.Second
	ctx, servers := t.Context(), redistest.Start(t, 3, redisproc.Options{})
	a, aLinks := overLinks(t, servers, redlock.WithNodeTimeout(time.Second))
	b, bLinks := overLinks(t, servers, redlock.WithNodeTimeout(2*ttl))
	aLinks[2].setCut(true)
	first, err := a.Acquire(ctx, "x", redlock.WithTTL(ttl), redlock.WithoutRenewal())
	require.NoError(t, err)
	aLinks[1].setCut(true)

	bLinks[1].plan(batchFault{op: backend.Acquire, requestDelay: ttl + 100*time.Millisecond})
	rival := make(chan *redlock.Lease, 1)
	go func() {
		lease, _ := b.TryAcquire(ctx, "x")
		rival <- lease
	}()
	admin := redistest.Admin(t, servers[2])
	require.Eventually(t, func() bool { return admin.Exists(ctx, "lock:x").Val() == 1 }, ttl, 10*time.Millisecond)
	require.NoError(t, admin.Ping(ctx).Err()) // B's answer was written before this one
	require.NoError(t, servers[2].Restart(ctx, true))

	aLinks[2].plan(batchFault{op: backend.Extend, dropReply: true})
	aLinks[2].setCut(false)
	require.Eventually(t, func() bool { return first.Extend(ctx, 10*time.Second) == nil || first.Err() != nil }, 3*ttl, 20*time.Millisecond)
	second := <-rival
	require.NotNil(t, second, "B has the vote that node 2 forgot, and that of node 1")
	return twoHolders(first, second)
}

// storyRealLateDelete is storyLateDelete.
func storyRealLateDelete(t *testing.T) string {
	const ttl = 4 * time.Second
	ctx, servers := t.Context(), redistest.Start(t, 3, redisproc.Options{})
	admins := []*redis.Client{redistest.Admin(t, servers[0]), redistest.Admin(t, servers[1]), redistest.Admin(t, servers[2])}
	require.NoError(t, admins[2].Do(ctx, "acl", "setuser", "default", "-client", "+client|id", "+client|setname").Err())
	opts := []redlock.Option{redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(time.Second)}
	a, aLinks := overLinks(t, servers, opts...)
	b, _ := overLinks(t, servers, opts...)
	require.NoError(t, admins[2].FlushAll(ctx).Err())

	held := make(chan struct{})
	aLinks[2].plan(batchFault{op: backend.Release, holdUntil: held})
	first, err := a.Acquire(ctx, "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	extendUntil := func(done func() bool) {
		require.Eventually(t, func() bool { return first.Extend(ctx, ttl) == nil && done() }, 5*ttl, 100*time.Millisecond)
	}
	extendUntil(func() bool { return locktest.IsConfirmedBy(first, 2) })
	aLinks[1].setCut(true)
	extendUntil(func() bool { return admins[1].Exists(ctx, "lock:x").Val() == 0 })

	close(held)
	second, _ := b.Acquire(ctx, "x", redlock.WithWait(ttl/4))
	return twoHolders(first, second)
}

func TestOneHolderOnRealServers(t *testing.T) {
	testmain.Long(t)
	for name, story := range map[string]func(*testing.T) string{"lost answer": storyRealLostAnswer, "late delete": storyRealLateDelete} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Empty(t, story(t))
		})
	}
}
