// Package asynqlock runs asynq's tasks about one thing in turn, on all workers. It also lets one
// of many schedulers enqueue.
//
//	mux := asynq.NewServeMux()
//	mux.Use(asynqlock.OneAtATime(locker, account))
package asynqlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hibiken/asynq"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// NotYetError says that a task did not run yet, and is to be retried: another one has the lock
// ([redlock.ErrHeld]), or too few nodes vote ([redlock.ErrNoQuorum]).
type NotYetError struct {
	Name string // of the lock
	Err  error
}

func (e *NotYetError) Error() string { return fmt.Sprintf("asynqlock: not run yet: %v", e.Err) }

// Unwrap gives the error of the lock.
func (e *NotYetError) Unwrap() error { return e.Err }

// OneAtATime runs tasks of one name in turn. name computes the name from the task. Tasks for which
// it is "" need no lock. The handler's context ends with the lock.
//
// A task that finds the name taken goes back to the queue with a *[NotYetError], so the worker is
// free for others. For that the server's Config needs [IsFailure] and [RetryDelay]. With
// redlock.WithWait the worker waits for that long first. A task with no retry left cannot go back,
// so its worker waits, until the task's timeout.
//
// With redlock.WithOncePer a task is completed without the handler if a task of its name has
// succeeded in this period. redlock.WithRerun is implied, so the retry of a failed task runs.
func OneAtATime(l *redlock.Locker, name func(*asynq.Task) string, opts ...redlock.LockOption) asynq.MiddlewareFunc {
	opts = slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)
	return func(next asynq.Handler) asynq.Handler {
		return asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
			name := name(task)
			if name == "" {
				return next.ProcessTask(ctx, task)
			}
			opts := opts
			if lastTry(ctx) {
				opts = append(slices.Clone(opts), redlock.WithWait(redlock.Forever))
			}
			began, err := jobs.DoTask(ctx, l, name, func(ctx context.Context) error { return next.ProcessTask(ctx, task) }, opts)
			if !began && (errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)) {
				return &NotYetError{name, err}
			}
			return err
		})
	}
}

// lastTry says that asynq archives the task after any error, whatever IsFailure says.
func lastTry(ctx context.Context) bool {
	retried, _ := asynq.GetRetryCount(ctx)
	most, known := asynq.GetMaxRetry(ctx)
	return known && retried >= most
}

// IsFailure lets a task wait for its turn without using up its retries: put it into
// [asynq.Config].
func IsFailure(err error) bool {
	_, notYet := errors.AsType[*NotYetError](err)
	return err != nil && !notYet
}

// RetryDelay brings a task that waits for its turn back after one to two seconds: put it into
// [asynq.Config] as the RetryDelayFunc. All other delays are those of other, or asynq's own if
// that is nil.
func RetryDelay(other asynq.RetryDelayFunc) asynq.RetryDelayFunc {
	if other == nil {
		other = asynq.DefaultRetryDelayFunc
	}
	return func(n int, err error, task *asynq.Task) time.Duration {
		if _, notYet := errors.AsType[*NotYetError](err); notYet {
			return time.Second + rand.N(time.Second) // a pause, which bounds no round trip
		}
		return other(n, err, task)
	}
}

// Lead runs a scheduler on one host, until ctx ends, so that each task is enqueued once.
// newScheduler makes the scheduler of each term, with its tasks registered, because asynq starts
// none a second time. Its error ends Lead. The other errors are those of [election.Election.Run].
func Lead(ctx context.Context, e *election.Election, newScheduler func() (*asynq.Scheduler, error)) error {
	return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		scheduler, err := newScheduler()
		if err == nil {
			err = scheduler.Start()
		}
		if err != nil {
			return err
		}
		<-ctx.Done()
		scheduler.Shutdown()
		return context.Cause(ctx)
	})
}
