package chaos

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// quietTries is how often the fault-free end of a run begins, at most.
const quietTries = 3

// awaitFaultFree waits out the end of a run under random faults, in which the judge demands that locks are granted
// again. It returns that time, or an empty window if no try was free of faults.
func (r *run) awaitFaultFree(ctx context.Context, length time.Duration) judge.Window {
	for range quietTries {
		before := r.testbed.ReplicationIDs(ctx)
		window := judge.Window{From: r.clock.Now()}
		err := runclock.Sleep(ctx, length)
		window.To = r.clock.Now()

		// On a busy machine, sentinels and Clusters replace healthy masters. That is a fault too, so the time then
		// begins anew.
		if err != nil || slices.Equal(before, r.testbed.ReplicationIDs(ctx)) {
			return window
		}
	}

	end := r.clock.Now()
	return judge.Window{From: end, To: end}
}

// awaitLeftovers returns the keys that stay after the clients have ended. A key may live for a TTL after the last
// operation, and one that was late for as long again. With a long TTL that wait is over once no key is left.
func (r *run) awaitLeftovers(ctx context.Context) ([]judge.Leftover, error) {
	end := r.clock.Now() + 2*r.c.TTL + 200*time.Millisecond
	for {
		if runclock.Sleep(ctx, min(2*r.c.validity()+200*time.Millisecond, end-r.clock.Now())) != nil {
			return nil, context.Cause(ctx)
		}

		// The time is taken before the scan, so that keys count only if they were read after the end.
		isLast := r.clock.Now() >= end
		if left, err := r.testbed.Leftovers(ctx, r.clock); err != nil || isLast || len(left) == 0 {
			return left, err
		}
	}
}
