//go:build !released

package main

import (
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// nodesAt returns the nodes of the go-redis client that a service would have for a deployment.
func nodesAt(url string) ([]redlock.Node, error) {
	scheme, rest, _ := strings.Cut(url, "://")
	hosts, master, _ := strings.Cut(rest, "/")
	addrs := strings.Split(hosts, ",")
	switch scheme {
	case "redis+endpoint":
		return []redlock.Node{redlock.Endpoint(&redis.Options{Addr: hosts})}, nil
	case "redis+sentinel":
		return []redlock.Node{redlock.Client(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: addrs}))}, nil
	case "redis+cluster":
		return redlock.Universal(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})), nil
	}
	return []redlock.Node{redlock.Client(redis.NewClient(&redis.Options{Addr: hosts}))}, nil
}
