package main

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// kind is a kind of deployment, by its name in the table.
type kind string

const (
	kindPlain    kind = "plain"    // three independent servers
	kindTLS      kind = "TLS"      // the same over TLS
	kindSingle   kind = "single"   // one server
	kindSentinel kind = "Sentinel" // a master and three sentinels
	kindFailover kind = "failover" // the same with a replica
	kindCluster  kind = "Cluster"  // three masters
	kindEndpoint kind = "endpoint" // a master and two replicas, behind an address that moves
	kindEtcd     kind = "etcd"     // three members
)

// masterName is how the sentinels know their master.
const masterName = "bench"

// deployment is running servers. All measurements share them, each through links of its own.
type deployment struct {
	kind    kind
	procs   []*redisproc.Server
	members *etcdCluster // instead of procs
	servers []string     // the addresses of all servers
	given   []string     // the addresses that clients are configured with
	tls     *tls.Config  // of clients; nil without TLS
}

// startDeployments starts one deployment of each kind, side by side: Sentinel, Cluster and etcd each need
// seconds to agree. It leaves etcd out if that is not installed or not asked for.
func (p *networkPlan) startDeployments(ctx context.Context, kinds ...kind) (all map[kind]*deployment, stop func(), err error) {
	all = make(map[kind]*deployment)
	errs := make([]error, len(kinds))
	var wg sync.WaitGroup
	for i, k := range kinds {
		if k == kindEtcd && (p.etcd == "" || !slices.Contains(p.impls, nameEtcd)) {
			continue
		}
		d := &deployment{kind: k}
		all[k] = d
		wg.Go(func() {
			if err := d.start(ctx, p.etcd); err != nil {
				errs[i] = fmt.Errorf("starting %s: %w", k, err)
			}
		})
	}
	wg.Wait()
	stop = func() {
		for _, d := range all {
			d.close()
		}
	}
	if err := errors.Join(errs...); err != nil {
		stop()
		return nil, nil, err
	}
	return all, stop, nil
}

// start starts the servers and seals them. The caller closes the deployment, also after an error.
func (d *deployment) start(ctx context.Context, etcd string) (err error) {
	switch d.kind {
	case kindEtcd:
		d.members, err = startEtcd(ctx, etcd)
		if err == nil {
			d.servers, d.given = d.members.addrs, d.members.addrs
		}
		return err
	case kindTLS:
		if err := d.startTLS(ctx, 3); err != nil {
			return err
		}
		return d.seal(ctx)
	case kindSentinel, kindFailover:
		replicas := 0 // so that a busy machine cannot cause a failover
		if d.kind == kindFailover {
			replicas = 1
		}
		g, err := redisproc.StartGroup(ctx, masterName, replicas, 3)
		if err != nil {
			return err
		}
		d.procs, d.given = slices.Concat([]*redisproc.Server{g.Master}, g.Replicas, g.Sentinels), g.Addrs()
	case kindCluster:
		c, err := redisproc.StartCluster(ctx, 3, 0)
		if err != nil {
			return err
		}
		d.procs = c.Servers()
	case kindSingle:
		d.procs, err = redisproc.StartN(ctx, 1, redisproc.Options{})
	default:
		d.procs, err = redisproc.StartN(ctx, 3, redisproc.Options{})
	}
	if err != nil {
		return err
	}
	for _, s := range d.procs {
		d.servers = append(d.servers, s.Addr())
	}
	if d.given == nil {
		d.given = d.servers
	}
	return d.seal(ctx)
}

func (d *deployment) close() {
	for _, s := range d.procs {
		_ = s.Close()
	}
	if d.members != nil {
		d.members.close()
	}
}

// cpuTime is the user and system time of all servers so far, or 0 on a system without /proc.
func (d *deployment) cpuTime() (sum time.Duration) {
	var pids []int
	for _, s := range d.procs {
		pids = append(pids, s.PID())
	}
	if d.members != nil {
		for _, cmd := range d.members.cmds {
			pids = append(pids, cmd.Process.Pid)
		}
	}
	for _, pid := range pids {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if fields := strings.Fields(string(stat)); len(fields) > 14 {
			user, _ := strconv.Atoi(fields[13])
			system, _ := strconv.Atoi(fields[14])
			sum += time.Duration(user+system) * 10 * time.Millisecond
		}
	}
	return sum
}

func (d *deployment) startTLS(ctx context.Context, n int) error {
	dir, err := os.MkdirTemp("", "redlock-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) // a server reads its certificate when it starts
	file := filepath.Join(dir, "server.pem")
	key, err := newKey(ecdsaBits)
	if err != nil {
		return err
	}
	d.tls, err = writeCertificate(file, key)
	if err != nil {
		return err
	}
	for failures := 0; len(d.procs) < n; {
		addr, s, err := startTLSServer(ctx, file)
		if err == nil {
			d.procs, d.servers = append(d.procs, s), append(d.servers, addr)
			continue
		}

		// A free port may be taken before the server binds it.
		failures++
		if failures == 3 {
			return err
		}
	}
	d.given = d.servers
	return nil
}

func startTLSServer(ctx context.Context, pemFile string) (addr string, s *redisproc.Server, err error) {
	addrs, err := freeAddrs(ctx, 1)
	if err != nil {
		return "", nil, err
	}
	addr = addrs[0]
	_, port, _ := net.SplitHostPort(addr)
	s, err = redisproc.Start(ctx, redisproc.Options{Args: []string{
		"--tls-port", port, "--tls-cert-file", pemFile, "--tls-key-file", pemFile, "--tls-auth-clients", "no",
	}})
	return addr, s, err
}

// writeCertificate writes a self-signed certificate with its key, and returns a configuration that trusts it.
func writeCertificate(file string, key crypto.Signer) (*tls.Config, error) {
	const name = "bench.test"
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(24 * time.Hour)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return &tls.Config{RootCAs: roots, ServerName: name}, os.WriteFile(file, text, 0o600)
}

// seal runs InitForce without a delay, so that a library that cannot connect from afar still gets its rows.
func (d *deployment) seal(ctx context.Context) error {
	r, err := d.route(ctx, 0)
	if err != nil {
		return err
	}
	defer r.close()
	l, err := newLocker(r.nodes(), redlock.WithNodeTimeout(5*time.Second))
	if err != nil {
		return err
	}
	return errors.Join(l.InitForce(ctx), l.Close())
}

// oneAddress is the deployment for clients that have to discover all servers but the first.
func (d *deployment) oneAddress() *deployment {
	c := *d
	c.given = d.given[:1]
	return &c
}

// route is one client's links to the servers of a deployment, so what they count is that client's alone.
type route struct {
	*deployment
	links []*link // in the order of the servers
}

// route puts server i at a distance of rtts[i]; the last of rtts is also that of all further servers.
func (d *deployment) route(ctx context.Context, rtts ...time.Duration) (*route, error) {
	r := &route{deployment: d}
	for i, addr := range d.servers {
		rtt := rtts[min(i, len(rtts)-1)]
		back := rtt / 2
		if back < time.Millisecond { // an idle Go process sleeps for at least that long
			back = 0
		}
		l, err := newLink(ctx, addr, rtt-back, back)
		if err != nil {
			r.close()
			return nil, err
		}
		r.links = append(r.links, l)
	}
	return r, nil
}

// dial is the dialer of every client, so that a server that it discovers is behind a link, too.
// By go-redis' convention a dialer does the TLS handshake itself. A route without links connects directly.
func (r *route) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if r.links == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	i := slices.Index(r.servers, addr)
	if i < 0 {
		return nil, fmt.Errorf("%s is no server of this deployment", addr)
	}
	conn, err := r.links[i].dial(ctx)
	if err != nil || r.tls == nil {
		return conn, err
	}
	secure := tls.Client(conn, r.tls)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}

// most is the highest count of any link.
func (r *route) most(count func(*link) int64) (n int64) {
	for _, l := range r.links {
		n = max(n, count(l))
	}
	return n
}

// traffic is the counts of a route's links, added up over all servers.
type traffic struct{ opened, commands, polls, sent, received float64 }

// since is the traffic that has passed after an earlier count. After the zero value that is all of it.
func (r *route) since(before traffic) traffic {
	t := traffic{-before.opened, -before.commands, -before.polls, -before.sent, -before.received}
	for _, l := range r.links {
		t.opened += float64(l.opened.Load())
		t.commands += float64(l.commands.Load())
		t.polls += float64(l.polls.Load())
		t.sent += float64(l.sent.Load())
		t.received += float64(l.received.Load())
	}
	return t
}

// totals is the traffic so far.
func (r *route) totals() traffic { return r.since(traffic{}) }

func (r *route) close() {
	for _, l := range r.links {
		l.close()
	}
}
