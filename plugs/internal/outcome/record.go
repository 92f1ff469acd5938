package outcome

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// leastPatience is how long RecordSuccess waits for the lock at least, while the period lasts. It covers the
// quarantine of a server that has restarted.
const leastPatience = time.Minute

// RecordSuccess makes the run of a job count that succeeded after its lock was lost, so that no later caller repeats
// the work. run is the lease's record from before the release, and opts are the options of its acquire. RecordSuccess
// does nothing for a lease of no job, or a run that the handler has itself marked as failed or withdrawn.
//
// Only a holder writes run records. So RecordSuccess acquires the lock again, and records an empty run for the same
// tick or the rest of the period. If the lock is not free at once, a goroutine waits for it: the caller has to report
// the success now, or a timeout would repeat the work. The wait ends when the Locker is closed, and prolongs the period,
// so it lasts a minute or a twentieth of the period at most. A caller that gets the lock first still runs the job again.
func RecordSuccess(ctx context.Context, l *redlock.Locker, name string, run redlock.RunRecord, opts []redlock.LockOption) {
	if run.Outcome != redlock.RunRunning && run.Outcome != redlock.RunSucceeded {
		return
	}
	opts = append(slices.Clone(opts), redlock.WithMinHold(0))
	if !run.Tick.IsZero() {
		opts = append(opts, redlock.WithTick(run.Tick))
	}
	patience := max(leastPatience, run.Period/20)
	if run.Period > 0 {
		left := max(time.Second, run.Period-time.Since(run.Start)) // the shortest period
		if left == time.Second && run.Tick.IsZero() {
			return
		}
		opts, patience = append(opts, redlock.WithOncePer(left)), min(patience, left)
	}
	ctx = context.WithoutCancel(ctx)
	record := func(wait time.Duration) error {
		return l.Do(ctx, name, func(context.Context) error { return nil }, append(opts, redlock.WithWait(wait))...)
	}
	if err := record(0); errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum) {
		go func() { _ = record(patience) }() // without it the run reads as lost, which the log has said
	}
}
