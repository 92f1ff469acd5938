package redlock_test

import (
	"context"
	"log"
	"os"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// These examples are the snippets of docs/topologies.md and docs/deploying.md. They need servers, so
// TestDeploymentSnippets in docs runs them.

// One server grants no locks while it is down or in quarantine.
func Example_oneServer() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "redis:6379"})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// Three independent servers. Locking goes on while any one of them is down.
func Example_threeServers() { //nolint:testableexamples // needs servers
	var nodes []redlock.Node
	for _, addr := range []string{"redis1:6379", "redis2:6379", "redis3:6379"} {
		rdb := redis.NewClient(&redis.Options{Addr: addr})
		defer rdb.Close()
		nodes = append(nodes, redlock.Universal(rdb)...)
	}

	locker, err := redlock.New(nodes, redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A failover client becomes one node, which follows the master that the sentinels name.
func ExampleUniversal_sentinel() { //nolint:testableexamples // needs servers
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "mymaster",
		SentinelAddrs: []string{"sentinel1:26379", "sentinel2:26379", "sentinel3:26379"},
	})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A failover client does not show the sentinels' addresses or their password, but its options do.
func ExampleSentinel_ownPassword() { //nolint:testableexamples // needs servers
	options := &redis.FailoverOptions{ // what you pass to redis.NewFailoverClient
		MasterName:       "mymaster",
		SentinelAddrs:    []string{"sentinel1:26379", "sentinel2:26379", "sentinel3:26379"},
		Password:         os.Getenv("REDIS_PASSWORD"),
		SentinelPassword: os.Getenv("SENTINEL_PASSWORD"),
	}

	locker, err := redlock.New([]redlock.Node{redlock.Sentinel(options)}, redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A Cluster client becomes three votes, which are on three different masters if the slots are evenly spread.
func ExampleUniversal_cluster() { //nolint:testableexamples // needs servers
	rdb := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{"cluster1:6379", "cluster2:6379", "cluster3:6379"},
	})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A service may hide the replicas of its primary. Endpoint then takes any new server for a promoted one.
func ExampleEndpoint_managedPrimary() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "primary.example.com:6379"})
	defer rdb.Close()

	locker, err := redlock.New([]redlock.Node{redlock.Endpoint(rdb.Options())}, redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A Redis that evicts keys needs cache mode, in every client.
func ExampleWithCacheMode_sharedCache() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "cache:6379"})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithCacheMode(), redlock.WithKeyPrefix("shop:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A service may wait for its servers before it takes requests. Init returns at once if they vote already.
func ExampleLocker_Init() { //nolint:testableexamples // needs servers
	locker, err := redlock.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	ctx := context.Background()

	if err := locker.Init(ctx); err != nil {
		log.Fatal(err)
	}
}
