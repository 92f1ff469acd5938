// Package outcome runs a handler under a lock, and says what became of its work. It is the one place that decides
// what a lost lock means for the handler's result; an integration only puts the [Verdict] into its library's terms.
//
// [redlock.Locker.Do] returns an error whenever the lock was lost. A queue or a client would take that error for a
// reason to repeat the work, but a second run undoes no overlap. So the handler's own result stands, unless the
// handler only gave up because the lock ended its context. The Locker reports each loss to its hooks and its log.
package outcome

import (
	"context"
	"errors"

	"github.com/redlock-go/redlock"
)

// Verdict is what became of a handler's work.
type Verdict string

// The verdicts. A handler that panics has none: the lock is released, and the panic goes on.
const (
	// NotBegun means that the lock was refused, and the handler was not called.
	NotBegun Verdict = "not begun"
	// Succeeded means that the handler returned nil. The work must not be repeated, even if the lock was lost.
	Succeeded Verdict = "succeeded"
	// Failed means that the handler returned an error that the lock did not cause, such as that of the caller's own
	// context. The error keeps the meaning that it has without a lock.
	Failed Verdict = "failed"
	// Stopped means that the lock ended the handler's context, and the handler returned the context's error or cause.
	// The work is not done, and should be tried again.
	Stopped Verdict = "stopped"
)

// Result is the end of one call of [Run].
type Result struct {
	Verdict Verdict
	// Err is the error of the acquire for NotBegun, nil for Succeeded, and the handler's error, unchanged, for Failed.
	// For Stopped it is the *[redlock.LostError].
	Err error
}

// Run calls handler under the lock on name, as [redlock.Locker.Do] does. A release that fails changes no verdict.
//
// Where a library's handlers give up in another way than by their context's error, such as by writing no answer or
// by a status code, handler returns the error of [Loss].
func Run(ctx context.Context, l *redlock.Locker, name string, handler func(context.Context) error, opts ...redlock.LockOption) Result {
	result := Result{Verdict: NotBegun}
	err := l.Do(ctx, name, func(ctx context.Context) error {
		err := handler(ctx)
		result = Judge(ctx, err)
		return err
	}, opts...)
	if result.Verdict == NotBegun {
		result.Err = err
	}
	return result
}

// Judge returns the result of a handler that has just returned err. ctx is the handler's context.
func Judge(ctx context.Context, err error) Result {
	if err == nil {
		return Result{Verdict: Succeeded}
	}
	if loss := Loss(ctx); loss != nil && (errors.Is(err, context.Canceled) || errors.Is(err, redlock.ErrLost)) {
		return Result{Stopped, loss}
	}
	return Result{Failed, err}
}

// Loss returns the *[redlock.LostError] that has ended a handler's context. It returns nil if the context lasts, or if
// the caller ended it first.
func Loss(ctx context.Context) error {
	if ctx.Err() == nil { // Err reads the lease's clock, and so sets the cause even if a timer is late
		return nil
	}
	if lost, ok := errors.AsType[*redlock.LostError](context.Cause(ctx)); ok {
		return lost
	}
	return nil
}
