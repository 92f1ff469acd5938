package nodes_test

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// This file tests that errors and the log give each cause once, with advice that fits it.

func requireOnce(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		require.Equal(t, 1, strings.Count(text, part), "%q in: %s", part, text)
	}
}

func TestNodesWithOneCauseShareAnEntry(t *testing.T) {
	for refusal, want := range map[string]string{
		"NOAUTH Authentication required.": "mem0, mem1: acquire: refused NOAUTH Authentication required: the node requires a password",
		"OOM command not allowed":         "mem0, mem1: acquire: OOM command not allowed (raise maxmemory",
	} {
		t.Run(refusal, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				mems[0].RefuseAll(errors.New(refusal))
				mems[1].RefuseAll(errors.New(refusal))

				_, err := locktest.OverMem(t, mems, locktest.NoLog).TryAcquire(t.Context(), "x")
				requireOnce(t, err.Error(), want, "redlock: ", "mem0", "mem1")
			})
		})
	}
}

func TestCausesWithOneAdviceShareIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].RefuseAll(errors.New("OOM command not allowed"))
		mems[1].RefuseAll(errors.New("OOM in a script"))

		_, err := locktest.OverMem(t, mems, locktest.NoLog).TryAcquire(t.Context(), "x")
		requireOnce(t, err.Error(), "mem0: acquire: OOM command not allowed", "mem1: acquire: OOM in a script", "raise maxmemory")
	})
}

func TestQuarantinesOfOneCauseShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 2, locktest.NoLog)
		for i := range 2 {
			nodes.At(i).Flush()
			l.Health(t.Context())
			time.Sleep(time.Second)
		}

		err := l.Health(t.Context()).Err()
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.Regexp(t, `mem0, mem1: health: quarantined for another \S+s to \S+s: `, err.Error())
		requireOnce(t, err.Error(), "quarantined for")
	})
}

func TestServersThatAreDownShareAnEntry_OnRedis(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{})
	var nodes []redlock.Node
	for _, s := range servers {
		s.Kill()
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}

	err := locktest.OverRealGroup(t, nodes, locktest.NoLog).Health(t.Context()).Err()
	requireOnce(t, err.Error(), "connection refused", "no server listens", servers[0].Addr(), servers[1].Addr(), servers[2].Addr())

	var q *redlock.QuorumError
	require.ErrorAs(t, err, &q)
	require.Len(t, q.Nodes.Errors, 3, "the field still has each node")
}

func TestAClusterWithoutAMajorityIsOneCause_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	c.Masters[0].Kill()
	c.Masters[1].Kill()
	host := locktest.NewListHost(t, redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs()}, 3), redlock.WithNodeTimeout(longEnough))

	_, err := host.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NoError(t, host.Close())
	for _, text := range []string{err.Error(), host.Said()} {
		requireOnce(t, text, "1 of the Cluster's 3 masters answered", "redis+cluster://", "connection refused")
	}
}

// behindProxies returns a Dialer that reaches servers as if each had a proxy, as Docker's published ports do. For those
// in stopped, the proxy accepts a connection and closes it.
func behindProxies(t *testing.T, stopped ...string) func(context.Context, string, string) (net.Conn, error) {
	t.Helper()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = proxy.Close() })
	go func() {
		for {
			conn, err := proxy.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()

	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if slices.Contains(stopped, addr) {
			addr = proxy.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}

func TestAStoppedPeerGetsNoAdviceOnTLS_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	members, group := locktest.StartCluster(t, 3, 0).Addrs(), locktest.StartGroup(t)
	sentinels := group.Addrs()
	cluster := func(stopped ...string) []redlock.Node {
		return redlock.Cluster(&redis.ClusterOptions{Addrs: members, Dialer: behindProxies(t, stopped...)}, 3)
	}
	sentinel := func(stopped ...string) []redlock.Node {
		return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: group.Name, SentinelAddrs: sentinels, Dialer: behindProxies(t, stopped...)})}
	}

	for name, c := range map[string]struct {
		nodes     []redlock.Node
		blamesTLS bool
	}{
		"one member":    {cluster(members[0]), false},
		"two members":   {cluster(members[:2]...), false},
		"all members":   {cluster(members...), true},
		"two sentinels": {sentinel(sentinels[:2]...), false},
		"all sentinels": {sentinel(sentinels...), true},
		"the master":    {sentinel(group.Master.Addr()), true}, // it may have TLS although its sentinels do not
	} {
		t.Run(name, func(t *testing.T) {
			var said string
			for _, r := range locktest.OverRealGroup(t, c.nodes, locktest.NoLog).Check(t.Context()) {
				said += found(r, redlock.Problem)
			}
			require.Contains(t, said, "hung up")
			require.Equal(t, c.blamesTLS, strings.Contains(said, "TLS"), said)
		})
	}
}

// The members answer at their TLS ports, but without tls-cluster they may announce the others.
func TestAMemberAtItsPlainPortGetsAdviceOnTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	c := locktest.StartCluster(t, 3, 0, "--tls-cert-file", a.file("server"), "--tls-key-file", a.file("server-key"), "--tls-auth-clients", "no")

	var secured []string
	for _, s := range c.Masters {
		port := redistest.ReservePort(t)
		_, plain, _ := net.SplitHostPort(s.Addr())
		tellServer(t, s, "config set tls-port "+port)
		_ = redistest.Admin(t, s).ConfigSet(t.Context(), "cluster-announce-tls-port", plain) // from Redis 7.2 on, it would announce the right one
		secured = append(secured, "127.0.0.1:"+port)
	}

	nodes, err := redlock.ParseNodes("rediss+cluster://" + strings.Join(secured, ",") + "?ca_file=" + a.file("ca"))
	require.NoError(t, err)
	l := locktest.OverRealGroup(t, nodes, locktest.NoLog, redlock.WithNodeTimeout(time.Second))
	require.Eventually(t, func() bool {
		_, err := l.TryAcquire(t.Context(), "x")
		return err != nil && strings.Contains(err.Error(), "set tls-cluster yes")
	}, tablePatience, 100*time.Millisecond)
}
