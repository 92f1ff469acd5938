package redlock

import "time"

// MakesJob reports whether a call of l with this option has a tick or a period. The integrations for schedulers find
// this method by a type assertion. Without it they would have to take a job's lock to learn that they must refuse the job.
func (f lockOption) MakesJob(l *Locker) bool {
	s := l.settings.lock
	f(&s)
	return s.isJob()
}

// DueAt returns the option that says when a scheduler was to start its job.
func (lockOption) DueAt(due time.Time) LockOption {
	return lockOption(func(s *lockSettings) { s.due = &due })
}
