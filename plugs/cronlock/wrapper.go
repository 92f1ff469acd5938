package cronlock

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Wrapper is [Job] for the jobs of a [cron.NewChain], which take no context.
//
// A Wrapper has one lock, so its jobs never overlap. If it wraps several jobs, as in [cron.WithChain], the host that
// holds the lock runs all that become due meanwhile, one after the other, and a long job delays the rest. A job skips its
// further ticks while it waits or runs. The host releases the lock when every job has finished and its spread has passed.
//
// Do not give such a Wrapper a period or tick: one job would use it up for all the others, which is logged as an error.
// [AddJob] gives each job its own lock, context and run records, so that jobs can run concurrently.
func Wrapper(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, opts ...redlock.LockOption) cron.JobWrapper {
	shared := &sharedLock{
		locker: l, name: name, spread: spread, logger: logger,
		opts: append(jobs.Scheduled(opts), redlock.WithMinHold(spread)), busy: make(chan struct{}, 1),
	}

	var wrapped atomic.Int64
	return func(job cron.Job) cron.Job {
		id := wrapped.Add(1)
		alone := Job(l, name, spread, logger, func(context.Context) error {
			job.Run()
			return nil
		}, opts...)

		// A Wrapper is not told how many jobs it will wrap, so each run checks whether its job is still the only one.
		return cron.FuncJob(func() {
			if wrapped.Load() == 1 {
				alone.Run()
			} else {
				shared.run(id, job)
			}
		})
	}
}

// errSharedRecord is logged when one job of a Wrapper would use up the period or tick of the others.
var errSharedRecord = errors.New("cronlock: the jobs of one Wrapper share their period or tick, so one job's run skips the others; " +
	"give each job a Wrapper with a name of its own, or use AddJob")

// sharedLock is the lock of a Wrapper that has several jobs.
type sharedLock struct {
	locker *redlock.Locker
	name   string
	spread time.Duration
	logger cron.Logger
	opts   []redlock.LockOption

	busy chan struct{} // full while a job joins or leaves, which may wait for the nodes
	last *turn         // nil before the first
}

// turn is one lease of a sharedLock.
type turn struct {
	lease   *redlock.Lease
	jobs    map[int64]bool // the jobs that wait, run or are within their spread; guarded by sharedLock.busy
	running chan struct{}  // full while a job runs
}

// run runs a job if this host holds the lock or acquires it, after the jobs that came due before.
func (s *sharedLock) run(id int64, job cron.Job) {
	t, err := s.join(id)
	if err != nil {
		tellRefusal(s.logger, s.name, err)
		return
	}
	defer s.leaveAt(time.Now().Add(s.spread), t, id) // the spread counts from now, however long the job waits

	// The jobs of one lock run one at a time. The lock may be lost during this wait, and the job must not begin then.
	t.running <- struct{}{}
	defer func() { <-t.running }()
	if ctx := t.lease.Context(); ctx.Err() != nil {
		tellRefusal(s.logger, s.name, context.Cause(ctx))
		return
	}

	run, recorded := t.lease.Record()
	if recorded {
		tellTrouble(s.logger, s.name, errSharedRecord)
	}

	defer t.lease.MarkFailed("panic") // it does nothing after MarkDone
	job.Run()

	// The job has finished. If its lock was lost, the success is still recorded, or another host could repeat the job.
	if err := cmp.Or(t.lease.MarkDone(context.Background()), t.lease.Err()); err != nil {
		tellTrouble(s.logger, s.name, err)
		outcome.RecordSuccess(context.Background(), s.locker, s.name, run, s.opts)
	}
}

// join adds a job to the turn of this host, and begins one if there is none. A lease that has a run record is for one job.
func (s *sharedLock) join(id int64) (*turn, error) {
	s.busy <- struct{}{}
	defer func() { <-s.busy }()

	// The context of a lease ends with its release, too. While it lasts, the nodes would refuse this host's next job.
	if s.last == nil || s.last.lease.Context().Err() != nil {
		lease, err := s.locker.TryAcquire(context.Background(), s.name, s.opts...)
		if err != nil {
			return nil, err
		}
		s.last = &turn{lease, make(map[int64]bool), make(chan struct{}, 1)}
	} else if _, recorded := s.last.lease.Record(); recorded || s.last.jobs[id] {
		return nil, redlock.ErrHeld
	}

	s.last.jobs[id] = true
	return s.last, nil
}

// leaveAt removes a job from its turn when its spread ends. If that time has passed, it does so before returning, since
// the program may then exit.
func (s *sharedLock) leaveAt(end time.Time, t *turn, id int64) {
	if left := time.Until(end); left > 0 {
		time.AfterFunc(left, func() { s.leave(t, id) })
	} else {
		s.leave(t, id)
	}
}

// leave takes a job out of its turn. The last one releases the lock.
func (s *sharedLock) leave(t *turn, id int64) {
	s.busy <- struct{}{}
	defer func() { <-s.busy }()

	delete(t.jobs, id)
	if len(t.jobs) == 0 {
		_ = t.lease.Release(context.Background()) // run has already logged a loss, and a leftover key expires
	}
}
