// Package cronlock runs each job of robfig/cron v3 on only one of several hosts that have the same schedule.
//
//	_, err := cronlock.AddJob(schedule, "0 3 * * *", locker, "report", cron.DefaultLogger, report)
//
// [AddJob] runs each tick (scheduled time) at most once, however late a host is. An interval such as "@every 15m" counts
// from the start of the program, so the hosts have no ticks in common. Run such a schedule on one host with [Lead], or
// use [Job] with a [redlock.WithOncePer] that is slightly shorter than the interval.
//
// A job with a tick or a period is not lost to a passing fault of Redis. While no quorum votes, as after a restart, it
// waits for up to a minute, and not past its next tick if that is known. Pass the job [redlock.WithQuorumWait] for another
// limit. If the servers have lost their run records meanwhile, a run that another host had already made is repeated. A job
// without a tick or a period never waits, whatever its options and its Locker's, because it cannot tell whether another
// host has run it meanwhile.
// [cron.Cron.Stop] does not end that wait, but [redlock.Locker.Shutdown] does.
//
// If a host crashes during a job, the lock expires after its TTL, and the job runs again at its next tick. With
// [redlock.WithRerun], a host that asks later in the same tick or period repeats a run that crashed or failed; no host
// waits for that. A run that succeeds after its lock was lost is recorded as soon as the lock can be acquired again,
// and may be repeated until then. It stays recorded as lost if the Locker closes first, or if the lock is unavailable for
// a minute or a twentieth of the period, whichever is longer.
package cronlock

import (
	"context"
	"errors"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Job returns a job that runs work on one host each time the schedule starts it. The context of work is cancelled if
// the lock is lost.
//
// The lock stays held for spread after the start, even if work returns earlier. Job does not know the schedule, so a
// host that is later than spread runs the job again; [AddJob] has no such limit. Choose a spread that covers the hosts'
// clock differences and pauses, and is shorter than the time between two runs. It is at most the TTL, 10 s by default,
// so pass [redlock.WithTTL] with a longer one. With [redlock.WithOncePer], pass 0.
//
// The logger gets an Info when another host has the job, and an Error for errors of work and of the lock. If the lock
// was lost during the job, the job may have run twice; a run that returned nil still counts for its period or tick. A
// skip is also logged as an error if it follows a failed run ([redlock.ErrRunFailed]) or if the holder is long overdue
// (*[redlock.OverdueError]).
func Job(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) cron.Job {
	opts = append(jobs.Scheduled(opts), redlock.WithMinHold(spread))
	return cron.FuncJob(func() { run(l, name, logger, work, opts) })
}

// run runs a job unless another host has it, and logs the result.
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
	case result.Lost != nil && !errors.Is(result.Err, result.Lost): // the error of a stopped job is the loss already
		tellTrouble(logger, name, errors.Join(result.Err, result.Lost))
	case result.Err != nil:
		tellTrouble(logger, name, result.Err)
	}
}

// tellRefusal logs why a job did not start.
func tellRefusal(logger cron.Logger, name string, err error) {
	if jobs.Elsewhere(err) {
		logger.Info("skip: another replica runs the job or has run it", "job", name)
	} else {
		logger.Error(err, "trouble with a job", "job", name, "began", false)
	}
}

// tellTrouble logs an error of a job that has started.
func tellTrouble(logger cron.Logger, name string, err error) {
	logger.Error(err, "trouble with a job", "job", name, "began", true)
}

// Lead runs the whole schedule on the elected leader until ctx is done. When a term ends, Lead waits for the running
// jobs and then resigns. It returns the error of [election.Election.Run].
//
// Jobs are not cancelled when a term ends. If the leader loses its lock, a running job may overlap with its next run on
// another host. To prevent that, also wrap the job in [Job].
func Lead(ctx context.Context, e *election.Election, schedule *cron.Cron) error {
	return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		schedule.Start()
		<-ctx.Done()
		<-schedule.Stop().Done() // returning resigns, and the successor's runs would overlap with these
		return context.Cause(ctx)
	})
}
