package interop

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Bose/minisentinel"
	"github.com/alicebob/miniredis/v2"
	miniserver "github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// This file tests miniredis as each kind of node, with minisentinel where the kind has sentinels.

const doubleName = "mymaster" // the default of minisentinel

// double is a miniredis behind a minisentinel.
type double struct {
	mini
	addr     string // Addr panics while the server is closed
	sentinel *minisentinel.Sentinel
	password string
	db       int // for the kinds that have databases
}

func startDouble(t *testing.T) *double { return behindSentinel(startMini(t)) }

func behindSentinel(m mini) *double {
	d := &double{mini: m, addr: m.Addr(), sentinel: minisentinel.NewSentinel(m.Miniredis)}
	require.NoError(m.t, d.sentinel.Start())
	m.t.Cleanup(d.sentinel.Close)
	return d
}

func (d *double) asServer() *redis.UniversalOptions {
	return &redis.UniversalOptions{Addrs: []string{d.addr}, Password: d.password, DB: d.db}
}

func (d *double) asCluster() *redis.UniversalOptions {
	return &redis.UniversalOptions{Addrs: []string{d.addr}, Password: d.password, IsClusterMode: true}
}

func (d *double) asGroup() *redis.UniversalOptions {
	return &redis.UniversalOptions{Addrs: []string{d.sentinel.Addr()}, Password: d.password, DB: d.db, MasterName: doubleName}
}

func (d *double) client(opt *redis.UniversalOptions) redis.UniversalClient {
	c := redis.NewUniversalClient(opt)
	d.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (d *double) parse(scheme, rest string) []redlock.Node {
	nodes, err := redlock.ParseNodes(scheme + "://:" + d.password + "@" + rest)
	require.NoError(d.t, err)
	return nodes
}

func (d *double) inTestMode(nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	return d.over(nodes, append(opts, redlock.WithUnsafeTestMode())...)
}

// portOf returns addr without its host.
func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':'):] }

// handOvers are the ways in which a program gives a double to the lock.
var handOvers = map[string]func(*double) []redlock.Node{
	"client":          func(d *double) []redlock.Node { return redlock.Universal(d.client(d.asServer())) },
	"endpoint":        func(d *double) []redlock.Node { return []redlock.Node{redlock.Endpoint(d.asServer().Simple())} },
	"cluster client":  func(d *double) []redlock.Node { return redlock.Universal(d.client(d.asCluster())) },
	"cluster options": func(d *double) []redlock.Node { return redlock.UniversalOptions(d.asCluster()) },
	"cluster URL":     func(d *double) []redlock.Node { return d.parse("redis+cluster", d.addr) },
	"cluster listed twice": func(d *double) []redlock.Node {
		return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{portOf(d.addr), portOf(d.addr)}, Password: d.password}, 1)
	},
	"failover client": func(d *double) []redlock.Node { return redlock.Universal(d.client(d.asGroup())) },
	"options with read routing": func(d *double) []redlock.Node { // their client needs SENTINEL REPLICAS, which minisentinel lacks
		opt := d.asGroup()
		opt.RouteRandomly = true
		return redlock.UniversalOptions(opt)
	},
	"sentinel options": func(d *double) []redlock.Node {
		opt := d.asGroup()
		opt.Addrs[0] = portOf(opt.Addrs[0])
		return redlock.UniversalOptions(opt)
	},
	"sentinel URL": func(d *double) []redlock.Node { return d.parse("redis+sentinel", d.sentinel.Addr()+"/"+doubleName) },
}

func forEachHandOver(t *testing.T, test func(t *testing.T, d *double, nodes func() []redlock.Node)) {
	for name, nodes := range handOvers {
		t.Run(name, func(t *testing.T) {
			d := startDouble(t)
			test(t, d, func() []redlock.Node { return nodes(d) })
		})
	}
}

var discard = redlock.WithLogger(slog.New(slog.DiscardHandler))

func nothing(context.Context) error { return nil }

// No key expires meanwhile, so only the release lets the waiter in.
func TestDoublesLockAndWakeWaiters(t *testing.T) {
	forEachHandOver(t, func(t *testing.T, d *double, nodes func() []redlock.Node) {
		d.password, d.db = "secret", 3
		d.RequireAuth(d.password)
		a, b := d.inTestMode(nodes(), redlock.WithFencing()), d.inTestMode(nodes())

		lease := d.must(a.TryAcquire(d.ctx, "job", redlock.WithTTL(time.Hour)))
		d.isHeld(b.TryAcquire(d.ctx, "job"))

		waited := make(chan error)
		go func() { waited <- b.Do(d.ctx, "job", nothing) }()
		d.awaitWaiters(a, 1)
		require.NoError(t, lease.Extend(d.ctx, time.Hour))
		require.NoError(t, lease.Release(d.ctx))
		require.NoError(t, <-waited)

		require.NoError(t, a.InitForce(d.ctx))
		require.NoError(t, a.Health(d.ctx).Err())
		for _, report := range a.Check(d.ctx) {
			require.True(t, report.OK, "%+v", report)
		}
	})
}

func TestDoublesShutDownAtOnceAfterALongLock(t *testing.T) {
	forEachHandOver(t, func(t *testing.T, d *double, nodes func() []redlock.Node) {
		l := d.inTestMode(nodes())
		require.NoError(t, l.Do(d.ctx, "job", nothing, redlock.WithTTL(time.Hour)))

		began := time.Now()
		require.NoError(t, l.Shutdown(d.ctx))
		require.Less(t, time.Since(began), 5*time.Second)
	})
}

func TestDoublesClosedRestartedAndFastForwarded(t *testing.T) {
	forEachHandOver(t, func(t *testing.T, d *double, nodes func() []redlock.Node) {
		l := d.inTestMode(nodes(), discard)
		require.NoError(t, l.Do(d.ctx, "first", nothing))
		d.Close()
		_, err := l.TryAcquire(d.ctx, "closed")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NoError(t, d.Restart())
		lease := d.must(l.Acquire(d.ctx, "job", redlock.WithTTL(2*time.Minute), redlock.WithoutRenewal()))
		d.FastForward(time.Minute)
		require.NoError(t, lease.Extend(d.ctx, 3*time.Minute))
		d.FastForward(2 * time.Minute)
		other := d.inTestMode(nodes(), discard)
		d.isHeld(other.TryAcquire(d.ctx, "job"))
		d.FastForward(time.Hour)
		d.must(other.Acquire(d.ctx, "job"))
		require.Error(t, lease.Extend(d.ctx, time.Minute))
	})
}

// While miniredis closes, it has no server object, which these commands use. Its Lua interpreter recovers from the same
// panic in a script.
func TestDoublesGetNoCommandThatPanics(t *testing.T) {
	forEachHandOver(t, func(t *testing.T, d *double, nodes func() []redlock.Node) {
		d.Server().SetPreHook(func(_ *miniserver.Peer, command string, args ...string) bool {
			line := strings.ToLower(strings.Join(append([]string{command}, args...), " "))
			assert.NotContains(t, []string{"info", "info clients", "info stats", "cluster nodes"}, line)
			return false
		})
		l := d.inTestMode(nodes())
		require.NoError(t, l.Do(d.ctx, "job", nothing))
		require.NoError(t, l.Close())
	})
}

// minisentinel panics if it is asked for the address of a master that is closed. Check would ask it, and subscribe.
func TestDoublesAskTheSentinelOnce(t *testing.T) {
	d := startDouble(t)
	l := d.inTestMode(handOvers["sentinel URL"](d))
	require.NoError(t, l.Do(d.ctx, "job", nothing))
	require.True(t, l.Check(d.ctx)[0].OK)
	require.Equal(t, 1, d.sentinel.TotalConnectionCount())
}

// Nothing panics or hangs, whether the Locker or the doubles close first, even with an acquire under way.
func TestDoublesCloseInAnyOrder(t *testing.T) {
	testmain.Long(t)
	for name, nodes := range handOvers {
		t.Run(name, func(t *testing.T) {
			for round := range 20 {
				d := behindSentinel(mini{miniredis.RunT(t), t, t.Context()})
				l := d.inTestMode(nodes(d), discard)
				_, err := l.TryAcquire(d.ctx, "job")
				require.NoError(t, err)

				if round%2 == 0 {
					require.NoError(t, l.Close())
				}
				var wg sync.WaitGroup
				wg.Go(func() { _, _ = l.TryAcquire(d.ctx, "other") })
				d.Close()
				wg.Wait()
				_ = l.Close()
			}
		})
	}
}

func TestDoublesNeedTestMode(t *testing.T) {
	d := startDouble(t)
	d.closeAfterConnections()
	for _, name := range []string{"cluster options", "sentinel options"} {
		for _, opts := range [][]redlock.Option{{discard}, {discard, redlock.WithBestEffort()}} {
			_, err := d.over(handOvers[name](d), opts...).Acquire(d.ctx, "job")
			require.ErrorIs(t, err, redlock.ErrConfig, name)
			require.ErrorContains(t, err, "WithUnsafeTestMode()", name)
		}
	}
}

func TestDoublesWithAnUnknownMasterName(t *testing.T) {
	d := startDouble(t)
	_, err := d.inTestMode(d.parse("redis+sentinel", d.sentinel.Addr()+"/other"), discard).Acquire(d.ctx, "job")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "is not monitored")
}

// A seal of best effort counts as that of a real deployment.
func TestDoublesDoNotHideASeal(t *testing.T) {
	d := startDouble(t)
	d.closeAfterConnections()
	require.NoError(t, d.plainLocker(redlock.WithBestEffort(), discard).InitForce(d.ctx))
	for _, name := range []string{"failover client", "sentinel options"} {
		_, err := d.inTestMode(handOvers[name](d), discard).Acquire(d.ctx, "job")
		require.ErrorContains(t, err, "belongs to a real deployment", name)
	}
}

// In test mode, Do works on a miniredis with TLS and a user's password, addressed as a server or as a Cluster.
func TestDoublesOverTLS(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	secure, err := miniredis.RunTLS(&tls.Config{Certificates: web.TLS.Certificates})
	require.NoError(t, err)
	t.Cleanup(secure.Close)
	secure.RequireUserAuth("app", "secret")
	d := behindSentinel(mini{secure, t, t.Context()})
	for _, opt := range []*redis.UniversalOptions{d.asServer(), d.asCluster()} {
		opt.Username, opt.Password, opt.TLSConfig = "app", "secret", web.Client().Transport.(*http.Transport).TLSClientConfig
		require.NoError(t, d.inTestMode(redlock.Universal(d.client(opt))).Do(d.ctx, "job", nothing))
	}
}

// With REDLOCK_UNSAFE_TEST_MODE, a Mutex locks, excludes another and unlocks on the doubles, addressed as a server, a
// Cluster or a Sentinel group.
func TestDoublesInPackageRedsync(t *testing.T) {
	t.Setenv("REDLOCK_UNSAFE_TEST_MODE", "true")
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler))
	d := behindSentinel(mini{miniredis.RunT(t), t, t.Context()})
	for _, opt := range []*redis.UniversalOptions{d.asServer(), d.asCluster(), d.asGroup()} {
		r := redsync.New(goredis.NewPool(d.client(opt)))
		mutex := r.NewMutex("job")
		require.NoError(t, mutex.TryLock())
		require.Error(t, r.NewMutex("job").TryLock())
		ok, err := mutex.Unlock()
		require.True(t, ok, "%v", err)
		require.NoError(t, r.Close())
	}
}
