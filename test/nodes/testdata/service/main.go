// Command service is the README's program, with default settings, for failover_table_test.go:
//
//	service URL init          initialises the nodes
//	service URL free          acquires and releases one free lock after another
//	service URL hold NAME…    holds each lock for as long as it can, again and again
//
// It prints "held NAME FROM TO" while it holds a lock, and "lost NAME FROM TO" afterwards, in Unix nanoseconds.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

const (
	step    = 100 * time.Millisecond
	stagger = 830 * time.Millisecond // spreads four leases over the time between two renewals
)

func main() {
	locker, err := redlock.New(nodesAt(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	switch os.Args[2] {
	case "init":
		if err := locker.InitForce(context.Background()); err != nil {
			log.Fatal(err)
		}
		return
	case "free":
		go callFree(locker)
	case "hold":
		for i, name := range os.Args[3:] {
			time.AfterFunc(time.Duration(i)*stagger, func() { hold(locker, name) })
		}
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // ends with the test, however that ends
}

// nodesAt returns the nodes of the go-redis client that a service would have for a deployment.
func nodesAt(url string) []redlock.Node {
	scheme, rest, _ := strings.Cut(url, "://")
	hosts, master, _ := strings.Cut(rest, "/")
	addrs := strings.Split(hosts, ",")
	switch scheme {
	case "redis+endpoint":
		return []redlock.Node{redlock.Endpoint(&redis.Options{Addr: hosts})}
	case "redis+sentinel":
		return []redlock.Node{redlock.Client(redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: addrs}))}
	case "redis+cluster":
		return redlock.Universal(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}))
	}
	return []redlock.Node{redlock.Client(redis.NewClient(&redis.Options{Addr: hosts}))}
}

func callFree(locker *redlock.Locker) {
	for now := range time.Tick(2 * step) {
		err := locker.Do(context.Background(), fmt.Sprint("free:", now.UnixNano()), func(context.Context) error {
			granted := time.Now().UnixNano()
			fmt.Println("held free", granted, granted)
			return nil
		})
		if err != nil {
			log.Print("Do: ", err)
		}
	}
}

func hold(locker *redlock.Locker, name string) {
	for ; ; time.Sleep(step) {
		log.Print("Do: ", locker.Do(context.Background(), name, func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			from := time.Now().UnixNano()
			to := from
			// The clock is read before the lease, so a process that stood still claims no time after its lease.
			for now := from; ctx.Err() == nil && lease.Err() == nil; now = time.Now().UnixNano() {
				to = now
				fmt.Println("held", name, from, to)
				time.Sleep(step)
			}
			fmt.Println("lost", name, from, to)
			return ctx.Err()
		}))
	}
}
