// Package gocronlock runs each job of gocron v2 on only one of several hosts that have the same schedule.
//
//	scheduler, err := gocronlock.NewScheduler(locker)
//	…
//	_, err = scheduler.NewJob(gocron.CronJob("0 3 * * *", false), gocron.NewTask(report), gocron.WithName("report"))
//
// [NewScheduler] sets all of that up. A [Locker] is its part for a scheduler that you create yourself. With an [Elector]
// instead, one host runs all jobs until it stops or loses its lock.
//
// # Ticks and intervals
//
// These jobs have ticks: [gocron.CronJob], [gocron.OneTimeJob] with its times, and [gocron.DailyJob], [gocron.WeeklyJob]
// and [gocron.MonthlyJob] with an interval of 1. The ticks are the times at which gocron alone would run the job, also
// when the clocks change. Each runs at most once, however late a host is. A host whose time zone differs from that of the
// job's last run reports a *[redlock.ConfigError], and does not run the job.
//
// A run by [gocron.Job.RunNow] or [gocron.WithStartImmediately], or one that gocron queued behind a long run, belongs to
// the latest tick, and is skipped if that tick has already run.
//
// All other jobs count from the start of the program, so the hosts have no ticks in common. [gocron.DurationJob] and
// "@every" get their interval as a period, and [gocron.DurationRandomJob] its minimum. The rest are refused, unless they
// have [redlock.WithOncePer]. RunNow is skipped within such a period.
//
// # Faults
//
// A job with a tick or a period is not lost to a passing fault of Redis. While no quorum votes, as after a restart, it
// waits for up to a minute, and not past its next tick if that is known. Pass the job [redlock.WithQuorumWait] for another
// limit. If the servers have lost their run records meanwhile, a run that another host had already made is repeated. A job
// without a tick or a period never waits, whatever its options and its Locker's, because it cannot tell whether another
// host has run it meanwhile.
// The scheduler's Shutdown, or the end of the job's context, ends the wait.
//
// If a host crashes during a job, the lock expires after its TTL, and the job runs again at its next tick. With
// [redlock.WithRerun], a host that asks later in the same tick or period repeats the run; no host waits for that. A run
// that succeeds after its lock was lost is recorded as soon as the lock can be acquired again, and may be repeated
// until then. It stays recorded as lost if the Locker closes first, or if the lock is unavailable for a minute or a
// twentieth of the period, whichever is longer.
package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Locker runs each job of a schedule on one host at a time. Create it with [NewLocker], and pass it to
// [gocron.WithDistributedLocker]. It is safe for concurrent use.
type Locker struct {
	locker *redlock.Locker
	spread time.Duration
	opts   []redlock.LockOption
	notify func(job string, err error)

	ticks     atomic.Pointer[timetable] // nil without UseTicks
	monitored atomic.Bool               // whether each run's outcome is reported
	starts    jobs.Starts               // used only without ticks
	own       jobs.OwnRuns

	mu    sync.Mutex
	held  map[string]*redlock.Lease // by the names of the jobs that run here
	ended map[string]error          // the results of the jobs that have returned and are not unlocked yet
}

// limitAdvice is given after every wait that has run out, since a scheduler does not show whether it has a limit.
const limitAdvice = "a job that waits holds its slot in gocron, so with a limit of concurrent jobs use LimitModeWait or gocronlock.NewScheduler"

// NewLocker returns a Locker that locks each job under the job's name, so name every job with [gocron.WithName].
// Prefer [NewScheduler], which refuses a wrong job when it is added. A Locker can refuse it only when it is due, and
// reports that to [Locker.Notify].
//
// A lock stays held for spread after the job's start, even if the job ends earlier, and a host that is later than that
// runs the job again. Choose a spread that covers the hosts' clock differences, pauses and queues, and is shorter than
// the time between two runs. It is at most the TTL, 10 s by default, so pass [redlock.WithTTL] with a longer one.
//
// With [Locker.UseTicks] or [redlock.WithOncePer] a host may be arbitrarily late, so pass 0. Without either, a spread of
// 0 is refused, since every host would run the job. No spread covers a job with an interval. Hosts that use only a
// spread neither read nor write run records: until none of them remains, keep the spread, and pass
// [redlock.WithQuorumWait] with 0, since a late run would repeat theirs.
//
// [redlock.WithRerun] repeats a run whose host crashed or lost the lock. It repeats a run that returned an error only
// with [Locker.Monitor]; without that, a run counts as done if it returned before its context was cancelled. With
// Monitor, a success counts even after the cancellation, so a task that gives up must return an error.
func NewLocker(l *redlock.Locker, spread time.Duration, opts ...redlock.LockOption) *Locker {
	return newLocker(l, spread, append(jobs.ScheduledWithAdvice(opts, limitAdvice), redlock.WithMinHold(spread)))
}

func newLocker(l *redlock.Locker, spread time.Duration, opts []redlock.LockOption) *Locker {
	return &Locker{
		locker: l, spread: spread, opts: opts, notify: logTrouble,
		held: make(map[string]*redlock.Lease), ended: make(map[string]error),
	}
}

func logTrouble(job string, err error) {
	slog.Warn("redlock: trouble with a scheduled job", "job", job, "error", err)
}

// Notify sets a function for problems that gocron does not report:
//
//   - a job did not run on this host, although no other host has it;
//   - a job was skipped after a failed run ([redlock.ErrRunFailed]), or because the holder is long overdue
//     (*[redlock.OverdueError]);
//   - a job was skipped because its last run on this host began too late for its period ([redlock.ErrDone]);
//   - no host ran some ticks of a job, or its previous run was lost;
//   - a job was refused ([redlock.ErrConfig]): it would run on every host, shares its name, or has another time zone;
//   - a lock was lost during its job ([redlock.ErrLost]), so the job may have run twice;
//   - a job called [Locker.Context] without holding its lock.
//
// By default they go to the default logger. Call Notify before the scheduler starts.
func (l *Locker) Notify(f func(job string, err error)) { l.notify = f }

// Lock implements [gocron.Locker]. It does not wait for a holder.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	lease, opts, err := l.acquire(ctx, job)
	if err != nil {
		// Another host's run is no trouble, nor is a wait that the scheduler has ended.
		if !l.own.Elsewhere(job, err) && ctx.Err() == nil {
			l.notify(job, err)
		}
		return nil, err
	}

	l.own.Add(job, lease)
	if err := jobs.Missed(job, lease); err != nil {
		l.notify(job, err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[job] = lease
	return &lock{l, job, lease, opts, ctx.Err}, nil
}

// acquire acquires a job's lock, for the job's tick or interval if that is known. It also returns the options of the call.
func (l *Locker) acquire(ctx context.Context, job string) (*redlock.Lease, []redlock.LockOption, error) {
	table := l.ticks.Load()
	if table == nil {
		lease, err := l.acquireUnplanned(ctx, job)
		return lease, l.opts, err
	}

	found, err := table.find(ctx, job)
	if err != nil {
		return nil, nil, err
	}
	opts, err := l.optionsFor(job, found)
	if err != nil {
		return nil, nil, err
	}

	lease, err := l.locker.TryAcquire(ctx, job, opts...)
	return lease, opts, err
}

// optionsFor returns the options that keep the other hosts from repeating a run.
func (l *Locker) optionsFor(job string, p plan) ([]redlock.LockOption, error) {
	if p.ticks != nil {
		return jobs.WithTick(l.opts, p.ticks, p.due), nil
	}

	opts, err := jobs.WithInterval(l.locker, job, l.opts, p.interval)
	if err != nil {
		return nil, err
	}
	return jobs.WithDue(opts, p.due), nil
}

// acquireUnplanned acquires the lock of a job whose scheduler cannot be asked.
func (l *Locker) acquireUnplanned(ctx context.Context, job string) (*redlock.Lease, error) {
	if l.spread == 0 && !jobs.HasRecords(l.locker, l.opts) {
		return nil, jobs.Refuse(job, "would run on every host, since it has no tick, period or spread; create its scheduler with gocronlock.NewScheduler")
	}

	hasTwin := l.starts.Add(l.locker, job)
	lease, err := l.locker.TryAcquire(ctx, job, l.opts...)
	if jobs.Elsewhere(err) && hasTwin() {
		return nil, jobs.SharedName(job)
	}
	return lease, err
}

// saveResult keeps the result of a job's task for Unlock, which gocron calls next.
func (l *Locker) saveResult(job string, result error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held[job] != nil { // a job without a lock has no Unlock, so its result would count for a later run
		l.ended[job] = result
	}
}

// Context returns a context that is cancelled with ctx or when the job's lock is lost; gocron's own is not. Call it in
// the job with the job's name, and cancel it when the job ends. [redlock.FromContext] returns the lease from it.
//
// If this host does not hold the job's lock, the context is already cancelled, and the Notify function is called. That
// applies to every job of a scheduler with an [Elector].
func (l *Locker) Context(ctx context.Context, job string) (context.Context, context.CancelFunc) {
	l.mu.Lock()
	lease := l.held[job]
	l.mu.Unlock()

	if lease == nil {
		l.notify(job, fmt.Errorf("gocronlock: the job %q runs without its lock, so its context has ended; pass the name of gocron.WithName, "+
			"and in a scheduler with an Elector, which asks no Locker, use Elector.Context or redlock.Locker.Do", job))
		return endWith(ctx, nil)
	}
	return endWith(ctx, lease.Context())
}

// endWith returns a context that is cancelled with ctx or with held, the context of a lease or a term. It is already
// cancelled if held is, or if held is nil.
func endWith(ctx, held context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if held == nil {
		cancel(redlock.ErrReleased)
		return ctx, func() {}
	}

	// AfterFunc calls its function in a goroutine, so the job could begin with a context that has not ended yet.
	if held.Err() != nil {
		cancel(context.Cause(held))
	}
	stop := context.AfterFunc(held, func() { cancel(context.Cause(held)) })

	lease, _ := redlock.FromContext(held)
	return withLease{ctx, lease}, func() {
		stop()
		cancel(nil)
	}
}

// withLease is a job's context in which [redlock.FromContext] finds the lease, and so the fencing token.
type withLease struct {
	context.Context //nolint:containedctx // it is a context
	lease           *redlock.Lease
}

func (c withLease) Value(key any) any {
	if value := c.Context.Value(key); value != nil {
		return value
	}
	return c.lease.Context().Value(key)
}

// lock is the lock of a job that runs on this host.
type lock struct {
	locker *Locker
	job    string
	lease  *redlock.Lease
	opts   []redlock.LockOption // of the acquire
	stop   func() error         // returns an error once the scheduler has ended the job's context
}

// Unlock implements [gocron.Lock].
func (k *lock) Unlock(ctx context.Context) error {
	k.locker.mu.Lock()
	if k.locker.held[k.job] == k.lease { // after a loss, a later run may have put its own lease there
		delete(k.locker.held, k.job)
	}
	result, returned := k.locker.ended[k.job]
	delete(k.locker.ended, k.job)
	k.locker.mu.Unlock()

	// The outcome is marked before the release, since the nodes accept it only from the holder. RecordSuccess needs the
	// record as it was until then.
	run, _ := k.lease.Record()
	k.record(ctx, result, returned)

	err := k.lease.Release(ctx)
	if errors.Is(err, redlock.ErrLost) {
		k.locker.notify(k.job, err)
		if returned && result == nil {
			outcome.RecordSuccess(ctx, k.locker.locker, k.job, run, k.opts)
		}
	}
	return err
}

// isCancelled reports whether the scheduler or the lock has ended the job's context.
func (k *lock) isCancelled() bool { return k.stop() != nil || outcome.Loss(k.lease.Context()) != nil }

// record writes the run's outcome, as far as gocron has reported it.
func (k *lock) record(ctx context.Context, result error, returned bool) {
	run, recorded := k.lease.Record()
	switch {
	case !recorded:
	case result != nil:
		k.lease.MarkFailed("") // the error's text may hold secrets, and the record is kept for long
	case !returned && k.locker.monitored.Load():
		k.lease.MarkFailed("the job panicked, or a listener skipped it")
	case !returned && k.isCancelled(): // the job may have been stopped
	case returned || run.Rerun: // an unknown outcome stays unknown, unless that would repeat a job that ended well
		if err := k.lease.MarkDone(ctx); err != nil && !errors.Is(err, redlock.ErrLost) { // Unlock reports a lost lock
			k.locker.notify(k.job, err)
		}
	}
}
