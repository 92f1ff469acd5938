package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file is the two options that hold a free name back because of its last holder: WithOncePer and
// WithCrashPause. Both rest on package marker.

// WithOncePer runs a job once per period, however many hosts start it. A caller that asks for the lock within
// period after the last run began gets a *[DoneError] at once, even if that run has finished. The lock still
// keeps two runs from overlapping, under its usual assumptions.
//
// The nodes measure the period, so the hosts' clocks do not matter. Use half the interval between two runs, such
// as 12 hours for a daily job: the hosts may then start the job hours apart, and a late run does not use up the
// next day's.
//
// Once per period is a weaker guarantee than mutual exclusion. A run counts from its start: if its host crashes
// or its function fails, the job does not run again in that period, unless [WithRerun] is given or [Lease.Unmark]
// is called. And the job runs twice if the nodes lose the run record, which takes the loss of at least a majority
// of them between two checks (see docs/once.md).
//
// period is from 1 s to 366 days. The option is for a single lock that is acquired by [Locker.Acquire],
// [Locker.TryAcquire] or [Locker.Do]. Calls without the option, such as a manual run, neither check the period
// nor start one.
func WithOncePer(period time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.period = clock.CeilMillis(period)
		if period < time.Second || period > marker.Longest {
			s.err = errors.Join(s.err, &ConfigError{"period", period.String(), "must be from 1s to " + marker.Longest.String() + "; leave WithOncePer out for a lock alone"})
		}
	})
}

// WithRerun lets a job of [WithOncePer] run again in its period if it failed. Only a successful run counts: after
// a crash, a lost lock or an error, the next caller or waiter runs the job. So the job must tolerate running
// twice, or after a partial run. [Locker.Do] treats a nil error as success; the holder of a [Lease] reports
// success with [Lease.MarkDone].
func WithRerun() LockOption {
	return lockOption(func(s *lockSettings) { s.rerun = true })
}

// ErrDone means that a job of [WithOncePer] has already run in this period. A program that schedules the job on
// several hosts should treat it as success.
var ErrDone = errors.New("redlock: done already in this period")

// DoneError describes the run that has used up the period. It matches [ErrDone].
type DoneError struct {
	Name       string
	Since      time.Time     // when that run began, by the clock of its host
	Label      string        // the label of the holder that ran the job; see WithLabel
	RetryAfter time.Duration // the rest of the period
}

func (e *DoneError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "redlock: %q was run already in this period", e.Name)
	if !e.Since.IsZero() && !strings.Contains(e.Label, " since ") { // as that of redlock run says
		fmt.Fprintf(&b, ", since %s", e.Since.UTC().Format(time.RFC3339))
	}
	if e.Label != "" {
		fmt.Fprintf(&b, " by %s", e.Label)
	}
	fmt.Fprintf(&b, "; the next run may begin in %v", e.RetryAfter.Round(time.Second))
	return b.String()
}

// Is reports whether target is [ErrDone].
func (e *DoneError) Is(target error) bool { return target == ErrDone }

// notOnce refuses WithOncePer where a lease is not of one name.
func notOnce(what string) error {
	return &ConfigError{"period", "", "is for one name by itself, and no " + what + " has one; leave WithOncePer out"}
}

// oncePer acquires a name that is given once in a period.
func (r *request) oncePer(ctx context.Context) (*Lease, error) {
	switch {
	case r.names != nil:
		return nil, notOnce("lease of several names")
	case r.shared:
		return nil, notOnce("reader")
	case r.outer != nil:
		return nil, notOnce("nested lease")
	}
	p := r.l.newPeriod(r.name, &r.opts)
	until := r.opts.deadline()
	for tries := 1; ; tries++ {
		lease, err := r.unlessDone(ctx, p, until)
		if err == nil {
			var other *marker.Run
			if other, err = p.Begin(ctx, lease.Err); other != nil {
				err = r.doneBy(other)
			} else if err == nil {
				lease.period = p
				return lease, nil
			}
			_ = lease.Release(ctx)
		}
		again := errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrLost)
		if lease == nil || !again || !until.IsZero() && !time.Now().Before(until) {
			return nil, err
		}
		if err := r.l.nodes.Rest(ctx, max(r.opts.backoff(tries), time.Millisecond), err); err != nil {
			return nil, err
		}
	}
}

// unlessDone waits for the name, but not for one that has its run.
func (r *request) unlessDone(ctx context.Context, p *marker.Period, until time.Time) (*Lease, error) {
	if other := p.Glance(ctx); other != nil {
		return nil, r.doneBy(other)
	}
	one := *r
	one.opts.period, one.opts.rerun = 0, false
	if !until.IsZero() {
		one.opts.wait = max(0, time.Until(until))
	}
	if one.opts.wait == 0 {
		return one.dispatch(ctx)
	}
	waits, stop := context.WithCancelCause(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		if other := p.Await(waits); other != nil {
			stop(r.doneBy(other))
		}
	}()
	lease, err := one.dispatch(waits)
	stop(nil)
	<-over
	if _, ended := errors.AsType[*diag.Ended](err); ended {
		if done, ok := errors.AsType[*DoneError](context.Cause(waits)); ok {
			return nil, done
		}
	}
	return lease, err
}

// MarkDone records that a run with [WithRerun] succeeded, so that it counts. Call it before Release; [Locker.Do]
// does so itself. MarkDone retries until a quorum has the record, while the lease is valid and for at most its
// TTL. It uses only the values of ctx. An error means that the job may run again in this period. Without
// WithRerun the run already counts, and MarkDone does nothing.
func (le *Lease) MarkDone(ctx context.Context) error {
	p := le.period
	if p == nil || !p.Rerun {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	until := time.Now().Add(le.owner.opts.ttl)
	for tries := 1; ; tries++ {
		if err := le.Err(); err != nil {
			return err
		}
		err := p.Count(ctx)
		if err == nil || !errors.Is(err, ErrNoQuorum) || time.Now().After(until) {
			return err
		}
		if err := le.owner.l.nodes.Rest(ctx, max(le.owner.opts.backoff(tries), time.Millisecond), err); err != nil {
			return err
		}
	}
}

// markDone is MarkDone for Do, whose error is that of the work.
func (le *Lease) markDone(ctx context.Context) {
	if err := le.MarkDone(ctx); err != nil {
		le.owner.l.log.Warn(le.owner.state.Name+" run", "redlock: a job is done, and too few nodes know, so it may be run again in this period", "name", le.owner.state.Name, "error", err)
	}
}

// Unmark removes the run record of this lease, so that the next caller may run the job of [WithOncePer] in this
// period. Call it before Release, if no work was done under the lease. It fails if the lease is over, or if a
// node did not answer; that node may still turn other callers away.
func (le *Lease) Unmark(ctx context.Context) error {
	if le.period == nil {
		return nil
	}
	if err := le.Err(); err != nil {
		return err
	}
	return le.period.TakeBack(context.WithoutCancel(ctx), le.period.Mark)
}

// Run is the record of a run that [WithOncePer] counts.
type Run struct {
	Since time.Time     // when the run began, by the clock of its host
	Label string        // the label of the holder that ran the job; see [WithLabel]
	Left  time.Duration // the rest of the period, after which the next run may begin
}

// LastRun returns the run that has used up the current period of a job of [WithOncePer], or nil if there is none.
// The error matches [ErrNoQuorum] if too few nodes answered to tell.
func (l *Locker) LastRun(ctx context.Context, name string) (*Run, error) {
	if err := l.checkName(name); err != nil {
		return nil, err
	}
	run, err := marker.LastRun(ctx, l.nodes, name, l.settings.lock.bucket)
	return (*Run)(run), err
}

func (l *Locker) newPeriod(name string, opts *lockSettings) *marker.Period {
	return &marker.Period{Note: marker.New(l.nodes, backend.RunPrefix, name, opts.bucket), Mark: l.token() + " " + opts.label, Length: opts.period, Rerun: opts.rerun}
}

// doneBy is the error for a run that stands in the way.
func (r *request) doneBy(run *marker.Run) *DoneError {
	return &DoneError{Name: r.name, Since: run.Since, Label: run.Label, RetryAfter: run.Left}
}

// WithCrashPause keeps the lock unavailable for d after a holder that did not release it: one that crashed, was
// cut off, or closed its Locker. Use it for resources that cannot check a fencing token, where requests of the
// old holder may still be in flight. The pause begins when the next caller asks for the lock, however long after
// the crash. No pause follows a Release, unless a node missed the Release and comes back with its data.
//
// All callers of [Locker.Acquire], [Locker.TryAcquire] and [Locker.Do] on the lock must pass the same d; a caller
// without the option does not pause. Acquire waits for the end of the pause, and TryAcquire finds the lock held.
// The pause depends on a crash marker on the nodes, as [WithOncePer] does on its run record, so there is no pause
// if a majority of the nodes loses its data at once. No pause follows a nested lease ([WithReentry]) that
// outlives the outer one.
//
// The option costs two round trips for an acquire and one for a release. d is from 1 ms to 24 h.
func WithCrashPause(d time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.crashPause = clock.CeilMillis(d)
		if d <= 0 || d > 24*time.Hour {
			s.err = errors.Join(s.err, &ConfigError{"crash pause", d.String(), "must be above zero and at most 24h; leave WithCrashPause out for none"})
		}
	})
}

// afterPause acquires a name whose last holder may have crashed.
func (r *request) afterPause(ctx context.Context) (*Lease, error) {
	if r.names != nil || r.shared {
		return nil, &ConfigError{"crash pause", "", "is for one name that is held alone; leave WithCrashPause out"}
	}
	one := *r
	one.opts.crashPause = 0
	if r.outer != nil {
		return one.dispatch(ctx) // under a lease that has its note
	}
	until := r.opts.deadline()
	t := &marker.Tenancy{Note: marker.New(r.l.nodes, backend.TenantPrefix, r.name, r.opts.bucket), Mark: r.l.token()}
	for tries := 1; ; tries++ {
		try := one
		if !until.IsZero() {
			try.opts.wait = max(0, time.Until(until))
		}
		lease, err := try.dispatch(ctx)
		if err != nil {
			return nil, err
		}
		left, err := t.Enter(ctx, r.opts.crashPause)
		if err == nil && left == 0 {
			lease.tenancy = t
			return lease, nil
		}
		_ = lease.Release(ctx)
		if err == nil {
			err = r.l.taken(r.name, left)
		} else if !errors.Is(err, ErrNoQuorum) {
			return nil, err
		}
		left = max(left, r.opts.backoff(tries), time.Millisecond)
		if !until.IsZero() && time.Until(until) < left {
			return nil, err
		}
		if err := r.l.nodes.Rest(ctx, left, err); err != nil {
			return nil, err
		}
	}
}
