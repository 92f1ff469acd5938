package jobs

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file finds the jobs that would run on every host, or share a lock by accident.

// Refuse returns the error for a job that breaks a rule.
func Refuse(name, rule string) error {
	return &redlock.ConfigError{What: "job", Value: strconv.Quote(name), Rule: rule}
}

// SharedName returns the error for jobs that have one name, and may be due at the same time.
func SharedName(name string) error {
	return Refuse(name, "shares its name, and so its lock, with another job on this host, and only one of them could run; give each job a name of its own")
}

// HasRecords reports whether opts, or the defaults of l, give a job a tick or a period.
func HasRecords(l *redlock.Locker, opts []redlock.LockOption) bool {
	onlyDefaults := redlock.WithWait(0)
	return slices.ContainsFunc(append(slices.Clone(opts), onlyDefaults), func(opt redlock.LockOption) bool {
		known, ok := opt.(interface{ MakesJob(l *redlock.Locker) bool })
		return ok && known.MakesJob(l)
	})
}

// WithInterval returns the options of a job whose hosts have no ticks in common. Unless the job has a period, it gets
// its interval as one. interval is 0 if the time between two runs varies.
func WithInterval(l *redlock.Locker, name string, opts []redlock.LockOption, interval time.Duration) ([]redlock.LockOption, error) {
	if HasRecords(l, opts) {
		return opts, nil
	}
	if interval < time.Second || interval > marker.MaxPeriod {
		return nil, Refuse(name, "would run on every host: its schedule counts from the start of the program, and is no fixed interval from 1s to 366 days; "+
			"give it times of day or redlock.WithOncePer, or let an elected leader run it")
	}
	return append(slices.Clone(opts), redlock.WithOncePer(interval)), nil
}

// Starts finds jobs that share a name where their scheduler cannot be asked: a host starts them at the same moment.
// It is safe for concurrent use, and keeps nothing for longer than that moment.
type Starts struct{ recent sync.Map }

type start struct {
	locker *redlock.Locker
	name   string
}

// Add notes that a job is starting. hasTwin reports whether another job of that name has started at the same moment,
// before or after this one.
func (s *Starts) Add(l *redlock.Locker, name string) (hasTwin func() bool) {
	key := start{l, name}
	stored, isSecond := s.recent.LoadOrStore(key, new(atomic.Bool))
	twins := stored.(*atomic.Bool)
	if isSecond {
		twins.Store(true)
	} else {
		time.AfterFunc(early, func() { s.recent.Delete(key) })
	}
	return twins.Load
}
