// Package cronlock lets one of many hosts run each job of robfig/cron v3, where all have the same
// schedule.
//
//	_, err := cronlock.AddJob(schedule, "0 3 * * *", locker, "report", cron.DefaultLogger, report)
//
// [AddJob] runs each tick at most once, however late a host is. An "@every 15m" counts from the
// start of the program, so the hosts have no ticks in common. Let [Lead] run such a schedule on one
// host, or make it a [Job] with [redlock.WithOncePer] and a little less than the time between two runs.
package cronlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Job runs work on one host each time that the schedule wants it. The context of work ends with
// the lock. Job does not know the schedule, so a host that is later than spread runs the job again;
// [AddJob] has no such limit.
//
// Let all hosts start the job within spread: the name stays taken for that long, even if the job
// is shorter. Let it be longer than their clocks and pauses differ, and shorter than the time
// between two runs. It is at most the TTL, 10 s by default.
//
// The logger is told when another host has the job (Info), and of errors of work and of the lock
// (Error). If the lock ended before the job did, the job may have run twice; a run that returned nil
// still counts for its period or tick. A skip is an error, too,
// if it follows a failed run ([redlock.ErrRunFailed]) or the holder should long have finished
// (*[redlock.OverdueError]).
func Job(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) cron.Job {
	opts = append(slices.Clone(opts), redlock.WithMinHold(spread), redlock.WithWait(0))
	return cron.FuncJob(func() { run(l, name, logger, work, opts) })
}

// run makes one attempt at a job, and tells the logger how it went.
func run(l *redlock.Locker, name string, logger cron.Logger, work func(context.Context) error, opts []redlock.LockOption) {
	result := outcome.Run(context.Background(), l, name, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		if err := jobs.Missed(name, lease); err != nil {
			tellTrouble(logger, name, err)
		}
		return work(ctx)
	}, opts...)
	switch {
	case result.Verdict == outcome.NotBegun:
		tellRefusal(logger, name, result.Err)
	case result.Lost != nil && !errors.Is(result.Err, result.Lost):
		tellTrouble(logger, name, errors.Join(result.Err, result.Lost))
	case result.Err != nil:
		tellTrouble(logger, name, result.Err)
	}
}

// tellRefusal tells the logger why a job did not begin.
func tellRefusal(logger cron.Logger, name string, err error) {
	if jobs.Elsewhere(err) {
		logger.Info("skip: another replica has it", "job", name)
	} else {
		logger.Error(err, "trouble with a job", "job", name, "began", false)
	}
}

// tellTrouble tells the logger of trouble with a job that has begun.
func tellTrouble(logger cron.Logger, name string, err error) {
	logger.Error(err, "trouble with a job", "job", name, "began", true)
}

// Lead runs the whole schedule on one host, until ctx ends. When a term ends it waits for the jobs
// that run, and then resigns. Its errors are those of [election.Election.Run].
//
// Jobs have no context that ends with the term. If the term is lost, a job that is still at work
// may overlap with its next run on another host. Where that must not happen, make it a [Job], too.
func Lead(ctx context.Context, e *election.Election, schedule *cron.Cron) error {
	return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		schedule.Start()
		<-ctx.Done()
		<-schedule.Stop().Done()
		return context.Cause(ctx)
	})
}
