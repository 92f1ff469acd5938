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
	"fmt"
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
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The whole life of a lock needs what redlock acl prints, all of it, and nothing else.
func TestPrintedPermissionsSuffice_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := locktest.StartACL(t, 3)
	for _, admin := range a.Admins {
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
	}
	l, other := a.Locker(t, time.Second), a.Locker(t, time.Second)
	require.NoError(t, l.InitForce(t.Context()))

	lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"), redlock.WithFencing())
	require.NoError(t, err)
	require.NotZero(t, lease.Fence())
	require.Eventually(t, func() bool { return a.Used(t)["pexpire"] }, 10*time.Second, 10*time.Millisecond, "renewed")
	require.NoError(t, lease.Extend(t.Context(), time.Second))
	held, err := l.Held(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, held, 1)

	// A waiter is woken by the release.
	woken := make(chan error, 1)
	go func() { woken <- other.Do(context.Background(), "x", func(context.Context) error { return nil }) }()
	require.Eventually(t, func() bool { return a.Used(t)["zadd"] }, 5*time.Second, 10*time.Millisecond, "it waits")
	require.NoError(t, lease.Release(t.Context()))
	require.NoError(t, <-woken)

	many, err := l.AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithFencing(), redlock.WithLabel("me"))
	require.NoError(t, err)
	require.NoError(t, many.Extend(t.Context(), time.Second))
	require.NoError(t, many.Release(t.Context()))

	lease, err = l.Acquire(t.Context(), "y", redlock.WithoutRenewal())
	require.NoError(t, err)
	s, err := l.Inspect(t.Context(), "y")
	require.NoError(t, err)
	require.True(t, s.Held)
	require.NoError(t, other.Break(t.Context(), "y", lease.Token()))
	require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	a.Queue(t)

	require.NoError(t, a.Admins[0].FlushAll(t.Context()).Err())
	require.Eventually(t, func() bool { // the other two may have a lock won and freed before this node is asked
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		return a.Admins[0].Exists(t.Context(), locktest.NodesOf(l).Deployment.SealKey).Val() == 1
	}, 5*time.Second, 10*time.Millisecond, "sealed again")

	// A node hangs for so long that the client gives its connection up.
	a.Servers[1].Stop()
	_, _ = l.TryAcquire(t.Context(), "z", redlock.WithoutRenewal())
	time.AfterFunc(hedge.Overtime+2*time.Second, a.Servers[1].Cont) // after the connection was given up
	require.Eventually(t, func() bool { return a.Used(t)["client|kill"] }, hedge.Overtime+10*time.Second, 10*time.Millisecond,
		"the connection of the node that hung is ended")

	for _, r := range l.Check(t.Context()) {
		for _, f := range r.Findings {
			require.NotContains(t, f.Do, diag.RightsAdvice, "%+v", f)
		}
	}
	require.NoError(t, l.Reseal(t.Context()))

	require.Empty(t, a.Refused(t))
	used := a.Used(t)
	for word := range strings.FieldsSeq(a.Rules) {
		if name, ok := strings.CutPrefix(word, "+"); ok {
			require.True(t, used[name], "%s is allowed, and nothing used it", name)
		}
	}
}

// A Cluster's members want one command more, and have the lock's keys in its buckets.
func TestACLOfACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	rules, err := acl.Rules(acl.Need{Prefix: locktest.DefaultPrefix, Cluster: true})
	require.NoError(t, err)
	a := &locktest.ACLServers{Servers: c.Masters}
	for _, s := range c.Masters {
		admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
		defer admin.Close()
		a.Admins = append(a.Admins, admin)
	}
	a.Allow(t, rules)
	a.Nodes = redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs(), Username: locktest.ACLUser, Password: locktest.ACLPassword}, 3)

	l := a.Locker(t, 5*time.Second)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
		_, err := l.Inspect(ctx, "x")
		return err
	}, redlock.WithFencing(), redlock.WithLabel("me"), redlock.WithOncePer(time.Hour)))

	_, err = l.TryAcquire(t.Context(), "x", redlock.WithOncePer(time.Hour))
	require.ErrorIs(t, err, redlock.ErrDone)
	require.Empty(t, a.Refused(t))
}

// The sentinels have users of their own.
func TestACLOfSentinels(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	a := &locktest.ACLServers{}
	for _, addr := range g.Addrs() {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		defer admin.Close()
		a.Admins = append(a.Admins, admin)
	}
	a.Allow(t, acl.Sentinel)
	a.Nodes = []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{
		MasterName: g.Name, SentinelAddrs: g.Addrs(), SentinelUsername: locktest.ACLUser, SentinelPassword: locktest.ACLPassword,
	})}

	l := a.Locker(t, 5*time.Second)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))

	w := locktest.NodesOf(l).Groups[0]
	require.Eventually(t, func() bool { return w.SubscriptionCount() == 3 }, 5*time.Second, 10*time.Millisecond)
	require.Empty(t, a.Refused(t))
	require.NotContains(t, found(l.Check(t.Context())[0], redlock.Warning), "SUBSCRIBE")
	require.Empty(t, a.Refused(t), "Check needs no other right")

	// Check names each right that the sentinels' user lacks.
	for _, lacks := range []string{" +subscribe", " &+switch-master"} {
		a.Allow(t, strings.Replace(acl.Sentinel, lacks, "", 1))
		require.Contains(t, found(l.Check(t.Context())[0], redlock.Warning), "SUBSCRIBE is refused by a sentinel", lacks)
	}

	a.Allow(t, strings.Replace(acl.Sentinel, " +sentinel|master", "", 1))
	r := a.Locker(t, 5*time.Second).Check(t.Context())[0]
	require.Contains(t, found(r, redlock.Problem), "'sentinel|master' command -> give the sentinel's user the rights that redlock acl --sentinel prints")
}

// Whatever else the user tries is refused, also from a script.
func TestACLRefusesAnythingMore(t *testing.T) {
	a := locktest.StartACL(t, 1)
	user := redis.NewClient(&redis.Options{Addr: a.Servers[0].Addr(), Username: locktest.ACLUser, Password: locktest.ACLPassword, Protocol: 2, DisableIdentity: true})
	defer user.Close()

	require.NoError(t, user.Set(t.Context(), "lock:x", "t", time.Second).Err())

	for _, cmd := range []string{
		"set other v", "get other", "set lock v", "set redlock:l:other v", "get redlock:seal:other:", "del redlock:seal:lock:x", "mget redlock:seal:lock: other",
		"flushall", "flushdb", "keys *", "config get maxmemory", "config set maxmemory 1", "debug object lock:x", "shutdown nosave", "acl whoami", "acl list",
		"rename lock:x lock:y", "incr lock:x", "append lock:x y", "unlink lock:x", "persist lock:x", "getdel lock:x", "dump lock:x", "select 1", "swapdb 0 1",
		"client list", "client pause 1", "client no-evict on", "script flush", "script kill", "function list", "replicaof no one", "failover", "wait 0 0",
		"publish other hi", "subscribe other", "psubscribe *", "monitor", "sync", "slowlog get", "module list", "save", "bgsave", "randomkey", "dbsize", "multi",
		"ping", "script load return",
	} {
		var args []any
		for word := range strings.FieldsSeq(cmd) {
			args = append(args, word)
		}
		err := user.Do(t.Context(), args...).Err()
		require.ErrorContains(t, err, "NOPERM", cmd)
	}
	for _, script := range []string{
		"return redis.call('GET', 'other')", "return redis.call('FLUSHALL')", "return redis.call('INCR', 'lock:x')", "return redis.call('PUBLISH', 'other', 'hi')",
	} {
		require.Error(t, user.Eval(t.Context(), script, nil).Err(), script)
	}

	require.Equal(t, "t", a.Admins[0].Get(t.Context(), "lock:x").Val())
}

// A user without one of the rights is told which one, and what to do. What is found
// when the node is asked at all is an error of every call.
func TestAMissingPermissionIsNamed_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := locktest.StartACL(t, 1)
	l := a.Locker(t, 5*time.Second)
	require.NoError(t, l.InitForce(t.Context()))

	for word := range strings.FieldsSeq(a.Rules) {
		name, ok := strings.CutPrefix(word, "+")
		if !ok || name == "client|setname" { // only the server's log misses the name
			continue
		}
		a.Allow(t, strings.Replace(a.Rules+" ", " "+word+" ", " ", 1))
		l := a.Locker(t, 5*time.Second)
		r := l.Check(t.Context())[0]
		says := found(r, redlock.Problem) + found(r, redlock.Warning)
		require.Contains(t, says, "redlock acl", name)
		if !strings.Contains(strings.ToLower(strings.ReplaceAll(says, "|", " ")), strings.ReplaceAll(name, "|", " ")) {
			t.Errorf("%s is not named: %s", name, says)
		}
		require.NotContains(t, fmt.Sprint(r), locktest.ACLPassword)
	}

	a.Allow(t, strings.Replace(a.Rules, "~redlock:?:lock:*", "~redlock:l:lock:*", 1))
	r := a.Locker(t, 5*time.Second).Check(t.Context())[0]
	require.False(t, r.OK)
	require.Regexp(t, "permissions to access (one of the keys|a key)", found(r, redlock.Problem)) // of 7.0, and from 7.2 on

	a.Allow(t, strings.Replace(a.Rules, " +evalsha", "", 1))
	_, err := a.Locker(t, 5*time.Second).TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "evalsha")
	require.ErrorContains(t, err, "redlock acl")
	require.NotContains(t, err.Error(), locktest.ACLPassword)
}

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
	port := redistest.ReservePort(t)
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
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
		_, err := l.TryAcquire(context.WithoutCancel(t.Context()), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		lease, _ := redlock.FromContext(ctx)
		return lease.Extend(ctx, 3*time.Second)
	}, redlock.WithLabel("me"), redlock.WithFencing()))

	for url, want := range map[string]string{
		"rediss://" + s.tls + "?ca_file=" + a.file("ca"): "requires a client certificate; give TLSConfig.Certificates, or in an address cert_file and key_file",
		"rediss://" + s.tls + "?ca_file=" + a.file("ca") + "&cert_file=" + stranger.file("client") + "&key_file=" + stranger.file("client-key"): "does not trust the client's certificate",
		"rediss://" + s.tls + "?ca_file=" + stranger.file("ca") + own:                                                                           "ca_file=FILE",
		"rediss://" + s.tls + "?ca_file=" + a.file("ca") + own + "&server_name=elsewhere":                                                       "server_name=NAME",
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
	require.ErrorContains(t, err, "rediss://HOST")

	_, err = over("unix://"+s.socket+".gone").TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "no such file")
	require.ErrorContains(t, err, "start the server, or give the path that its setting unixsocket names")

	stale := filepath.Join(t.TempDir(), "s")
	require.NoError(t, os.WriteFile(stale, nil, 0o600))
	_, err = over("unix://"+stale).TryAcquire(t.Context(), "x")
	require.ErrorContains(t, err, "nobody listens on this socket")
}
