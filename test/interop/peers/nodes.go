package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// node is an entry of REDLOCK_NODES: a plain server or an endpoint, a Sentinel group, or a Cluster.
type node struct {
	addrs   []string // the server, the Sentinels, or the Cluster's seeds
	group   string   // the name of a Sentinel group, or ""
	cluster bool
}

// parseNodes reads the forms of REDLOCK_NODES that redlock chaos writes. Commas separate both the nodes and the hosts
// of one URL.
func parseNodes(list string) ([]node, error) {
	if list == "" {
		return nil, errors.New("no nodes")
	}
	var nodes []node
	if !strings.HasPrefix(list, "redis+") {
		for addr := range strings.SplitSeq(list, ",") {
			nodes = append(nodes, node{addrs: []string{addr}})
		}
		return nodes, nil
	}
	for url := range strings.SplitSeq(strings.TrimPrefix(list, "redis+"), ",redis+") {
		url, _, _ = strings.Cut(url, "?") // votes=3 is redlock's own
		kind, rest, _ := strings.Cut(url, "://")
		hosts, group, _ := strings.Cut(rest, "/")
		n := node{addrs: strings.Split(hosts, ",")}
		switch kind {
		case "sentinel":
			n.group = group
		case "cluster":
			n.cluster = true
		case "endpoint":
		default:
			return nil, fmt.Errorf("unknown scheme redis+%s", kind)
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// goRedis returns a go-redis client with the defaults, but for ContextTimeoutEnabled: without it, go-redis ignores the
// deadlines that redsync and redislock put on their contexts (the comment on that field in its options.go).
func (n node) goRedis() redis.UniversalClient {
	return redis.NewUniversalClient(&redis.UniversalOptions{
		Addrs:                 n.addrs,
		MasterName:            n.group,
		IsClusterMode:         n.cluster,
		ContextTimeoutEnabled: true,
	})
}

// within calls request with a context that ends after limit.
func within(limit time.Duration, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return request(ctx)
}
