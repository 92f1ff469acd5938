// Command chaostest is a program for redlock chaos to test. It locks again and again, and logs each step of its work.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/redlock-go/redlock"
)

func main() {
	hold, err := time.ParseDuration(os.Getenv("CHAOS_HOLD") + "s")
	if err != nil {
		log.Fatal("CHAOS_HOLD: ", err)
	}
	steps, err := os.OpenFile(os.Getenv("CHAOS_LOG"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		log.Fatal("CHAOS_LOG: ", err)
	}
	locker, err := redlock.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	work := func(ctx context.Context) error {
		var token redlock.Fence // stays 0 if a wrapper passes on a context without the lease
		if lease, ok := redlock.FromContext(ctx); ok {
			token = lease.Fence()
		}
		id := os.Getenv("CHAOS_CLIENT") + "." + rand.Text()
		end := time.Now().Add(hold)
		// ctx.Err reads the clock, so it is right just after a pause, when ctx.Done may be late.
		for time.Now().Before(end) && ctx.Err() == nil {
			fmt.Fprintln(steps, "job", id, token)
			time.Sleep(20 * time.Millisecond)
		}
		return ctx.Err()
	}
	for {
		if err := locker.Do(context.Background(), "job", work, redlock.WithFencing()); err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}
