// Command first is the program of the README. It holds a lock on the Redis at localhost:6379.
package main

import (
	"context"
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

func main() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379"}) // or your Sentinel or Cluster client
	locker, err := redlock.New(redlock.Universal(rdb))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	err = locker.Do(context.Background(), "invoice:42", func(ctx context.Context) error { // waits for the lock
		log.Println("sending invoice 42") // one process at a time; ctx is cancelled if the lock is lost
		return ctx.Err()
	})
	if err != nil {
		log.Fatal(err)
	}
}
