package nodes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file makes the mistakes of a first connection, and follows the advice for each to a working lock.

// listenAs returns the address of a server that sends greeting, and then hangs up or stays silent.
func listenAs(t *testing.T, greeting string, hangsUp bool) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); wg.Wait() })
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			wg.Go(func() {
				defer c.Close()
				if _, _ = io.WriteString(c, greeting); !hangsUp {
					_, _ = io.Copy(io.Discard, c)
				}
			})
		}
	})
	return l.Addr().String()
}

func parsed(t *testing.T, address string) []redlock.Node {
	t.Helper()
	nodes, err := redlock.ParseNodes(address)
	require.NoError(t, err)
	return nodes
}

func newQuiet(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(nodes, append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)))...)
	require.NoError(t, err)
	return l
}

// requireAdvice requires that Check reports the cause with the advice, and that an acquire's error has the advice too,
// also in later calls. The node timeout is generous, so that only a server that stays silent is late.
func requireAdvice(t *testing.T, nodes []redlock.Node, cause, advice string) {
	t.Helper()
	l := newQuiet(t, nodes, redlock.WithNodeTimeout(time.Second))
	defer l.Close()
	first := l.Check(t.Context())[0].Findings[0]
	require.Contains(t, first.What, cause)
	require.NotContains(t, first.What, advice)
	require.Contains(t, first.Do, advice, first.What)

	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorContains(t, err, advice)
	require.NotRegexp(t, `S3CRET|--node-timeout`, first.What+first.Do+err.Error())

	again := l.Check(t.Context())[0].Findings[0]
	require.Contains(t, again.Do, advice, again.What)
}

func requireLock(t *testing.T, nodes []redlock.Node) {
	t.Helper()
	l := newQuiet(t, nodes, redlock.WithUnsafeTestMode(), redlock.WithNodeTimeout(2*time.Second))
	defer l.Close()
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(redisproc.Patience)))
}

type mistake struct{ name, address, cause, advice, fixed string }

func followAdvice(t *testing.T, mistakes []mistake) {
	t.Helper()
	var wg sync.WaitGroup // not t.Parallel: these only wait, and the caller goes on to change the servers
	for _, m := range mistakes {
		wg.Go(func() {
			t.Run(m.name, func(t *testing.T) {
				if requireAdvice(t, parsed(t, m.address), m.cause, m.advice); m.fixed != "" {
					requireLock(t, parsed(t, m.fixed))
				}
			})
		})
	}
	wg.Wait()
}

// startHosted returns the plain and the TLS address of a server with a password, and a certificate of its own authority
// for the name redis.test.
func startHosted(t *testing.T, a *authority) (plain, secure string) {
	t.Helper()
	a.sign("server", &x509.Certificate{DNSNames: []string{"redis.test"}})
	port := redistest.ReservePort(t)
	s := redistest.Start(t, 1, redisproc.Options{Args: []string{
		"--tls-port", port, "--tls-cert-file", a.file("server"), "--tls-key-file", a.file("server-key"), "--tls-auth-clients", "no",
	}})[0]
	require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "requirepass", "S3CRET").Err())
	return s.Addr(), "127.0.0.1:" + port
}

// For each usual mistake with a password or TLS, Check and the error of an acquire say what to do. The corrected address
// or options, where a case has them, grant a lock.
func TestFirstConnectionToAServer(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	plain, secure := startHosted(t, a)
	good, hosted := "redis://:S3CRET@"+plain, "rediss://:S3CRET@"+secure

	followAdvice(t, []mistake{
		{"no password", plain, "NOAUTH", "redis://:PASSWORD@HOST", good},
		{"a password without its colon", "redis://S3CRET@" + plain, "NOAUTH", "with the colon", good},
		{"a wrong password", "redis://default:S3CRET2@" + plain, "WRONGPASS", "REDLOCK_PASSWORD", "redis://default:S3CRET@" + plain},
		{"a user that only fills the place", "redis://h:S3CRET@" + plain, "leave it out", "redis://:PASSWORD@HOST", good},
		{"another name in the certificate", hosted, "certificate", "server_name=NAME", ""},
		{"a private authority", hosted + "?server_name=redis.test", "certificate", "ca_file=FILE", hosted + "?server_name=redis.test&ca_file=" + a.file("ca")},
		{"no authority to be had", hosted + "?server_name=redis.test", "certificate", "skip_verify=true", hosted + "?skip_verify=true"},
		{"no TLS to a TLS port", "redis://:S3CRET@" + secure, "", "rediss://HOST", ""},
		{"TLS to a plain port", "rediss://:S3CRET@" + plain, "", "not rediss", good},
	})

	// These mistakes are made in Options. The first of each pair has the mistake, and the second follows the advice.
	for advice, options := range map[string][2]*redis.Options{
		"Options.Password":             {{Addr: plain}, {Addr: plain, Password: "S3CRET"}},
		"TLSConfig.InsecureSkipVerify": {{Addr: secure, TLSConfig: &tls.Config{ServerName: "redis.test"}}, {Addr: secure, Password: "S3CRET", TLSConfig: &tls.Config{InsecureSkipVerify: true}}},
		"let the Dialer do the TLS": {
			{Addr: secure, Dialer: new(net.Dialer).DialContext, TLSConfig: &tls.Config{}},
			{Addr: secure, Password: "S3CRET", Dialer: (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext},
		},
	} {
		t.Run(advice, func(t *testing.T) {
			requireAdvice(t, []redlock.Node{redlock.Master(options[0])}, "", advice)
			requireLock(t, []redlock.Node{redlock.Master(options[1])})
		})
	}
}

// The advice reaches Check's Do from behind every kind of address.
func TestFirstConnection_GivesAdviceIfThePeerIsNotRedis(t *testing.T) {
	t.Parallel()
	silent, hangsUp := listenAs(t, "", false), listenAs(t, "", true)
	http, alerts := listenAs(t, "HTTP/1.1 400 Bad Request\r\n\r\n", false), listenAs(t, "\x15\x03\x01\x00\x02\x02\x46", false)
	protected := listenAs(t, "-DENIED Redis is running in protected mode because it is. Do this.\r\n", true)

	for _, form := range []string{"://%", "+endpoint://%", "+sentinel://%/m", "+cluster://%"} {
		t.Run("redis"+strings.Split(form, ":")[0], func(t *testing.T) {
			t.Parallel()
			at := func(addr string) string { return strings.Replace(form, "%", addr, 1) }
			followAdvice(t, []mistake{
				{"silent", "redis" + at(silent), "connected, but no answer", "if the port requires TLS", ""},
				{"silent to TLS", "rediss" + at(silent), "connected, but no answer", "not rediss", ""},
				{"hangs up", "redis" + at(hangsUp), "hung up", "a proxy whose server is down", ""},
				{"hangs up on TLS", "rediss" + at(hangsUp), "hung up in the TLS handshake", "not rediss", ""},
				{"TLS alert", "redis" + at(alerts), "requires TLS", "rediss://HOST", ""},
				{"HTTP", "redis" + at(http), "does not speak the Redis protocol", "correct the port", ""},
				{"protected mode", "redis" + at(protected), "protected mode", "requirepass", ""},
				{"refused", "redis" + at("127.0.0.1:1"), "refused", "no server listens there", ""},
			})
		})
	}
}

// For each usual mistake in reaching a Sentinel group, Check and the error of an acquire say what to do. The corrected
// address, where a case has one, grants a lock.
func TestFirstConnectionToAGroup(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	sentinels, master := strings.Join(g.Addrs(), ","), g.Master.Addr()
	good := "redis+sentinel://" + sentinels + "/" + g.Name
	followAdvice(t, []mistake{
		{"a sentinel as a server", g.Addrs()[0], "is a Sentinel", "redis+sentinel://", good},
		{"a server as a sentinel", "sentinel://" + master + "/m", "unknown command", "usually on port 26379", good},
		{"a server as a Cluster", "cluster://" + master, "cluster support disabled", "redis://HOST:PORT", master},
		{"a replica", g.Replicas[0].Addr(), "is a replica", "not the reader endpoint", master},
		{"another name", good + "2", "is not monitored", "SENTINEL MASTERS", good},
		{"TLS to plain sentinels", "rediss+sentinel://" + sentinels + "/" + g.Name, "", "sentinel_tls=", ""},
	})

	// Clients outside a container network reach only the addresses that they were given.
	outside := func(reached ...string) []redlock.Node {
		return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: reached, Dialer: dialOnly(reached...)})}
	}
	requireAdvice(t, outside(g.Addrs()...), "as the sentinels name it", "wait for a failover or start it, and otherwise monitor it under")
	requireAdvice(t, outside(g.Addrs()[0]), "1 of its 3 sentinels answered", "sentinel announce-ip")
	requireAdvice(t, outside(g.Addrs()[0]), "no master of", "one sentinel at a time, 30 s apart")

	for _, s := range g.Sentinels {
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "default", ">S3CRET").Err())
	}
	followAdvice(t, []mistake{
		{"a sentinel with a password as a server", g.Addrs()[0], "is a Sentinel", "redis+sentinel://", ""},
		{"the sentinels' password as the master's", "sentinel://:S3CRET@" + sentinels + "/" + g.Name, "NOAUTH", "sentinel_password", good + "?sentinel_password=S3CRET"},
	})
}

// dialOnly returns a Dialer for which all other addresses time out.
func dialOnly(reached ...string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !slices.Contains(reached, addr) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}

// Check and the error of an acquire say what to do if a member is given as a plain server, or if the announced addresses
// cannot be reached or are not in the certificate.
func TestFirstConnectionToACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	seed := locktest.StartCluster(t, 3, 0).Addrs()[0]
	followAdvice(t, []mistake{{"a member as a server", seed, "", "redis+cluster://", "redis+cluster://" + seed}})

	over := func(dial func(context.Context, string, string) (net.Conn, error)) []redlock.Node {
		return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{seed}, Dialer: dial}, 3)
	}
	requireAdvice(t, over(dialOnly(seed)), "1 of the Cluster's 3 masters answered", "cluster-announce-ip")
	requireAdvice(t, over(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != seed { // the certificate has the name that was given, and not the addresses that are announced
			return nil, x509.HostnameError{Certificate: new(x509.Certificate), Host: "127.0.0.1"}
		}
		return dialOnly(seed)(ctx, network, addr)
	}), "1 of the Cluster's 3 masters answered", "server_name=NAME")
}

// lateOnce is a node that never connects, and reports only once why it is late.
type lateOnce struct{ once sync.Once }

func (*lateOnce) Node() string { return "late" }
func (*lateOnce) DB() int      { return 0 }

func (d *lateOnce) Dial(ctx context.Context, _ time.Duration) (backend.Conn, error) {
	d.once.Do(func() { hedge.ReportLate(ctx, &diag.Hinted{Err: os.ErrDeadlineExceeded, Do: "turn TLS on"}) })
	<-ctx.Done()
	return nil, ctx.Err()
}

// Later calls wait for the same connection, and run out of time before it reports again.
func TestLaterCallsKeepTheAdviceOfALateConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newQuiet(t, []redlock.Node{redlock.NodeOver(new(lateOnce))})
		defer l.Close()
		for range 2 {
			require.Equal(t, "turn TLS on", l.Check(t.Context())[0].Findings[0].Do)
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorContains(t, err, "turn TLS on")
		}
	})
}
