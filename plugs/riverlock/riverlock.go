// Package riverlock adds a distributed lock to River, so that jobs for the same resource never run at once on any client.
//
//	config.Middleware = []rivertype.Middleware{riverlock.OneAtATime(locker, account)}
//
// Periodic jobs need no lock: River elects a leader to insert them.
package riverlock

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// OneAtATime returns middleware that runs each job under the lock whose name the function name returns. Jobs with an
// empty name run without a lock. The order of jobs is not preserved.
//
// A job waits a second for its lock, or as long as [redlock.WithWait] or [redlock.WithHolderWait] says. If another job
// still holds the lock, too few nodes vote or the Locker is closed, the job is snoozed for one to two seconds, which uses
// up no attempt. Without WithWait, other jobs for that lock are snoozed without waiting for the next second, so that one
// backlog does not occupy all workers.
//
// The worker's context is cancelled when the lock is lost or the Locker shuts down. If the worker then returns the
// context's error or cause, the job is snoozed too, even on its last attempt. A job that [redlock.WithMaxHold] stopped has
// failed instead. Any other result is passed on: nil completes the job, and an error keeps its meaning, including
// [river.JobCancel] and [river.JobSnooze]. After a panic the lock is released and the panic continues.
//
// With [redlock.WithOncePer], a job completes without calling the worker if a job for the same lock has succeeded in
// this period. [redlock.WithRerun] is implied, so a job that failed or snoozed itself runs again. If a caller without
// WithRerun used up the period with a failed run, the job fails with [redlock.ErrRunFailed].
func OneAtATime(l *redlock.Locker, name func(*rivertype.JobRow) string, opts ...redlock.LockOption) rivertype.WorkerMiddleware {
	tasks := jobs.NewTasks(l, isOrder, opts)
	return river.WorkerMiddlewareFunc(func(ctx context.Context, job *rivertype.JobRow, work func(context.Context) error) error {
		name := name(job)
		if name == "" {
			return work(ctx)
		}

		again, err := tasks.Do(ctx, name, work)
		if again {
			return river.JobSnooze(time.Second + rand.N(time.Second)) // a pause, which bounds no round trip
		}
		return err
	})
}

// isOrder reports whether a worker's error tells river what to do with the job.
func isOrder(err error) bool {
	_, cancels := errtype.As[*rivertype.JobCancelError](err)
	_, snoozes := errtype.As[*rivertype.JobSnoozeError](err)
	return cancels || snoozes
}
