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

// WithOncePer lets a job run once in a period. A caller that asks for the name again within that time
// after the last run began gets a *[DoneError] at once, also when that run is over. So a job that many
// hosts start runs once. The lock guards it as ever: two never run at the same time.
//
// The nodes measure the period, so the hosts' clocks do not matter. Give half of the time between two
// runs, as 12 hours for a daily job: the hosts may then start it hours apart, and one that
// began late does not use up the next day's run.
//
// Once is less than the lock's promise. A run counts from its beginning: if its host crashes, or
// its function fails, there is no other one in the period, unless [WithRerun] is given or
// [Lease.Unmark] called. And it runs again if the nodes forget it, which takes the loss of a majority of them
// between two looks (docs/once.md).
//
// From 1 s to 366 days. It is for one name that is locked by [Locker.Acquire], [Locker.TryAcquire]
// and [Locker.Do]. Calls without it neither look at the period nor begin one, as for a run by hand.
func WithOncePer(period time.Duration) LockOption {
	return lockOption(func(s *lockSettings) {
		s.period = clock.CeilMillis(period)
		if period < time.Second || period > marker.Longest {
			s.err = errors.Join(s.err, &ConfigError{"period", period.String(), "must be from 1s to " + marker.Longest.String() + "; leave WithOncePer out for a lock alone"})
		}
	})
}

// WithRerun lets a job of [WithOncePer] run again in its period if it failed. Only a run that ended
// well counts: after a crash, a loss or an error the next caller that comes, or waits, runs the job.
// So it has to bear being run twice, or from the middle. [Locker.Do] takes nil for a good end; who has
// a [Lease] says it with [Lease.MarkDone].
func WithRerun() LockOption {
	return lockOption(func(s *lockSettings) { s.rerun = true })
}

// ErrDone means that a job of [WithOncePer] has had its run in this period. Whoever schedules the job
// on several hosts takes it for a good end.
var ErrDone = errors.New("redlock: done already in this period")

// DoneError says which run has used up the period. It Is [ErrDone].
type DoneError struct {
	Name       string
	Since      time.Time     // when that run began, by the clock of its host
	Label      string        // of who ran it; see WithLabel
	RetryAfter time.Duration // what is left of the period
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

// MarkDone records that the run of a lease with [WithRerun] ended well, and so counts: call it before
// Release. [Locker.Do] does. It asks again until a majority of the nodes knows, for as long as the
// lease stands and at most for its TTL; ctx lends its values alone. An error means that the job may be
// run again in this period. Without WithRerun the run counts already, and nothing is done.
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

// Unmark lets the next caller run a job of [WithOncePer] in this period after all. Call it before
// Release, when nothing was done under the lease: it removes the record of this run. An error means
// that a node did not answer, and may still turn the others away.
func (le *Lease) Unmark(ctx context.Context) error {
	if le.period == nil {
		return nil
	}
	if err := le.Err(); err != nil {
		return err
	}
	return le.period.TakeBack(context.WithoutCancel(ctx), le.period.Mark)
}

// Run is a run of a job that [WithOncePer] counts.
type Run struct {
	Since time.Time     // by the clock of its host
	Label string        // of who ran it; see [WithLabel]
	Left  time.Duration // of its period, after which the next run may begin
}

// LastRun returns the run that has used up the current period of a job of [WithOncePer]; nil for none.
// An error that Is [ErrNoQuorum] says that too few nodes answered to know.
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

// WithCrashPause lets nobody have the name for d after a holder that did not release it: one that
// crashed, was cut off, or closed its Locker. That is for resources that cannot check a fence, where
// work of the old holder may still be on its way. The pause begins when the next caller asks, however
// long after the crash. After a Release there is none, unless a node missed the Release and comes back
// with its data.
//
// All who lock the name by [Locker.Acquire], [Locker.TryAcquire] or [Locker.Do] give the same d; who gives none does not pause. Acquire waits
// for the end of the pause, and TryAcquire finds the name held. Like [WithOncePer] it rests on a note that the
// nodes keep, so there is no pause when a majority of them loses its memory at once. It costs two
// round trips for an acquire and one for a release. A nested lease ([WithReentry]) that outlives the outer one is followed by no pause. From 1 ms to 24 h.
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
