package nodes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// groupAndMasters are a group and two masters by themselves.
func groupAndMasters(t *testing.T) (*redisproc.Group, []redlock.Node) {
	t.Helper()
	g := locktest.StartGroup(t)
	nodes := []redlock.Node{locktest.GroupNode(g)}
	for _, s := range redistest.Start(t, 2, redisproc.Options{}) {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}
	return g, nodes
}

// On a real Sentinel group, given by one of its sentinels, a lock can be acquired, extended and released, and Check
// passes.
func TestSentinelLifeCycle(t *testing.T) {
	g := locktest.StartGroup(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()[:1], DB: 2})})
	require.NoError(t, l.InitForce(t.Context()))
	lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
	require.NoError(t, lease.Release(t.Context()))
	for _, r := range l.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
}

// A lease on a group and two masters outlives the death of the group's master, and
// the group votes again.
func TestSentinelFailoverKeepsALease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, nodes := groupAndMasters(t)
	opts := []redlock.Option{redlock.WithMaxTTL(2 * time.Second), redlock.WithTTL(2 * time.Second)}
	l := locktest.ShortenLag(locktest.OverRealGroup(t, nodes, opts...))
	require.NoError(t, l.InitForce(t.Context()))
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)

	heir := g.Replicas[0]
	g.Master.Kill()
	admin := redis.NewClient(&redis.Options{Addr: heir.Addr()})
	defer admin.Close()
	require.Eventually(t, func() bool {
		return admin.Get(context.Background(), "lock:x").Val() == lease.Token() &&
			redistest.Info(admin.Info(context.Background(), "replication").Val(), "role") == "master"
	}, redisproc.Patience, 10*time.Millisecond, "the lease is kept on the new master too")
	require.NoError(t, lease.Err())

	require.Eventually(t, func() bool { return !locktest.NodesOf(l).Voters[0].Quarantined() && locktest.NodesOf(l).Serving() == 3 }, 15*time.Second, 10*time.Millisecond)
	require.NoError(t, lease.Release(t.Context()))
}

// Each trouble of the sentinels fails at once, and says what to do.
func TestSentinel_ErrorsComeAtOnceWithAdvice(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	try := func(opt redis.FailoverOptions) error {
		if opt.MasterName == "" {
			opt.MasterName = g.Name
		}
		if opt.SentinelAddrs == nil {
			opt.SentinelAddrs = g.Addrs()
		}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&opt)})
		start := time.Now()
		_, err := l.TryAcquire(t.Context(), "x")
		require.Less(t, time.Since(start), 2*time.Second)
		return err
	}
	err := try(redis.FailoverOptions{MasterName: "other"})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "SENTINEL MASTERS lists there")

	everywhere := func(rule string) {
		for _, addr := range g.Addrs() {
			c := redis.NewClient(&redis.Options{Addr: addr, Password: "right"})
			require.NoError(t, c.Do(t.Context(), "acl", "setuser", "default", "resetpass", rule).Err())
			require.NoError(t, c.Close())
		}
	}
	everywhere(">right")
	err = try(redis.FailoverOptions{SentinelPassword: "secret"})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "give the sentinels' own")
	require.NotContains(t, err.Error(), "secret")
	require.ErrorIs(t, try(redis.FailoverOptions{SentinelPassword: "right"}), redlock.ErrQuarantined)
	everywhere("nopass")

	err = try(redis.FailoverOptions{SentinelAddrs: []string{g.Master.Addr()}})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "this is not a sentinel")

	g.Sentinels[0].Stop()
	require.ErrorIs(t, try(redis.FailoverOptions{}), redlock.ErrQuarantined, "one that is silent is no trouble")
	for _, s := range g.Sentinels {
		s.Stop()
	}
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	for _, s := range g.Sentinels {
		s.Cont()
	}
	g.Sentinels[1].Kill()
	g.Sentinels[2].Kill()
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "1 of its 3 sentinels answered")
	require.ErrorContains(t, err, "SENTINEL RESET main")
}

func TestParseSentinel(t *testing.T) {
	nodes, err := redlock.ParseNodes("redis+sentinel://u:s%40crit@h2,[::1]:7001/main?db=3&sentinel_password=other")
	require.NoError(t, err)
	g := locktest.DialerOf(nodes[0]).(*sentinel.Group)
	require.Equal(t, []string{"[::1]:7001", "h2:26379"}, g.Addrs)
	w := g.Wire.(*sentinel.Redis)
	require.Equal(t, "s@crit", w.Master.Password)
	require.Equal(t, "other", w.Sentinel.Password)
	require.Empty(t, w.Sentinel.Username, "the sentinels' credentials are their own")
	require.Equal(t, 3, w.Master.DB)
	require.Equal(t, "redis+sentinel://[::1]:7001,h2:26379/main?db=3", nodes[0].String())

	nodes, err = redlock.ParseNodes("rediss+sentinel://h1/main?skip_verify=true&sentinel_tls=false")
	require.NoError(t, err)
	w = locktest.DialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
	require.NotNil(t, w.Master.TLSConfig)
	require.Nil(t, w.Sentinel.TLSConfig)
	for url, want := range map[string]struct {
		master, sentinel bool
		name             string
	}{
		"redis+sentinel://h1/main":                                          {false, false, ""},
		"redis+sentinel://h1/main?sentinel_tls=true":                        {false, true, ""},
		"redis+sentinel://h1/main?sentinel_server_name=s":                   {false, true, "s"},
		"rediss+sentinel://h1/main?server_name=m":                           {true, true, "m"},
		"rediss+sentinel://h1/main?server_name=m&sentinel_tls=true":         {true, true, "m"},
		"rediss+sentinel://h1/main?server_name=m&sentinel_skip_verify=true": {true, true, ""},
	} {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err, url)
		w := locktest.DialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
		require.Equal(t, want.master, w.Master.TLSConfig != nil, url)
		require.Equal(t, want.sentinel, w.Sentinel.TLSConfig != nil, url)
		if want.sentinel {
			require.Equal(t, want.name, w.Sentinel.TLSConfig.ServerName, url)
		}
	}

	for url, rule := range map[string]string{
		"redis+sentinel://h1":                                              "no master name",
		"redis+sentinel://h1/a/b":                                          "no master name",
		"redis+sentinel://h1/main,127.0.0.1:7001":                          "comma in the master",
		"redis+sentinel:///main":                                           "no host",
		"redis+sentinel://h1,h1:26379/main":                                "names a host twice",
		"redis+sentinel://h1/main?secret=1":                                "unknown parameter",
		"redis+sentinel://h1/main?db=secret":                               "has a database that is not a non-negative number",
		"rediss+sentinel://h1/m?sentinel_tls=secret":                       "true or false",
		"redis+sentinel://u:secret@h1:70000/main":                          "has a port that is not in 1-65535",
		"redis+sentinel://h1/m?sentinel_secret=1":                          "of the sentinels",
		"redis+sentinel://h1/m?sentinel_tls=false&sentinel_ca_file=secret": "leave out one",
	} {
		_, err := redlock.ParseNodes(url)
		require.ErrorIs(t, err, redlock.ErrConfig, url)
		require.ErrorContains(t, err, rule, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
}

// oldSide is the way of a client that stands on the side of the first master: it
// reaches that one whatever happens, and the others until it is cut off.
type oldSide struct {
	front, master string

	mu    sync.Mutex
	off   bool
	conns []net.Conn
}

var errCutOff = errors.New("no route to host")

func (s *oldSide) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	own := addr == s.front
	if own {
		addr = s.master
	}
	s.mu.Lock()
	off := s.off
	s.mu.Unlock()
	if off && !own {
		return nil, errCutOff
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if err != nil || own {
		return c, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off {
		_ = c.Close()
		return nil, errCutOff
	}
	s.conns = append(s.conns, c)
	return c, nil
}

// cut takes all but the old master out of its reach.
func (s *oldSide) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.off = true
	for _, c := range s.conns {
		_ = c.Close()
	}
}

// splitGroup is a group whose first master stands behind a proxy.
func splitGroup(t *testing.T, args ...string) (*redisproc.Group, *faultproxy.Proxy) {
	t.Helper()
	testmain.NeedRedis(t)
	var p *faultproxy.Proxy
	g, err := redisproc.StartGroupBehind(context.Background(), "main", 1, 3, func(server string) (string, error) {
		if p != nil {
			return server, nil
		}
		var err error
		if p, err = faultproxy.New(server); err != nil {
			return "", err
		}
		return p.Addr(), nil
	}, args...)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, g.Close())
		p.Close()
	})
	return g, p
}

// TestSentinelIsolatedMaster cuts a group's master off, together with a client that
// goes on with it, while the other side promotes the replica and a client there goes
// on with that one (hazard H12). With min-replicas-to-write the old master stops
// granting within min-replicas-max-lag, before its successor begins.
func TestSentinelIsolatedMaster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, p := splitGroup(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "1", "--repl-ping-replica-period", "1")
	way := &oldSide{front: p.Addr(), master: g.Master.Addr()}
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	inside := redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs(), Dialer: way.dial})
	a := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{inside}, opts...))
	b := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, opts...))
	require.NoError(t, a.InitForce(t.Context()))
	for _, r := range b.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
	l := newTraffic(t)
	l.drive("old side ", a, 2, 1)
	l.drive("new side ", b, 2, 1)
	require.Eventually(t, func() bool { return l.grants("old side ", 0) > 50 && l.grants("new side ", 0) > 50 }, time.Minute, 10*time.Millisecond)

	way.cut()
	p.Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
	at := l.now()
	heir := g.Replicas[0]
	admin := redis.NewClient(&redis.Options{Addr: heir.Addr()})
	defer admin.Close()
	require.Eventually(t, func() bool {
		return redistest.Info(admin.Info(context.Background(), "replication").Val(), "role") == "master"
	}, 20*time.Second, 10*time.Millisecond)
	former := redis.NewClient(&redis.Options{Addr: way.master})
	defer former.Close()
	require.Equal(t, "master", redistest.Info(former.Info(t.Context(), "replication").Val(), "role"), "there are two now, else the test proves nothing")
	// It has no replica itself, and is told to do without for the rest of the test.
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-to-write", "0").Err())
	promotion := l.now()
	require.Eventually(t, func() bool { return l.grants("new side ", promotion) > 20 }, 20*time.Second, 10*time.Millisecond)
	t.Logf("cut at %v, promoted at %v; grants by the isolated side after the cut: %d", at, promotion, l.grants("old side ", at))
	l.stop()
}

// grants is how often clients of a name were granted something from a time on.
func (l *traffic) grants(who string, since time.Duration) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.history {
		if o.Kind == judge.Acquire && o.Outcome == judge.OK && o.Start >= since && strings.HasPrefix(o.Client, who) {
			n++
		}
	}
	return n
}

// A group with Redis' defaults is within the assumptions, so its warning must not say that it allows two holders.
func TestSentinelWithoutMinReplicasLogsWhenThatIsSafe(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	host := locktest.NewListHost(t, []redlock.Node{locktest.GroupNode(locktest.StartGroup(t))}, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, host.InitForce(t.Context()))
	const warning = "lacks min-replicas-to-write; that is safe with three sentinels and a quorum of 2, but not with a quorum of 1"
	require.Eventually(t, func() bool { return strings.Contains(host.Said(), warning) }, redisproc.Patience, 10*time.Millisecond)
}

// TestSentinelWithoutMinReplicas: Check warns of a group that would go on granting
// on both sides of a cut, and says what to do; done, it misses only a second replica.
func TestSentinelWithoutMinReplicas(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	l := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)})
	require.NoError(t, l.InitForce(t.Context()))
	about := func() (found []redlock.Finding) {
		for _, f := range l.Check(t.Context())[0].Findings {
			if f.Severity != redlock.Info && strings.Contains(f.What, "replica") {
				found = append(found, f)
			}
		}
		return found
	}
	found := about()
	require.Len(t, found, 1, "%+v", found)
	require.Equal(t, redlock.Warning, found[0].Severity)
	require.Contains(t, found[0].What, "without min-replicas-to-write")
	require.Contains(t, found[0].Do, "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10")

	admin := redis.NewClient(&redis.Options{Addr: g.Master.Addr()})
	defer admin.Close()
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-max-lag", "10").Err())
	found = about()
	require.Len(t, found, 1, "%+v", found)
	require.Contains(t, found[0].What, "no replica to spare")

	g.Replicas[0].Kill()
	require.Eventually(t, func() bool {
		found := about()
		return len(found) == 1 && strings.Contains(found[0].What, "no replica in sync")
	}, 10*time.Second, 20*time.Millisecond)
}

// An old master on real servers: it was frozen, not restarted, and is the only one left when
// its successor is lost. Its sentinels name it again before they have told it to step down.
func TestSentinel_FrozenMasterThatReturnsMakesNoSecondHolder(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	nodes := []redlock.Node{locktest.GroupNode(g)}
	a, b := locktest.OverRealGroup(t, nodes), locktest.OverRealGroup(t, nodes)
	require.NoError(t, a.InitForce(t.Context()))
	for _, l := range []*redlock.Locker{a, b} {
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	}

	// The master freezes, and the lock is acquired on its successor.
	old, heir := g.Master, g.Replicas[0]
	old.Stop()
	require.Eventually(t, func() bool {
		named, _ := g.Named(t.Context(), 0)
		return named == heir.Addr()
	}, 30*time.Second, 50*time.Millisecond)
	held, err := a.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
	require.NoError(t, err)

	// The successor freezes, and the old master wakes up. A second client may acquire only once the first lease has ended.
	heir.Stop()
	defer heir.Cont()
	old.Cont()
	for held.Err() == nil {
		second, err := b.TryAcquire(t.Context(), "x")
		if err == nil {
			require.Error(t, held.Err(), "two holders")
			require.NoError(t, second.Release(t.Context()))
			break
		}
		select {
		case <-held.Context().Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// securedGroup is a Sentinel group whose master speaks TLS and has a password; its
// three sentinels have another one, and speak no TLS.
func securedGroup(t *testing.T, a *authority, cert string) (sentinels []string) {
	t.Helper()
	port := redistest.ReservePort(t)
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
func TestSentinelsWithOtherPasswordsAndNoTLS_OnEachVersion(t *testing.T) {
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
	require.NoError(t, sealer.InitForce(t.Context()))
	l := locktest.OverRealGroup(t, []redlock.Node{parsed[0], built, parsed[1]}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(2*time.Second))
	for _, v := range locktest.NodesOf(l).Voters {
		locktest.SetLag(v, time.Millisecond) // lest the quarantine be long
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

// A group that speaks TLS everywhere, its replica and its sentinels too, fails over: the
// new master is found and reached the same way, with the same password.
func TestFailoverOfAGroupThatSpeaksTLS_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	files := map[string]string{"tls-cert-file": a.file("server"), "tls-key-file": a.file("server-key"), "tls-ca-cert-file": a.file("ca"),
		"tls-auth-clients": "no", "tls-replication": "yes"}
	ports := [5]string{}
	for i := range ports {
		ports[i] = redistest.ReservePort(t)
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
	locktest.SetLag(locktest.NodesOf(l).Voters[0], time.Millisecond) // lest the quarantine be long
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	watch := locktest.NodesOf(l).Groups[0]
	require.Eventually(t, func() bool { // the sentinels know each other, and the replica
		return strings.Contains(adminOfSentinel(t, a, sentinels[0]), "num-slaves 1 num-other-sentinels 2")
	}, 20*time.Second, 100*time.Millisecond)

	master.Kill()
	require.Eventually(t, func() bool {
		m, err := watch.Master(0)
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
