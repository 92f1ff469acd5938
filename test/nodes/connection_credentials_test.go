package nodes_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// longEnough is a node timeout that a busy machine meets.
const longEnough = 5 * time.Second

func parseOne(t *testing.T, url string) redlock.Node {
	t.Helper()
	nodes, err := redlock.ParseNodes(url)
	require.NoError(t, err)
	return nodes[0]
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(to, text, 0o600))
}

// All files are out of date when the addresses are parsed, and are replaced afterwards.
func TestNewConnectionsReadTheFiles(t *testing.T) {
	a, old := newAuthority(t), newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	a.sign("client", &x509.Certificate{})
	old.sign("client", &x509.Certificate{})
	require.NoError(t, os.WriteFile(a.file("password"), []byte("new"), 0o600))
	require.NoError(t, os.WriteFile(old.file("password"), []byte("old"), 0o600))
	s := startSecured(t, a)
	require.NoError(t, redistest.Admin(t, s.Server).ConfigSet(t.Context(), "requirepass", "new").Err())

	address := fmt.Sprintf("://%s?ca_file=%s&cert_file=%s&key_file=%s&password_file=%s",
		s.tls, old.file("ca"), old.file("client"), old.file("client-key"), old.file("password"))
	plain, endpoint, member := parseOne(t, "rediss"+address), parseOne(t, "rediss+endpoint"+address), parseOne(t, "rediss+cluster"+address)

	for _, name := range []string{"ca", "client", "client-key", "password"} {
		_, err := locktest.DialerOf(plain).Dial(t.Context(), longEnough)
		require.Error(t, err, "before %s is replaced", name)
		copyFile(t, a.file(name), old.file(name))
	}

	for _, n := range []redlock.Node{endpoint, plain} {
		l := locktest.OverRealGroup(t, []redlock.Node{n}, redlock.WithNodeTimeout(longEnough))
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	}

	subscription, err := locktest.DialerOf(plain).(backend.Listener).Listen(t.Context(), "channel", longEnough)
	require.NoError(t, err)
	subscription.Close()
	subscription, err = locktest.DialerOf(member).(*cluster.Vote).Cluster.Wire.Listen(t.Context(), s.tls, "channel", longEnough)
	require.NoError(t, err)
	subscription.Close()
}

func TestNewConnectionsToAGroupReadTheFiles(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a, old := newAuthority(t), newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	passwords := []string{"of-the-master", "of-the-sentinels"}
	for _, name := range passwords {
		require.NoError(t, os.WriteFile(filepath.Join(old.dir, name), []byte("old"), 0o600))
	}
	n := parseOne(t, fmt.Sprintf("rediss+sentinel://%s/main?sentinel_tls=false&ca_file=%s&password_file=%[3]s/of-the-master&sentinel_password_file=%[3]s/of-the-sentinels",
		strings.Join(securedGroup(t, a, "server"), ","), old.file("ca"), old.dir))
	l := locktest.OverRealGroup(t, []redlock.Node{n}, redlock.WithNodeTimeout(longEnough))

	copyFile(t, a.file("ca"), old.file("ca"))
	for _, name := range passwords {
		require.NoError(t, os.WriteFile(filepath.Join(old.dir, name), []byte(name), 0o600))
	}

	require.NoError(t, l.InitForce(t.Context()))
	deaf, err := locktest.NodesOf(l).Groups[0].CheckSubscribe()
	require.NoError(t, err, "it subscribes at the sentinels")
	require.False(t, deaf)
}

// No server_name helps with a certificate that has only a Common Name.
func TestAdviceForACertificateWithoutNames(t *testing.T) {
	a := newAuthority(t)
	a.sign("server", &x509.Certificate{})
	a.sign("client", &x509.Certificate{})
	s := startSecured(t, a)
	check := func(more string) string {
		n := parseOne(t, fmt.Sprintf("rediss://%s?ca_file=%s&cert_file=%s&key_file=%s%s", s.tls, a.file("ca"), a.file("client"), a.file("client-key"), more))
		return found(locktest.OverRealGroup(t, []redlock.Node{n}, redlock.WithNodeTimeout(longEnough)).Check(t.Context())[0], redlock.Problem)
	}

	for _, name := range []string{"", "&server_name=server", "&server_name=other"} {
		require.Contains(t, check(name), "-> reissue the server's certificate with its host as subjectAltName", name)
	}
	require.NotContains(t, check("&skip_verify=true"), "certificate")

	a.sign("server", &x509.Certificate{DNSNames: []string{"server"}})
	s = startSecured(t, a)
	require.Contains(t, check(""), "server_name=NAME")
	require.NotContains(t, check("&server_name=server"), "certificate")
}

func TestCheckWarnsNearMaxClients(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{Args: []string{"--maxclients", "100"}})[0]
	if redistest.Info(redistest.Admin(t, server).Info(t.Context(), "clients").Val(), "maxclients") == "" {
		t.Skip("this server's INFO does not show maxclients")
	}
	warnings := func(scheme string) string {
		l := locktest.OverRealGroup(t, []redlock.Node{parseOne(t, scheme+server.Addr())}, redlock.WithNodeTimeout(longEnough))
		defer l.Close()
		return found(l.Check(t.Context())[0], redlock.Warning)
	}
	require.NotContains(t, warnings("redis://"), "maxclients")

	for range 89 { // with the admin's and that of Check, more than 90 % of maxclients
		conn, err := locktest.DialerOf(parseOne(t, server.Addr())).Dial(t.Context(), longEnough)
		require.NoError(t, err)
		t.Cleanup(conn.Close)
	}
	require.Contains(t, warnings("redis://"), "of at most 100 connections (maxclients): at the limit it stops voting")
	require.Contains(t, warnings("redis+endpoint://"), "at the limit it stops voting")
}
