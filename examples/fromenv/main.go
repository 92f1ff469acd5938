// Command fromenv sends an invoice while it holds a lock. The variable REDLOCK_NODES names the
// servers, as for the command redlock.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/redlock-go/redlock"
)

func main() {
	if err := bill(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func bill(ctx context.Context) error {
	locker, err := redlock.FromEnv() // once per process, like a database handle
	if err != nil {
		return err
	}
	defer locker.Close()

	return locker.Do(ctx, "invoice:42", func(ctx context.Context) error {
		return send(ctx) // ctx is cancelled if the lock is lost
	})
}

func send(context.Context) error {
	fmt.Println("invoice 42 is sent")
	return nil
}
