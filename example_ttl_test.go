package redlock_test

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// Any TTL works on a deployment with the default settings.
func ExampleWithTTL() {
	locker, _ := example()
	defer locker.Close()
	work := func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		status, err := locker.Inspect(ctx, lease.Names()[0])
		fmt.Println(status.Name, "would outlast a crash by", status.TTL.Round(10*time.Second))
		return err
	}

	// Like SET NX EX 30.
	fmt.Println(locker.Do(context.Background(), "order:7", work, redlock.WithWait(0), redlock.WithTTL(30*time.Second)))

	// Like Redisson's tryLock(120, 120, SECONDS), which does not renew.
	fmt.Println(locker.Do(context.Background(), "product:7", work,
		redlock.WithWait(120*time.Second), redlock.WithTTL(120*time.Second), redlock.WithoutRenewal()))
	// Output:
	// order:7 would outlast a crash by 30s
	// <nil>
	// product:7 would outlast a crash by 2m0s
	// <nil>
}
