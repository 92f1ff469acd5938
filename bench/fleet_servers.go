package main

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// This file starts the servers of "bench -fleet", with the settings that docs/topologies.md advises. The groups and
// Clusters of package redisproc do not fit: they announce ports without TLS, and their short timers turn a stall into a failover.

const (
	ecdsaBits    = 256 // the key size that selects ECDSA; all others are of RSA
	leastRSABits = 2048
	clusterSlots = 16384
)

// fleetServer is a data server or a sentinel.
type fleetServer struct {
	proc  *redisproc.Server
	addr  string        // for clients and for other servers; it speaks TLS if the site does
	bus   string        // the address of the cluster bus
	admin *redis.Client // never uses TLS, so that the program's own requests cost no handshakes
}

// site is the servers of one cell of the fleet's table. An event strikes masters[0].
type site struct {
	kind                         kind
	masters, replicas, sentinels []*fleetServer
	all                          []*fleetServer
	leader                       atomic.Pointer[fleetServer] // masters[0], or its successor after failOver
	tls                          *tls.Config                 // of clients; nil without TLS
	dir                          string                      // holds the certificate
}

// start starts the servers, and waits until they know each other. With keyBits of 0 they do not speak TLS.
// The caller closes the site, also after an error.
func (s *site) start(ctx context.Context, keyBits int) error {
	if err := redisproc.CheckFailovers(ctx); err != nil {
		return err
	}
	if keyBits > 0 {
		if err := s.makeCertificate(keyBits); err != nil {
			return err
		}
	}

	switch s.kind {
	case kindCluster:
		return s.startCluster(ctx)
	case kindSentinel:
		if err := s.startReplicated(ctx); err != nil {
			return err
		}
		return s.startSentinels(ctx)
	}
	return s.startReplicated(ctx)
}

func (s *site) close() {
	for _, server := range s.all {
		_ = server.admin.Close()
		_ = server.proc.Close()
	}
	_ = os.RemoveAll(s.dir)
}

func (s *site) certificate() string { return filepath.Join(s.dir, "server.pem") }

func (s *site) makeCertificate(keyBits int) error {
	key, err := newKey(keyBits)
	if err != nil {
		return err
	}
	s.dir, err = os.MkdirTemp("", "redlock-bench-")
	if err != nil {
		return err
	}
	s.tls, err = writeCertificate(s.certificate(), key)
	if err != nil {
		return err
	}

	// Go also offers ML-KEM by default. Its key would cost this process CPU in every handshake, which real clients
	// spend on machines of their own.
	s.tls.CurvePreferences = []tls.CurveID{tls.X25519}
	return nil
}

func newKey(bits int) (crypto.Signer, error) {
	if bits == ecdsaBits {
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	return rsa.GenerateKey(rand.Reader, bits)
}

// add starts count servers with the given settings, or sentinels if watch has the lines that name their master.
func (s *site) add(ctx context.Context, count int, watch string, settings ...[2]string) (added []*fleetServer, err error) {
	for failures := 0; len(added) < count; {
		server, err := s.startServer(ctx, watch, settings)
		if err == nil {
			added = append(added, server)
			s.all = append(s.all, server)
			continue
		}

		// A free port may be taken before the server binds it.
		failures++
		if failures == 3 {
			return nil, err
		}
	}
	return added, nil
}

func (s *site) startServer(ctx context.Context, watch string, settings [][2]string) (*fleetServer, error) {
	free, err := freeAddrs(ctx, 2)
	if err != nil {
		return nil, err
	}
	server := &fleetServer{addr: free[0], bus: free[1]}

	if s.kind == kindCluster {
		settings = slices.Concat(settings, [][2]string{{"cluster-port", portOf(server.bus)}})
	}
	if s.tls != nil {
		file := s.certificate()
		settings = slices.Concat(settings, [][2]string{
			{"tls-port", portOf(server.addr)}, {"tls-cert-file", file}, {"tls-key-file", file}, {"tls-ca-cert-file", file},
			{"tls-auth-clients", "no"},
			{"tls-replication", "yes"}, {"tls-cluster", "yes"}, // without these, servers announce their other port to clients
		})
	}

	opt := redisproc.Options{Sentinel: watch}
	for _, setting := range settings {
		if watch == "" {
			opt.Args = append(opt.Args, "--"+setting[0], setting[1])
		} else {
			opt.Sentinel += fmt.Sprintf("%s %q\n", setting[0], setting[1])
		}
	}
	server.proc, err = redisproc.Start(ctx, opt)
	if err != nil {
		return nil, err
	}

	if s.tls == nil {
		server.addr = server.proc.Addr()
	}
	server.admin = redis.NewClient(&redis.Options{Addr: server.proc.Addr(), Protocol: 2, ReadTimeout: redisproc.Patience})
	return server, nil
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func addrsOf(servers []*fleetServer) (addrs []string) {
	for _, server := range servers {
		addrs = append(addrs, server.addr)
	}
	return addrs
}

// startReplicated starts a master with two replicas.
func (s *site) startReplicated(ctx context.Context) error {
	servers, err := s.add(ctx, 3, "", [2]string{"repl-diskless-sync-delay", "0"}, [2]string{"min-replicas-to-write", "1"})
	if err != nil {
		return err
	}
	s.masters, s.replicas = servers[:1], servers[1:]
	s.leader.Store(s.masters[0])

	for _, replica := range s.replicas {
		if err := replica.follow(ctx, s.masters[0]); err != nil {
			return err
		}
	}
	return awaitText(ctx, s.masters, "min_slaves_good_slaves:2", "info", "replication")
}

func (f *fleetServer) follow(ctx context.Context, master *fleetServer) error {
	return f.admin.Do(ctx, "replicaof", "127.0.0.1", portOf(master.addr)).Err()
}

func (s *site) startSentinels(ctx context.Context) (err error) {
	watch := fmt.Sprintf("sentinel monitor %[1]s 127.0.0.1 %[2]s 2\nsentinel down-after-milliseconds %[1]s %[3]d\nsentinel failover-timeout %[1]s 10000\n",
		masterName, portOf(s.masters[0].addr), downAfter.Milliseconds())
	s.sentinels, err = s.add(ctx, 3, watch)
	if err != nil {
		return err
	}
	return awaitText(ctx, s.sentinels, "slaves=2,sentinels=3", "info", "sentinel")
}

// startCluster starts three masters with a replica each.
func (s *site) startCluster(ctx context.Context) error {
	const masters = 3
	servers, err := s.add(ctx, 2*masters, "", [2]string{"repl-diskless-sync-delay", "0"}, [2]string{"cluster-enabled", "yes"},
		[2]string{"cluster-node-timeout", strconv.FormatInt(downAfter.Milliseconds(), 10)}, [2]string{"cluster-require-full-coverage", "no"})
	if err != nil {
		return err
	}
	s.masters, s.replicas = servers[:masters], servers[masters:]
	s.leader.Store(s.masters[0])

	for i, master := range s.masters {
		err = errors.Join(err, master.admin.ClusterAddSlotsRange(ctx, i*clusterSlots/masters, (i+1)*clusterSlots/masters-1).Err())
		// Distinct epochs spare the masters from resolving collisions.
		err = errors.Join(err, master.admin.Do(ctx, "cluster", "set-config-epoch", i+1).Err())
	}
	// Each server meets all others, since gossip would take seconds to introduce them.
	for i, server := range servers {
		for _, other := range servers[:i] {
			err = errors.Join(err, server.admin.Do(ctx, "cluster", "meet", "127.0.0.1", portOf(other.addr), portOf(other.bus)).Err())
		}
	}
	if err != nil {
		return err
	}

	for i, master := range s.masters {
		id, err := master.admin.Do(ctx, "cluster", "myid").Text()
		if err != nil {
			return err
		}
		// REPLICATE fails until the replica has met its master.
		if err := awaitText(ctx, s.replicas[i:i+1], "OK", "cluster", "replicate", id); err != nil {
			return err
		}
	}

	if err := awaitText(ctx, s.replicas, "master_link_status:up", "info", "replication"); err != nil {
		return err
	}
	if err := awaitText(ctx, servers, "cluster_slots_ok:"+strconv.Itoa(clusterSlots), "cluster", "info"); err != nil {
		return err
	}
	return awaitText(ctx, servers, "cluster_state:ok", "cluster", "info")
}

// awaitText repeats a command on each server until its reply contains want.
func awaitText(ctx context.Context, servers []*fleetServer, want string, command ...any) error {
	ctx, cancel := context.WithTimeout(ctx, redisproc.Patience)
	defer cancel()

	for _, server := range servers {
		for {
			reply, err := server.admin.Do(ctx, command...).Text()
			if strings.Contains(reply, want) {
				break
			}
			if !pause(ctx, 50*time.Millisecond) {
				return fmt.Errorf("%s: no %q in the reply to %v: %w", server.addr, want, command, errors.Join(ctx.Err(), err))
			}
		}
	}
	return nil
}

// stall stops the master for stallSeconds.
func (s *site) stall(ctx context.Context) error {
	s.masters[0].proc.Stop()
	defer s.masters[0].proc.Cont()

	pause(ctx, stallSeconds*time.Second)
	return ctx.Err()
}

// failOver kills the master, and returns when a replica has replaced it.
func (s *site) failOver(ctx context.Context) error {
	s.masters[0].proc.Kill()

	if s.kind == kindEndpoint {
		// The program acts as the provider, and takes as long to notice the crash as the sentinels do.
		pause(ctx, downAfter)
		if err := s.replicas[0].admin.Do(ctx, "replicaof", "no", "one").Err(); err != nil {
			return err
		}
		s.leader.Store(s.replicas[0])
		return s.replicas[1].follow(ctx, s.replicas[0])
	}

	for pause(ctx, 100*time.Millisecond) {
		if promoted := s.promoted(ctx); len(promoted) > 0 {
			s.leader.Store(promoted[0])
			return nil
		}
	}
	return fmt.Errorf("no replica was promoted: %w", ctx.Err())
}

// promoted returns the servers that began as replicas, and are masters now.
func (s *site) promoted(ctx context.Context) (masters []*fleetServer) {
	for _, replica := range s.replicas {
		if strings.Contains(replica.admin.Info(ctx, "replication").Val(), "role:master") {
			masters = append(masters, replica)
		}
	}
	return masters
}

// serverUse is what INFO says of a server's load.
type serverUse struct {
	cpu     float64 // seconds since its start
	clients float64
}

// readUse returns the load of each server.
func readUse(ctx context.Context, servers []*fleetServer) (map[*fleetServer]serverUse, error) {
	all := make(map[*fleetServer]serverUse)
	for _, server := range servers {
		info := server.admin.InfoMap(ctx)
		user, userErr := strconv.ParseFloat(info.Item("CPU", "used_cpu_user"), 64)
		system, systemErr := strconv.ParseFloat(info.Item("CPU", "used_cpu_sys"), 64)
		clients, clientsErr := strconv.ParseFloat(info.Item("Clients", "connected_clients"), 64)
		if err := errors.Join(info.Err(), userErr, systemErr, clientsErr); err != nil {
			return nil, fmt.Errorf("reading INFO of %s: %w", server.addr, err)
		}
		all[server] = serverUse{cpu: user + system, clients: clients}
	}
	return all, nil
}
