package redlock

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Names with and without braces have all their keys in one slot of a Cluster: whatever
// a call does, no server says CROSSSLOT. Names that lie apart are refused before any I/O.
func TestSYS04_SeveralKeysInACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := startCluster(t, 3, 1)
	l := overCluster(t, c, 3, WithNodeTimeout(2*time.Second))
	require.NoError(t, l.Init(t.Context()))
	names := []string{"a", "x{b}y", "{}", "{{q}}", "é"}
	for _, name := range names {
		lease, err := l.Acquire(t.Context(), name, WithFencing(), WithLabel("me"))
		require.NoError(t, err, name)
		require.NotZero(t, lease.Fence(), name)
		waits := make(chan error, 1)
		go func() { waits <- l.Do(context.Background(), name, func(context.Context) error { return nil }) }()
		_, err = l.Inspect(t.Context(), name)
		require.NoError(t, err, name)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second), name)
		require.NoError(t, lease.Release(t.Context()), name)
		require.NoError(t, <-waits, name)
	}
	all, err := l.AcquireAll(t.Context(), names, WithBucket("all"), WithFencing())
	require.NoError(t, err)
	require.NoError(t, all.Release(t.Context()))

	_, err = l.AcquireAll(t.Context(), names)
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "WithBucket")
	_, err = l.Acquire(t.Context(), strings.Repeat("x", 64<<10))
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "at most 512 bytes")

	for _, s := range c.Masters {
		stats := redistest.Admin(t, s).Info(t.Context(), "errorstats").Val()
		require.NotContains(t, stats, "CROSSSLOT")
	}
}

// A Cluster's masters, a master and its replica, one address twice, one server under
// two names: none of these are independent nodes, and none is taken for a held lock.
func TestSYS05_OneClusterIsNotNIndependentNodes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := startCluster(t, 3, 0)
	plain := func(servers ...string) (*Locker, error) {
		var nodes []Node
		for _, addr := range servers {
			nodes = append(nodes, Master(&redis.Options{Addr: addr}))
		}
		l, err := New(nodes, WithNodeTimeout(2*time.Second))
		if err == nil {
			t.Cleanup(func() { require.NoError(t, l.Close()) })
		}
		return l, err
	}
	l, err := plain(c.Masters[0].Addr(), c.Masters[1].Addr(), c.Masters[2].Addr())
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, ErrConfig)
	require.NotErrorIs(t, err, ErrHeld)
	require.ErrorContains(t, err, "member of a Redis Cluster")

	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	one, two := servers[0].Addr(), servers[1].Addr()
	_, err = plain(one, two, one)
	require.ErrorIs(t, err, ErrConfig)
	_, port, _ := strings.Cut(one, ":")
	l, err = plain(one, "localhost:"+port)
	require.NoError(t, err, "two names, which only the server can tell")
	err = l.Init(t.Context())
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "same server")

	follow(t, redistest.Admin(t, servers[1]), servers[0])
	l, err = plain(one, two)
	require.NoError(t, err)
	require.ErrorContains(t, l.Init(t.Context()), "it is a replica")
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, ErrNoQuorum)
}

// The slot of a lock that is held is moved, and then its master is killed. The holder
// renews: it keeps its lease through the move, and through the failover, or is told
// that it is lost before anybody else can have it.
func TestSYS06_TheSlotMovesAndItsMasterDies(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := startCluster(t, 3, 1)
	l := lagged(overCluster(t, c, 1, WithNodeTimeout(2*time.Second))) // TTL 10 s, the Cluster's node timeout is 1 s
	require.NoError(t, l.Init(t.Context()))
	const k = 5
	name := nameInBucket(t, k)
	lease, err := l.Acquire(t.Context(), name)
	require.NoError(t, err)
	from := c.Owner(t.Context(), cluster.BucketSlot(k))
	to := c.Masters[2]
	require.NotSame(t, from, to)
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), from, to, func(step string) { require.NoError(t, lease.Err(), step) }))
	until := lease.Until()
	require.Eventually(t, func() bool { return lease.Until().After(until) }, 10*time.Second, 10*time.Millisecond, "renewed at its new place")
	require.NoError(t, lease.Err())

	to.Kill()
	killed := time.Now()
	<-renewedPast(t, lease, killed.Add(10*time.Second)) // which only its successor can have confirmed
	if err := lease.Err(); err != nil {
		require.ErrorIs(t, err, ErrLost)
		require.Less(t, time.Since(killed), 11*time.Second, "told by the end of its TTL")
		return
	}
	require.NoError(t, lease.Release(t.Context()))
}

// renewedPast is closed when a lease is valid for longer than the given time, or lost.
func renewedPast(t *testing.T, lease *Lease, until time.Time) <-chan struct{} {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for !lease.Until().After(until) {
			select {
			case <-tick.C:
			case <-lease.Context().Done():
				return
			case <-t.Context().Done():
				return
			}
		}
	}()
	return done
}

// Tokens are compared byte by byte, whatever is in them, by SET's holder and in every
// script: one that differs in a byte, or in how it would read, is another.
func TestSYS13_TokensAreComparedByteByByte(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	conn, err := redisconn.New(&redis.Options{Addr: s.Addr()}).Dial(5 * time.Second)
	require.NoError(t, err)
	defer conn.Close()
	const key = "lock:x"
	for _, c := range []struct{ token, other string }{
		{"a\x00b", "a\x00c"}, {"a\x00b", "a"}, {"%s%d%", "%s%d"}, {"é", "e\u0301"}, {"\xff\xfe", "\ufffd\ufffd"}, {"1", "1.0"}, {"0x10", "16"}, {"nil", ""}, {" a", "a "},
		{"a\r\nb", "a\nb"}, {`"a"`, "a"}, {strings.Repeat("x", 1<<16), strings.Repeat("x", 1<<16-1) + "y"},
	} {
		extend := func(token string) backend.Call {
			return backend.Call{Op: backend.Extend, Key: key, Token: token, TTL: time.Minute, MarkKey: backend.MarkKey(key, token)}
		}
		release := func(token string) backend.Call { return backend.Call{Op: backend.Release, Key: key, Token: token} }
		r := redistest.Do(t, conn, redistest.Acquire(key, c.token), redistest.Acquire(key, c.other),
			backend.Call{Op: backend.Inspect, Key: key, LabelKey: backend.LabelKey(key)},
			extend(c.other), extend(c.token), release(c.other), extend(c.token),
			backend.Call{Op: backend.Break, Key: key, Token: c.other, MarkKey: backend.MarkKey(key, c.other), LabelKey: backend.LabelKey(key), TTL: time.Millisecond},
			release(c.token), release(c.token))
		require.Equal(t, []backend.Code{
			backend.OK, backend.Held, backend.OK, backend.Other, backend.Mine, backend.Gone, backend.Mine, backend.Other, backend.Deleted, backend.Gone,
		}, redistest.Codes(r), "%.20q beside %.20q", c.token, c.other)
		require.Equal(t, c.token, r[2].Value)
		require.Equal(t, c.token, r[7].Value)
	}
}
