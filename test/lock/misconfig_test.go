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
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// P2: a node's trouble costs its own vote; configuration ends a call only when
// no majority is possible without the nodes that have it.
func TestP02_TryAcquire_FailsWithErrConfigOnlyIfAMajorityRefuses(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		refusal := errors.New("NOAUTH Authentication required")
		w.nodes[0].RefuseAll(refusal)
		lease, err := w.client().TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))

		w.nodes[1].RefuseAll(refusal)
		_, err = w.client().TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "password")
		require.ErrorContains(t, err, "mem0")
		require.ErrorContains(t, err, "mem1")
	})
}

// A misconfigured node beside a verdict of the others does not make it a
// configuration error (promise P2), but can be found.
func TestAMisconfiguredNodeIsNoConfigErrorOfTheCall(t *testing.T) {
	mems := locktest.MemNodes(3)
	l := locktest.OverMem(t, mems)
	require.NoError(t, l.Init(t.Context()))
	mems[0].RefuseAll(errors.New("NOAUTH Authentication required"))
	mems[1].Kill()
	fresh := locktest.OverMem(t, mems)
	_, err := fresh.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NotErrorIs(t, err, redlock.ErrConfig)
	var conf *redlock.ConfigError
	require.ErrorAs(t, err, &conf)
}

func TestP02_Acquire_FailsWithErrConfigOnAForeignSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		require.NoError(t, nodes.NewLocker(t).Init(t.Context()))
		other := nodes.NewLocker(t, redlock.WithMaxTTL(20*time.Second))
		_, err := other.Acquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "max TTL 10s")
		require.ErrorContains(t, err, "max TTL 20s")
		require.ErrorContains(t, err, "redlock init --replace")
		free(t, nodes, "lock:x")
	})
}

// The node that bears it may be the last to say so, when the others have long said
// that they abstain.
func TestP02_AForeignSealBehindAQuarantineEndsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		require.NoError(t, nodes.NewLocker(t).Init(t.Context()))
		nodes.At(0).Forget()
		nodes.At(1).Forget()
		nodes.At(2).Delay(20 * time.Millisecond)
		other := nodes.NewLocker(t, redlock.WithMaxTTL(20*time.Second))
		_, err := other.Acquire(t.Context(), "x", redlock.WithWait(time.Hour))
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "max TTL 10s")
	})
}

func TestCheck_WarnsOfAnEvenNumberOfNodes(t *testing.T) {
	virtual(t, 4, func(t *testing.T, w *scene) {
		found := false
		for _, r := range w.client().Check(t.Context()) {
			for _, f := range r.Findings {
				found = found || f.Severity == redlock.Warning && f.What == "N = 4 is even: it tolerates no more node failures than 3 would"
			}
		}
		require.True(t, found)
	})
	virtual(t, 2, func(t *testing.T, w *scene) {
		w.nodes[1].Kill()
		_, err := w.client().TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "2 of 2 needed")
		require.ErrorContains(t, err, "1 failed") // the other is not waited for: it cannot change that
		require.ErrorContains(t, err, "mem1")
		time.Sleep(time.Second)
		w.holds("lock:x", "", 0)
	})
}

// configError insists on an ErrConfig whose text has all the words: what was
// wrong, and what to do.
func configError(t *testing.T, err error, words ...string) {
	t.Helper()
	require.ErrorIs(t, err, redlock.ErrConfig)
	var conf *redlock.ConfigError
	require.ErrorAs(t, err, &conf)
	require.NotEmpty(t, conf.Rule)
	for _, w := range words {
		require.ErrorContains(t, err, w)
	}
}

// overReal3 is three servers and a Locker that initialised them.
func overReal3(t *testing.T) ([]*realServer, *redlock.Locker) {
	t.Helper()
	servers := realServers(t)
	l := overReal(t, servers)
	require.NoError(t, l.Init(t.Context()))
	return servers, l
}

func TestTryAcquire_NamesEachNodeThatRefusesThePassword_OnRedis(t *testing.T) {
	servers, _ := overReal3(t)
	for _, s := range servers[:2] {
		require.NoError(t, s.admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	}
	for what, password := range map[string]string{"WRONGPASS": "S3CRET", "NOAUTH": ""} {
		var nodes []redlock.Node
		for _, s := range servers {
			nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr(), Password: password}))
		}
		l, err := redlock.New(nodes)
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "x")
		configError(t, err, what, servers[0].Addr(), servers[1].Addr())
		require.NotContains(t, err.Error(), "S3CRET")
		require.NoError(t, l.Close())
	}
	require.Zero(t, servers[2].admin.Exists(t.Context(), "lock:x").Val())
}

// The cause of each node is in the error, once, and no clean-up's error hides it.
func TestERR02_TheCauseOfEveryNodeOnce_OnRedis(t *testing.T) {
	servers, _ := overReal3(t)
	for _, s := range servers[1:] {
		require.NoError(t, s.admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	}
	var nodes []redlock.Node
	for i, s := range servers {
		opt := &redis.Options{Addr: s.Addr()}
		if i > 0 {
			opt.Password = "wrong"
		}
		nodes = append(nodes, redlock.Master(opt))
	}
	l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
	require.NoError(t, err)
	defer l.Close()
	_, err = l.TryAcquire(t.Context(), "x")
	require.Error(t, err)
	require.Equal(t, 2, strings.Count(err.Error(), "WRONGPASS"), "%v", err)
	for _, s := range servers[1:] {
		require.Equal(t, 1, strings.Count(err.Error(), s.Addr()), "%v", err)
	}
	require.NotContains(t, err.Error(), "release")
}

func TestTryAcquire_NamesReplicas_OnRedis(t *testing.T) {
	servers, l := overReal3(t)
	for _, s := range servers[:2] {
		host, port, _ := strings.Cut(servers[2].Addr(), ":")
		require.NoError(t, s.admin.ReplicaOf(t.Context(), host, port).Err())
	}
	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "replica")
	bad := 0
	for _, r := range l.Check(t.Context()) {
		if !r.OK {
			bad++
		}
	}
	require.GreaterOrEqual(t, bad, 2)
}

func TestTryAcquire_RefusesAnotherNumberOfNodes_OnRedis(t *testing.T) {
	servers, l := overReal3(t)
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	one := overReal(t, servers[:1])
	_, err = one.TryAcquire(t.Context(), "x")
	configError(t, err, "N=3", "N=1", "init")
	require.NoError(t, lease.Release(t.Context()))
}

func TestInit_RefusesOneServerUnderTwoNames_OnRedis(t *testing.T) {
	servers := realServers(t)
	_, port, _ := strings.Cut(servers[0].Addr(), ":")
	l := overAddrs(t, []string{servers[0].Addr(), "localhost:" + port, servers[1].Addr()})
	err := l.Init(t.Context())
	configError(t, err, "same server")
	for _, s := range servers {
		require.Zero(t, s.admin.DBSize(t.Context()).Val(), "nothing was written")
	}
}

func TestInit_RefusesAClusterMemberAsAMaster_OnRedis(t *testing.T) {
	servers, err := redisproc.StartN(t.Context(), 1, redisproc.Options{Args: []string{"--cluster-enabled", "yes"}})
	require.NoError(t, err)
	defer servers[0].Close()
	l := overAddrs(t, []string{servers[0].Addr()})
	configError(t, l.Init(t.Context()), "Redis Cluster")
	_, err = l.TryAcquire(t.Context(), "x")
	require.Error(t, err)
	require.NotErrorIs(t, err, redlock.ErrHeld, fmt.Sprint(errors.Unwrap(err)))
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

func ownClient(t *testing.T, addr string) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// An address of the wrong kind of server: the error says what it is, and what to give.
func TestTryAcquire_NamesTheWrongKindOfServer_OnRedis(t *testing.T) {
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
func TestTryAcquire_QuotesAServerThatHangsUp_OnRedis(t *testing.T) {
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

// A server whose user may not run scripts gets no key that could not be
// released.
func TestAcquire_SetsNoKeyThatItCouldNotRelease_OnRedis(t *testing.T) {
	for _, minus := range []string{"-eval", "-evalsha", "-@scripting"} {
		t.Run(minus, func(t *testing.T) {
			servers := realServers(t)
			require.NoError(t, overReal(t, servers).Init(t.Context()))
			var nodes []redlock.Node
			for _, s := range servers {
				require.NoError(t, s.admin.Do(t.Context(), "acl", "setuser", "app", "reset", "on", ">hunter2", "~*", "&*", "+@all", minus).Err())
				require.NoError(t, s.admin.ConfigResetStat(t.Context()).Err())
				nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr(), Username: "app", Password: "hunter2"}))
			}
			l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, l.Close()) })
			_, err = l.Acquire(t.Context(), "x") // and does not wait: that mends nothing
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "EVAL")
			require.ErrorContains(t, err, "no lock could be released")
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
func TestAcquire_WorksWithoutOptionalCommands_OnRedis(t *testing.T) {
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

// The secrets of a URL are in no error and in no log line.
func TestErrors_HideTheSecretsOfAURL_OnRedis(t *testing.T) {
	const secret = "S3CRET"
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
	servers, _ := overReal3(t)
	require.NoError(t, servers[0].admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	nodes, err := redlock.ParseNodes("redis://u:"+secret+"@"+servers[0].Addr(), "redis://u:"+secret+"@127.0.0.1:1", "rediss://u:"+secret+"@"+servers[1].Addr())
	require.NoError(t, err)
	var log bytes.Buffer
	l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.Error(t, err)
	require.NotContains(t, err.Error(), secret)
	for _, r := range l.Check(t.Context()) {
		require.False(t, r.OK)
		for _, f := range r.Findings {
			require.NotContains(t, f.What+f.Do, secret)
		}
	}
	require.NoError(t, l.Close())
	require.NotContains(t, log.String(), secret)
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
	const secret = "S3CRET"
	renamed := []string{"--rename-command", "AUTH", "", "--rename-command", "HELLO", ""}
	servers := realServers(t, renamed...)
	var plain []redlock.Node
	var addrs []string
	for _, s := range servers {
		own := redis.NewClient(&redis.Options{Addr: s.Addr(), Password: secret, MaxRetries: -1, DialerRetries: 1})
		require.ErrorContains(t, own.Ping(t.Context()).Err(), secret, "or there is nothing to hide")
		require.NoError(t, own.Close())
		addrs = append(addrs, s.Addr())
		plain = append(plain, redlock.Master(&redis.Options{Addr: s.Addr(), Username: "u", Password: secret}))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	group, err := redisproc.StartGroup(ctx, "main", 1, 3, renamed...)
	require.NoError(t, err)
	defer func() { require.NoError(t, group.Close()) }()
	for name, nodes := range map[string][]redlock.Node{
		"masters":           plain,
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
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "unknown command")
			require.ErrorContains(t, err, "rename-command")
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
