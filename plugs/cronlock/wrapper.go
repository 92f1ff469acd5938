package cronlock

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/redlock-go/redlock"
)

// Wrapper does what [Job] does for the jobs of a [cron.NewChain], which have no context.
//
// A Wrapper has one lock. If it wraps several jobs, as it does in [cron.WithChain], the host that holds the lock runs all
// of them that come due meanwhile, and releases it when each has finished and has had its spread. The jobs may overlap
// with each other, but none with itself. A period or tick would count for all of them together, so the logger is told
// of such an option as an error. [AddJob] gives each job a lock, a context and run records of its own.
func Wrapper(l *redlock.Locker, name string, spread time.Duration, logger cron.Logger, opts ...redlock.LockOption) cron.JobWrapper {
	shared := &sharedLock{
		locker: l, name: name, spread: spread, logger: logger,
		opts: append(slices.Clone(opts), redlock.WithMinHold(spread)), busy: make(chan struct{}, 1),
	}
	var wrapped atomic.Int64
	return func(job cron.Job) cron.Job {
		id := wrapped.Add(1)
		alone := Job(l, name, spread, logger, func(context.Context) error {
			job.Run()
			return nil
		}, opts...)
		return cron.FuncJob(func() {
			if wrapped.Load() == 1 {
				alone.Run()
			} else {
				shared.run(id, job)
			}
		})
	}
}

// errSharedRecord is told where the jobs of one Wrapper would cancel each other's runs.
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
	lease *redlock.Lease
	jobs  map[int64]bool // the jobs that run or are within their spread; guarded by sharedLock.busy
}

// run runs a job if this host holds the lock or acquires it.
func (s *sharedLock) run(id int64, job cron.Job) {
	t, err := s.join(id)
	if err != nil {
		tellRefusal(s.logger, s.name, err)
		return
	}
	until := time.Now().Add(s.spread)
	defer func() { time.AfterFunc(time.Until(until), func() { s.leave(t, id) }) }()
	if _, recorded := t.lease.Record(); recorded {
		tellTrouble(s.logger, s.name, errSharedRecord)
	}
	job.Run()
	if err := t.lease.Err(); err != nil {
		tellTrouble(s.logger, s.name, err)
	}
}

// join adds a job to the turn of this host, and begins one if there is none.
func (s *sharedLock) join(id int64) (*turn, error) {
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	if s.last == nil || s.last.lease.Context().Err() != nil {
		lease, err := s.locker.TryAcquire(context.Background(), s.name, s.opts...)
		if err != nil {
			return nil, err
		}
		s.last = &turn{lease, make(map[int64]bool)}
	}
	if s.last.jobs[id] {
		return nil, redlock.ErrHeld
	}
	s.last.jobs[id] = true
	return s.last, nil
}

// leave takes a job out of its turn. The last one releases the lock.
func (s *sharedLock) leave(t *turn, id int64) {
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	if delete(t.jobs, id); len(t.jobs) == 0 {
		_ = t.lease.Release(context.Background()) // run has told of a loss under a job, and a key that stays expires
	}
}
