package nodes_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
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

// authority signs certificates into a folder.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	n    int64
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t, dir: t.TempDir()}
	a.sign("ca", &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

// file is where a certificate or key is.
func (a *authority) file(name string) string { return filepath.Join(a.dir, name+".pem") }

// root is the authority's own certificate.
func (a *authority) root(t *testing.T) *x509.Certificate {
	t.Helper()
	text, err := os.ReadFile(a.file("ca"))
	require.NoError(t, err)
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	return cert
}

// sign makes name.pem and name-key.pem; the first is the authority's own.
func (a *authority) sign(name string, c *x509.Certificate) {
	a.t.Helper()
	a.n++
	c.SerialNumber, c.Subject = big.NewInt(a.n), pkix.Name{CommonName: name}
	c.NotBefore = time.Now().Add(-time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(time.Hour)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(a.t, err)
	if a.cert == nil {
		a.cert, a.key = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, &key.PublicKey, a.key)
	require.NoError(a.t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(a.t, err)
	for file, block := range map[string]*pem.Block{
		name: {Type: "CERTIFICATE", Bytes: der}, name + "-key": {Type: "PRIVATE KEY", Bytes: private},
	} {
		require.NoError(a.t, os.WriteFile(a.file(file), pem.EncodeToMemory(block), 0o600))
	}
}

// secured is a server that speaks TLS on one port, on which it wants a certificate of
// the client, plain Redis on another, and a Unix socket.
type secured struct {
	*redisproc.Server
	tls, socket string
}

func startSecured(t *testing.T, a *authority) secured {
	t.Helper()
	port := freePort(t)
	dir, err := os.MkdirTemp("", "redlock-") //nolint:usetesting // a socket's path is short
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := secured{tls: "127.0.0.1:" + port, socket: filepath.Join(dir, "s")}
	s.Server = redistest.Start(t, 1, redisproc.Options{Args: []string{
		"--tls-port", port, "--tls-cert-file", a.file("server"), "--tls-key-file", a.file("server-key"),
		"--tls-ca-cert-file", a.file("ca"), "--tls-auth-clients", "yes", "--unixsocket", s.socket,
	}})[0]
	return s
}

func TestTLSWithClientCertificatesAndUnixSockets(t *testing.T) {
	testmain.Long(t)
	a, stranger := newAuthority(t), newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	a.sign("client", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	stranger.sign("client", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	s, other := startSecured(t, a), startSecured(t, a)
	for _, server := range []secured{s, other} {
		admin := redis.NewClient(&redis.Options{Addr: server.Addr()})
		require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "locker", "on", ">s3cret", "allkeys", "allchannels", "+@all").Err())
		require.NoError(t, admin.Close())
	}
	own := "&cert_file=" + a.file("client") + "&key_file=" + a.file("client-key")
	over := func(urls ...string) *redlock.Locker {
		nodes, err := redlock.ParseNodes(urls...)
		require.NoError(t, err)
		return locktest.OverRealGroup(t, nodes, redlock.WithTTL(3*time.Second), redlock.WithMaxTTL(3*time.Second), redlock.WithNodeTimeout(2*time.Second))
	}

	// A user, over TLS and over a socket, has the lock's whole life.
	l := over("rediss://locker:s3cret@"+s.tls+"?ca_file="+a.file("ca")+own, "unix://locker:s3cret@"+other.socket)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
		_, err := l.TryAcquire(context.WithoutCancel(t.Context()), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		lease, _ := redlock.FromContext(ctx)
		return lease.Extend(ctx, 3*time.Second)
	}, redlock.WithLabel("me"), redlock.WithFencing()))

	for url, want := range map[string]string{
		"rediss://" + s.tls + "?ca_file=" + a.file("ca"): "wants a certificate of the client; give cert_file and key_file",
		"rediss://" + s.tls + "?ca_file=" + a.file("ca") + "&cert_file=" + stranger.file("client") + "&key_file=" + stranger.file("client-key"): "does not trust the client's certificate",
		"rediss://" + s.tls + "?ca_file=" + stranger.file("ca") + own:                                                                           "as ca_file",
		"rediss://" + s.tls + "?ca_file=" + a.file("ca") + own + "&server_name=elsewhere":                                                       "as server_name",
		"rediss://locker:wrong@" + s.tls + "?ca_file=" + a.file("ca") + own:                                                                     "give the node's user and password",
		"unix://locker:wrong@" + s.socket:                                                                                                       "give the node's user and password",
	} {
		start := time.Now()
		_, err := over(url).TryAcquire(t.Context(), "x")
		if err != nil && strings.Contains(err.Error(), "hangs up like this") { // the server's words were lost
			require.Contains(t, want, "certificate", url)
			continue
		}
		require.ErrorIs(t, err, redlock.ErrConfig, url)
		require.ErrorContains(t, err, want, url)
		require.NotContains(t, err.Error(), "wrong@", url)
		require.Less(t, time.Since(start), 5*time.Second, url)
	}
	silent := over("rediss://" + s.Addr() + "?ca_file=" + a.file("ca") + own)
	var err error
	require.Eventually(t, func() bool { // the first round ends with the node timeout, as the handshake does
		_, err = silent.TryAcquire(t.Context(), "x")
		return errors.Is(err, redlock.ErrNoQuorum) && strings.Contains(err.Error(), "speaks no TLS on its port")
	}, 20*time.Second, 10*time.Millisecond)
	_, err = over("redis://"+s.tls).TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum, "plain words to a TLS port: it hangs up")
	require.ErrorContains(t, err, "use rediss://")
	_, err = over("unix://"+s.socket+".gone").TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "no such file")
	require.ErrorContains(t, err, "start the server, or give the path that its setting unixsocket names")
	stale := filepath.Join(t.TempDir(), "s")
	require.NoError(t, os.WriteFile(stale, nil, 0o600))
	_, err = over("unix://"+stale).TryAcquire(t.Context(), "x")
	require.ErrorContains(t, err, "nobody listens on this socket")
}
