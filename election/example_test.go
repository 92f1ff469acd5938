package election_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/redlocktest"
)

// newLocker is a Locker on three nodes that are initialised.
func newLocker() *redlock.Locker {
	locker, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = locker.InitForce(context.Background()) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	return locker
}

func ExampleElection_Run() {
	locker := newLocker()
	defer locker.Close()
	ctx := context.Background()
	schedule := func(_ context.Context, fence redlock.Fence) error {
		fmt.Println("leading, with a fencing token:", fence > 0)
		return nil
	}

	e := election.New(locker, "scheduler")
	err := e.Run(ctx, func(ctx context.Context, term election.Term) error { // waits until this process leads
		return schedule(ctx, term.Fence) // runs until ctx is cancelled
	})
	fmt.Println(err)
	// Output:
	// leading, with a fencing token: true
	// <nil>
}

func ExampleElection_Leader() {
	locker := newLocker()
	defer locker.Close()

	e := election.New(locker, "scheduler", redlock.WithLabel("host-7"))
	err := e.Run(context.Background(), func(ctx context.Context, _ election.Term) error {
		leader, err := e.Leader(ctx) // any process may ask
		fmt.Println(leader.Label, "leads")
		return err
	})
	fmt.Println(err)
	// Output:
	// host-7 leads
	// <nil>
}

// A preferred host leads whenever it is up. Other leaders resign when it asks.
func ExampleElection_Run_preferred() {
	nodes := redlocktest.NewNodes(3)
	host := func() *redlock.Locker {
		locker, err := redlock.New(nodes.Nodes(), redlock.WithTTL(3*time.Second)) // short, to keep the example quick
		if err == nil {
			err = locker.InitForce(context.Background()) // only for nodes that a test has made
		}
		if err != nil {
			panic(err)
		}
		return locker
	}
	one, other := host(), host()
	defer one.Close()
	defer other.Close()
	ctx, stop := context.WithCancel(context.Background())
	leads := make(chan struct{}, 10)

	lead := func(ctx context.Context, _ election.Term) error {
		leads <- struct{}{}
		lease, _ := redlock.FromContext(ctx)
		select {
		case <-lease.Wanted(): // the preferred host wants to lead
			return election.ErrYield // resign, and queue behind it
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	left := make(chan error)
	go func() { left <- election.New(other, "scheduler").Run(ctx, lead) }()
	<-leads

	preferred := election.New(one, "scheduler", redlock.WithAsking(), redlock.WithFair())
	err := preferred.Run(ctx, func(context.Context, election.Term) error {
		fmt.Println("the preferred host leads")
		stop()
		return nil
	})
	fmt.Println(err, errors.Is(<-left, context.Canceled))
	// Output:
	// the preferred host leads
	// <nil> true
}

// A candidate that keeps campaigning until its command has succeeded.
func ExampleElection_Run_command() {
	host := func(ctx context.Context, locker *redlock.Locker) error {
		e := election.New(locker, "import")
		e.Notify(func(err error) { slog.Warn("not leading", "because", err) })
		return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
			for {
				err := exec.CommandContext(ctx, "import-orders").Run() // killed when the term ends
				switch {
				case ctx.Err() != nil:
					return context.Cause(ctx) // Run campaigns again
				case err == nil:
					return election.ErrDone // this process need not lead again
				}

				slog.Warn("trying again in 5 s", "error", err)
				select {
				case <-time.After(5 * time.Second):
				case <-ctx.Done():
				}
			}
		})
	}

	locker := newLocker()
	defer locker.Close()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	fmt.Println(errors.Is(host(ctx, locker), context.Canceled))
	// Output: true
}
