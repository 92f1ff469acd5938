package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// patience is how long a task waits for its lock by default. A queue brings tasks back in batches, seconds apart, so
// without a wait only one task of each batch would run. It bounds no round trip.
const patience = time.Second

// Tasks runs the handlers of a queue's tasks under their locks. It is safe for concurrent use.
type Tasks struct {
	locker  *redlock.Locker
	opts    []redlock.LockOption
	isOrder func(error) bool
	// crowded has the locks for which a wait has just timed out. Their tasks do not wait, so that the backlog of one
	// lock does not occupy all workers.
	crowded sync.Map
}

// NewTasks returns the Tasks of one middleware. isOrder reports whether a handler's error tells the queue what to do
// with the task; such an error is passed on even if the lock stopped the handler.
func NewTasks(l *redlock.Locker, isOrder func(error) bool, opts []redlock.LockOption) *Tasks {
	return &Tasks{locker: l, opts: slices.Clone(opts), isOrder: isOrder}
}

// Do runs the handler of a task under the lock on name.
//
// again says that the task is not done through no fault of its own, and goes back without using up an attempt; err says
// why. Otherwise err is the task's result. If the options have a period, only a successful run uses it up, and the
// period's other tasks are done without their handler.
func (t *Tasks) Do(ctx context.Context, name string, handler func(context.Context) error) (again bool, err error) {
	wait := patience
	if _, crowded := t.crowded.Load(name); crowded {
		wait = 0
	}
	again, err = t.attempt(ctx, name, handler, slices.Concat([]redlock.LockOption{redlock.WithWait(wait)}, t.opts))

	// Only a task that has waited marks the lock as crowded. Otherwise a backlog could renew the mark, and no task would
	// wait again.
	if again && wait > 0 {
		if _, crowded := t.crowded.LoadOrStore(name, true); !crowded {
			time.AfterFunc(patience, func() { t.crowded.Delete(name) })
		}
	}
	return again, err
}

// Insist is [Tasks.Do] for a task that cannot go back. It waits for the lock, and calls a handler that was stopped
// again, until ctx ends. If the Locker is closed, Insist only waits for that end.
func (t *Tasks) Insist(ctx context.Context, name string, handler func(context.Context) error) (again bool, err error) {
	opts := append(slices.Clone(t.opts), redlock.WithWait(redlock.Forever))
	for {
		again, err = t.attempt(ctx, name, handler, opts)
		if !again {
			return false, err
		}

		// A closed Locker refuses at once, so the loop would spin without this pause.
		select {
		case <-ctx.Done():
			return true, err
		case <-time.After(patience):
		}
	}
}

// attempt asks for the lock once, and turns the verdict into the results of Do.
func (t *Tasks) attempt(ctx context.Context, name string, handler func(context.Context) error, opts []redlock.LockOption) (again bool, err error) {
	var returned error
	work := func(ctx context.Context) error {
		returned = handler(ctx)
		return returned
	}

	// Without WithRerun a failed run would use up the period, and the task's retry would not reach the handler.
	result := outcome.Run(ctx, t.locker, name, work, append(slices.Clone(opts), redlock.WithRerun())...)
	// Options are opaque, so only this refusal, which asks no node, tells that they have no period.
	if wrong, ok := errtype.As[*redlock.ConfigError](result.Err); ok && result.Verdict == outcome.NotBegun && wrong.What == "rerun" {
		result = outcome.Run(ctx, t.locker, name, work, opts...)
	}

	switch {
	case result.Verdict == outcome.NotBegun:
		return judgeRefusal(name, result.Err)
	case result.Verdict == outcome.Stopped && !t.isOrder(returned):
		return !isOutOfTime(result.Err), result.Err
	}
	return false, returned
}

// judgeRefusal returns the results of Do for a task whose handler was not called. A run of the period that has failed, or
// may yet fail, completes no task.
func judgeRefusal(name string, refusal error) (again bool, err error) {
	done, ok := errtype.As[*redlock.DoneError](refusal)
	switch {
	case !ok:
		return errors.Is(refusal, redlock.ErrHeld) || errors.Is(refusal, redlock.ErrNoQuorum) || errors.Is(refusal, redlock.ErrClosed), refusal
	case done.Outcome.IsFailure():
		return false, refusal
	case done.Outcome == redlock.RunRunning || done.Outcome == redlock.RunHandedOn: // of a caller without WithRerun
		return true, fmt.Errorf("%w: the run of %q in this period has not ended", redlock.ErrHeld, name)
	}
	return false, nil
}

// isOutOfTime reports whether a handler was stopped because it took longer than its options allow. That uses up an
// attempt, or a task that is always too slow would come again for ever.
func isOutOfTime(loss error) bool {
	lost, ok := errtype.As[*redlock.LostError](loss)
	if !ok {
		return false
	}
	outlivedTTL := lost.Reason == redlock.LostExpired && !lost.Stalled
	return lost.Reason == redlock.LostMaxHold || outlivedTTL
}
