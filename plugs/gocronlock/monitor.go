package gocronlock

import (
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
)

// Monitor returns the monitor by which gocron tells this Locker how each run ended: give it to
// [gocron.WithMonitorStatus]. The outcome goes into the run record, so that other hosts and operators see a failure, and
// [redlock.WithRerun] repeats a job that failed. A scheduler has one such monitor, so pass your own as next, or else nil.
//
// A run for which gocron reports no end counts as failed: the job panicked, or a listener skipped it.
func (l *Locker) Monitor(next gocron.MonitorStatus) gocron.MonitorStatus {
	l.monitored.Store(true)
	return monitor{l, next}
}

type monitor struct {
	locker *Locker
	next   gocron.MonitorStatus // may be nil
}

// RecordJobTimingWithStatus is called by gocron just before Unlock, which takes the outcome.
func (m monitor) RecordJobTimingWithStatus(start, end time.Time, id uuid.UUID, name string, tags []string, status gocron.JobStatus, err error) {
	if m.next != nil {
		defer m.next.RecordJobTimingWithStatus(start, end, id, name, tags, status, err)
	}
	m.locker.mu.Lock()
	defer m.locker.mu.Unlock()
	if m.locker.held[name] != nil {
		m.locker.ended[name] = err
	}
}

func (m monitor) IncrementJob(id uuid.UUID, name string, tags []string, status gocron.JobStatus) {
	if m.next != nil {
		m.next.IncrementJob(id, name, tags, status)
	}
}

func (m monitor) RecordJobTiming(start, end time.Time, id uuid.UUID, name string, tags []string) {
	if m.next != nil {
		m.next.RecordJobTiming(start, end, id, name, tags)
	}
}
