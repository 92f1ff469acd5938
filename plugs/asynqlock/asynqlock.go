// Package asynqlock adds a distributed lock to asynq, so that tasks for the same resource never run at once on any
// worker. [Lead] elects one of several schedulers to enqueue periodic tasks.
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
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// NotYetError reports that a task should be retried although it did not fail. Either another task holds the lock
// ([redlock.ErrHeld]), too few nodes vote ([redlock.ErrNoQuorum]), the Locker is closed ([redlock.ErrClosed]), or the
// handler stopped because the lock was lost ([redlock.ErrLost]).
type NotYetError struct {
	Name string // the lock's name
	Err  error
}

func (e *NotYetError) Error() string { return fmt.Sprintf("asynqlock: not done yet: %v", e.Err) }

// Unwrap returns the lock's error.
func (e *NotYetError) Unwrap() error { return e.Err }

// OneAtATime returns middleware that runs each task under the lock whose name the function name returns. Tasks with an
// empty name run without a lock. The order of tasks is not preserved.
//
// A task waits a second for its lock, or as long as [redlock.WithWait] or [redlock.WithHolderWait] says. It then returns
// to the queue with a *[NotYetError], which frees the worker; the server's Config needs [IsFailure] and [RetryDelay] for
// that. Without WithWait, other tasks for that lock are requeued without waiting for the next second, so that one backlog
// does not occupy all workers.
//
// The handler's context is cancelled when the lock is lost or the Locker shuts down. If the handler then returns the
// context's error or cause, the task is requeued in the same way. A task that [redlock.WithMaxHold] stopped has failed
// instead, and uses up a retry. Any other result is passed on: nil completes the task, and an error keeps its meaning,
// including [asynq.SkipRetry] and [asynq.RevokeTask]. After a panic the lock is released and the panic continues.
//
// asynq would archive a requeued task that has no retry left. Such a task therefore stays with its worker, which waits
// for the lock and calls the handler again until the task's timeout. If the Locker is closed, the worker waits for the
// server's Shutdown, which requeues the task after its ShutdownTimeout.
//
// With [redlock.WithOncePer], a task completes without calling the handler if a task for the same lock has succeeded in
// this period. [redlock.WithRerun] is implied, so the retry of a failed task does run. If a caller without WithRerun
// used up the period with a failed run, the task fails with [redlock.ErrRunFailed].
func OneAtATime(l *redlock.Locker, name func(*asynq.Task) string, opts ...redlock.LockOption) asynq.MiddlewareFunc {
	tasks := jobs.NewTasks(l, isOrder, opts)
	return func(next asynq.Handler) asynq.Handler {
		return asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
			name := name(task)
			if name == "" {
				return next.ProcessTask(ctx, task)
			}

			// A task without a retry left cannot go back, since asynq would archive it.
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

// lastTry reports whether asynq will archive the task after any error, whatever IsFailure returns.
func lastTry(ctx context.Context) bool {
	retried, _ := asynq.GetRetryCount(ctx)
	most, known := asynq.GetMaxRetry(ctx)
	return known && retried >= most
}

// IsFailure reports whether err is a real failure rather than a *[NotYetError]. Set it as the IsFailure of
// [asynq.Config], so that waiting for a lock uses up no retries. asynq also calls its ErrorHandler for requeued tasks,
// so that handler should report only errors for which IsFailure is true.
func IsFailure(err error) bool {
	_, notYet := errtype.As[*NotYetError](err)
	return err != nil && !notYet
}

// RetryDelay returns a RetryDelayFunc for [asynq.Config] that retries a task after one to two seconds if it is only
// waiting for its lock. Other delays come from other, or from asynq's default if other is nil. asynq checks for due
// tasks only once per DelayedTaskCheckInterval, 5 s by default.
func RetryDelay(other asynq.RetryDelayFunc) asynq.RetryDelayFunc {
	if other == nil {
		other = asynq.DefaultRetryDelayFunc
	}

	return func(n int, err error, task *asynq.Task) time.Duration {
		if _, notYet := errtype.As[*NotYetError](err); notYet {
			return time.Second + rand.N(time.Second) // a pause, which bounds no round trip
		}
		return other(n, err, task)
	}
}

// Lead runs a scheduler on the elected leader until ctx is done, so that each task is enqueued once. Since an asynq
// scheduler cannot be restarted, Lead calls newScheduler for each term to get one with its tasks registered. It returns
// the error of newScheduler or of [election.Election.Run].
func Lead(ctx context.Context, e *election.Election, newScheduler func() (*asynq.Scheduler, error)) error {
	return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		scheduler, err := newScheduler()
		if err == nil {
			err = scheduler.Start()
		}
		if err != nil {
			return err
		}

		// Returning ends the term, so the scheduler stops first. Otherwise it could enqueue beside its successor.
		<-ctx.Done()
		scheduler.Shutdown()
		return context.Cause(ctx)
	})
}
