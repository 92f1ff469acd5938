package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock-go/redlock"
)

// A lock that is left to expire drops repeated messages. The min hold keeps the key after the release.
func ExampleWithMinHold() {
	locker, _ := example()
	defer locker.Close()
	handle := func(_ context.Context, id string) error {
		fmt.Println("handling", id)
		return nil
	}

	receive := func(ctx context.Context, id string) error {
		const window = 5 * time.Second
		lease, err := locker.TryAcquire(ctx, "message:"+id, redlock.WithTTL(window), redlock.WithMinHold(window))
		if errors.Is(err, redlock.ErrHeld) {
			return nil // a repeat
		}
		if err != nil {
			return err
		}
		defer lease.Release(ctx) // returns at once; the key stays until the window is over
		return handle(lease.Context(), id)
	}

	for _, id := range []string{"a", "b", "a"} {
		if err := receive(context.Background(), id); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// handling a
	// handling b
}

// The call waits 50 ms for a holder. It would wait for Redis for up to a minute, which does not count against the 50 ms.
func ExampleWithHolderWait() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	held, err := locker.Acquire(ctx, "invoice:42")
	if err != nil {
		log.Fatal(err)
	}
	defer held.Release(ctx)

	_, err = locker.Acquire(ctx, "invoice:42", redlock.WithHolderWait(50*time.Millisecond), redlock.WithQuorumWait(time.Minute))
	fmt.Println(errors.Is(err, redlock.ErrHeld))
	// Output: true
}
