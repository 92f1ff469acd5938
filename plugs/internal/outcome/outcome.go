// Package outcome runs a handler under a lock, and classifies the result. It is the one place that decides what a lost
// lock means for the handler's result; an integration only translates the [Verdict] into its library's terms.
//
// [redlock.Locker.Do] returns an error whenever the lock was lost. A queue or a client would then repeat the work, but a
// second run does not undo an overlap. So the handler's own result counts, unless the handler only gave up because the
// lock cancelled its context.
package outcome

import (
	"context"
	"errors"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/events"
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
	// For Stopped it is the error of [Loss].
	Err error
	// Lost says how the lock was lost under the handler, whatever the verdict. It is nil if the lock was kept, as it is
	// through a Shutdown.
	Lost *redlock.LostError
}

// Run calls handler under the lock on name, as [redlock.Locker.Do] does. A release that fails changes no verdict. A
// loss goes to the Locker's log, and the success of a job is recorded in spite of it ([RecordSuccess]).
//
// Where a library's handlers give up in another way than by their context's error, such as by writing no answer or
// by a status code, handler returns the error of [Loss].
func Run(ctx context.Context, l *redlock.Locker, name string, handler func(context.Context) error, opts ...redlock.LockOption) Result {
	var (
		result Result
		lease  *redlock.Lease
		log    *events.Log
		run    redlock.RunRecord
	)
	err := l.Do(ctx, name, func(ctx context.Context) error {
		lease, _ = redlock.FromContext(ctx)
		log = events.LogOf(ctx)
		err := handler(ctx)

		// Both are read before the release: a later loss has not stopped the handler, and RecordSuccess needs this record.
		result = Judge(ctx, err)
		run, _ = lease.Record()
		return err
	}, opts...)
	if lease == nil {
		return Result{Verdict: NotBegun, Err: err}
	}

	// The error of Do also has a loss that only the release found. It counts only after a success, since the handler's
	// own error may be the loss of another lock.
	if lost, ok := errtype.As[*redlock.LostError](err); ok && result.Verdict == Succeeded {
		result.Lost = lost
	} else if lost, ok := errtype.As[*redlock.LostError](lease.Err()); ok {
		result.Lost = lost
	}
	if result.Lost == nil {
		return result
	}

	log.Warn("handler "+string(result.Verdict), "redlock: a lock was lost under its handler, whose work may have overlapped with another holder's",
		"name", name, "handler", string(result.Verdict), "error", result.Lost)
	if result.Verdict == Succeeded {
		RecordSuccess(ctx, l, name, run, opts)
	}
	return result
}

// Judge returns the verdict on a handler that has just returned err. ctx is the handler's context.
func Judge(ctx context.Context, err error) Result {
	if err == nil {
		return Result{Verdict: Succeeded}
	}

	loss := Loss(ctx)
	if loss == nil {
		return Result{Verdict: Failed, Err: err}
	}
	if errors.Is(err, context.Canceled) || isOfLock(err) {
		return Result{Verdict: Stopped, Err: loss}
	}
	return Result{Verdict: Failed, Err: err}
}

// Loss returns the cause with which the lock has ended a handler's context: a *[redlock.LostError], or the
// [redlock.ErrClosed] of a Shutdown. It returns nil if the context lasts, or if the caller ended it first.
func Loss(ctx context.Context) error {
	if ctx.Err() == nil { // Err reads the lease's clock, and so sets the cause even if a timer is late
		return nil
	}
	if cause := context.Cause(ctx); isOfLock(cause) {
		return cause
	}
	return nil
}

// isOfLock reports whether err is one with which a Locker stops its holders.
func isOfLock(err error) bool {
	return errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrClosed)
}
