// Package gocronlock lets one of many hosts run each job of gocron v2, where all have the same
// schedule.
//
//	locks := gocronlock.NewLocker(locker, 0)
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locks), gocron.WithMonitorStatus(locks.Monitor(nil)))
//	…
//	err = locks.UseTicks(scheduler)
//
// Take a [Locker] for jobs at a time of day, such as [gocron.CronJob]. With [Locker.UseTicks] each
// tick runs at most once, however late a host is.
//
// Take an [Elector] for jobs that count from the start of the program, such as every quarter of an
// hour. The hosts ask for those at different times, so each would find the name free and run the
// job. With an Elector one host runs all jobs, until it stops or is lost.
package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Locker gives each job of a schedule to one host at a time: give it to
// [gocron.WithDistributedLocker]. It is made by [NewLocker] and safe for concurrent use.
type Locker struct {
	locker *redlock.Locker
	spread time.Duration
	opts   []redlock.LockOption
	notify func(job string, err error)

	ticks     atomic.Pointer[timetable] // nil without UseTicks
	monitored atomic.Bool               // gocron tells how each run ended

	mu    sync.Mutex
	held  map[string]*redlock.Lease // by the names of the jobs that run here
	ended map[string]error          // the results of the jobs that have returned and are not unlocked yet
}

// NewLocker makes a Locker for hosts that ask for a job within spread. The job's name stays taken
// for that long after the start, even if the job is shorter.
//
// Let spread be longer than the clocks, pauses and queues of the hosts differ, and shorter than
// the time between two runs. It is at most the TTL, 10 s by default.
//
// The lock's name is the job's, so give each job one with [gocron.WithName].
//
// With [Locker.UseTicks] or [redlock.WithOncePer] the hosts may ask at any time, and spread is 0.
// [redlock.WithRerun] repeats a run whose host crashed or lost the lock. It repeats a run that
// returned an error only with [Locker.Monitor]; without that, a run counts as done if it returned
// before its context ended. With Monitor a success counts in either case, so a task that gives
// up has to return an error.
func NewLocker(l *redlock.Locker, spread time.Duration, opts ...redlock.LockOption) *Locker {
	return &Locker{
		locker: l, spread: spread, opts: append(slices.Clone(opts), redlock.WithMinHold(spread)),
		held: make(map[string]*redlock.Lease), ended: make(map[string]error),
		notify: func(job string, err error) {
			slog.Warn("redlock: trouble with a scheduled job", "job", job, "error", err)
		},
	}
}

// Notify has f told of trouble that gocron keeps to itself:
//
//   - a job did not run here although no other host has it;
//   - a job was skipped after a failed run ([redlock.ErrRunFailed]), or for a holder that should long
//     have finished (*[redlock.OverdueError]);
//   - no host ran some ticks of a job, or the hosts have no ticks in common;
//   - a lock ended before its job did ([redlock.ErrLost]). Such a job may have run twice;
//   - a job called [Locker.Context] without holding its lock.
//
// Without Notify the default logger is told. Call it before the scheduler starts.
func (l *Locker) Notify(f func(job string, err error)) { l.notify = f }

// Lock takes the lock of a job for gocron. It waits for nobody.
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	lease, err := l.acquire(ctx, job)
	if err != nil {
		if !jobs.Elsewhere(err) && ctx.Err() == nil {
			l.notify(job, err)
		}
		return nil, err
	}
	if err := jobs.Missed(job, lease); err != nil {
		l.notify(job, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[job] = lease
	return &lock{l, job, lease, ctx.Err}, nil
}

// acquire takes the lock of a job, for its tick where that is known.
func (l *Locker) acquire(ctx context.Context, job string) (*redlock.Lease, error) {
	table := l.ticks.Load()
	if table == nil {
		return l.locker.TryAcquire(ctx, job, l.opts...)
	}
	found := table.find(ctx, job)
	if found.err != nil {
		return nil, found.err
	}
	if found.ticks != nil {
		return l.locker.TryAcquire(ctx, job, jobs.WithTick(l.opts, found.ticks, found.due)...)
	}
	lease, err := l.locker.TryAcquire(ctx, job, l.opts...)
	if err != nil {
		return nil, err
	}
	if _, hasPeriod := lease.Record(); !hasPeriod && l.spread == 0 {
		l.notify(job, fmt.Errorf("gocronlock: the hosts have no ticks of %q in common, so each host runs it; "+
			"make it a CronJob, give it a Locker with redlock.WithOncePer, or use an Elector", job))
	}
	return lease, nil
}

// Context gives a job a context that ends with its lock, which gocron does not. Call it in the job
// with the job's name, and cancel it at the end. If the job's lock is not held here, the context
// has ended already, and Notify is told. That is so for every job of a scheduler with an [Elector].
// [redlock.FromContext] finds the lease in the context.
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

// endWith returns a context that ends with ctx or with held, the context of a lease or a term. It has ended already if
// held has, or is nil.
func endWith(ctx, held context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if held == nil {
		cancel(redlock.ErrReleased)
		return ctx, func() {}
	}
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

// lock is a job that runs here.
type lock struct {
	locker *Locker
	job    string
	lease  *redlock.Lease
	stop   func() error // returns an error once the scheduler has ended the job's context
}

// Unlock is called by gocron.
func (k *lock) Unlock(ctx context.Context) error {
	k.locker.mu.Lock()
	if k.locker.held[k.job] == k.lease {
		delete(k.locker.held, k.job)
	}
	result, returned := k.locker.ended[k.job]
	delete(k.locker.ended, k.job)
	k.locker.mu.Unlock()
	run, _ := k.lease.Record()
	k.record(ctx, result, returned)
	err := k.lease.Release(ctx)
	if errors.Is(err, redlock.ErrLost) {
		k.locker.notify(k.job, err)
		if returned && result == nil {
			outcome.RecordSuccess(ctx, k.locker.locker, k.job, run, k.locker.opts)
		}
	}
	return err
}

// record gives the run its outcome, as far as gocron has told it.
func (k *lock) record(ctx context.Context, result error, returned bool) {
	run, recorded := k.lease.Record()
	switch {
	case !recorded:
	case result != nil:
		k.lease.MarkFailed("") // the error's text may hold secrets, and the record is kept for long
	case !returned && k.locker.monitored.Load():
		k.lease.MarkFailed("the job panicked, or a listener skipped it")
	case !returned && (k.stop() != nil || outcome.Loss(k.lease.Context()) != nil): // the job may have been stopped
	case returned || run.Rerun: // an unknown outcome stays unknown, unless that would repeat a job that ended well
		if err := k.lease.MarkDone(ctx); err != nil && !errors.Is(err, redlock.ErrLost) { // Unlock tells of a lost lock
			k.locker.notify(k.job, err)
		}
	}
}
