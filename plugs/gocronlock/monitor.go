package gocronlock

import (
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
)

// Monitor returns a monitor for [gocron.WithMonitorStatus] that writes each run's outcome to its run record. Other
// hosts and operators then see failures, and [redlock.WithRerun] repeats a failed job. Without it, a failed run is
// recorded as "ended". A scheduler has only one such monitor, so pass your own as next, or nil. A [Scheduler]
// needs none.
//
// A run whose end gocron does not report counts as failed: the job panicked, or a listener skipped it. A task without
// an error result always counts as successful, even if it gave up.
func (l *Locker) Monitor(next gocron.MonitorStatus) gocron.MonitorStatus {
	l.monitored.Store(true)
	return monitor{l, next}
}

type monitor struct {
	locker *Locker
	next   gocron.MonitorStatus // may be nil
}

func (m monitor) RecordJobTimingWithStatus(start, end time.Time, id uuid.UUID, name string, tags []string, status gocron.JobStatus, err error) {
	m.locker.saveResult(name, err)
	if m.next != nil {
		m.next.RecordJobTimingWithStatus(start, end, id, name, tags, status, err)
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
