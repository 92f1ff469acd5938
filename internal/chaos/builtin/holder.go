package builtin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// holdAndLog is the built-in client of a scenario. Like a user's program, it locks again and again and appends a line
// to the work log at each step, so both are judged alike.
func holdAndLog(ctx context.Context, o *Spec) error {
	const step = 25 * time.Millisecond

	log, err := os.OpenFile(o.File, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()

	locker, err := o.locker()
	if err != nil {
		return err
	}
	defer locker.Close()

	for n := 1; runclock.Sleep(ctx, 2*step) == nil; n++ {
		lease, err := locker.TryAcquire(ctx, "job", redlock.WithFencing())
		if errors.Is(err, redlock.ErrConfig) {
			return err
		}
		if err != nil {
			// If the scenario shows nothing, its note quotes the client's last output as the likely reason.
			if !errors.Is(err, redlock.ErrHeld) {
				fmt.Fprintln(os.Stderr, err)
			}
			continue
		}

		// The lease is checked before every write, since the judge ignores only one late line of a hold.
		for end := time.Now().Add(o.Hold); time.Now().Before(end) && runclock.Sleep(ctx, step) == nil && lease.Err() == nil; {
			if _, err := fmt.Fprintf(log, "job %s.%d %d\n", o.Client, n, lease.Fence()); err != nil {
				return err
			}
		}

		_ = lease.Release(ctx)
		_ = runclock.Sleep(ctx, 8*step) // longer than a rival's retry, so that the rival gets its turn
	}
	return nil
}
