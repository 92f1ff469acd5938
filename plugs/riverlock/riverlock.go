// Package riverlock runs river's jobs about one thing in turn, on all clients.
//
//	config.Middleware = []rivertype.Middleware{riverlock.OneAtATime(locker, account)}
//
// Periodic jobs need no lock to be inserted once: river itself elects who does that.
package riverlock

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// OneAtATime runs jobs of one name in turn, in no particular order. name computes the name from the job. Jobs for which
// it is "" need no lock.
//
// A job waits a second for its lock, or as long as redlock.WithWait says. If another job still holds the lock, too few
// nodes vote or the Locker is closed, the job is snoozed for one to two seconds. That uses up no attempt.
//
// The worker's context ends when the lock is lost or the Locker shuts down. If the worker then returns the context's
// error or cause, the job is snoozed, too, also on its last attempt; after redlock.WithMaxHold it has failed. Any other
// result stands: nil completes the job, and an error keeps its meaning, as do [river.JobCancel] and [river.JobSnooze].
//
// With redlock.WithOncePer a job is completed without the worker if a job of its name has succeeded
// in this period. redlock.WithRerun is implied, so a job that failed or snoozed itself runs again.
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
	_, cancels := errors.AsType[*rivertype.JobCancelError](err)
	_, snoozes := errors.AsType[*rivertype.JobSnoozeError](err)
	return cancels || snoozes
}
