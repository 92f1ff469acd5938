// Package jobs holds what the integrations for schedulers and queues have in common: the tick that a run belongs to,
// which skipped runs are trouble, and when a task is done or goes back to its queue.
package jobs

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// early is how long before its tick a scheduler may start a job. Timers follow the monotonic clock and ticks the wall
// clock, which is adjusted meanwhile. It is below half of the shortest interval, a second.
const early = 250 * time.Millisecond

// quorumWait is for how long a scheduled run waits for the nodes. It covers the crash of a Sentinel master with only
// about 4 s to spare: with Redis' defaults, the failover and the quarantine take about 56 s. A slower failover needs
// [redlock.WithQuorumWait], for which docs/topologies.md advises 90 s.
const quorumWait = time.Minute

// Scheduled returns opts and the options of a scheduler's job, which does not wait for a holder. A job with a tick or a
// period waits for a quorum, for quorumWait unless opts say otherwise. Any other job never does, since nothing would tell
// it that another host has run it meanwhile.
func Scheduled(opts []redlock.LockOption) []redlock.LockOption { return ScheduledWithAdvice(opts, "") }

// ScheduledWithAdvice is [Scheduled] with advice for the error of a wait that has run out.
func ScheduledWithAdvice(opts []redlock.LockOption, advice string) []redlock.LockOption {
	noWait := redlock.WithWait(0).(interface {
		Scheduled(terms marker.Scheduled) redlock.LockOption
	})
	return append(slices.Clone(opts), noWait.Scheduled(marker.Scheduled{QuorumWait: quorumWait, Advice: advice}))
}

// WithDue returns opts and the option for a run that was due at due. The time that it has spent in the scheduler's
// queue then costs no later run.
func WithDue(opts []redlock.LockOption, due time.Time) []redlock.LockOption {
	option := redlock.WithWait(0).(interface {
		DueAt(due time.Time) redlock.LockOption
	})
	return append(slices.Clone(opts), option.DueAt(due))
}

// WithTick returns opts and the options that tie a run to its tick of s.
//
// due is the earliest time for which the scheduler may have started this run. The run belongs to the latest tick from
// due until now, so a host that is late takes no tick that is not due yet. Without such a tick, as for a run by
// hand, [redlock.WithSchedule] picks one.
func WithTick(opts []redlock.LockOption, s redlock.Schedule, due time.Time) []redlock.LockOption {
	opts = append(slices.Clone(opts), redlock.WithSchedule(s))
	if due.IsZero() {
		return opts
	}

	// The search begins just before due, which may itself be a tick. A schedule without further ticks returns the zero
	// time, which is not after tick and so ends the loop. A schedule without a zone answers in that of the question.
	var tick time.Time
	now := time.Now().Add(early)
	for next := s.Next(due.UTC().Add(-time.Nanosecond)); next.After(tick) && !next.After(now); next = s.Next(next) {
		tick = next
	}
	if tick.IsZero() {
		return opts
	}

	return append(opts, redlock.WithTick(tick))
}

// Elsewhere reports whether the error of an acquire means only that another host runs the job, or has run it.
// A run that failed, and a holder that should long have finished, are trouble instead.
func Elsewhere(err error) bool {
	if _, overdue := errtype.As[*redlock.OverdueError](err); overdue || errors.Is(err, redlock.ErrRunFailed) {
		return false
	}
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrDone)
}

// OwnRuns remembers when this host last ran each job that has a period. It is safe for concurrent use.
type OwnRuns struct{ began sync.Map }

// Add notes the run of a lease.
func (o *OwnRuns) Add(name string, lease *redlock.Lease) {
	if run, _ := lease.Record(); run.Period > 0 {
		o.began.Store(name, run.Start.UnixMilli())
	}
}

// Elsewhere is the function [Elsewhere], but false if this host's own last run has cancelled one that was due. That
// happens after a run that its scheduler has started much too late, as from a queue.
func (o *OwnRuns) Elsewhere(name string, err error) bool {
	if done, ok := errtype.As[*redlock.DoneError](err); ok && done.OffSchedule {
		if began, _ := o.began.Load(name); began == done.Since.UnixMilli() {
			return false
		}
	}
	return Elsewhere(err)
}

// Missed returns an error if ticks had no run just before the run of the lease, or the run before it was lost.
func Missed(name string, lease *redlock.Lease) error {
	run, _ := lease.Record()
	switch {
	case run.Missed > 0:
	case run.AfterLoss:
		return fmt.Errorf("redlock: the last run of %q was lost: it may have finished, but no outcome was recorded", name)
	default:
		return nil
	}

	return fmt.Errorf("redlock: %q missed %d of its ticks between %s and %s; missed ticks are not made up",
		name, run.Missed, run.Previous.UTC().Format(time.RFC3339), run.Tick.UTC().Format(time.RFC3339))
}
