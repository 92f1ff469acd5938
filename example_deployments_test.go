package redlock_test

import (
	"context"
	"log"
	"os"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// These examples are the snippets of docs/deploying.md. They need servers, so TestDeploymentSnippets in docs runs them.

// Three independent servers, of which the service already uses one. Locking goes on while any one of them is down.
func Example_threeServers() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "redis1:6379"}) // the client that you already have
	defer rdb.Close()

	locker, err := redlock.New([]redlock.Node{
		redlock.Client(rdb),
		redlock.Master(&redis.Options{Addr: "redis2:6379"}),
		redlock.Master(&redis.Options{Addr: "redis3:6379"}),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A failover client becomes one node, which follows the master that the sentinels name.
func ExampleClient_sentinel() { //nolint:testableexamples // needs servers
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{ // the client that you already have
		MasterName:    "mymaster",
		SentinelAddrs: []string{"sentinel1:26379", "sentinel2:26379", "sentinel3:26379"},
	})
	defer rdb.Close()

	locker, err := redlock.New([]redlock.Node{redlock.Client(rdb)})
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

	locker, err := redlock.New([]redlock.Node{redlock.Sentinel(options)})
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A Cluster client becomes three votes, which are on three different masters if the slots are evenly spread.
func ExampleUniversal_cluster() { //nolint:testableexamples // needs servers
	rdb := redis.NewClusterClient(&redis.ClusterOptions{ // the client that you already have
		Addrs: []string{"cluster1:6379", "cluster2:6379", "cluster3:6379"},
	})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// The address of a managed primary leads to another server after a failover. Endpoint declares that.
func ExampleEndpoint_managedPrimary() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "primary.example.com:6379"}) // the client that you already have
	defer rdb.Close()

	locker, err := redlock.New([]redlock.Node{redlock.Endpoint(rdb.Options())})
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A Redis that evicts keys needs cache mode, in every client.
func ExampleWithCacheMode_sharedCache() { //nolint:testableexamples // needs servers
	rdb := redis.NewClient(&redis.Options{Addr: "cache:6379"}) // the client that you already have
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithCacheMode())
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
}

// A service can prepare its own servers, but only when an operator asks for that: servers that have all restarted
// empty look new, and Init would skip their quarantine.
func ExampleLocker_Init_onRequest() { //nolint:testableexamples // needs servers
	locker, err := redlock.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	ctx := context.Background()

	if slices.Contains(os.Args[1:], "--init-locks") { // you pass this flag by hand, once
		if err := locker.Init(ctx); err != nil {
			log.Fatal(err)
		}
	}
}
