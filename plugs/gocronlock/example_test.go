package gocronlock_test

import (
	"context"
	"fmt"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// nodes are in-memory stand-ins for three initialised servers.
func nodes() []redlock.Node {
	all := redlocktest.NewNodes(3)
	l, err := redlock.New(all.Nodes())
	if err == nil {
		err = l.InitForce(context.Background()) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	defer l.Close()
	return all.Nodes()
}

func ExampleNewScheduler() {
	locker, err := redlock.New(nodes())
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	done := make(chan struct{})
	report := func(ctx context.Context) error { // ctx is cancelled if the lock is lost
		defer close(done)
		fmt.Println("the report is written:", ctx.Err())
		return nil
	}

	scheduler, err := gocronlock.NewScheduler(locker)
	if err != nil {
		panic(err)
	}
	_, err = scheduler.NewJob(gocron.CronJob("0 3 * * *", false), gocron.NewTask(report), gocron.WithName("report"))
	if err != nil {
		panic(err)
	}
	scheduler.Start()
	defer scheduler.Shutdown()

	_ = scheduler.Jobs()[0].RunNow() // counts as the latest tick, which no host has run
	<-done
	// Output: the report is written: <nil>
}

func ExampleLocker_UseTicks() {
	locker, err := redlock.New(nodes())
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	done := make(chan struct{})
	report := func(ctx context.Context) error {
		defer close(done)
		fmt.Println("the report is written:", ctx.Err())
		return nil
	}

	locks := gocronlock.NewLocker(locker, 0)
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locks), gocron.WithMonitorStatus(locks.Monitor(nil)))
	if err != nil {
		panic(err)
	}
	if err := locks.UseTicks(scheduler); err != nil {
		panic(err)
	}
	_, err = scheduler.NewJob(gocron.CronJob("0 3 * * *", false), gocron.NewTask(func(ctx context.Context) error {
		ctx, cancel := locks.Context(ctx, "report") // cancelled if the lock is lost
		defer cancel()
		return report(ctx)
	}), gocron.WithName("report"))
	if err != nil {
		panic(err)
	}
	scheduler.Start()
	defer scheduler.Shutdown()

	_ = scheduler.Jobs()[0].RunNow() // counts as the latest tick, which no host has run
	<-done
	// Output: the report is written: <nil>
}

func ExampleStand() {
	locker, err := redlock.New(nodes())
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	ran := make(chan struct{}, 1)
	poll := func(context.Context) {
		select {
		case ran <- struct{}{}:
		default:
		}
	}

	elector := gocronlock.Stand(context.Background(), election.New(locker, "scheduler"))
	defer elector.Close() // after the scheduler
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
	if err != nil {
		panic(err)
	}
	defer scheduler.Shutdown()
	_, err = scheduler.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(func(ctx context.Context) {
		ctx, cancel := elector.Context(ctx) // cancelled when the term ends
		defer cancel()
		poll(ctx)
	}), gocron.WithStartAt(gocron.WithStartImmediately()))
	if err != nil {
		panic(err)
	}
	scheduler.Start()

	<-ran
	fmt.Println("this replica leads:", elector.IsLeader(context.Background()) == nil)
	// Output: this replica leads: true
}
