package main

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/go-redsync/redsync/v4"
	rsredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"github.com/redlock-go/redlock"
)

// remote is one implementation's client at the near end of a route.
type remote struct {
	// acquire returns the lock's release. ctx bounds that too, and has to last until then.
	acquire func(ctx context.Context, name string) (release func() error, err error)
	close   func()
}

// settings are what a measurement asks of a client. Each implementation reads those that concern it.
type settings struct {
	firstTry bool           // one attempt, and nothing but defaults
	option   redlock.Option // of this library; may be nil
	pool     int            // redsync's connections to each server; 0 is go-redis' default
	failFast bool           // redsync returns at the quorum
}

// remotes open the implementations of the network section.
var remotes = map[string]func(*route, settings) (remote, error){
	nameRedlock:     remoteRedlock,
	nameRedsync:     remoteRedsync,
	nameRueidislock: remoteRueidislock,
}

func (r *route) options(addr string) *redis.Options {
	return &redis.Options{Addr: addr, Dialer: r.dial, TLSConfig: r.tls}
}

func (r *route) failoverOptions() *redis.FailoverOptions {
	return &redis.FailoverOptions{MasterName: masterName, SentinelAddrs: slices.Clone(r.given), Dialer: r.dial}
}

func (r *route) clusterOptions() *redis.ClusterOptions {
	return &redis.ClusterOptions{Addrs: slices.Clone(r.given), Dialer: r.dial}
}

func (r *route) nodes() (nodes []redlock.Node) {
	switch r.kind {
	case kindEndpoint:
		return []redlock.Node{redlock.Endpoint(r.options(r.given[0]))}
	case kindSentinel:
		return []redlock.Node{redlock.Sentinel(r.failoverOptions())}
	case kindCluster:
		return redlock.Cluster(r.clusterOptions(), len(r.servers))
	}
	for _, addr := range r.given {
		nodes = append(nodes, redlock.Master(r.options(addr)))
	}
	return nodes
}

func remoteRedlock(r *route, s settings) (remote, error) {
	var opts []redlock.Option
	if s.option != nil {
		opts = append(opts, s.option)
	}
	l, err := newLocker(r.nodes(), opts...)
	if err != nil {
		return remote{}, err
	}
	acquire := l.Acquire
	if s.firstTry {
		acquire = l.TryAcquire
	}
	return remote{func(ctx context.Context, name string) (func() error, error) {
		held, err := acquire(ctx, name)
		return func() error { return held.Release(ctx) }, err
	}, func() { _ = l.Close() }}, nil
}

func remoteRedsync(r *route, s settings) (remote, error) {
	var clients []redis.UniversalClient
	switch r.kind {
	case kindSentinel:
		clients = append(clients, redis.NewFailoverClient(r.failoverOptions()))
	case kindCluster:
		clients = append(clients, redis.NewClusterClient(r.clusterOptions()))
	default:
		for _, addr := range r.given {
			opt := r.options(addr)
			opt.PoolSize = s.pool
			clients = append(clients, redis.NewClient(opt))
		}
	}
	var pools []rsredis.Pool
	for _, c := range clients {
		pools = append(pools, goredis.NewPool(c))
	}
	rs := redsync.New(pools...)
	opts := []redsync.Option{redsync.WithFailFast(s.failFast)}
	if s.firstTry {
		opts = append(opts, redsync.WithTries(1))
	} else {
		// By default an attempt gets 0.4 s, in which it cannot connect to a distant Sentinel group or Cluster.
		opts = append(opts, redsync.WithExpiry(lease), redsync.WithTimeoutFactor(0.25))
	}
	return remote{func(ctx context.Context, name string) (func() error, error) {
		m := rs.NewMutex(name, opts...)
		return func() error {
			if ok, err := m.UnlockContext(ctx); !ok {
				return err
			}
			return nil // a quorum released it, whatever the other nodes said
		}, m.LockContext(ctx)
	}, func() {
		for _, c := range clients {
			_ = c.Close()
		}
	}}, nil
}

func remoteRueidislock(r *route, s settings) (remote, error) {
	opt := rueidislock.LockerOption{ClientOption: rueidis.ClientOption{
		InitAddress: slices.Clone(r.given),
		DialCtxFn: func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return r.dial(ctx, "tcp", addr)
		},
	}}
	switch r.kind {
	case kindSentinel:
		opt.ClientOption.Sentinel.MasterSet = masterName
	case kindCluster: // it finds that out by itself
	default: // it knows no quorum of independent servers
		opt.ClientOption.InitAddress, opt.ClientOption.ForceSingleClient = []string{r.given[0]}, true
	}
	if !s.firstTry {
		// By default it sets two keys one after the other, and gives each 20 ms.
		opt.KeyMajority, opt.TryNextAfter, opt.KeyValidity, opt.NoLoopTracking = 1, 2500*time.Millisecond, lease, true
	}
	l, err := rueidislock.NewLocker(opt)
	if err != nil {
		return remote{}, err
	}
	acquire := l.WithContext
	if s.firstTry {
		acquire = l.TryWithContext
	}
	return remote{func(ctx context.Context, name string) (func() error, error) {
		_, release, err := acquire(ctx, name)
		return func() error { release(); return nil }, err
	}, l.Close}, nil
}
