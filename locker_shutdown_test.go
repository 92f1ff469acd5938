package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

func ExampleLocker_Shutdown() {
	locker, _ := example()
	working, stopped := make(chan struct{}), make(chan error)
	go func() {
		stopped <- locker.Do(context.Background(), "import", func(ctx context.Context) error {
			close(working)
			<-ctx.Done()
			fmt.Println("saving the progress, still under the lock")
			return context.Cause(ctx)
		})
	}()
	<-working

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err := locker.Shutdown(ctx)
	fmt.Println(err) // the lock is free now
	fmt.Println(errors.Is(<-stopped, redlock.ErrShutdown))
	// Output:
	// saving the progress, still under the lock
	// <nil>
	// true
}
