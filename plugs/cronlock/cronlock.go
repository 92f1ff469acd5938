// Package cronlock runs each job of robfig/cron v3 on only one of several hosts that have the same schedule.
//
//	_, err := cronlock.AddJob(schedule, "0 3 * * *", locker, "report", cron.DefaultLogger, report)
//
// [AddJob] runs each tick (scheduled time) at most once, however late a host is. It runs a job with an interval, such
// as "@every 15m", once per interval. To run a whole schedule on one host instead, use [Lead].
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
// A job with neither a spread nor a period would run on every host. It never runs, and Job logs a
// *[redlock.ConfigError] at once and at each start. Add a job with an interval by AddJob, since no spread covers it.
//
// The logger gets an Info when another host has the job, and an Error for errors of work and of the lock. If the lock
// was lost during the job, the job may have run twice; a run that returned nil still counts for its period or tick. A
// skip is also logged as an error if it follows a failed run ([redlock.ErrRunFailed]), if the holder is long overdue
// (*[redlock.OverdueError]), if this host has started another job of that name at the same moment, or if its own last
// run began too late for the period.
func Job(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, work func(context.Context) error, opts ...redlock.LockOption) cron.Job {
	if spread == 0 && !jobs.HasRecords(l, opts) {
		refuse := func() {
			tellRefusal(logger, name, jobs.Refuse(name, "would run on every host, since it has no tick, period or spread; add it with cronlock.AddJob"))
		}
		refuse()
		return cron.FuncJob(refuse)
	}

	opts = append(jobs.Scheduled(opts), redlock.WithMinHold(spread))
	return &job{locker: l, name: name, logger: logger, work: work, options: func() []redlock.LockOption { return opts }}
}

// job is a [cron.Job] under a lock.
type job struct {
	locker  *redlock.Locker
	name    string
	logger  cron.Logger
	work    func(context.Context) error
	options func() []redlock.LockOption // of the run that is starting
	own     jobs.OwnRuns
}

// starts is shared by all jobs, since those of [Job] do not know their Cron.
var starts jobs.Starts

// Run runs the job unless another host has it, and logs the result.
func (j *job) Run() {
	hasTwin := starts.Add(j.locker, j.name)
	result := outcome.Run(context.Background(), j.locker, j.name, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		j.own.Add(j.name, lease)
		if err := jobs.Missed(j.name, lease); err != nil {
			tellTrouble(j.logger, j.name, err)
		}
		return j.work(ctx)
	}, j.options()...)

	switch {
	case result.Verdict == outcome.NotBegun:
		j.tellSkip(result.Err, hasTwin())
	case result.Lost != nil && !errors.Is(result.Err, result.Lost): // the error of a stopped job is the loss already
		tellTrouble(j.logger, j.name, errors.Join(result.Err, result.Lost))
	case result.Err != nil:
		tellTrouble(j.logger, j.name, result.Err)
	}
}

// tellSkip logs why the job did not start.
func (j *job) tellSkip(err error, hasTwin bool) {
	switch {
	case !j.own.Elsewhere(j.name, err):
		tellRefusal(j.logger, j.name, err)
	case hasTwin:
		tellRefusal(j.logger, j.name, jobs.SharedName(j.name))
	default:
		j.logger.Info("skip: another replica runs the job or has run it", "job", j.name)
	}
}

// tellRefusal logs an error of a job that has not started.
func tellRefusal(logger cron.Logger, name string, err error) {
	logger.Error(err, "trouble with a job", "job", name, "began", false)
}

// tellTrouble logs an error of a job that has started.
func tellTrouble(logger cron.Logger, name string, err error) {
	logger.Error(err, "trouble with a job", "job", name, "began", true)
}

// Lead runs the whole schedule on the elected leader until ctx is done. When a term ends, Lead waits for the running
// jobs and then resigns. It returns the error of [election.Election.Run].
//
// Jobs are not cancelled when a term ends. If the leader loses its lock, a running job may overlap with its next run on
// another host. To prevent that, let the job call [redlock.Locker.Do].
func Lead(ctx context.Context, e *election.Election, schedule *cron.Cron) error {
	return e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		schedule.Start()
		<-ctx.Done()
		<-schedule.Stop().Done() // returning resigns, and the successor's runs would overlap with these
		return context.Cause(ctx)
	})
}
