// Package goredis creates pools from go-redis v9 clients, like redsync's package of the same name.
package goredis

import (
	"fmt"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/redsync/internal/source"
	"github.com/redlock-go/redlock/redsync/redis"
)

// NewPool returns a pool for a client of one server, a failover client, a Cluster client, a Ring with one shard, or a
// struct that embeds one of these. A Cluster has one vote among other pools, and three if it is the only pool.
//
// The lock copies the client's options and opens its own connections, so the client's hooks do not see its commands.
// Every call fails with an explanation if the hooks change keys, if the client is a larger Ring, or if it hides its
// servers or its database ([redlock.Universal]). [redlock.Client] says what a failover client needs.
func NewPool(delegate goredis.UniversalClient) redis.Pool {
	inner := redisconn.Unwrap(delegate)
	return &source.Pool{
		ID: fmt.Sprintf("%p", inner), ReadTimeout: readTimeout(inner),
		Client: func() goredis.UniversalClient { return delegate },
		Nodes:  func(alone bool) ([]redlock.Node, error) { return voters(inner, alone) },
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
	case *goredis.ClusterClient:
		if !alone && !sentinel.IsFailoverCluster(c) {
			return oneVote(*c.Options())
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

// oneVote returns the node of a Cluster that is one of several pools.
func oneVote(opt goredis.ClusterOptions) ([]redlock.Node, error) {
	if opt.ClusterSlots != nil {
		return nil, &redlock.ConfigError{
			What: "pool", Value: "client with ClusterSlots",
			Rule: `hides which servers it talks to; if they are a Cluster, give redsync.Address("redis+cluster://HOST1,HOST2?votes=1")`,
		}
	}

	// These three are for the program's own reads.
	opt.ReadOnly = false
	opt.RouteByLatency = false
	opt.RouteRandomly = false
	return redlock.Cluster(&opt, 1), nil
}
