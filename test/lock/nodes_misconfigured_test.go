package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestP02_TryAcquire_FailsWithErrConfigOnlyIfAMajorityRefuses(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		refusal := errors.New("NOAUTH Authentication required")
		w.mems[0].RefuseAll(refusal)
		require.NoError(t, tryAcquire(t, w.locker(), "x").Release(t.Context()))
		w.mems[1].RefuseAll(refusal)
		requireError(t, errOf(w.locker().TryAcquire(t.Context(), "x")), redlock.ErrConfig, "password", "mem0", "mem1")

		w.mems[1].Kill() // it may come back in order
		_, err := w.locker().TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrConfig)
		requireAs[*redlock.ConfigError](t, err)
	})
}

func TestP02_Acquire_FailsWithErrConfigOnAForeignSeal(t *testing.T) {
	for name, spoil := range map[string]func(memNodes){
		"on all nodes": func(memNodes) {},
		"on the slowest node, behind two in quarantine": func(m memNodes) { m[:2].Forget(); m[2].Delay(20 * time.Millisecond) },
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			spoil(w.mems)
			_, err := w.locker(redlock.WithMaxTTL(20*time.Second)).Acquire(w.ctx, "x")
			requireError(t, err, redlock.ErrConfig, "max TTL 10s", "max TTL 20s", "give this client WithMaxTTL(10*time.Second)")
			require.NotErrorIs(t, err, redlock.ErrNoQuorum)
			w.gone("lock:x")
		})
	}
}

func TestCheck_WarnsOfAnEvenNumberOfNodes(t *testing.T) {
	inCase(t, "four nodes get the warning", setup{nodes: 4}, func(t *testing.T, w *world) {
		found := false
		for _, r := range w.locker().Check(t.Context()) {
			for _, f := range r.Findings {
				found = found || f.Severity == redlock.Warning && f.What == "N = 4 is even: it tolerates no more node failures than 3 would"
			}
		}
		require.True(t, found)
	})

	inCase(t, "two nodes tolerate no failure", setup{nodes: 2}, func(t *testing.T, w *world) {
		w.mems[1].Kill()
		_, err := w.locker().TryAcquire(t.Context(), "x")
		requireError(t, err, redlock.ErrNoQuorum, "2 of 2 needed")
		require.ErrorContains(t, err, "1 failed") // the other is not waited for: it cannot change that
		require.ErrorContains(t, err, "mem1")
		time.Sleep(time.Second)
		w.holds("lock:x", "", 0)
	})
}

// Each cause is in the error once, and no error of the clean-up hides it.
func TestTryAcquire_NamesEachNodeThatRefusesThePassword_OnRedis(t *testing.T) {
	t.Parallel()
	servers, _ := onServers(t)
	servers[:2].do(t, "config", "set", "requirepass", "right")
	for _, c := range []struct{ says, password, third string }{{"WRONGPASS", "S3CRET", "S3CRET"}, {"WRONGPASS", "S3CRET", ""}, {"NOAUTH", "", ""}} {
		l := newLocker(t, append(servers[:2].as("", c.password), servers[2:].as("", c.third)...), patient)
		_, err := l.TryAcquire(t.Context(), "x")
		requireConfig(t, err, c.says)
		if c.third == "" {
			require.Equal(t, 1, strings.Count(err.Error(), c.says), "%v", err)
		}
		for _, s := range servers[:2] {
			require.Equal(t, 1, strings.Count(err.Error(), s.Addr()), "%v", err)
		}
		require.NotContains(t, err.Error(), "S3CRET")
		require.NotContains(t, err.Error(), "release")
		require.NoError(t, l.Close())
	}
	require.Zero(t, servers[2].admin.Exists(t.Context(), "lock:x").Val())
}

func TestTryAcquire_NamesReplicas_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)

	for _, s := range servers[:2] {
		host, port, _ := strings.Cut(servers[2].Addr(), ":")
		require.NoError(t, s.admin.Do(t.Context(), "replicaof", host, port).Err())
	}

	requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrNoQuorum, "replica")
	bad := 0
	for _, r := range l.Check(t.Context()) {
		if !r.OK {
			bad++
		}
	}
	require.GreaterOrEqual(t, bad, 2)
}

func TestTryAcquire_RefusesAnotherNumberOfNodes_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	lease := acquire(t, l, "x")
	one := servers[:1].locker(t)
	requireConfig(t, errOf(one.TryAcquire(t.Context(), "x")), "it has 3 nodes, but this client has 1 node;", "Locker.Reconfigure")
	require.NoError(t, lease.Release(t.Context()))
}

func TestInit_RefusesOneServerUnderTwoNames_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3)
	_, port, _ := strings.Cut(servers[0].Addr(), ":")
	l := overAddrs(t, []string{servers[0].Addr(), "localhost:" + port, servers[1].Addr()})
	err := l.Init(t.Context())
	requireConfig(t, err, "same server")
	for _, s := range servers {
		require.Zero(t, s.admin.DBSize(t.Context()).Val(), "nothing was written")
	}
}

func TestInit_RefusesAClusterMemberAsAMaster_OnRedis(t *testing.T) {
	t.Parallel()
	l := startServers(t, 1, "--cluster-enabled", "yes").locker(t)
	requireConfig(t, l.Init(t.Context()), "Redis Cluster")
	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrTopology)
	require.NotErrorIs(t, err, redlock.ErrHeld, fmt.Sprint(errors.Unwrap(err)))
}

// tryOnce is what one round over some nodes says.
func tryOnce(ctx context.Context, t *testing.T, nodes ...redlock.Node) error {
	t.Helper()
	l := newLocker(t, nodes, redlock.WithNodeTimeout(2*time.Second))
	_, err := l.TryAcquire(ctx, "x")
	require.Error(t, err)
	require.NotErrorIs(t, err, redlock.ErrHeld)
	return err
}

func ownClient(t *testing.T, addr string) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func TestTryAcquire_NamesTheWrongKindOfServer_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	plain := startServers(t, 3)[0].Addr()
	group := locktest.StartGroup(t)
	cluster := locktest.StartCluster(t, 3, 0)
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
			requireError(t, err, redlock.ErrConfig, c.says)
		})
	}
}

func TestTryAcquire_QuotesAServerThatHangsUp_OnRedis(t *testing.T) {
	t.Parallel()
	full := startServers(t, 3, "--maxclients", "1") // which is the test's own
	require.NoError(t, full[0].admin.Ping(t.Context()).Err())
	err := tryOnce(t.Context(), t, redlock.Master(&redis.Options{Addr: full[0].Addr()}))
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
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
	requireError(t, err, redlock.ErrConfig, "because it has no password: give the server a password")
	require.NotContains(t, err.Error(), "TLS")
}

// noSecret insists on an error that shows a secret neither itself nor in anything that
// it wraps.
func noSecret(t *testing.T, err error, secret string) {
	t.Helper()
	require.Error(t, err)
	for queue := []error{err}; len(queue) > 0; queue = queue[1:] {
		require.NotContains(t, fmt.Sprintf("%v %+v %#v", queue[0], queue[0], queue[0]), secret)
		switch e := queue[0].(type) { //nolint:errorlint // each link of the chain is looked at
		case interface{ Unwrap() error }:
			if next := e.Unwrap(); next != nil {
				queue = append(queue, next)
			}
		case interface{ Unwrap() []error }:
			queue = append(queue, e.Unwrap()...)
		}
	}
}

// A wrong master name, sentinels that want a password, and a context that ended are
// three errors: the sentinel's own words are in them.
func TestTryAcquire_QuotesTheSentinels_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	group := locktest.StartGroup(t)
	node := func(name, password string) redlock.Node {
		return redlock.Sentinel(&redis.FailoverOptions{MasterName: name, SentinelAddrs: group.Addrs(), SentinelPassword: password})
	}
	unknown := tryOnce(t.Context(), t, node("other", ""))
	requireError(t, unknown, redlock.ErrConfig, "other", "SENTINEL MASTERS lists there")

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
	requireError(t, none, redlock.ErrConfig, "NOAUTH", "SentinelPassword")
	wrong := tryOnce(t.Context(), t, node("main", "secret"))
	requireError(t, wrong, redlock.ErrConfig, "WRONGPASS")
	noSecret(t, wrong, "secret")
	require.NotErrorIs(t, none, context.Canceled)
}

func TestAcquire_SetsNoKeyThatItCouldNotRelease_OnRedis(t *testing.T) {
	t.Parallel()
	for _, minus := range []string{"-eval", "-evalsha", "-@scripting"} {
		t.Run(minus, func(t *testing.T) {
			t.Parallel()
			servers := startServers(t, 3)
			servers.connected(t)
			nodes := servers.restricted(t, minus)
			servers.do(t, "config", "resetstat")
			l := newLocker(t, nodes)
			_, err := l.Acquire(t.Context(), "x") // and does not wait: that mends nothing
			requireError(t, err, redlock.ErrConfig, "EVAL", "no lock could be released")
			require.NotContains(t, err.Error(), "hunter2")
			for _, s := range servers {
				require.Zero(t, s.admin.Exists(t.Context(), "lock:x").Val())
				require.NotContains(t, s.admin.Info(t.Context(), "commandstats").Val(), "cmdstat_set:", "no SET was sent")
			}
		})
	}
}

// lifeCycle is all that a lock does, by two clients.
func lifeCycle(t *testing.T, a, b *redlock.Locker) {
	t.Helper()
	ctx := expiring(t, 30*time.Second)
	lease, err := a.Acquire(ctx, "x", redlock.WithFencing(), redlock.WithLabel("me"))
	require.NoError(t, err)
	require.NotZero(t, lease.Fence())
	require.ErrorIs(t, errOf(b.TryAcquire(ctx, "x")), redlock.ErrHeld)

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

// Check says what is missing, and the log stays empty.
func TestAcquire_WorksWithoutOptionalCommands_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		rule string // of the user's ACL
		warn string
	}{
		"no CLIENT":          {[]string{"--rename-command", "CLIENT", ""}, "", "CLIENT KILL"},
		"RESP2 only":         {[]string{"--rename-command", "HELLO", ""}, "", ""},
		"user has no CLIENT": {nil, "-client", "CLIENT KILL"},
		"no SETNAME":         {nil, "-client|setname", ""},
		"no PING":            {nil, "-ping", ""},
		"no SUBSCRIBE":       {[]string{"--rename-command", "SUBSCRIBE", ""}, "", "SUBSCRIBE"},
	} {
		t.Run(name, func(t *testing.T) {
			servers := startServers(t, 3, c.args...)
			nodes := servers.as("", "")
			if c.rule != "" {
				nodes = servers.restricted(t, c.rule)
			} else if name == "RESP2 only" {
				servers.do(t, "config", "set", "requirepass", "p")
				nodes = servers.as("", "p")
			}

			var log bytes.Buffer
			opts := []redlock.Option{logTo(&log), redlock.WithNodeTimeout(2 * time.Second)}
			a, b := newLocker(t, nodes, opts...), newLocker(t, nodes, opts...)
			require.NoError(t, newLocker(t, nodes, redlock.WithNodeTimeout(2*time.Second)).InitForce(t.Context())) // it warns of new servers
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

func TestErrors_HideTheSecretsOfAURL_OnRedis(t *testing.T) {
	t.Parallel()
	const secret = "S3CRET"

	// An error of the parser does not repeat the secret.
	for _, url := range []string{
		"redis://u:" + secret + "@h:x", "redis://u:" + secret + "@:1", "redis://u:" + secret + "@h/db", "http://u:" + secret + "@h",
		"redis://u:" + secret + "@h\x7f", "redis://u:" + secret + "%zz@h", "u:" + secret + "@h:1:2", "redis://h?password=" + secret,
		"redis://" + secret + "@h/" + secret,
	} {
		_, err := redlock.ParseNodes(url)
		if err != nil {
			require.NotContains(t, err.Error(), secret, url)
		}
	}

	// One node refuses the password, one is down and one speaks no TLS. Neither the errors nor the log show the secret.
	servers, _ := onServers(t)
	require.NoError(t, servers[0].admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	nodes, err := redlock.ParseNodes("redis://u:"+secret+"@"+servers[0].Addr(), "redis://u:"+secret+"@127.0.0.1:1", "rediss://u:"+secret+"@"+servers[1].Addr())
	require.NoError(t, err)
	var log bytes.Buffer
	l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NotContains(t, err.Error(), secret)
	for _, r := range l.Check(t.Context()) {
		require.False(t, r.OK)
		for _, f := range r.Findings {
			require.NotContains(t, f.What+f.Do, secret)
		}
	}
	require.NoError(t, l.Close())
	require.NotContains(t, log.String(), secret)

	// Nor does a node or a Locker when it is printed.
	groups, err := redlock.ParseNodes("redis+sentinel://u:"+secret+"@h1/main?sentinel_password="+secret, "redis+cluster://u:"+secret+"@h1")
	require.NoError(t, err)
	for _, n := range append(nodes, groups...) {
		for _, verb := range []string{"%s", "%v", "%+v", "%#v"} {
			require.NotContains(t, fmt.Sprintf(verb, n), secret)
			require.NotContains(t, fmt.Sprintf(verb, []redlock.Node{n}), secret)
			require.NotContains(t, fmt.Sprintf(verb, l), secret)
		}
	}
}

// A server whose AUTH was renamed does not know it, and its refusal repeats what came
// with it: the password. It is told to nobody, by whatever way the server is reached,
// and what to do is said.
func TestErrors_HideThePasswordWhenAuthIsRenamed_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const secret = "S3CRET"
	renamed := []string{"--rename-command", "AUTH", "", "--rename-command", "HELLO", ""}
	servers := startServers(t, 3, renamed...)
	addrs := servers.addrs()

	for _, s := range servers {
		own := redis.NewClient(&redis.Options{Addr: s.Addr(), Password: secret, MaxRetries: -1, DialerRetries: 1})
		require.ErrorContains(t, own.Ping(t.Context()).Err(), secret, "or there is nothing to hide")
		require.NoError(t, own.Close())
	}

	group := locktest.StartGroup(t, renamed...)
	for name, nodes := range map[string][]redlock.Node{
		"masters":           servers.as("u", secret),
		"sentinels":         {redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: addrs, SentinelPassword: secret})},
		"a group's master":  {redlock.Sentinel(&redis.FailoverOptions{MasterName: "main", SentinelAddrs: group.Addrs(), Password: secret})},
		"a Cluster's nodes": redlock.Cluster(&redis.ClusterOptions{Addrs: addrs, Password: secret}, 3),
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))),
				redlock.WithNodeTimeout(5*time.Second), redlock.WithHooks(redlock.Hooks{
					NodeDown: func(e redlock.NodeEvent) { assert.NotContains(t, fmt.Sprintf("%v %+v", e.Err, e.Err), secret) },
				}))
			require.NoError(t, err)

			_, err = l.TryAcquire(t.Context(), "x")
			requireError(t, err, redlock.ErrConfig, "unknown command", "rename-command")
			noSecret(t, err, secret)
			noSecret(t, l.Init(t.Context()), secret)

			for _, r := range l.Check(t.Context()) {
				require.False(t, r.OK)
				require.NotContains(t, fmt.Sprintf("%+v", r), secret)
				require.Contains(t, fmt.Sprintf("%+v", r), "rename-command")
			}

			status, _ := l.Inspect(t.Context(), "x")
			require.NotEmpty(t, status.Nodes)
			for _, n := range status.Nodes {
				noSecret(t, n.Err, secret)
			}

			require.NoError(t, l.Close())
			require.Contains(t, log.String(), "unknown command")
			require.NotContains(t, log.String(), secret)
		})
	}
}
