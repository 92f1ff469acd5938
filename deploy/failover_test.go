package deploy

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
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file runs sentinel/planned-failover.sh on real groups.

// The exit codes of the script.
const (
	notOrdered = 1
	unfinished = 2
)

// plannedGroup is the Sentinel group of the manual, and the host from which an operator fails it over.
type plannedGroup struct {
	*redisproc.Group
	t        *testing.T
	host     *host
	sentinel string // the address that the script is given
}

// startPlannedGroup starts a sealed group, whose servers are a round trip away from everybody.
func startPlannedGroup(t *testing.T, roundTrip time.Duration) *plannedGroup {
	t.Helper()
	h := newHost(t)
	front := func(server string) (string, error) {
		if roundTrip == 0 {
			return server, nil
		}
		proxy, err := faultproxy.New(server)
		if err != nil {
			return "", err
		}
		t.Cleanup(proxy.Close)
		proxy.Set(faultproxy.Fault{DelayUp: roundTrip / 2, DelayDown: roundTrip / 2})
		return proxy.Addr(), nil
	}
	group, err := redisproc.StartGroupBehind(t.Context(), "main", 2, 3, front, "--min-replicas-to-write", "1")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, group.Close()) })
	g := &plannedGroup{group, t, h, group.Sentinels[0].Addr()}
	g.tell(g.Sentinels, "sentinel set main down-after-milliseconds 5000 failover-timeout 60000")
	g.tell(g.Sentinels, "sentinel debug info-period 10000 publish-period 2000 ask-period 1000") // Redis' defaults
	g.seal("redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/main")

	// The master calls a replica online while that still loads its data.
	for _, replica := range g.Replicas {
		admin := redistest.Admin(t, replica)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Contains(c, admin.Info(t.Context(), "replication").Val(), "master_link_status:up")
		}, redisproc.Patience, 20*time.Millisecond)
	}
	return g
}

func (g *plannedGroup) seal(nodes string) {
	g.host.env = append(g.host.env, "REDLOCK_NODES="+nodes)
	require.EventuallyWithT(g.t, func(c *assert.CollectT) { // the master takes writes once a replica is in sync
		out, err := g.host.run(g.t, "redlock init --force && redlock check")
		require.NoError(c, err, out)
	}, redisproc.Patience, 100*time.Millisecond)
}

func (g *plannedGroup) tell(servers []*redisproc.Server, command string) {
	g.t.Helper()
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	for _, s := range servers {
		require.NoError(g.t, redistest.Admin(g.t, s).Do(g.t.Context(), args...).Err())
	}
}

// failOver runs the script with more variables, and returns its exit code and its output.
func (g *plannedGroup) failOver(env ...string) (code int, out string) {
	g.t.Helper()
	host, port, err := net.SplitHostPort(g.sentinel)
	require.NoError(g.t, err)
	cmd := exec.CommandContext(g.t.Context(), "sh", "-c", `export SCRIPT=$$; exec sentinel/planned-failover.sh "$@"`, "sh", host, port, g.Name)
	cmd.Env = append(append(cmd.Env, g.host.env...), env...)
	text, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(text)
}

// before returns the variable with which the script runs a shell command before it sends a server the given words.
func (g *plannedGroup) before(words, command string) string {
	return before(g.t, words, command)
}

func before(t *testing.T, words, command string) string {
	path := filepath.Join(t.TempDir(), "cli")
	testmain.WriteProgram(t, path, fmt.Sprintf("#!/bin/sh\ncase \"$*\" in *'%s'*) %s ;; esac\nexec redis-cli \"$@\"\n", words, command))
	return "REDIS_CLI=" + path
}

// allowLongPause gives the script its longest pause, so that it does not refuse on a busy machine.
func (g *plannedGroup) allowLongPause() {
	g.tell(g.Sentinels, "sentinel set main down-after-milliseconds 20000")
}

// lockLoad is two processes that compete for one lock, and a third that holds four.
type lockLoad struct {
	held []*redlock.Lease
	stop func()

	mu        sync.Mutex
	last      *redlock.Lease
	grantedAt time.Time
	longest   time.Duration // without a grant
	overlaps  int
}

func (g *plannedGroup) startLoad() *lockLoad {
	return startLoad(g.t, locktest.GroupNode(g.Group))
}

func startLoad(t *testing.T, group redlock.Node) *lockLoad {
	load := new(lockLoad)
	open := func() *redlock.Locker {
		return locktest.OverRealGroup(t, []redlock.Node{group}, locktest.NoLog)
	}

	holder := open()
	for i := range 4 {
		lease, err := holder.Acquire(t.Context(), fmt.Sprint("held", i))
		require.NoError(t, err)
		load.held = append(load.held, lease)
		time.Sleep(800 * time.Millisecond) // which spreads their renewals
	}
	load.grantedAt = time.Now()

	running, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	load.stop = func() { cancel(); callers.Wait() }
	t.Cleanup(load.stop)
	for range 2 {
		l := open()
		callers.Go(func() {
			for i := 0; running.Err() == nil; i++ {
				load.try(running, l, i%len(load.held))
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return load
}

// try tries one of the held locks, and then the contested one.
func (load *lockLoad) try(ctx context.Context, l *redlock.Locker, held int) {
	stolen, err := l.TryAcquire(ctx, fmt.Sprint("held", held))
	if err == nil {
		load.record(stolen, load.held[held])
		_ = stolen.Release(ctx)
	}
	if lease, err := l.TryAcquire(ctx, "contested"); err == nil {
		load.record(lease, nil)
		time.Sleep(20 * time.Millisecond)
		_ = lease.Release(ctx) // the Locker repeats one that fails
	}
}

// record counts a grant. rival is the lease that had the lock before, or nil for the contested lock.
func (load *lockLoad) record(lease, rival *redlock.Lease) {
	load.mu.Lock()
	defer load.mu.Unlock()
	if rival == nil {
		rival, load.last = load.last, lease
		load.longest, load.grantedAt = max(load.longest, time.Since(load.grantedAt)), time.Now()
	}
	if rival != nil && rival.Err() == nil {
		load.overlaps++
	}
}

// finish is awaitGrant, and also requires that no lease was lost.
func (load *lockLoad) finish(t *testing.T) time.Duration {
	t.Helper()
	longest := load.awaitGrant(t)
	for _, lease := range load.held {
		require.NoError(t, lease.Release(t.Context()))
	}
	return longest
}

// awaitGrant ends the load after one more grant, requires that no lease had a rival, and returns the longest pause.
func (load *lockLoad) awaitGrant(t *testing.T) time.Duration {
	t.Helper()
	ended := time.Now()
	require.Eventually(t, func() bool {
		load.mu.Lock()
		defer load.mu.Unlock()
		return load.grantedAt.After(ended)
	}, 3*time.Minute, 20*time.Millisecond)
	load.stop()
	require.Zero(t, load.overlaps)
	return load.longest
}

func TestPlannedFailoverKeepsLeasesAndWrites(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	load, old := g.startLoad(), g.Master

	// An application writes to the old master throughout, and counts the writes that were acknowledged.
	var acknowledged atomic.Int64
	var refusal error
	var writer sync.WaitGroup
	writer.Go(func() { // until its first error
		app := redis.NewClient(&redis.Options{Addr: old.Addr(), MaxRetries: -1, ReadTimeout: time.Minute})
		defer app.Close()
		for ; refusal == nil; time.Sleep(time.Millisecond) {
			if refusal = app.Incr(t.Context(), "orders").Err(); refusal == nil {
				acknowledged.Add(1)
			}
		}
	})

	code, out := g.failOver()
	require.Zero(t, code, out)
	writer.Wait()
	require.NoError(t, g.Settled(t.Context()))

	require.NotEqual(t, old, g.Master)
	require.Contains(t, out, "its master is "+strings.Replace(g.Master.Addr(), ":", " port ", 1))
	require.Regexp(t, "EOF|reset|READONLY|REDIRECT", refusal.Error())

	// The new master has exactly the acknowledged writes.
	orders, err := redistest.Admin(t, g.Master).Get(t.Context(), "orders").Int64()
	require.NoError(t, err)
	require.Equal(t, acknowledged.Load(), orders)

	t.Log("the longest time without a grant:", load.finish(t))
}

func TestPlannedFailoverChangesNothingUnlessItCanFinish(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	master := []*redisproc.Server{g.Master}
	refuses := func(why string, env ...string) {
		t.Helper()
		code, out := g.failOver(env...)
		require.Equal(t, notOrdered, code, out)
		require.Contains(t, out, why)
		named, err := g.Named(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, g.Master.Addr(), named)
		require.NoError(t, redistest.Admin(t, g.Master).Incr(t.Context(), "orders").Err())
	}
	refuses("does not list the sentinels", "REDLOCK_NODES="+g.host.server.Addr())
	refuses("not all nodes vote", "REDLOCK_MAX_TTL=1m")
	refuses("number of seconds", "VOTE_WAIT=2m")

	g.tell(g.Sentinels[:1], "sentinel set main down-after-milliseconds 2000")
	refuses("no time for a pause")
	g.tell(g.Sentinels[:1], "sentinel set main down-after-milliseconds 60000") // so a pause that stayed would fail the writes

	g.tell(master, "acl setuser default -replicaof")
	refuses("NOPERM")
	g.tell(master, "acl setuser default +replicaof")

	g.tell(g.Replicas[:1], "config set masterauth secret")
	refuses("set masterauth")
	require.NoError(t, redistest.Admin(t, g.Replicas[0]).ConfigSet(t.Context(), "masterauth", "").Err())

	lagging := g.Replicas[1]
	defer lagging.Cont()
	refuses("has not caught up", g.before("client pause 10000", fmt.Sprint("kill -STOP ", lagging.PID())))
	refuses("cannot use the replica")
	lagging.Cont()
	refuses("interrupted", g.before("client pause 10000", `redis-cli "$@"; kill -TERM "$SCRIPT"; exit`))
}

func TestPlannedFailoverGoesOnIfTheAnswerToItsOrderIsLost(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	loses := g.before("failover main", `case "$*" in *exist) ;; *) redis-cli "$@" >/dev/null; echo Error: Server closed the connection; exit 1 ;; esac`)
	code, out := g.failOver(strings.Replace(loses, "REDIS_CLI", "SENTINEL_CLI", 1))
	require.Zero(t, code, out)
	require.Contains(t, out, "did not answer the order")
}

// The pause ends by itself, and the failover goes on as a plain one.
func TestPlannedFailoverThatIsKilled(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	load, old := g.startLoad(), g.Master
	code, out := g.failOver(g.before(" replicaof ", `kill -KILL "$SCRIPT"; exit`))
	require.Equal(t, -1, code, out)
	require.Eventually(t, func() bool { return g.Settled(t.Context()) == nil }, 2*time.Minute, time.Second)
	require.NotEqual(t, old, g.Master)
	t.Log("the longest time without a grant:", load.awaitGrant(t))
}

// The sentinel dies after the promotion. The others still name the old master, which is a replica now, until they fail over.
func TestPlannedFailoverThatIsAbandoned(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	load := g.startLoad()
	code, out := g.failOver("VOTE_WAIT=3", g.before(" replicaof ", fmt.Sprint("kill -KILL ", g.Sentinels[0].PID())))
	require.Equal(t, unfinished, code, out)
	require.Contains(t, out, "abandoned the failover or stopped")
	t.Log("the longest time without a grant:", load.awaitGrant(t))
}

// The procedure of docs/operations.md. With -v the test prints the figures of docs/design/failovers.md.
func TestRollingRestartOfAGroup(t *testing.T) {
	testmain.Long(t)
	for _, roundTrip := range []time.Duration{0, 5 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			t.Parallel()
			g := startPlannedGroup(t, roundTrip)
			load := g.startLoad()

			require.NoError(t, g.UpgradeBy(t.Context(), "", func(ctx context.Context) error {
				if code, out := g.failOver(); code != 0 {
					return errors.New(out)
				}
				return g.Settled(ctx)
			}))
			for _, s := range g.Sentinels {
				require.NoError(t, s.Restart(t.Context(), false))
				time.Sleep(30 * time.Second)
			}

			t.Log("the longest time without a grant:", load.finish(t))
		})
	}
}

func TestPlannedFailoverWithPasswordsAndTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	h := newHost(t)
	write := func(name, text string) string {
		path := filepath.Join(h.dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	certificate := write("tls.pem", selfSigned(t))
	tls := fmt.Sprintf("tls-cert-file %[1]s\ntls-key-file %[1]s\ntls-ca-cert-file %[1]s\ntls-auth-clients no\ntls-replication yes\n", certificate)
	const secret, sentinelSecret = "a $ecret*", "another"
	ports := reservePorts(t, 3)
	for i, port := range ports[:2] {
		conf := tls + fmt.Sprintf("tls-port %s\nrequirepass %[2]q\nmasterauth %[2]q\nrepl-diskless-sync-delay 0\nmin-replicas-to-write 1\n", port, secret)
		if i > 0 {
			conf += "replicaof 127.0.0.1 " + ports[0] + "\n"
		}
		startFromFile(t, write(port+".conf", conf))
	}
	conf := fmt.Sprintf("tls-port %s\nrequirepass %s\nsentinel monitor main 127.0.0.1 %s 1\nsentinel auth-pass main %q\n", ports[2], sentinelSecret, ports[0], secret)
	startFromFile(t, write("sentinel.conf", tls+conf), "--sentinel")

	passwords := []string{write("password", secret+"\n"), write("sentinel-password", sentinelSecret+"\r\n")}
	cli := "redis-cli --tls --cacert " + certificate
	h.env = append(h.env, "SSL_CERT_FILE="+certificate, "REDLOCK_PASSWORD_FILE="+passwords[0], "REDLOCK_SENTINEL_PASSWORD_FILE="+passwords[1],
		"REDIS_CLI="+cli, "SENTINEL_CLI="+cli, "REDIS_PASSWORD_FILE="+passwords[0], "SENTINEL_PASSWORD_FILE="+passwords[1])
	g := &plannedGroup{&redisproc.Group{Name: "main"}, t, h, "127.0.0.1:" + ports[2]}
	g.seal("rediss+sentinel://" + g.sentinel + "/main")
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the sentinel may have started before the master listened
		out, err := h.run(t, fmt.Sprintf("REDISCLI_AUTH=%s %s -p %s sentinel master main", sentinelSecret, cli, ports[2]))
		require.NoError(c, err, out)
		require.Contains(c, out, "flags\nmaster\n")
	}, redisproc.Patience, 100*time.Millisecond)

	code, out := g.failOver("REDIS_PASSWORD_FILE=" + passwords[1])
	require.Equal(t, notOrdered, code, out)
	require.Contains(t, out, "cannot use the master")
	require.NotContains(t, out, sentinelSecret)
	require.Eventually(t, func() bool { // the sentinel finds the replica within ten seconds
		code, out = g.failOver()
		return code != notOrdered
	}, time.Minute, time.Second)
	require.Zero(t, code, out)
	require.Contains(t, read(t, filepath.Join(h.dir, ports[0]+".conf")), "replicaof 127.0.0.1 "+ports[1], "the old master restarts as a replica")
}

// startFromFile starts a server that has only the TLS port of its configuration file. A test that fails shows its log.
func startFromFile(t *testing.T, conf string, args ...string) {
	t.Helper()
	binary, err := redisproc.Find()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), binary, append(append([]string{conf}, args...), "--port", "0", "--bind", "127.0.0.1", "--dir", t.TempDir())...)
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())

	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("the log of the server of %s (%v):\n%s", conf, cmd.ProcessState, log.String())
		}
	})
}

// reservePorts returns ports that stay free for the test's servers.
func reservePorts(t *testing.T, count int) (ports []string) {
	t.Helper()
	for range count {
		ports = append(ports, redistest.ReservePort(t))
	}
	return ports
}

// selfSigned returns a certificate for 127.0.0.1, followed by its key.
func selfSigned(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
}
