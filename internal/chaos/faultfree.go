package chaos

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// quietTries is how often the fault-free end of a run begins, at most.
const quietTries = 3

// awaitFaultFree waits out the end of a run under random faults, in which the judge demands that locks are granted
// again. It returns that time, or an empty window if no try was free of faults.
func (r *run) awaitFaultFree(ctx context.Context, length time.Duration) judge.Window {
	for range quietTries {
		before := r.testbed.replids(ctx)
		window := judge.Window{From: r.clock.now()}
		err := sleep(ctx, length)
		window.To = r.clock.now()

		// On a busy machine, sentinels and Clusters replace healthy masters. That is a fault too, so the time then
		// begins anew.
		if err != nil || slices.Equal(before, r.testbed.replids(ctx)) {
			return window
		}
	}

	end := r.clock.now()
	return judge.Window{From: end, To: end}
}

// replids are the replication ids of the votes that can fail over, as far as they answer. A promotion changes the id,
// on the old master too once it follows the new one.
func (f *testbed) replids(ctx context.Context) (ids []string) {
	for _, m := range slices.Concat(f.members, f.added()) {
		if m.replicaSet == nil && !m.failsOver {
			continue
		}
		_ = m.withMaster(ctx, func(c *redis.Client) error {
			ids = append(ids, c.InfoMap(ctx, "replication").Item("Replication", "master_replid"))
			return nil
		})
	}
	return ids
}
