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
	"slices"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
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
// (Error). If the lock ended before the job did, the job may have run twice. A skip is an error,
// too, if it follows a failed run ([redlock.ErrRunFailed]) or the holder should long have finished
// (*[redlock.OverdueError]).
func Job(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) cron.Job {
	opts = append(slices.Clone(opts), redlock.WithMinHold(spread), redlock.WithWait(0))
	return cron.FuncJob(func() { run(l, name, logger, work, opts) })
}

// run makes one attempt at a job, and tells the logger how it went.
func run(l *redlock.Locker, name string, logger cron.Logger, work func(context.Context) error, opts []redlock.LockOption) {
	began := false
	err := l.Do(context.Background(), name, func(ctx context.Context) error {
		began = true
		lease, _ := redlock.FromContext(ctx)
		if err := jobs.Missed(name, lease); err != nil {
			logger.Error(err, "trouble with a job", "job", name, "began", began)
		}
		return work(ctx)
	}, opts...)
	switch {
	case err == nil:
	case !began && jobs.Elsewhere(err):
		logger.Info("skip: another replica has it", "job", name)
	default:
		logger.Error(err, "trouble with a job", "job", name, "began", began)
	}
}

// Wrapper does what [Job] does for the jobs of a [cron.NewChain], which have no context.
func Wrapper(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, opts ...redlock.LockOption) cron.JobWrapper {
	return func(job cron.Job) cron.Job {
		return Job(l, name, spread, logger, func(context.Context) error {
			job.Run()
			return nil
		}, opts...)
	}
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
