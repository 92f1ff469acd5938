package nodes_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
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

func TestTheLockReachesWhatAClusterClientReaches(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	stranger := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	configReader := redis.NewClient(&redis.Options{Addr: stranger})
	defer configReader.Close()
	if len(configReader.ConfigGet(t.Context(), "cluster-announce-hostname").Val()) == 0 {
		t.Skip("members have host names since Redis 7")
	}

	c := locktest.StartCluster(t, 3, 0, "--cluster-announce-hostname", "member.invalid")
	require.NoError(t, locktest.OverCluster(t, c, 3).InitForce(t.Context()))

	port := strings.TrimPrefix(c.Masters[0].Addr(), "127.0.0.1")
	refused := func(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	silent := func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }
	astray := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", stranger) }

	for name, row := range map[string]struct {
		seed, reaches string
		others        func(context.Context) (net.Conn, error)
	}{
		"IP addresses refuse":        {"localhost", "member.invalid", refused},
		"IP addresses are silent":    {"localhost", "member.invalid", silent},
		"host names are silent":      {"localhost", "127.0.0.1", silent},
		"loopback is another server": {"far.invalid", "far.invalid", astray},
		"an address without a host":  {"", "127.0.0.1", refused},
	} {
		t.Run(name, func(t *testing.T) {
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				if host, at, _ := net.SplitHostPort(addr); host == row.reaches || addr == row.seed+port {
					return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+at)
				}
				return row.others(ctx)
			}
			reachesAllMasters(t, &redis.ClusterOptions{Addrs: []string{row.seed + port}, Dialer: dial})
		})
	}

	// This case comes last, since it gives the masters passwords.
	t.Run("NewClient", func(t *testing.T) {
		for _, s := range c.Masters {
			admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
			require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "of "+s.Addr()).Err())
			require.NoError(t, admin.Close())
		}

		var last atomic.Pointer[redis.Client]
		reachesAllMasters(t, &redis.ClusterOptions{Addrs: []string{"far.invalid" + port}, NewClient: func(o *redis.Options) *redis.Client {
			_, at, _ := net.SplitHostPort(o.Addr)
			client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + at, Password: "of 127.0.0.1:" + at})
			last.Store(client)
			return client
		}})
		require.ErrorIs(t, last.Load().Close(), redis.ErrClosed)
	})
}

// Clients reach the members only at one host, by their ports. That host is on loopback here, as the end of a tunnel is.
func TestCluster_IsReachedBehindOneLoadBalancer(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const private, balancer = "127.0.0.1", "localhost"
	c := locktest.StartCluster(t, 3, 0)
	require.NoError(t, locktest.OverCluster(t, c, 3).InitForce(t.Context()))

	var ports []string
	for _, addr := range c.Addrs() {
		ports = append(ports, strings.Replace(addr, private, balancer, 1))
	}

	refused := func(context.Context) error { return syscall.ECONNREFUSED }
	silent := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, row := range map[string]struct {
		listed []string
		fail   func(context.Context) error
	}{
		"one port is listed, and the members refuse":       {ports[:1], refused},
		"one port is listed, and the members are silent":   {ports[:1], silent},
		"all ports are listed, and the members refuse":     {ports, refused},
		"all ports are listed, and the members are silent": {ports, silent},
	} {
		t.Run(name, func(t *testing.T) {
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				if host, port, _ := net.SplitHostPort(addr); host == balancer {
					return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(private, port))
				}
				return nil, row.fail(ctx)
			}
			reachesAllMasters(t, &redis.ClusterOptions{Addrs: row.listed, Dialer: dial})
		})
	}
}

// reachesAllMasters requires a lock at the first try, a scan, and a subscription for each vote.
func reachesAllMasters(t *testing.T, opt *redis.ClusterOptions) {
	t.Helper()
	client := redis.NewClusterClient(opt)
	defer client.Close()
	l := locktest.OverRealGroup(t, redlock.Universal(client), redlock.WithNodeTimeout(time.Second))
	lease, err := l.TryAcquire(t.Context(), t.Name())
	require.NoError(t, err)
	held, err := l.Held(t.Context(), t.Name())
	require.NoError(t, err)
	require.Len(t, held, 1)
	require.NoError(t, lease.Release(t.Context()))

	for _, v := range locktest.NodesOf(l).Voters {
		s, err := v.Dialer().(backend.Listener).Listen(t.Context(), "channel", time.Second)
		require.NoError(t, err)
		s.Close()
	}
}

func TestANewClientThatFailsIsNamed(t *testing.T) {
	for want, takes := range map[string]time.Duration{
		"NewClient: returned nil":                             0,
		"NewClient failed: i/o timeout); it has not returned": time.Hour,
	} {
		t.Run("it takes "+takes.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				l := locktest.OverFake(t, redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"a.invalid:1"}, NewClient: func(*redis.Options) *redis.Client {
					time.Sleep(takes)
					return nil
				}}, 1), locktest.NoLog)

				err := l.Init(t.Context())
				require.ErrorContains(t, err, want)
				require.NoError(t, l.Close())
				require.Less(t, time.Since(began), time.Minute)
				time.Sleep(takes)
			})
		})
	}
}

func TestClusterLeavesASharedClientOpen(t *testing.T) {
	shared := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	l := locktest.OverFake(t, redlock.Cluster(&redis.ClusterOptions{
		Addrs: []string{shared.Options().Addr}, NewClient: func(*redis.Options) *redis.Client { return shared },
	}, 1))
	require.Error(t, l.Init(t.Context()), "the server is no Cluster")
	require.NoError(t, shared.Ping(t.Context()).Err())
}
