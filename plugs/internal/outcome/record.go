package outcome

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
)

const (
	// leastPatience is how long RecordSuccess waits for the lock at least, while the period lasts. It covers the
	// quarantine of a server that has restarted.
	leastPatience = time.Minute
	// shortestPeriod is that of [redlock.WithOncePer]. A record's period begins when the lock is acquired, so this is
	// also the longest wait of one try: the most by which the period can end too late.
	shortestPeriod = time.Second
)

// RecordSuccess makes the run of a job count that succeeded after its lock was lost, so that no later caller repeats
// the work. run is the lease's record from before the release, and opts are the options of its acquire. RecordSuccess
// does nothing for a lease of no job, or a run that the handler has itself marked as failed or withdrawn.
//
// Only a holder writes run records. So RecordSuccess acquires the lock again, and records an empty run for the same
// tick or the rest of the period. If the lock is not free at once, a goroutine waits for it: the caller has to report
// the success now, or a timeout would repeat the work. The wait ends with the period, when the Locker is closed, or after
// a minute or a twentieth of the period, whichever is longer. A caller that gets the lock first still runs the job again.
func RecordSuccess(ctx context.Context, l *redlock.Locker, name string, run redlock.RunRecord, opts []redlock.LockOption) {
	if run.Outcome != redlock.RunRunning && run.Outcome != redlock.RunSucceeded {
		return
	}

	// The work is done, so its record must not depend on the caller's context, which may end before the lock is free.
	ctx = context.WithoutCancel(ctx)
	if !tryToRecord(ctx, l, name, run, opts, 0) {
		return
	}

	go func() { // if it gives up, the run reads as lost, which the log has said
		pace := clock.After(shortestPeriod) // a try that finds no quorum may return at once

		until := time.Now().Add(max(leastPatience, run.Period/20))
		for tryToRecord(ctx, l, name, run, opts, shortestPeriod) && time.Now().Before(until) {
			<-pace
			pace = clock.After(shortestPeriod)
		}
	}()
}

// tryToRecord records an empty run for the tick of run and the rest of its period. again says that a later try may succeed.
func tryToRecord(ctx context.Context, l *redlock.Locker, name string, run redlock.RunRecord, opts []redlock.LockOption, wait time.Duration) (again bool) {
	// The caller's min hold and waits are meant for the job. The empty run needs no hold, and RecordSuccess paces the
	// tries.
	opts = append(slices.Clone(opts), redlock.WithMinHold(0), redlock.WithWait(wait), redlock.WithQuorumWait(wait))
	if !run.Tick.IsZero() {
		opts = append(opts, redlock.WithTick(run.Tick))
	}

	// The record gets only the rest of the period. A whole one would reach into the next period, whose run would be
	// skipped.
	if run.Period > 0 {
		left := run.Period - time.Since(run.Start)
		if left < shortestPeriod && run.Tick.IsZero() {
			return false
		}
		opts = append(opts, redlock.WithOncePer(max(shortestPeriod, left)))
	}

	err := l.Do(ctx, name, func(context.Context) error { return nil }, opts...)
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
}
