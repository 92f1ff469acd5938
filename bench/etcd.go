package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

var errNoEtcd = errors.New("no etcd in PATH")

// etcdCluster is three members on loopback, which reach each other without a delay.
type etcdCluster struct {
	dir   string
	addrs []string // for clients
	cmds  []*exec.Cmd
}

// freeAddrs returns distinct addresses on which nothing listens.
func freeAddrs(ctx context.Context, count int) (addrs []string, err error) {
	for range count {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer ln.Close()
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs, nil
}

// startEtcd returns once the members have a leader. Their data is in memory where the system
// has a folder for that, since the Redis servers do not wait for a disk either.
func startEtcd(ctx context.Context, binary string) (*etcdCluster, error) {
	addrs, err := freeAddrs(ctx, 6)
	if err != nil {
		return nil, err
	}
	c, peers := &etcdCluster{addrs: addrs[:3]}, addrs[3:]
	c.dir, err = os.MkdirTemp("/dev/shm", "redlock-bench-")
	if err != nil {
		c.dir, err = os.MkdirTemp("", "redlock-bench-")
		if err != nil {
			return nil, err
		}
	}
	var members []string
	for i, peer := range peers {
		members = append(members, fmt.Sprintf("%d=http://%s", i, peer))
	}
	for i, peer := range peers {
		name, clients := strconv.Itoa(i), "http://"+c.addrs[i]
		cmd := exec.CommandContext(ctx, binary, "--name", name, "--data-dir", filepath.Join(c.dir, name),
			"--listen-client-urls", clients, "--advertise-client-urls", clients, "--initial-cluster", strings.Join(members, ","),
			"--listen-peer-urls", "http://"+peer, "--initial-advertise-peer-urls", "http://"+peer)
		err = cmd.Start()
		if err != nil {
			break
		}
		c.cmds = append(c.cmds, cmd)
	}
	if err == nil {
		_, err = c.leader(ctx)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// leader waits until a member says that it leads, and returns its process.
func (c *etcdCluster) leader(ctx context.Context) (*os.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: c.addrs, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for i := 0; pause(ctx, 20*time.Millisecond); i = (i + 1) % len(c.addrs) {
		if s, err := client.Status(ctx, c.addrs[i]); err == nil && s.Leader == s.Header.GetMemberId() {
			return c.cmds[i].Process, nil
		}
	}
	return nil, fmt.Errorf("etcd has no leader: %w", ctx.Err())
}

func (c *etcdCluster) close() {
	for _, cmd := range c.cmds {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	_ = os.RemoveAll(c.dir)
}

// remoteEtcd has one session. Mutexes of a session do not exclude each other, so callers that want the same lock need oneAtATime.
func remoteEtcd(r *route, _ settings) (remote, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: r.given, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return r.dial(ctx, "tcp", addr) }),
	}})
	if err != nil {
		return remote{}, err
	}
	stuck := time.AfterFunc(patience, func() { _ = client.Close() }) // NewSession waits for a member without a limit
	defer stuck.Stop()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
	if err != nil {
		return remote{}, errors.Join(err, client.Close())
	}
	return remote{func(ctx context.Context, name string) (func() error, error) {
		m := concurrency.NewMutex(session, name)
		return func() error { return m.Unlock(ctx) }, m.Lock(ctx)
	}, func() {
		_ = session.Close()
		_ = client.Close()
	}}, nil
}
