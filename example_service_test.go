package redlock_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// These examples are snippets of docs/service.md.

// A request takes two locks, and gets an error in time to answer.
func ExampleLocker_DoAll_request() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	transfer := func(context.Context) error {
		fmt.Println("moving the money")
		return nil
	}

	err := locker.DoAll(ctx, []string{"account:7", "account:8"}, transfer,
		redlock.WithFencing(), redlock.WithHolderWait(time.Second), redlock.WithQuorumWait(100*time.Millisecond))
	fmt.Println(err)
	// Output:
	// moving the money
	// <nil>
}

// A second Locker for work that a gate protects. It does not wait for a quarantine, so two may hold a lock, but with
// different fencing tokens.
func ExampleWithBestEffort_fenced() {
	servers := redlocktest.NewNodes(1)
	nodes := servers.Nodes()
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError)) // the Locker warns of the loss below

	fenced, err := redlock.New(nodes, // the same as for your first Locker
		redlock.WithKeyPrefix("shop-fenced:"), redlock.WithBestEffort(), redlock.WithFencing())
	if err != nil {
		log.Fatal(err)
	}
	defer fenced.Close()

	ctx := context.Background()
	first, err := fenced.TryAcquire(ctx, "account:7")
	if err != nil {
		log.Fatal(err)
	}
	defer first.Release(ctx)

	time.Sleep(10 * time.Millisecond)
	servers.At(0).Flush()
	other, _ := redlock.New(nodes, redlock.WithKeyPrefix("shop-fenced:"), redlock.WithBestEffort(), redlock.WithFencing())
	defer other.Close()
	second, err := other.TryAcquire(ctx, "account:7")
	if err != nil {
		log.Fatal(err)
	}
	defer second.Release(ctx)
	fmt.Println("the second holder has a higher token:", second.Fence() > first.Fence())
	// Output: the second holder has a higher token: true
}
