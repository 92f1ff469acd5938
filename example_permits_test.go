package redlock_test

import (
	"context"
	"fmt"

	"github.com/redlock-go/redlock"
)

// doWithPermits runs fn under n permits of s. All callers that need several permits of s pass the same gate.
func doWithPermits(ctx context.Context, l *redlock.Locker, s *redlock.Semaphore, gate string, n int, fn func(context.Context) error) error {
	turn, err := l.Acquire(ctx, gate) // only its holder collects permits
	if err != nil {
		return err
	}
	defer turn.Release(ctx)

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(turn.Context(), func() { cancel(context.Cause(turn.Context())) }) // a lost gate ends the collecting

	var collect func(context.Context) error
	collect = func(ctx context.Context) error {
		if n > 0 {
			n--
			return s.Do(ctx, collect)
		}
		stop()
		_ = turn.Release(ctx)
		return fn(ctx)
	}
	return collect(ctx)
}

// A heavy job takes several permits. Jobs that just nested their calls could each hold some, and wait for the rest for ever.
func ExampleSemaphore_severalPermits() {
	locker, _ := example()
	defer locker.Close()
	imports := redlock.NewSemaphore(locker, "imports", 3)

	err := doWithPermits(context.Background(), locker, imports, "imports:gate", 2, func(context.Context) error {
		fmt.Println("importing with two of three permits")
		return nil
	})
	fmt.Println(err)
	// Output:
	// importing with two of three permits
	// <nil>
}
