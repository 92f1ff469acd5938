package nodes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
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
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

const leakyEnv = "TEST_LEAKS_GOROUTINES"

// runApart runs the test in a process of its own, with these flags, and returns false in that process. go-redis never ends
// the connection to a sentinel of a client with read routing, nor of one that dials after its Close.
func runApart(t *testing.T, flags ...string) bool {
	if os.Getenv(leakyEnv) != "" {
		return false
	}
	testmain.NeedRedis(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.v", "-test.run=^"+t.Name()+"$")...)
	cmd.Env = append(os.Environ(), leakyEnv+"=1")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS")
	return true
}

// clientOfGroup returns the node of a new failover client.
func clientOfGroup(t *testing.T, opt redis.FailoverOptions) redlock.Node {
	c := redis.NewFailoverClient(&opt)
	t.Cleanup(func() { _ = c.Close() })
	return redlock.Client(c)
}

// monitoredMaster starts a master, and sentinels with default timing and more lines, in which MASTER is its address.
func monitoredMaster(t *testing.T, sentinels int, lines string) (*redisproc.Group, redis.FailoverOptions) {
	g := &redisproc.Group{Name: "main", Master: redistest.Start(t, 1, redisproc.Options{})[0]}
	lines = fmt.Sprintf("sentinel monitor main MASTER %d\n%s\n", sentinels/2+1, lines)
	g.Sentinels = redistest.Start(t, sentinels, redisproc.Options{Sentinel: strings.ReplaceAll(lines, "MASTER", strings.Replace(g.Master.Addr(), ":", " ", 1))})
	return g, redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()}
}

func initNodes(t *testing.T, nodes ...redlock.Node) error {
	return locktest.OverRealGroup(t, nodes, silently).InitForce(t.Context())
}

func setPassword(t *testing.T, password string, servers ...*redisproc.Server) {
	for _, s := range servers {
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "default", "resetpass", ">"+password).Err())
	}
}

func TestFailoverClientsShareLocksWithTheirGroup(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if runApart(t) {
		return
	}
	g := locktest.StartGroup(t)
	for db, opts := range [][]redis.UniversalOptions{{{RouteRandomly: true}}, {{}, {ReadOnly: true}}} { // RouteByLatency races inside go-redis 9.22
		var lists [][]redlock.Node
		for _, opt := range opts {
			opt.MasterName, opt.Addrs, opt.DB = g.Name, g.Addrs()[:1], db
			lists = append(lists, redlock.Universal(ownStore{universalClient(t, opt)}))
		}
		sharesLocks(t, fmt.Sprintf("redis+sentinel://%s/main?db=%d", g.Addrs()[0], db), lists...)
	}
}

func TestFailoverClientFollowsAFailover(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if runApart(t) {
		return
	}

	g := locktest.StartGroup(t, "--min-replicas-to-write", "1")
	c := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()})
	l, err := redlock.New(redlock.Universal(c), silently)
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))

	require.True(t, l.Check(t.Context())[0].OK)
	_, err = locktest.OverRealGroup(t, []redlock.Node{redlock.Master(c.Options())}, silently).TryAcquire(t.Context(), "plain")
	require.NoError(t, err)

	require.NoError(t, c.Close())
	g.Master.Kill()
	require.Eventually(t, func() bool {
		m, err := locktest.NodesOf(l).Groups[0].Master(0)
		return err == nil && m.Addr == g.Replicas[0].Addr()
	}, redisproc.Patience, 50*time.Millisecond)
}

// Failover clients of three groups form a quorum, and a group that is listed twice is refused. They show no address, so
// Retire and Reconfigure refuse them, and Shard needs WithGroupName.
func TestFailoverClientsOfSeveralGroups(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	var declared, clients []redlock.Node
	var opt redis.FailoverOptions
	for range 3 {
		_, opt = monitoredMaster(t, 2, "")
		declared, clients = append(declared, redlock.Sentinel(&opt)), append(clients, clientOfGroup(t, opt))
	}
	require.NoError(t, initNodes(t, declared...))
	l := locktest.OverRealGroup(t, clients, silently)
	_, err := l.TryAcquire(t.Context(), "x", redlock.WithTTL(2*time.Second))
	require.NoError(t, err, "the wait for the hellos is no part of the lease")
	require.ErrorContains(t, initNodes(t, clients[1], clients[2], clientOfGroup(t, opt)), "is the same server")

	require.ErrorContains(t, l.Retire(t.Context()), "a failover client shows none")
	require.ErrorContains(t, locktest.OverRealGroup(t, declared, silently).Reconfigure(t.Context(), clients), "a failover client shows none")
	_, err = redlock.Shard(l).TryAcquire(t.Context(), "y")
	require.ErrorContains(t, err, "WithGroupName")
	_, err = redlock.Shard(locktest.OverRealGroup(t, clients, silently, redlock.WithGroupName("a"))).TryAcquire(t.Context(), "y")
	require.NoError(t, err)
}

func TestFailoverClientInRedsyncWithOnePassword(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t, "--min-replicas-to-write", "1")
	require.NoError(t, locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, redlock.WithKeyPrefix("")).InitForce(t.Context()))
	setPassword(t, "secret", append(g.Servers(), g.Sentinels...)...) // the group's own connections stay logged in
	advised := redsync.New(redsync.Address("redis+sentinel://:secret@" + strings.Join(g.Addrs(), ",") + "/main?db=0&sentinel_password=secret"))
	defer advised.Close()
	rs := redsync.New(goredis.NewPool(universalClient(t, redis.UniversalOptions{MasterName: g.Name, Addrs: g.Addrs(), Password: "secret", SentinelPassword: "secret"})))
	defer rs.Close()
	require.NoError(t, rs.NewMutex("x").TryLock())
	require.ErrorAs(t, advised.NewMutex("x").TryLock(), new(*redsync.ErrTaken))
}

func TestFailoverClientIsRefusedWithALineThatWorks(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	refused := func(opt redis.FailoverOptions, says string) *redlock.Locker {
		l := locktest.OverRealGroup(t, []redlock.Node{clientOfGroup(t, opt)}, silently)
		_, err := l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, says)
		require.ErrorContains(t, err, "redlock.Sentinel(failoverOptions)")
		require.NotContains(t, err.Error(), "secret")
		require.NoError(t, initNodes(t, redlock.Sentinel(&opt)))
		return l
	}
	_, opt := monitoredMaster(t, 1, "")
	refused(opt, "only one sentinel")
	_, opt = monitoredMaster(t, 2, "sentinel monitor other MASTER 2")
	refused(opt, `["main" "other"]`)
	_, opt = monitoredMaster(t, 2, "sentinel announce-port "+redistest.ReservePort(t))
	refused(opt, "connection refused")

	g, opt := monitoredMaster(t, 2, "")
	setPassword(t, "secret", g.Sentinels...)
	opt.SentinelPassword = "secret"
	refused(opt, "NOAUTH")

	g, opt = monitoredMaster(t, 2, "")
	admin := redistest.Admin(t, g.Master)
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "~*", "+@all", "resetchannels").Err())
	opt.Username, opt.Password = "app", "secret"
	l := refused(opt, "+subscribe &__sentinel__:hello")
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "+subscribe", "&__sentinel__:hello").Err())
	require.Eventually(t, func() bool {
		_, err := l.TryAcquire(t.Context(), "x")
		return err == nil
	}, redisproc.Patience, 100*time.Millisecond)
}

// A failover client works with TLS in its TLSConfig, and is refused with the reason if only its Dialer does the TLS.
// Sentinel and a routing client work with that Dialer.
func TestFailoverClientOverTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if runApart(t) {
		return
	}
	a := newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	config.RootCAs.AddCert(a.root(t))
	master := redistest.ReservePort(t)
	args, lines := []string{"--tls-port", master}, "sentinel monitor main 127.0.0.1 "+master+" 2\n"
	for k, v := range map[string]string{"cert-file": a.file("server"), "key-file": a.file("server-key"), "ca-cert-file": a.file("ca"), "auth-clients": "no", "replication": "yes"} {
		args, lines = append(args, "--tls-"+k, v), lines+"tls-"+k+" "+v+"\n"
	}
	redistest.Start(t, 1, redisproc.Options{Args: args})
	opt := redis.FailoverOptions{MasterName: "main", TLSConfig: config}
	for range 2 {
		port := redistest.ReservePort(t)
		redistest.Start(t, 1, redisproc.Options{Sentinel: lines + "tls-port " + port + "\n"})
		opt.SentinelAddrs = append(opt.SentinelAddrs, "127.0.0.1:"+port)
	}
	require.NoError(t, initNodes(t, clientOfGroup(t, opt)))

	try := func(nodes ...redlock.Node) error {
		return locktest.OverRealGroup(t, nodes, silently).Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(time.Second))
	}
	opt.TLSConfig, opt.Dialer = nil, (&tls.Dialer{Config: config}).DialContext
	require.ErrorContains(t, try(clientOfGroup(t, opt)), "does not show in TLSConfig")
	require.NoError(t, try(redlock.Sentinel(&opt)))
	routing := universalClient(t, redis.UniversalOptions{MasterName: "main", Addrs: opt.SentinelAddrs, Dialer: opt.Dialer, RouteRandomly: true})
	require.NoError(t, try(redlock.Universal(routing)...), "this kind of client shows its Dialer")
}

func TestFailoverClientWhoseSentinelIsAStray(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, declared := monitoredMaster(t, 2, "")
	require.NoError(t, initNodes(t, redlock.Sentinel(&declared)))
	stray, opt := monitoredMaster(t, 1, "")
	admin := redistest.Admin(t, stray.Sentinels[0])
	require.NoError(t, admin.Do(t.Context(), "sentinel", "set", "main", "quorum", 2).Err())
	l := locktest.OverRealGroup(t, []redlock.Node{clientOfGroup(t, opt)}, silently)
	_, err := l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "may be a stray")

	host, port, _ := strings.Cut(g.Master.Addr(), ":")
	require.NoError(t, admin.Do(t.Context(), "sentinel", "remove", "main").Err())
	require.NoError(t, admin.Do(t.Context(), "sentinel", "monitor", "main", host, port, 2).Err())
	require.Eventually(t, func() bool {
		m, err := locktest.NodesOf(l).Groups[0].Master(0)
		return err == nil && m.Addr == g.Master.Addr()
	}, redisproc.Patience, 100*time.Millisecond)
}

// On its first use the client waits for all its sentinels, until its own ReadTimeout.
func TestFailoverClientWithAHungSentinel(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if runApart(t) {
		return
	}
	const readTimeout = 5 * time.Second
	g := locktest.StartGroup(t)
	time.Sleep(readTimeout) // a slow lookup understates the master's age, and the seal must not seem older than that
	require.NoError(t, initNodes(t, locktest.GroupNode(g)))
	g.Sentinels[0].Stop()
	defer g.Sentinels[0].Cont()
	node := clientOfGroup(t, redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs(), ReadTimeout: readTimeout})
	_, err := locktest.OverRealGroup(t, []redlock.Node{node}, silently).TryAcquire(t.Context(), "x")
	require.NoError(t, err)
}
