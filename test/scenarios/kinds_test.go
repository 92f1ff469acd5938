package scenarios

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// lifeCycle is all that a lock does, by two clients.
func lifeCycle(t *testing.T, a, b *redlock.Locker) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	lease, err := a.Acquire(ctx, "x", redlock.WithFencing(), redlock.WithLabel("me"))
	require.NoError(t, err)
	require.NotZero(t, lease.Fence())
	_, err = b.TryAcquire(ctx, "x")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, lease.Extend(ctx, 5*time.Second))
	waits := make(chan error, 1)
	go func() { waits <- b.Do(ctx, "x", nothing) }()
	status, err := b.Inspect(ctx, "x")
	require.NoError(t, err)
	require.Equal(t, lease.Token(), status.Token)
	require.Equal(t, "me", status.Label)
	require.NoError(t, lease.Release(ctx))
	require.NoError(t, <-waits)
	require.NoError(t, a.DoAll(ctx, []string{"a", "b", "c"}, nothing))
	lease, err = a.Acquire(ctx, "y", redlock.WithoutRenewal())
	require.NoError(t, err)
	require.NoError(t, b.Break(ctx, "y", lease.Token()))
	require.ErrorIs(t, lease.Release(ctx), redlock.ErrLost)
	require.NoError(t, a.Do(ctx, "y", nothing))
}

// Servers that have no CLIENT, speak RESP2 only, or let the user call no CLIENT do all
// that a lock needs. What goes without it, Check says; the log stays empty.
func TestSYS08_PartialServers(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		user []any
		warn string
	}{
		"no CLIENT":          {[]string{"--rename-command", "CLIENT", ""}, nil, "CLIENT KILL"},
		"RESP2 only":         {[]string{"--rename-command", "HELLO", ""}, nil, ""},
		"user has no CLIENT": {nil, []any{"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-client"}, "CLIENT KILL"},
		"no SETNAME":         {nil, []any{"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-client|setname"}, ""},
		"no PING":            {nil, []any{"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-ping"}, ""},
		"no SUBSCRIBE":       {[]string{"--rename-command", "SUBSCRIBE", ""}, nil, "SUBSCRIBE"},
	} {
		t.Run(name, func(t *testing.T) {
			servers := realServers(t, c.args...)
			var nodes []redlock.Node
			for _, s := range servers {
				opt := &redis.Options{Addr: s.Addr()}
				if c.user != nil {
					require.NoError(t, s.admin.Do(t.Context(), c.user...).Err())
					opt.Username, opt.Password = "u", "p"
				} else if name == "RESP2 only" {
					opt.Password = "p"
					require.NoError(t, s.admin.ConfigSet(t.Context(), "requirepass", "p").Err())
				}
				nodes = append(nodes, redlock.Master(opt))
			}
			var log bytes.Buffer
			out := redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))
			client := func() *redlock.Locker {
				l, err := redlock.New(nodes, out, redlock.WithNodeTimeout(2*time.Second))
				require.NoError(t, err)
				return l
			}
			a, b := client(), client()
			require.NoError(t, a.Init(t.Context()))
			lifeCycle(t, a, b)
			for _, r := range a.Check(t.Context()) {
				require.True(t, r.OK, "%+v", r)
				warned := ""
				for _, f := range r.Findings {
					if f.Severity == redlock.Warning {
						warned += f.What + " " + f.Do + "\n"
					}
				}
				if c.warn == "" {
					require.Empty(t, warned)
				} else {
					require.Contains(t, warned, c.warn)
				}
			}
			require.NoError(t, a.Close())
			require.NoError(t, b.Close())
			require.Empty(t, log.String())
		})
	}
}

// tryOnce is what one round over some nodes says.
func tryOnce(ctx context.Context, t *testing.T, nodes ...redlock.Node) error {
	t.Helper()
	l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer l.Close()
	_, err = l.TryAcquire(ctx, "x")
	require.Error(t, err)
	require.NotErrorIs(t, err, redlock.ErrHeld)
	return err
}

// An address of the wrong kind of server: the error says what it is, and what to give.
func TestSYS10_TheWrongKindOfServer(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	plain := realServers(t)[0].Addr()
	group, err := redisproc.StartGroup(t.Context(), "main", 1, 3)
	require.NoError(t, err)
	defer func() { require.NoError(t, group.Close()) }()
	cluster, err := redisproc.StartCluster(t.Context(), 3, 0)
	require.NoError(t, err)
	defer func() { require.NoError(t, cluster.Close()) }()
	member := cluster.Masters[0].Addr()
	asSentinel := func(addr string) redlock.Node {
		return redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: []string{addr}})
	}
	asCluster := func(addr string) redlock.Node {
		return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{addr}}, 1)[0]
	}
	asMaster := func(addr string) redlock.Node { return redlock.Master(&redis.Options{Addr: addr}) }
	for name, c := range map[string]struct {
		node redlock.Node
		says string
	}{
		"a sentinel as a node":       {asMaster(group.Addrs()[0]), "is a Sentinel, not a Redis master"},
		"a member as a node":         {asMaster(member), "member of a Redis Cluster"},
		"a node as a sentinel":       {asSentinel(plain), "this is not a sentinel"},
		"a member as a sentinel":     {asSentinel(member), "this is not a sentinel"},
		"a node as a Cluster":        {asCluster(plain), "not a member of a Redis Cluster"},
		"a group's master as one":    {asCluster(group.Master.Addr()), "not a member of a Redis Cluster"},
		"a sentinel as a Cluster":    {asCluster(group.Addrs()[0]), "it may be a sentinel"},
		"a sentinel, through Client": {redlock.Client(ownClient(t, group.Addrs()[0])), "is a Sentinel, not a Redis master"},
	} {
		t.Run(name, func(t *testing.T) {
			err := tryOnce(t.Context(), t, c.node)
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, c.says)
		})
	}
}

// A server that hangs up on us at once says why, and so does the error.
func TestSYS10_AServerThatHangsUp(t *testing.T) {
	full := realServers(t, "--maxclients", "1") // which is the test's own
	require.NoError(t, full[0].admin.Ping(t.Context()).Err())
	err := tryOnce(t.Context(), t, redlock.Master(&redis.Options{Addr: full[0].Addr()}))
	require.ErrorContains(t, err, "max number of clients reached (raise maxclients")
	require.NotErrorIs(t, err, redlock.ErrConfig, "waiting may mend it")

	l, err := net.Listen("tcp", "127.0.0.1:0") // protected mode lets in who comes from the same machine
	require.NoError(t, err)
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "-DENIED Redis is running in protected mode because it has no password. In this mode …\r\n")
			_ = c.Close()
		}
	}()
	err = tryOnce(t.Context(), t, redlock.Master(&redis.Options{Addr: l.Addr().String()}))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "because it has no password: give the server a password")
	require.NotContains(t, err.Error(), "TLS")
}

func ownClient(t *testing.T, addr string) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// A wrong master name, sentinels that want a password, and a context that ended are
// three errors: the sentinel's own words are in them.
func TestERR04_WhatTheSentinelsSay(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	group, err := redisproc.StartGroup(t.Context(), "main", 1, 3)
	require.NoError(t, err)
	defer func() { require.NoError(t, group.Close()) }()
	node := func(name, password string) redlock.Node {
		return redlock.Sentinel(&redis.FailoverOptions{MasterName: name, SentinelAddrs: group.Addrs(), SentinelPassword: password})
	}
	unknown := tryOnce(t.Context(), t, node("other", ""))
	require.ErrorIs(t, unknown, redlock.ErrConfig)
	require.ErrorContains(t, unknown, "other")
	require.ErrorContains(t, unknown, "SENTINEL MASTERS lists there")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	ended := tryOnce(ctx, t, node("main", ""))
	require.ErrorIs(t, ended, context.Canceled)
	require.NotErrorIs(t, ended, redlock.ErrConfig)

	for _, addr := range group.Addrs() {
		c := ownClient(t, addr)
		require.NoError(t, c.Do(t.Context(), "acl", "setuser", "default", "resetpass", ">right").Err())
	}
	none := tryOnce(t.Context(), t, node("main", ""))
	require.ErrorIs(t, none, redlock.ErrConfig)
	require.ErrorContains(t, none, "NOAUTH")
	require.ErrorContains(t, none, "SentinelPassword")
	wrong := tryOnce(t.Context(), t, node("main", "secret"))
	require.ErrorIs(t, wrong, redlock.ErrConfig)
	require.ErrorContains(t, wrong, "WRONGPASS")
	noSecret(t, wrong, "secret")
	require.NotErrorIs(t, none, context.Canceled)
}

// Wake-ups are lost again and again: the connections that wait for them are killed
// five times a second, or nobody may publish. The waiter gets a lock that expires, and one
// that is released long before its TTL. TestLostWakeUpsCostOnePollAtMost has how soon, in virtual time.
func TestPERF03_LostWakeUps(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const ttl, longTTL = time.Second, 30 * time.Second
	for name, user := range map[string][]any{
		"subscriptions are killed": nil,
		"no PUBLISH":               {"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-publish"},
		"no SUBSCRIBE":             {"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-subscribe"},
	} {
		t.Run(name, func(t *testing.T) {
			servers := realServers(t)
			var nodes []redlock.Node
			for _, s := range servers {
				opt := &redis.Options{Addr: s.Addr()}
				if user != nil {
					require.NoError(t, s.admin.Do(t.Context(), user...).Err())
					opt.Username, opt.Password = "u", "p"
				}
				nodes = append(nodes, redlock.Master(opt))
			}
			client := func() *redlock.Locker {
				l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithMaxTTL(longTTL), redlock.WithTTL(longTTL), redlock.WithNodeTimeout(ttl/2))
				require.NoError(t, err)
				return l
			}
			a, b := client(), client()
			defer a.Close()
			defer b.Close()
			require.NoError(t, a.Init(t.Context()))
			if user == nil {
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer cancel()
				wg.Go(func() { killEars(ctx, servers) })
			}
			for _, lasts := range []time.Duration{ttl, longTTL, ttl, longTTL} {
				lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal(), redlock.WithTTL(lasts))
				require.NoError(t, err)
				got := make(chan error, 1)
				go func() {
					lease, err := b.Acquire(context.Background(), "x", redlock.WithWait(longTTL/3))
					if err == nil {
						err = lease.Release(context.Background())
					}
					got <- err
				}()
				if lasts == longTTL {
					<-time.After(ttl / 4)
					require.NoError(t, lease.Release(t.Context()))
				}
				require.NoError(t, <-got, "behind a TTL of %v", lasts)
			}
		})
	}
}

// killEars ends the connections that wait for wake-ups, every 200 ms.
func killEars(ctx context.Context, servers []*realServer) {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, s := range servers {
			_ = s.admin.Do(ctx, "client", "kill", "type", "pubsub").Err()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
