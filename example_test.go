package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// example is a Locker over three nodes in memory, declared empty with Init. On
// real servers it is redlock.ParseNodes and redlock.New.
func example(opts ...redlock.Option) (*redlock.Locker, *redlocktest.Nodes) {
	nodes := redlocktest.NewNodes(3)
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	locker, err := redlock.New(nodes.Nodes(), append([]redlock.Option{quiet}, opts...)...)
	if err != nil {
		log.Fatal(err)
	}
	if err := locker.Init(context.Background()); err != nil {
		log.Fatal(err)
	}
	return locker, nodes
}

func Example() {
	locker, nodes := example()
	defer locker.Close()

	nodes.At(2).Kill() // two of three still make a majority
	err := locker.Do(context.Background(), "invoice:42", func(context.Context) error {
		fmt.Println("sending the invoice, and nobody else is")
		return nil
	})
	fmt.Println(err)
	// Output:
	// sending the invoice, and nobody else is
	// <nil>
}

func ExampleNew() {
	nodes, err := redlock.ParseNodes("redis1:6379", "redis2:6379", "redis3:6379")
	if err != nil {
		log.Fatal(err)
	}
	locker, err := redlock.New(nodes) // once per process, like a database handle
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fmt.Println(nodes)
	// Output:
	// [redis1:6379 redis2:6379 redis3:6379]
}

// A bad argument is an error before anything is sent, and says what to do.
func ExampleNew_badArgument() {
	nodes, err := redlock.ParseNodes("redis1:6379", "redis2:6379", "redis3:6379")
	if err != nil {
		log.Fatal(err)
	}
	_, err = redlock.New(nodes, redlock.WithTTL(time.Minute))
	fmt.Println(errors.Is(err, redlock.ErrConfig))
	fmt.Println(err)
	// Output:
	// true
	// redlock: TTL 1m0s: must be at most the max TTL, 10s; take a shorter one, which is renewed for as long as the lease is held, or change the deployment's: WithMaxTTL (--max-ttl) on every client alike, and Reseal (redlock init --replace)
}

func ExampleParseNodes() {
	nodes, err := redlock.ParseNodes("redis1:6379", "rediss://user:secret@redis2:6380", "unix:///run/redis.sock")
	fmt.Println(nodes, err)
	// Output:
	// [redis1:6379 redis2:6380 unix:/run/redis.sock] <nil>
}

func ExampleLocker_Do() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	send := func(context.Context) error {
		fmt.Println("sending the invoice")
		return nil
	}

	err := locker.Do(ctx, "invoice:42", func(ctx context.Context) error { // waits while another has the name
		return send(ctx) // ctx ends when the lock does
	})
	fmt.Println(err)
	// Output:
	// sending the invoice
	// <nil>
}

func ExampleLocker_Acquire() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	edit := func(ctx context.Context) { fmt.Println("editing:", ctx.Err()) }

	lease, err := locker.Acquire(ctx, "document:42") // waits while another has the name
	if err != nil {
		log.Fatal(err)
	}
	edit(lease.Context()) // which ends when the lock does; ctx does not
	if err := lease.Release(ctx); errors.Is(err, redlock.ErrLost) {
		fmt.Println("somebody else may have edited it, too")
	}
	// Output:
	// editing: <nil>
}

func ExampleLocker_TryAcquire() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	for range 2 {
		lease, err := locker.TryAcquire(ctx, "cache") // waits for no holder
		switch {
		case err == nil:
			defer lease.Release(ctx)
			fmt.Println("building the cache")
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("somebody else builds it")
		default: // as redlock.ErrNoQuorum: too few nodes answer
			log.Fatal(err)
		}
	}
	// Output:
	// building the cache
	// somebody else builds it
}

// What a holder learns whose lock has ended: here somebody deletes its keys by hand.
func ExampleLostError() {
	locker, nodes := example()
	defer locker.Close()

	err := locker.Do(context.Background(), "invoice:42", func(ctx context.Context) error {
		for i := range nodes.Len() {
			nodes.At(i).Delete("lock:invoice:42")
		}
		<-ctx.Done() // stop working
		return context.Cause(ctx)
	}, redlock.WithTTL(3*time.Second)) // renewed each second

	lost, ok := errors.AsType[*redlock.LostError](err)
	fmt.Println(ok, lost.Reason)
	// Output:
	// true taken
}

func ExampleFromContext() {
	locker, _ := example()
	defer locker.Close()

	_ = locker.Do(context.Background(), "invoice:42", func(ctx context.Context) error {
		lease, ok := redlock.FromContext(ctx) // deep in a call chain
		fmt.Println(ok, lease.Names())
		return nil
	})
	// Output:
	// true [invoice:42]
}

func ExampleLease_Context() {
	locker, _ := example()
	defer locker.Close()
	lease, err := locker.Acquire(context.Background(), "invoice:42", redlock.WithTTL(50*time.Millisecond), redlock.WithoutRenewal())
	if err != nil {
		log.Fatal(err)
	}

	<-lease.Context().Done()
	fmt.Println(errors.Is(context.Cause(lease.Context()), redlock.ErrLost))
	// Output:
	// true
}

func ExampleLease_Extend() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	lease, err := locker.Acquire(ctx, "invoice:42", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal())
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)

	err = lease.Extend(ctx, 10*time.Second)
	fmt.Println(err, time.Until(lease.Until()) > 5*time.Second)
	// Output:
	// <nil> true
}

func ExampleWithWait() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	lease, err := locker.Acquire(ctx, "invoice:42")
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)

	_, err = locker.Acquire(ctx, "invoice:42", redlock.WithWait(50*time.Millisecond)) // for a holder; WithTTL is another matter
	fmt.Println(errors.Is(err, redlock.ErrHeld))
	// Output:
	// true
}

func ExampleWithHooks() {
	locker, _ := example(redlock.WithHooks(redlock.Hooks{
		AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { fmt.Println("acquired", e.Name, e.Err) },
		Released:    func(_ context.Context, e redlock.ReleaseEvent) { fmt.Println("released", e.Names, e.Err) },
	}))
	defer locker.Close()
	_ = locker.Do(context.Background(), "invoice:42", func(context.Context) error { return nil })
	// Output:
	// acquired invoice:42 <nil>
	// released [invoice:42] <nil>
}
