package gocronlock

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
)

// Scheduler is a [gocron.Scheduler] whose jobs run on only one of the hosts. Create it with [NewScheduler].
type Scheduler struct {
	gocron.Scheduler

	locker *redlock.Locker
	zone   *time.Location
	notify func(job string, err error)

	adding sync.Mutex // so that two jobs do not both find a name free
}

// NewScheduler is [gocron.NewScheduler] for a schedule that several hosts run. Each job is locked under its name, and
// runs once per tick or interval. The outcome of each run is recorded. If a task's first parameter is a context, that
// is cancelled when the lock is lost, and [redlock.FromContext] returns the lease from it.
//
// A limit of [gocron.WithLimitConcurrentJobs] always has [gocron.LimitModeWait]. A job that waits for Redis holds its
// slot, and the other mode would drop the jobs that are due meanwhile.
//
// NewScheduler returns a *[redlock.ConfigError] if options have a locker or an elector.
func NewScheduler(l *redlock.Locker, options ...gocron.SchedulerOption) (*Scheduler, error) {
	inner, err := gocron.NewScheduler(append(slices.Clone(options), schedulerOption[gocron.SchedulerOption](prepareScheduler))...)
	if err != nil {
		return nil, err
	}

	zone, err := zoneOf(inner)
	if err != nil {
		return nil, errors.Join(err, inner.Shutdown())
	}
	return &Scheduler{Scheduler: inner, locker: l, zone: zone, notify: logTrouble}, nil
}

// prepareScheduler checks and corrects what the caller's options have set.
func prepareScheduler(s *private) error {
	if *field[gocron.Locker](s, "exec", "locker") != nil || *field[gocron.Elector](s, "exec", "elector") != nil {
		return &redlock.ConfigError{What: "scheduler", Rule: "gocronlock.NewScheduler locks the jobs itself; leave out WithDistributedLocker and WithDistributedElector"}
	}

	*field[gocron.LimitMode](s, "exec", "limitMode", "mode") = gocron.LimitModeWait
	return s.err
}

// Notify sets a function for problems that gocron does not report, as [Locker.Notify] does. Call it before the
// scheduler starts.
func (s *Scheduler) Notify(f func(job string, err error)) { s.notify = f }

// WithLockOptions gives a job of a [Scheduler] options for its lock, such as [redlock.WithRerun]. To give them to all
// jobs, pass it to [gocron.WithGlobalJobOptions]. It replaces an earlier WithLockOptions.
func WithLockOptions(opts ...redlock.LockOption) gocron.JobOption {
	return gocron.WithDistributedJobLocker(lockOptions(slices.Clone(opts)))
}

// lockOptions stand in the place of a job's locker until the Scheduler replaces them.
type lockOptions []redlock.LockOption

// Lock is called only by a scheduler that is not a [Scheduler].
func (lockOptions) Lock(_ context.Context, job string) (gocron.Lock, error) {
	err := jobs.Refuse(job, "has gocronlock.WithLockOptions, which needs a scheduler of gocronlock.NewScheduler")
	logTrouble(job, err)
	return nil, err
}

// NewJob adds a job. It returns a *[redlock.ConfigError] for a job that has no [gocron.WithName], has the name of another
// job, or would run on every host. A job with [gocron.WithDisabledDistributedJobLocker] or
// [gocron.WithDistributedJobLocker] is added as it is.
func (s *Scheduler) NewJob(definition gocron.JobDefinition, task gocron.Task, options ...gocron.JobOption) (gocron.Job, error) {
	return s.add(uuid.Nil, options, func(options []gocron.JobOption) (gocron.Job, error) {
		return s.Scheduler.NewJob(definition, task, options...)
	})
}

// Update replaces a job, by the rules of [Scheduler.NewJob]. After an error the old job may be gone.
func (s *Scheduler) Update(id uuid.UUID, definition gocron.JobDefinition, task gocron.Task, options ...gocron.JobOption) (gocron.Job, error) {
	return s.add(id, options, func(options []gocron.JobOption) (gocron.Job, error) {
		return s.Scheduler.Update(id, definition, task, options...)
	})
}

// add calls submit with options that lock the job. id is that of the job to replace, if any.
func (s *Scheduler) add(id uuid.UUID, options []gocron.JobOption, submit func([]gocron.JobOption) (gocron.Job, error)) (gocron.Job, error) {
	s.adding.Lock()
	defer s.adding.Unlock()

	var locks *Locker
	job, err := submit(append(slices.Clone(options), jobOption[gocron.JobOption](func(j *private) (err error) {
		locks, err = s.prepareJob(j, id)
		return err
	})))
	if job == nil || locks == nil {
		return job, err
	}

	// gocron shows a schedule only once it has the job. If that starts meanwhile, Lock refuses it for the same reason.
	if _, err := locks.optionsFor(job.Name(), locks.ticks.Load().planOf(job)); err != nil {
		return nil, errors.Join(err, s.RemoveJob(job.ID()))
	}
	return job, nil
}

// prepareJob gives a job its Locker, and returns that. It returns nil for a job whose caller has chosen otherwise.
func (s *Scheduler) prepareJob(j *private, replaced uuid.UUID) (*Locker, error) {
	name := *field[string](j, "name")
	task := field[any](j, "function")
	locker := field[gocron.Locker](j, "locker")
	isUnlocked := *field[bool](j, "disabledLocker")
	parser := *field[gocron.Cron](j, "cron")
	if j.err != nil {
		return nil, j.err
	}

	opts, hasOptions := (*locker).(lockOptions)
	hasOwnLocker := *locker != nil && !hasOptions
	if isUnlocked || hasOwnLocker {
		return nil, nil //nolint:nilnil // such a job needs no Locker
	}

	function := reflect.Indirect(reflect.ValueOf(*task))
	if err := s.checkName(name, function, replaced); err != nil {
		return nil, err
	}

	locks := newLocker(s.locker, 0, jobs.Scheduled(opts))
	locks.Notify(func(job string, err error) { s.notify(job, err) })
	locks.ticks.Store(&timetable{s.Scheduler, s.zone, parser})
	*locker = locks
	*task = locks.watch(name, function)
	return locks, nil
}

// checkName returns an error unless the caller has given the job a name that no other job has.
func (s *Scheduler) checkName(name string, task reflect.Value, replaced uuid.UUID) error {
	// gocron's default is the name of the function, which other jobs may share, and which the next build may change.
	if name == runtime.FuncForPC(task.Pointer()).Name() {
		return jobs.Refuse(name, "needs a name for its lock; give it one of its own with gocron.WithName")
	}

	if slices.ContainsFunc(s.Jobs(), func(other gocron.Job) bool { return other.Name() == name && other.ID() != replaced }) {
		return jobs.SharedName(name)
	}
	return nil
}

// watch returns a function of the same type as task, which gives task the context of its lock, and saves its result.
func (l *Locker) watch(job string, task reflect.Value) any {
	l.monitored.Store(true)
	kind := task.Type()
	takesContext := kind.NumIn() > 0 && kind.In(0) == reflect.TypeFor[context.Context]()
	call := task.Call
	if kind.IsVariadic() {
		call = task.CallSlice
	}

	return reflect.MakeFunc(kind, func(args []reflect.Value) []reflect.Value {
		if takesContext {
			ctx, cancel := l.Context(args[0].Interface().(context.Context), job)
			defer cancel()
			args[0] = reflect.ValueOf(ctx)
		}

		results := call(args)
		l.saveResult(job, firstError(results))
		return results
	}).Interface()
}

// firstError returns the result of a task as gocron reads it.
func firstError(results []reflect.Value) error {
	for _, result := range results {
		if err, ok := reflect.TypeAssert[error](result); ok {
			return err
		}
	}
	return nil
}
