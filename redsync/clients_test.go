package redsync_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// This file is the clients that programs have, on real servers.

const testMode = "REDLOCK_UNSAFE_TEST_MODE"

// lockerOf returns a Locker with redsync's keys.
func lockerOf(t *testing.T, address string, opts ...redlock.Option) *redlock.Locker {
	nodes, err := redlock.ParseNodes(address)
	require.NoError(t, err)
	l, err := redlock.New(nodes, append(opts, redlock.WithKeyPrefix(""), redlock.WithNodeTimeout(5*time.Second))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// declared starts a server that votes.
func declared(t *testing.T) string {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	l := lockerOf(t, addr)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Close())
	return addr
}

func closing[C goredislib.UniversalClient](t *testing.T, c C) C {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func clientOf(t *testing.T, addr string) *goredislib.Client {
	return closing(t, goredislib.NewClient(&goredislib.Options{Addr: addr}))
}

func over(t *testing.T, pools ...redis.Pool) *redsync.Redsync {
	rs := redsync.New(pools...)
	t.Cleanup(func() { _ = rs.Close() })
	return rs
}

type wrapped struct{ goredislib.UniversalClient }

// Over each kind of pool, even that of a closed client, a Mutex locks with a binary value, and another Redsync validates
// and unlocks by that value.
func TestPoolsThatWork(t *testing.T) {
	addr := declared(t)
	admin, closed := clientOf(t, addr), clientOf(t, addr)
	require.NoError(t, closed.Close())
	traced := clientOf(t, addr)
	traced.AddHook(prefixing(""))

	for name, pool := range map[string]redis.Pool{
		"client":  goredis.NewPool(admin),
		"wrapped": goredis.NewPool(wrapped{admin}),
		"traced":  goredis.NewPool(traced),
		"closed":  goredis.NewPool(closed),
		"ring":    goredis.NewPool(closing(t, goredislib.NewRing(&goredislib.RingOptions{Addrs: map[string]string{"one": addr}}))),
		"address": redsync.Address("redis://" + addr + "/0"),
	} {
		value := strings.Repeat("\x00\xff \n", 128)
		m := over(t, pool).NewMutex(name, redsync.WithExpiry(time.Hour), valued(value))
		require.NoError(t, m.TryLock(), name)
		require.Equal(t, value, admin.Get(t.Context(), name).Val())
		require.Greater(t, admin.PTTL(t.Context(), name).Val(), time.Until(m.Until()))

		elsewhere := over(t, pool).NewMutex(name, redsync.WithValue(value))
		succeeds(t)(elsewhere.Valid())
		succeeds(t)(elsewhere.Unlock())
	}
}

// What is wrong with the pools is said by each call, with the reason.
func TestInvalidPool_FailsEveryCallWithItsReason(t *testing.T) {
	ring := goredislib.NewRing(&goredislib.RingOptions{Addrs: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}})
	failover := goredislib.NewFailoverClusterClient(&goredislib.FailoverOptions{DB: 1, MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}})

	for reason, rs := range map[string]*redsync.Redsync{
		"must have one shard": over(t, goredis.NewPool(closing(t, ring))),
		"redis+sentinel://":   over(t, goredis.NewPool(closing(t, failover))),
		"nil client":          over(t, goredis.NewPool((*goredislib.Client)(nil))),
		"pool nil":            over(t, nil),
		"nodes none":          over(t),
		"node 0":              over(t, redsync.Address("http://localhost")),
	} {
		t.Run(reason, func(t *testing.T) {
			m := rs.NewMutex("job")
			require.ErrorIs(t, m.Lock(), redlock.ErrConfig)
			require.ErrorContains(t, m.Lock(), reason)
			fails(t, redlock.ErrConfig)(m.Unlock())
			fails(t, redlock.ErrConfig)(m.Extend())
			fails(t, redlock.ErrConfig)(m.Valid())
		})
	}
}

// A Cluster client with RouteByLatency can lock, extend and unlock, alone or beside another pool. The Cluster here has no
// replicas.
func TestAClusterThatReadsFromReplicas(t *testing.T) {
	testmain.Long(t)
	t.Setenv(testMode, "true")
	testmain.NeedRedis(t)
	cluster, err := redisproc.StartCluster(t.Context(), 1, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Close() })

	pool := goredis.NewPool(closing(t, goredislib.NewClusterClient(&goredislib.ClusterOptions{Addrs: cluster.Addrs(), RouteByLatency: true})))
	beside := redsync.Address(redistest.Start(t, 1, redisproc.Options{})[0].Addr())

	for name, rs := range map[string]*redsync.Redsync{"alone": over(t, pool), "beside another": over(t, pool, beside)} {
		m := rs.NewMutex(name)
		require.NoError(t, m.Lock())
		elsewhere := rs.NewMutex(name, redsync.WithValue(m.Value()), redsync.WithExpiry(time.Hour))
		succeeds(t)(elsewhere.Extend())
		succeeds(t)(elsewhere.Unlock())
	}
}

// prefixing is a hook that puts a text before the keys of scripts.
type prefixing string

func (prefixing) DialHook(next goredislib.DialHook) goredislib.DialHook { return next }

func (prefixing) ProcessPipelineHook(next goredislib.ProcessPipelineHook) goredislib.ProcessPipelineHook {
	return next
}

func (p prefixing) ProcessHook(next goredislib.ProcessHook) goredislib.ProcessHook {
	return func(ctx context.Context, cmd goredislib.Cmder) error {
		if args := cmd.Args(); cmd.Name() == "eval" {
			args[3] = fmt.Sprint(p, args[3])
		}
		return next(ctx, cmd)
	}
}

// namespaced does the same in a method. It fails its first calls, as a client does whose server comes up late.
type namespaced struct {
	*goredislib.Client

	failures *int
}

func (c namespaced) Eval(ctx context.Context, script string, keys []string, args ...any) *goredislib.Cmd {
	if *c.failures--; *c.failures >= 0 {
		return goredislib.NewCmdResult(nil, context.DeadlineExceeded)
	}
	return c.Client.Eval(ctx, script, []string{"shop:" + keys[0]}, args...)
}

// A client that adds a prefix to keys is refused with ErrConfig. Lock's error shows both keys, and no lock is left under
// the plain one.
func TestAClientThatChangesKeys(t *testing.T) {
	addr := declared(t)
	plain, hooked := clientOf(t, addr), clientOf(t, addr)
	hooked.AddHook(prefixing("shop:"))
	require.NoError(t, over(t, goredis.NewPool(plain)).NewMutex("free").Lock())

	one, two := 1, 2
	for _, client := range []goredislib.UniversalClient{hooked, namespaced{plain, new(int)}, namespaced{plain, &one}} {
		rs := over(t, goredis.NewPool(client))
		err := rs.NewMutex("order:7").Lock()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, `"order:7" into "shop:order:7"`)
		require.Zero(t, plain.Exists(t.Context(), "order:7").Val())
		fails(t, redlock.ErrConfig)(rs.NewMutex("order:7", redsync.WithValue("old")).Unlock())
	}

	// Lock checks the client before and after its acquire. If neither check is answered, it fails.
	var silent *redsync.RedisError
	require.ErrorAs(t, over(t, goredis.NewPool(namespaced{plain, &two})).NewMutex("order:7").Lock(), &silent)
}

// dropping is a client whose first calls meet a dropped connection.
type dropping struct {
	*goredislib.Client

	drops *int
	err   error
}

func (c dropping) Eval(ctx context.Context, script string, keys []string, args ...any) *goredislib.Cmd {
	if *c.drops--; *c.drops >= 0 {
		return goredislib.NewCmdResult(nil, c.err)
	}
	return c.Client.Eval(ctx, script, keys, args...)
}

func TestADroppedConnectionOfTheProgramsClientCostsATry(t *testing.T) {
	client := clientOf(t, declared(t))
	for _, err := range []error{io.EOF, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}} {
		drops := 3
		rs := over(t, goredis.NewPool(dropping{client, &drops, err}))
		require.NoError(t, rs.NewMutex(err.Error(), redsync.WithRetryDelay(time.Millisecond), redsync.WithTries(3)).Lock())
	}
}

// Fifty Redsyncs over one client do not each open connections of their own.
func TestOneRedsyncForEachRequest(t *testing.T) {
	client := clientOf(t, declared(t))
	connections := func() int {
		n, err := strconv.Atoi(redistest.Info(client.Info(t.Context()).Val(), "total_connections_received"))
		require.NoError(t, err)
		return n
	}

	before := connections()
	for range 50 {
		m := over(t, goredis.NewPool(client)).NewMutex("job")
		require.NoError(t, m.Lock())
		succeeds(t)(m.Unlock())
	}

	require.Less(t, connections()-before, 10, "those of one Locker, some of which open in the background")
}

func TestUnsafeTestMode_FollowsItsVariable(t *testing.T) {
	client := clientOf(t, redistest.Start(t, 1, redisproc.Options{})[0].Addr())
	t.Setenv(testMode, "true")
	m := over(t, goredis.NewPool(client)).NewMutex("job")
	require.NoError(t, m.TryLock())
	require.NoError(t, client.FlushDB(t.Context()).Err())
	require.NoError(t, m.TryLock())

	t.Setenv(testMode, "false")
	require.ErrorIs(t, over(t, goredis.NewPool(client)).NewMutex("other").TryLock(), redlock.ErrQuarantined)

	t.Setenv(testMode, "perhaps")
	require.ErrorContains(t, over(t, goredis.NewPool(client)).NewMutex("other").TryLock(), testMode)
}

// A program that calls New has no place for an option of package redlock.
func TestErrors_AdviseNoOptionOfPackageRedlock(t *testing.T) {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	require.ErrorContains(t, over(t, redsync.Address(addr)).NewMutex("job").TryLock(), "skip the wait with "+testMode+"=true")

	require.NoError(t, clientOf(t, addr).ClientPause(t.Context(), time.Minute).Err())
	client := closing(t, goredislib.NewClient(&goredislib.Options{Addr: addr, ReadTimeout: time.Millisecond, MaxRetries: -1}))
	require.ErrorContains(t, over(t, goredis.NewPool(client)).NewMutex("job").TryLock(), "the ReadTimeout of its client")
}

// A full cache is refused with the reason, and no quarantine is sat out. Best effort locks there as redsync does.
func TestFullCache_IsRefusedExceptWithBestEffort(t *testing.T) {
	fill := func(addr string) {
		client := clientOf(t, addr)
		require.NoError(t, client.ConfigSet(t.Context(), "maxmemory-policy", "volatile-lru").Err())
		require.NoError(t, client.ConfigSet(t.Context(), "maxmemory", "4mb").Err())
		for i := range 100 {
			require.NoError(t, client.Set(t.Context(), fmt.Sprint("page:", i), make([]byte, 64<<10), time.Hour).Err())
		}
	}

	addr := declared(t)
	fill(addr)
	err := over(t, redsync.Address(addr)).NewMutex("job", redsync.WithTries(2)).Lock()
	require.ErrorContains(t, err, "it evicted keys")
	require.ErrorContains(t, err, "WithCacheMode() (use redsync.Over")

	addr = redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	fill(addr)
	require.NoError(t, redsync.Over(lockerOf(t, addr, redlock.WithBestEffort())).NewMutex("job").TryLock())
}

// breaksAtJob is a connection that breaks in place of the first request about the lock "job".
type breaksAtJob struct {
	net.Conn
	broke *atomic.Bool // shared by all connections
}

func (c breaksAtJob) Write(b []byte) (int, error) {
	if strings.Contains(string(b), "\r\njob\r\n") && !c.broke.Swap(true) {
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}

// An acquire is sent again after its connection broke, and then takes a key with its value for its own.
func TestLock_ExtendsAnOlderKeyWithItsValue(t *testing.T) {
	addr := declared(t)
	var broke atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return breaksAtJob{c, &broke}, nil
	}

	client := closing(t, goredislib.NewClient(&goredislib.Options{Addr: addr, Dialer: dial}))
	rs, admin := over(t, goredis.NewPool(client)), clientOf(t, addr)
	require.NoError(t, rs.NewMutex("connects").Lock())
	require.NoError(t, admin.Set(t.Context(), "job", "host", time.Minute).Err())

	m := rs.NewMutex("job", valued("host"), redsync.WithExpiry(time.Hour))
	require.NoError(t, m.TryLock())
	require.True(t, broke.Load())
	require.Greater(t, admin.PTTL(t.Context(), "job").Val(), time.Until(m.Until()))
}

func TestTryLock_SucceedsOnADistantServer(t *testing.T) {
	testmain.Long(t)
	proxy, err := faultproxy.New(declared(t))
	require.NoError(t, err)
	t.Cleanup(proxy.Close)
	proxy.Set(faultproxy.Fault{DelayUp: 150 * time.Millisecond, DelayDown: 150 * time.Millisecond})
	m := over(t, goredis.NewPool(clientOf(t, proxy.Addr()))).NewMutex("job")
	require.NoError(t, m.TryLock())
	succeeds(t)(m.Unlock())
}
