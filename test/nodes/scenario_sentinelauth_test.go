package nodes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// securedGroup is a Sentinel group whose master speaks TLS and has a password; its
// three sentinels have another one, and speak no TLS.
func securedGroup(t *testing.T, a *authority, cert string) (sentinels []string) {
	t.Helper()
	port := freePort(t)
	files := []string{"tls-cert-file", a.file(cert), "tls-key-file", a.file(cert + "-key"), "tls-ca-cert-file", a.file("ca"), "tls-auth-clients", "no"}
	args := []string{"--tls-port", port}
	lines := "tls-replication yes\n"
	for i := 0; i < len(files); i += 2 {
		args = append(args, "--"+files[i], files[i+1])
		lines += files[i] + " " + files[i+1] + "\n"
	}
	master := redistest.Start(t, 1, redisproc.Options{Args: args})[0]
	require.NoError(t, redistest.Admin(t, master).ConfigSet(t.Context(), "requirepass", "of-the-master").Err())
	lines += fmt.Sprintf("sentinel monitor main 127.0.0.1 %s 2\nsentinel auth-pass main of-the-master\n", port)
	for _, s := range redistest.Start(t, 3, redisproc.Options{Sentinel: lines}) {
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "default", "resetpass", ">of-the-sentinels").Err())
		sentinels = append(sentinels, s.Addr())
	}
	return sentinels
}

// Sentinels have other passwords than the masters, and only the masters speak TLS: that
// can be said in options and in addresses. A certificate that has expired costs its own
// node's vote, and the error says so.
func TestSYS09_SentinelsWithOtherPasswordsAndNoTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := newAuthority(t)
	local := []net.IP{net.IPv4(127, 0, 0, 1)}
	a.sign("server", &x509.Certificate{IPAddresses: local})
	a.sign("expired", &x509.Certificate{IPAddresses: local, NotAfter: time.Now().Add(-time.Minute)})
	one, two, old := securedGroup(t, a, "server"), securedGroup(t, a, "server"), securedGroup(t, a, "expired")

	address := func(sentinels []string, master, sentinel string) string {
		return fmt.Sprintf("rediss+sentinel://:%s@%s/main?sentinel_password=%s&sentinel_tls=false&ca_file=%s",
			master, strings.Join(sentinels, ","), sentinel, a.file("ca"))
	}
	parsed, err := redlock.ParseNodes(address(one, "of-the-master", "of-the-sentinels"), address(old, "of-the-master", "of-the-sentinels"))
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(a.root(t))
	built := redlock.Sentinel(&redis.FailoverOptions{
		MasterName: "main", SentinelAddrs: two, Password: "of-the-master", SentinelPassword: "of-the-sentinels",
		TLSConfig: &tls.Config{RootCAs: roots, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12},
	}, redlock.SentinelTLS(nil))
	trusting, err := redlock.ParseNodes(address(old, "of-the-master", "of-the-sentinels") + "&skip_verify=true")
	require.NoError(t, err)
	sealer := locktest.OverRealGroup(t, []redlock.Node{parsed[0], built, trusting[0]}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, sealer.Init(t.Context()))
	l := locktest.OverRealGroup(t, []redlock.Node{parsed[0], built, parsed[1]}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(2*time.Second))
	for _, v := range locktest.NodesOf(l).Voters {
		v.State.Lag = time.Millisecond // lest the quarantine be long
	}
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	reports := l.Check(t.Context())
	require.Contains(t, found(reports[2], redlock.Problem), "expired")
	require.Contains(t, found(reports[2], redlock.Problem), "renew the server's certificate")
	for _, r := range reports[:2] {
		require.NotContains(t, found(r, redlock.Problem), "certificate")
		require.NotContains(t, found(r, redlock.Problem), "pass")
	}

	for _, c := range []struct{ master, sentinel, says string }{
		{"wrong", "of-the-sentinels", "give the node's user and password"},
		{"of-the-master", "of-the-master", "give the sentinels' own user and password"},
	} {
		nodes, err := redlock.ParseNodes(address(one, c.master, c.sentinel))
		require.NoError(t, err)
		_, err = locktest.OverRealGroup(t, nodes, redlock.WithNodeTimeout(2*time.Second)).TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, c.says)
	}
}

// freePort is a port that nobody gets who asks for any: the kernel gives those from 32768 on.
func freePort(t *testing.T) string {
	t.Helper()
	for range 100 {
		port := strconv.Itoa(10_000 + rand.IntN(20_000))
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			require.NoError(t, l.Close())
			return port
		}
	}
	t.Fatal("no port is free")
	return ""
}

// A group that speaks TLS everywhere, its replica and its sentinels too, fails over: the
// new master is found and reached the same way, with the same password.
func TestSYS09_FailoverOfAGroupThatSpeaksTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	files := map[string]string{"tls-cert-file": a.file("server"), "tls-key-file": a.file("server-key"), "tls-ca-cert-file": a.file("ca"),
		"tls-auth-clients": "no", "tls-replication": "yes"}
	ports := [5]string{}
	for i := range ports {
		ports[i] = freePort(t)
	}
	start := func(port string, more ...string) *redisproc.Server {
		args := append([]string{"--tls-port", port, "--masterauth", "secret", "--repl-diskless-sync-delay", "0"}, more...)
		for k, v := range files {
			args = append(args, "--"+k, v)
		}
		s := redistest.Start(t, 1, redisproc.Options{Args: args})[0]
		require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "requirepass", "secret").Err())
		return s
	}
	master := start(ports[0])
	start(ports[1], "--replicaof", "127.0.0.1 "+ports[0])
	var sentinels []string
	for _, port := range ports[2:] {
		lines := "tls-port " + port + "\n"
		for k, v := range files {
			lines += k + " " + v + "\n"
		}
		lines += fmt.Sprintf("sentinel monitor main 127.0.0.1 %s 2\nsentinel auth-pass main secret\n"+
			"sentinel down-after-milliseconds main 500\nsentinel failover-timeout main 2000\n", ports[0])
		s := redistest.Start(t, 1, redisproc.Options{Sentinel: lines})[0]
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "sentinel", "debug", "info-period", 200, "publish-period", 500, "ask-period", 100).Err())
		sentinels = append(sentinels, "127.0.0.1:"+port)
	}
	nodes, err := redlock.ParseNodes(fmt.Sprintf("rediss+sentinel://:secret@%s/main?ca_file=%s", strings.Join(sentinels, ","), a.file("ca")))
	require.NoError(t, err)
	l := locktest.OverRealGroup(t, nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(2*time.Second))
	locktest.NodesOf(l).Voters[0].State.Lag = time.Millisecond // lest the quarantine be long
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	watch := locktest.NodesOf(l).Groups[0]
	require.Eventually(t, func() bool { // the sentinels know each other, and the replica
		return strings.Contains(adminOfSentinel(t, a, sentinels[0]), "num-slaves 1 num-other-sentinels 2")
	}, 20*time.Second, 100*time.Millisecond)

	master.Kill()
	require.Eventually(t, func() bool {
		m, err := watch.Master(time.Second, 0)
		return err == nil && m.Addr == "127.0.0.1:"+ports[1]
	}, redisproc.Patience, 50*time.Millisecond, "promoted")
	require.Eventually(t, func() bool {
		lease, err := l.TryAcquire(t.Context(), "x")
		return err == nil && lease.Release(t.Context()) == nil
	}, 10*time.Second, 50*time.Millisecond, "it votes after its quarantine")
}

// adminOfSentinel is SENTINEL MASTER of a sentinel that speaks TLS, in one line.
func adminOfSentinel(t *testing.T, a *authority, addr string) string {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(a.root(t))
	c := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, TLSConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}})
	defer c.Close()
	fields, err := c.Do(t.Context(), "sentinel", "master", "main").StringSlice()
	if err != nil {
		return err.Error()
	}
	return strings.Join(fields, " ")
}
