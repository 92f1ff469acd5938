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
	"slices"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// OneAtATime runs jobs of one name in turn. name computes the name from the job. Jobs for which it
// is "" need no lock. The worker's context ends with the lock.
//
// A job that finds the name taken ([redlock.ErrHeld]), or too few nodes that vote
// ([redlock.ErrNoQuorum]), is snoozed for one to two seconds. That uses up no attempt, and the
// client is free for other jobs. With redlock.WithWait the client waits for that long first.
//
// With redlock.WithOncePer a job is completed without the worker if a job of its name has succeeded
// in this period. redlock.WithRerun is implied, so a job that failed or snoozed itself runs again.
func OneAtATime(l *redlock.Locker, name func(*rivertype.JobRow) string, opts ...redlock.LockOption) rivertype.WorkerMiddleware {
	opts = slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)
	return river.WorkerMiddlewareFunc(func(ctx context.Context, job *rivertype.JobRow, work func(context.Context) error) error {
		name := name(job)
		if name == "" {
			return work(ctx)
		}
		began, err := jobs.DoTask(ctx, l, name, work, opts)
		if !began && (errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)) {
			return river.JobSnooze(time.Second + rand.N(time.Second)) // a pause, which bounds no round trip
		}
		return err
	})
}
