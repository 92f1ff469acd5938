package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file defines the options that block a free lock because of its last holder, and their errors: a job's period or
// tick, and the crash pause. acquire_steps.go applies the options, and job_history.go has the run records.

// WithOncePer runs a job once per period, however many hosts start it. A caller that asks for the lock within
// period after the last run began gets a *[DoneError], even if that run has finished. The lock still keeps two runs from
// overlapping, under its usual assumptions.
//
// Give the interval between the job's starts, such as 24 hours for a daily job. A start that is slightly early waits for
// the period's end, and then runs. That is less than a minute early, or a tenth of the period if that is shorter. A start
// also waits if it is early because the last run had to wait, by at most half the period. The call's context, and its wait
// for a holder or [WithQuorumWait], must allow that; [Locker.TryAcquire] never waits for it.
//
// For a job that follows a calendar, [WithSchedule] and [WithTick] are better: a period counts from the last run, so a
// run off schedule can cancel the next one, and so can a day that daylight saving shortens. [DoneError.OffSchedule] reports
// that. The nodes measure the period, so the hosts' clocks do not matter. If period is shorter than that of the last run,
// the shorter one applies at once. [Locker.Reset] ends a period.
//
// Once per period is a weaker guarantee than mutual exclusion. A run counts from its start: if its host crashes or its
// function fails, the job does not run again in that period, unless [WithRerun] is given or [Lease.Unmark] is called.
// And the job may run twice if a majority of the nodes loses the run record (see docs/design/run-records.md).
//
// period is from 1 s to 366 days. The option is for a single lock that is acquired by [Locker.Acquire],
// [Locker.TryAcquire] or [Locker.Do]. Calls without the option, such as a manual run, neither check the period
// nor start one.
func WithOncePer(period time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.period = clock.CeilMillis(period)
		s.given |= optPeriod
		if period < time.Second || period > marker.MaxPeriod {
			s.err = errors.Join(s.err, &ConfigError{"period", period.String(), "must be from 1s to " + marker.MaxPeriod.String() + "; for a plain lock, leave out " + diag.ForReader("WithOncePer", "--once-per")})
		}
	})
}

// WithTick runs a job at most once for a tick of its schedule. The tick is the time at which the run was due, which all
// hosts must compute in the same way. A caller whose tick is not after the last recorded one gets a *[DoneError],
// however late it comes. So a missed tick can no longer run once a later one has. Ticks are compared in whole
// milliseconds.
//
// A tick whose date and time of day have had a run in another time zone is a *[ConfigError], since it would run twice.
//
// A tick that is more than 5 minutes ahead of the nodes' clocks, or more than 366 days behind, is a *[ConfigError]. The
// guarantee and its limits are those of [WithOncePer]. If both options are given, both must admit the run.
func WithTick(tick time.Time) LockOption {
	return lockOption(func(s *lockSettings) {
		s.tick = tick
		s.given |= optTick
		if tick.UnixMilli() <= 0 {
			s.err = errors.Join(s.err, &ConfigError{"tick", tick.Format(time.RFC3339), "must be after 1970; give WithTick the time at which the run was due"})
		}
	})
}

// Schedule describes the times at which a job is due. The schedules of robfig/cron implement it.
type Schedule interface {
	// Next returns the first tick after t, and the zero Time if there is none.
	Next(t time.Time) time.Time
}

// WithSchedule is like [WithTick], but derives the tick from schedule and the time of the call. It uses the latest tick
// that is due, and allows a host to be early by a minute, or by half the interval if that is less. It does not start
// the job; that is still up to a timer or cron. Missed ticks are counted in the next run's [RunRecord], and logged. A
// wait for the lock ends when the next tick is due, so that a missed tick is not run late. If WithTick is also given,
// it sets the tick, and the schedule is used only to count missed ticks.
//
// The nodes record the time zone of the times that Next returns, and a host with another zone gets a *[ConfigError], unless
// the schedule has the same ticks in both. To change the zone on purpose, call [Locker.Reset] between two runs.
//
// The ticks must not depend on when a program started. An interval, such as
// "@every 1h" of robfig/cron, has no fixed ticks. Unless [WithOncePer] is given too, the call then logs a warning, and
// uses a period of the interval less the time by which a host may be early: 59 minutes in this example.
func WithSchedule(schedule Schedule) LockOption {
	return lockOption(func(s *lockSettings) {
		s.schedule = schedule
		s.given |= optTick
		if schedule == nil {
			s.err = errors.Join(s.err, &ConfigError{"schedule", "nil", "give one, or leave WithSchedule out"})
		}
	})
}

// WithRerun lets a job run again in its period, or for its tick, if it failed. Only a successful run counts: after
// a crash, a lost lock or an error, the next caller or waiter runs the job. So the job must tolerate running
// twice, or after a partial run. [Locker.Do] treats a nil error as success; the holder of a [Lease] reports
// success with [Lease.MarkDone].
func WithRerun() LockOption {
	return lockOption(func(s *lockSettings) {
		s.rerun = true
		s.given |= optRerun
	})
}

// WithCrashPause keeps the lock unavailable for d after a holder that did not release it in time: one that crashed,
// lost its lease, or closed its Locker. Use it for resources that cannot check a fencing token, where requests of the
// old holder may still be in flight. The pause begins when the next caller asks for the lock, however long after
// the crash, and [Locker.Reset] ends it. No pause follows a Release that returns nil, unless a node missed the
// Release and comes back with its data; that costs one pause.
//
// All callers of [Locker.Acquire], [Locker.TryAcquire] and [Locker.Do] on the lock must pass the same d; a caller
// without the option does not pause. Acquire waits for the end of the pause, and TryAcquire finds the lock held.
// The pause depends on a crash marker on the nodes, as [WithOncePer] does on its run record, so there is no pause
// if a majority of the nodes loses its data.
//
// The option costs one more round trip for an acquire. d is from 1 ms to 24 h.
func WithCrashPause(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.crashPause = clock.CeilMillis(d)
		s.given |= optCrashPause
		if d <= 0 || d > 24*time.Hour {
			s.err = errors.Join(s.err, &ConfigError{"crash pause", d.String(), "must be above zero and at most 24h; for no pause, leave out " + diag.ForReader("WithCrashPause", "--crash-pause")})
		}
	})
}

var (
	// ErrDone means that a job has already run in this period, or for this tick. A program that schedules the job on
	// several hosts should treat it as success, unless the error also matches [ErrRunFailed].
	ErrDone = errors.New("redlock: done already in this period")
	// ErrRunFailed is matched in addition to [ErrDone] if the earlier run failed or was lost. A lost run may have
	// finished, so check [DoneError.Outcome] before you repeat its work.
	ErrRunFailed = errors.New("redlock: the run that counts did not succeed")
)

// DoneError describes the run that has used up the period or the tick. It matches [ErrDone].
type DoneError struct {
	Name       string
	Since      time.Time     // when that run began, by the clock of its host
	Label      string        // the label of the holder that ran the job; see WithLabel
	RetryAfter time.Duration // the remaining period; 0 if the caller was refused because of its tick
	Tick       time.Time     // that run's tick, which is the caller's or a later one; zero if refused by the period
	Outcome    Outcome
	Reason     string // the reason given to [Lease.MarkFailed]
	// OffSchedule reports that the period has probably cancelled a run that was due: the last run began more than half a
	// period ago, or too soon after the run before it. It is false if callers kept arriving throughout the period.
	OffSchedule bool

	refusal marker.Refusal
}

func (e *DoneError) Error() string {
	var b strings.Builder
	if e.Tick.IsZero() {
		fmt.Fprintf(&b, "redlock: %q was run already in this period", e.Name)
	} else {
		fmt.Fprintf(&b, "redlock: %q was run already for the tick of %s", e.Name, e.Tick.UTC().Format(time.RFC3339))
	}
	if !e.Since.IsZero() && !strings.Contains(e.Label, " since ") { // the label that redlock run sets already has the time
		fmt.Fprintf(&b, ", since %s", e.Since.UTC().Format(time.RFC3339))
	}
	if e.Label != "" {
		fmt.Fprintf(&b, " by %s", e.Label)
	}

	switch {
	case e.Outcome == RunLost:
		b.WriteString("; that run was lost: it may have finished, but no outcome was recorded; see its host's log")
	case e.Outcome == RunFailed && e.Reason != "":
		fmt.Fprintf(&b, "; that run failed (%s)", e.Reason)
	case e.Outcome == RunFailed:
		b.WriteString("; that run failed")
	}

	if e.Tick.IsZero() {
		fmt.Fprintf(&b, "; the next run may begin in %v", e.RetryAfter.Round(time.Second))
	}
	if e.Outcome == RunFailed {
		b.WriteString("; " + diag.ForReader("WithRerun", "--rerun") + " repeats such runs")
	}
	switch {
	case !e.OffSchedule:
	case e.refusal.IsEarly:
		b.WriteString("; if a run was due now, it is dropped: let the start wait that long, with " + diag.ForReader("Acquire or Do, and a context and a WithQuorumWait that last until then", "a longer --wait"))
	default:
		b.WriteString("; if a run was due now, it is dropped: give the job its schedule with " + diag.ForReader("WithSchedule", "--schedule"))
	}
	return b.String()
}

// Is reports whether target is [ErrDone], or [ErrRunFailed] for a run that failed or was lost.
func (e *DoneError) Is(target error) bool {
	if target == ErrDone {
		return true
	}
	return target == ErrRunFailed && e.Outcome.IsFailure()
}

// doneError converts a refusal into the caller's error.
func (r *request) doneError(refusal *marker.Refusal) *DoneError {
	run := recordOf(&refusal.Run)
	e := &DoneError{Name: r.name, Since: run.Start, Label: run.Label, RetryAfter: refusal.Left, Outcome: run.Outcome, Reason: run.Reason, OffSchedule: refusal.OffSchedule, refusal: *refusal}
	if refusal.ByTick {
		e.Tick = run.Tick
	}
	return e
}

// OverdueError reports that a job did not run because its lock has been held since before this period or tick, for
// example by an earlier run that hangs, or by a holder that is not a run of the job. It wraps the *[QuorumError], and
// so matches [ErrHeld].
type OverdueError struct {
	Name  string
	Since time.Time // when the holder acquired the lock, by its host's clock; zero for readers and other libraries
	Label string    // the holder's label, if the holder is a recorded run

	verdict error
}

func (e *OverdueError) Error() string {
	holder := "by readers or a foreign client"
	if !e.Since.IsZero() {
		holder = "since " + e.Since.UTC().Format(time.RFC3339)
	}
	if e.Label != "" {
		holder += " by " + e.Label
	}

	return fmt.Sprintf("redlock: %q is held %s, and no run began in this period or for this tick; see whether the holder hangs, and limit the runs with %s",
		e.Name, holder, diag.ForReader("WithMaxHold", "--max-hold"))
}

// Unwrap returns the error of the last attempt.
func (e *OverdueError) Unwrap() error { return e.verdict }

// explainOverdue wraps err in an *OverdueError if the call is for a job whose lock has an overdue holder. Otherwise it
// returns err.
func (r *request) explainOverdue(ctx context.Context, err error) error {
	if r.job == nil || !errors.Is(err, ErrHeld) || errors.Is(err, context.Canceled) {
		return err
	}

	if holder := r.job.FindOverdue(ctx); holder != nil {
		return &OverdueError{Name: r.name, Since: holder.Since, Label: holder.Label, verdict: err}
	}
	return err
}

// reportGaps logs what only the run that was just admitted can detect: missed ticks before it, and the loss of the
// previous run.
func (r *request) reportGaps() {
	run := r.job.Record()
	if run.AfterLoss {
		r.l.log.Warn(r.name+" lost", "redlock: the last run of a job was lost: it may have finished, but no outcome was recorded", "name", r.name)
	}
	if run.Missed > 0 {
		r.l.log.Warn(r.name+" missed", "redlock: ticks of a job were missed, and are not made up", "name", r.name, "missed", run.Missed,
			"after", time.UnixMilli(run.Previous).UTC().Format(time.RFC3339), "before", time.UnixMilli(run.Tick).UTC().Format(time.RFC3339))
	}
}
