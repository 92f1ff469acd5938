package cronlock_test

import (
	"context"
	"fmt"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// newLocker is a Locker on three nodes that are initialised.
func newLocker() *redlock.Locker {
	l, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = l.InitForce(context.Background()) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	return l
}

func ExampleAddJob() {
	locker := newLocker()
	defer locker.Close()

	schedule := cron.New()
	_, err := cronlock.AddJob(schedule, "0 3 * * *", locker, "report", cron.DefaultLogger, func(ctx context.Context) error {
		fmt.Println("written:", ctx.Err()) // ctx is cancelled if the lock is lost
		return nil
	})
	if err != nil {
		panic(err)
	}
	schedule.Start()
	defer schedule.Stop()

	schedule.Entries()[0].Job.Run() // counts as the latest tick, which no host has run
	// Output: written: <nil>
}

func ExampleJob() {
	locker := newLocker()
	defer locker.Close()

	schedule := cron.New()
	report := cronlock.Job(locker, "report", 5*time.Second, cron.DefaultLogger, func(ctx context.Context) error {
		fmt.Println("written:", ctx.Err()) // ctx is cancelled if the lock is lost
		return nil
	})
	if _, err := schedule.AddJob("0 3 * * *", report); err != nil {
		panic(err)
	}
	schedule.Start()
	defer schedule.Stop()

	schedule.Entries()[0].Job.Run() // run now, for the example
	// Output: written: <nil>
}

func ExampleLead() {
	locker := newLocker()
	defer locker.Close()
	ctx, stop := context.WithCancel(context.Background())

	schedule := cron.New()
	schedule.Schedule(cron.Every(time.Second), cron.FuncJob(func() {
		fmt.Println("this replica leads")
		stop() // for the example
	}))
	err := cronlock.Lead(ctx, election.New(locker, "schedule"), schedule)
	fmt.Println(err)
	// Output:
	// this replica leads
	// context canceled
}
