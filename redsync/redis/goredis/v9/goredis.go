// Package goredis makes pools of clients of go-redis v9, as redsync's package of that name does.
package goredis

import (
	"fmt"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/redsync/internal/source"
	"github.com/redlock-go/redlock/redsync/redis"
)

// NewPool makes a pool of a client: that of one server, of a Cluster, a Ring of one shard, or a struct that embeds one
// of these. A Cluster has one vote beside other pools, and three when it is the only one.
//
// The lock takes over the client's options, and has connections of its own, so the client's hooks do not see its
// commands. Every call is refused with the reason if they change keys, and for a failover client or a larger Ring.
func NewPool(delegate goredis.UniversalClient) redis.Pool {
	inner := redisconn.Unwrap(delegate)
	return &source.Pool{
		ID: fmt.Sprintf("%p", inner), Client: delegate, ReadTimeout: readTimeout(inner),
		Nodes: func(alone bool) ([]redlock.Node, error) { return voters(inner, alone) },
	}
}

func readTimeout(c goredis.UniversalClient) time.Duration {
	switch c := c.(type) {
	case *goredis.Client:
		return c.Options().ReadTimeout
	case *goredis.ClusterClient:
		return c.Options().ReadTimeout
	case *goredis.Ring:
		return c.Options().ReadTimeout
	}
	return 0
}

func voters(c goredis.UniversalClient, alone bool) ([]redlock.Node, error) {
	switch c := c.(type) {
	case *goredis.Client:
		if c.Options().Addr == "FailoverClient" {
			return nil, &redlock.ConfigError{
				What: "pool", Value: "failover client",
				Rule: `hides which master it talks to; write redsync.Address("redis+sentinel://host1:26379,host2:26379,host3:26379/name") in its place`,
			}
		}
	case *goredis.ClusterClient:
		if opt := *c.Options(); !alone {
			opt.ReadOnly, opt.RouteByLatency, opt.RouteRandomly = false, false, false // they are for the program's own reads
			return redlock.Cluster(&opt, 1), nil
		}
	case *goredis.Ring:
		if shards := c.GetShardClients(); len(shards) == 1 && len(c.Options().Addrs) <= 1 {
			return redlock.Universal(shards[0]), nil
		}
		return nil, &redlock.ConfigError{
			What: "pool", Value: "*redis.Ring",
			Rule: "must have one shard, which is up: with several, two could hold one lock while a shard is down; " +
				"stop the old programs, and give the new ones one redsync.Address for each server",
		}
	}
	return redlock.Universal(c), nil
}
