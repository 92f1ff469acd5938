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
	"time"

	"github.com/hibiken/asynq"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// NotYetError says that a task is not done through no fault of its own, and is to be retried. Another task holds the
// lock ([redlock.ErrHeld]), too few nodes vote ([redlock.ErrNoQuorum]), the Locker is closed ([redlock.ErrClosed]), or
// the loss of the lock has stopped the handler ([redlock.ErrLost]).
type NotYetError struct {
	Name string // of the lock
	Err  error
}

func (e *NotYetError) Error() string { return fmt.Sprintf("asynqlock: not done yet: %v", e.Err) }

// Unwrap gives the error of the lock.
func (e *NotYetError) Unwrap() error { return e.Err }

// OneAtATime runs tasks of one name in turn, in no particular order. name computes the name from the task. Tasks for
// which it is "" need no lock.
//
// A task waits a second for its lock, or as long as redlock.WithWait says. Then it goes back to the queue with a
// *[NotYetError], so that the worker is free for others. The server's Config needs [IsFailure] and [RetryDelay] for that.
//
// The handler's context ends when the lock is lost or the Locker shuts down. If the handler then returns the context's
// error or cause, the task goes back in the same way; after redlock.WithMaxHold it has failed. Any other result stands:
// nil completes the task, and an error keeps its meaning, as does one that wraps [asynq.SkipRetry] or [asynq.RevokeTask].
//
// asynq archives a task that goes back with no retry left. So such a task stays with its worker, which waits for the
// lock and calls the handler again, until the task's timeout. If the Locker is closed, the worker waits for the
// server's Shutdown, which requeues the task after its ShutdownTimeout.
//
// With redlock.WithOncePer a task is completed without the handler if a task of its name has
// succeeded in this period. redlock.WithRerun is implied, so the retry of a failed task runs.
func OneAtATime(l *redlock.Locker, name func(*asynq.Task) string, opts ...redlock.LockOption) asynq.MiddlewareFunc {
	tasks := jobs.NewTasks(l, isOrder, opts)
	return func(next asynq.Handler) asynq.Handler {
		return asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
			name := name(task)
			if name == "" {
				return next.ProcessTask(ctx, task)
			}
			do := tasks.Do
			if lastTry(ctx) {
				do = tasks.Insist
			}
			again, err := do(ctx, name, func(ctx context.Context) error { return next.ProcessTask(ctx, task) })
			if again {
				return &NotYetError{name, err}
			}
			return err
		})
	}
}

// isOrder reports whether a handler's error tells asynq what to do with the task.
func isOrder(err error) bool {
	return errors.Is(err, asynq.SkipRetry) || errors.Is(err, asynq.RevokeTask)
}

// lastTry says that asynq archives the task after any error, whatever IsFailure says.
func lastTry(ctx context.Context) bool {
	retried, _ := asynq.GetRetryCount(ctx)
	most, known := asynq.GetMaxRetry(ctx)
	return known && retried >= most
}

// IsFailure lets a task wait for its turn without using up its retries: put it into
// [asynq.Config]. asynq calls its ErrorHandler for such a task, too, so let that report only what IsFailure accepts.
func IsFailure(err error) bool {
	_, notYet := errors.AsType[*NotYetError](err)
	return err != nil && !notYet
}

// RetryDelay brings a task that waits for its turn back after one to two seconds: put it into
// [asynq.Config] as the RetryDelayFunc. All other delays are those of other, or asynq's own if
// that is nil. asynq looks for due tasks only once per DelayedTaskCheckInterval, 5 s by default.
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
