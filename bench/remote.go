package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"math"
	"net"
	"slices"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	rsredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/redlock-go/redlock"
	ourredsync "github.com/redlock-go/redlock/redsync"
)

// remote is one implementation's client at the near end of a route.
type remote struct {
	// acquire returns the lock's release. ctx bounds that too, and has to last until then.
	acquire func(ctx context.Context, name string) (release func() error, err error)
	close   func()
}

// settings are what a measurement asks of a client. Each implementation reads those that concern it.
type settings struct {
	option   redlock.Option // of this library; may be nil
	pool     int            // go-redis' connections to each server; 0 is its default
	failFast bool           // redsync returns at the quorum
	ttl      time.Duration  // of this library and redsync; 0 is lease
	mutexes  bool           // this library is used through its package redsync
}

// remotes open the implementations of the network section.
var remotes = map[string]func(*route, settings) (remote, error){
	nameRedlock:       remoteRedlock,
	nameRedsync:       remoteRedsync(),
	nameRedsync15ms:   remoteRedsync(retryDelay(5*time.Millisecond, 25*time.Millisecond)),
	nameRedsync1500ms: remoteRedsync(retryDelay(500*time.Millisecond, 2500*time.Millisecond)),
	nameRedislock:     remoteRedislock,
	nameEtcd:          remoteEtcd,
	nameRueidislock:   remoteRueidislock,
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
	case kindSentinel, kindFailover:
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
	opts := []redlock.Option{redlock.WithTTL(cmp.Or(s.ttl, lease))}
	if s.option != nil {
		opts = append(opts, s.option)
	}
	l, err := newLocker(r.nodes(), opts...)
	if err != nil {
		return remote{}, err
	}
	if s.mutexes {
		rs := ourredsync.Over(l)
		return remote{func(ctx context.Context, name string) (func() error, error) {
			m := rs.NewMutex(name, ourredsync.WithExpiry(cmp.Or(s.ttl, lease)))
			return func() error { _, err := m.UnlockContext(ctx); return err }, m.LockContext(ctx)
		}, func() { _ = l.Close() }}, nil
	}
	return remote{func(ctx context.Context, name string) (func() error, error) {
		held, err := l.Acquire(ctx, name)
		return func() error { return held.Release(ctx) }, err
	}, func() { _ = l.Close() }}, nil
}

// clients returns a go-redis client for the group, for the Cluster, or for each of the first most independent servers.
func (r *route) clients(s settings, most int) (all []redis.UniversalClient) {
	switch r.kind {
	case kindSentinel, kindFailover:
		return append(all, redis.NewFailoverClient(r.failoverOptions()))
	case kindCluster:
		return append(all, redis.NewClusterClient(r.clusterOptions()))
	}
	for _, addr := range r.given[:most] {
		opt := r.options(addr)
		opt.PoolSize = s.pool
		all = append(all, redis.NewClient(opt))
	}
	return all
}

func remoteRedsync(more ...redsync.Option) func(*route, settings) (remote, error) {
	return func(r *route, s settings) (remote, error) {
		clients := r.clients(s, len(r.given))
		var pools []rsredis.Pool
		for _, c := range clients {
			pools = append(pools, goredis.NewPool(c))
		}
		rs := redsync.New(pools...)
		// By default an attempt gets 0.4 s, in which it cannot connect to a distant Sentinel group or Cluster.
		opts := append([]redsync.Option{
			redsync.WithFailFast(s.failFast), redsync.WithExpiry(cmp.Or(s.ttl, lease)), redsync.WithTimeoutFactor(0.25), redsync.WithTries(math.MaxInt),
		}, more...)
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
}

func remoteRedislock(r *route, s settings) (remote, error) {
	c := r.clients(s, 1)[0]
	l := &single{c, redislock.New(c)}
	return remote{l.lock, l.close}, nil
}

func remoteRueidislock(r *route, _ settings) (remote, error) {
	opt := rueidis.ClientOption{
		InitAddress: slices.Clone(r.given),
		DialCtxFn: func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return r.dial(ctx, "tcp", addr)
		},
	}
	switch r.kind {
	case kindSentinel, kindFailover:
		opt.Sentinel.MasterSet = masterName
	case kindCluster: // it finds that out by itself
	default: // it knows no quorum of independent servers
		opt.InitAddress, opt.ForceSingleClient = []string{r.given[0]}, true
	}
	l, err := newRueidislock(&opt)
	if err != nil {
		return remote{}, err
	}
	return remote{(&tracking{l}).lock, l.Close}, nil
}
