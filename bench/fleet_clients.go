package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// This file has the clients of "bench -fleet". All have their library's default settings, and a Dialer that counts.

// dialTimeout is go-redis' default.
const dialTimeout = 5 * time.Second

// dialFunc is the type of go-redis' Dialer.
type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// endpoint returns the address that leads to the leader. Its host differs from that of the servers' own addresses,
// which do not move.
func (s *site) endpoint() string { return "localhost:" + portOf(s.masters[0].addr) }

// dialLazily opens a connection whose TLS handshake is part of its first write. A Locker gives a Dialer far more time than
// it gives a handshake of its own, so a handshake within the Dialer would hide how a Locker treats a slow one.
func (s *site) dialLazily(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil || s.tls == nil {
		return conn, err
	}
	return tls.Client(conn, s.tls), nil
}

// clientOptions returns the options of a client that connects with dial. It calls count before each dial.
func (s *site) clientOptions(dial dialFunc, count func(toSentinel bool)) *redis.UniversalOptions {
	endpoint := s.endpoint()
	known := addrsOf(s.all)
	sentinels := addrsOf(s.sentinels)

	// The Dialer does the TLS, but go-redis chooses between a Cluster member's two ports by TLSConfig.
	opt := &redis.UniversalOptions{Addrs: []string{endpoint}, TLSConfig: s.tls}
	switch s.kind {
	case kindSentinel:
		opt.Addrs = slices.Clone(sentinels)
		opt.MasterName = masterName
	case kindCluster:
		opt.Addrs = addrsOf(s.masters)
	}

	opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == endpoint {
			addr = s.leader.Load().addr
		}
		if !slices.Contains(known, addr) {
			return nil, fmt.Errorf("%s is no server of this deployment", addr)
		}

		count(slices.Contains(sentinels, addr))
		return dial(ctx, network, addr)
	}
	return opt
}

func (s *site) nodes(count func(toSentinel bool)) []redlock.Node {
	opt := s.clientOptions(s.dialLazily, count)
	switch s.kind {
	case kindSentinel:
		return []redlock.Node{redlock.Sentinel(opt.Failover())}
	case kindCluster:
		return redlock.Cluster(opt.Cluster(), len(s.masters))
	}
	return []redlock.Node{redlock.Endpoint(opt.Simple())}
}

// seal runs InitForce, which spares the fleet the quarantine of a first start.
func (s *site) seal(ctx context.Context) error {
	l, err := newLocker(s.nodes(func(bool) {}), redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		return err
	}
	return errors.Join(l.InitForce(ctx), l.Close())
}

// open returns the client of one process. Its acquire tries once.
func (s *site) open(impl string, count func(toSentinel bool)) (remote, error) {
	if impl == nameRedsync {
		return s.openRedsync(count), nil
	}

	l, err := newLocker(s.nodes(count))
	if err != nil {
		return remote{}, err
	}
	acquire := func(ctx context.Context, name string) (func() error, error) {
		held, err := l.TryAcquire(ctx, name)
		return func() error { return held.Release(ctx) }, err
	}
	return remote{acquire, func() { _ = l.Close() }}, nil
}

func (s *site) openRedsync(count func(toSentinel bool)) remote {
	own := redis.NewDialer(&redis.Options{TLSConfig: s.tls, DialTimeout: dialTimeout})
	c := redis.NewUniversalClient(s.clientOptions(own, count))
	rs := redsync.New(goredis.NewPool(c))

	acquire := func(ctx context.Context, name string) (func() error, error) {
		m := rs.NewMutex(name)
		release := func() error {
			_, err := m.UnlockContext(ctx)
			return err
		}
		return release, m.TryLockContext(ctx)
	}
	return remote{acquire, func() { _ = c.Close() }}
}

// application is the application's own connection to the leader. It has no timeout, so it reconnects only when its server is gone.
type application struct {
	site   *site
	conn   net.Conn // nil while there is none
	hangUp func()
}

// ping sends PING, and waits for the answer until ctx ends.
func (a *application) ping(ctx context.Context) error {
	if a.conn == nil {
		conn, err := a.site.dialLazily(ctx, "tcp", a.site.leader.Load().addr)
		if err != nil {
			return err
		}

		// Only closing the connection ends a read that blocks.
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		a.conn = conn
		a.hangUp = func() {
			stop()
			_ = conn.Close()
		}
	}

	err := exchangePing(a.conn)
	if err != nil {
		a.close()
	}
	return err
}

func exchangePing(conn net.Conn) error {
	const pong = "+PONG\r\n"
	if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
		return err
	}

	reply := make([]byte, len(pong))
	if _, err := io.ReadFull(conn, reply); err != nil {
		return err
	}
	if string(reply) != pong {
		return fmt.Errorf("the reply to PING begins with %q", reply)
	}
	return nil
}

func (a *application) close() {
	if a.conn != nil {
		a.hangUp()
		a.conn = nil
	}
}
