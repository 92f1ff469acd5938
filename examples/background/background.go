// Package background has the work that a service does beside its requests: a leader, and a job that runs each minute. It is
// the example of docs/service.md, and made to be copied.
package background

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
)

// Lead calls step once a second while this replica leads. It returns when ctx ends, or for a wrong setting.
func Lead(ctx context.Context, locker *redlock.Locker, name string, step func(context.Context, redlock.Fence) error) error {
	return election.New(locker, name).Run(ctx, func(ctx context.Context, term election.Term) error {
		for {
			if err := step(ctx, term.Fence); err != nil && ctx.Err() == nil {
				slog.Error("a step failed", "leader", name, "error", err) // to return it would end this replica's campaign
			}

			select {
			case <-ctx.Done():
				return ctx.Err() // if the lease was lost, Run campaigns again
			case <-time.After(time.Second):
			}
		}
	})
}

// EachMinute runs job once a minute, on one of the replicas, until ctx ends.
func EachMinute(ctx context.Context, locker *redlock.Locker, name string, job func(context.Context, time.Time) error) {
	for {
		tick := time.Now().UTC().Truncate(time.Minute).Add(time.Minute) // the same on every replica
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(tick)):
		}

		run, cancel := context.WithDeadline(ctx, tick.Add(55*time.Second)) // ends the waits and the job before the next tick
		err := locker.Do(run, name, func(ctx context.Context) error { return job(ctx, tick) }, redlock.WithTick(tick))
		cancel()

		ranElsewhere := errors.Is(err, redlock.ErrDone) && !errors.Is(err, redlock.ErrRunFailed)
		if err != nil && !ranElsewhere {
			slog.Error("a run failed or was missed", "job", name, "tick", tick, "error", err)
		}
	}
}
