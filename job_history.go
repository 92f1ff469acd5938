package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements the API of run records: how a holder records the outcome of a job's run, and how operators read
// the history and reset a job.

// Outcome is how a run of a job ended.
type Outcome string

// The outcomes of a run.
const (
	RunRunning   Outcome = "running"   // its holder still holds the lock
	RunSucceeded Outcome = "succeeded" // [Lease.MarkDone] was called, or the function of [Locker.Do] returned nil
	RunFailed    Outcome = "failed"    // [Lease.MarkFailed] was called, Do's function failed or panicked, or the max hold ended
	RunLost      Outcome = "lost"      // it may have finished, but its host crashed, lost the lease, or could not record the outcome
	RunEnded     Outcome = "ended"     // released without MarkDone or MarkFailed
	RunHandedOn  Outcome = "handed on" // passed on by [Lease.Ticket]; the ticket or its redeemer still holds the lock
	RunWithdrawn Outcome = "withdrawn" // [Lease.Unmark] was called, so the run does not count
	RunUnknown   Outcome = "unknown"   // the nodes have only its period, as in data of 0.2
)

// IsFailure reports whether the run failed or was lost. A lost run may have done its work all the same.
func (o Outcome) IsFailure() bool { return o == RunFailed || o == RunLost }

// RunRecord is one run of a job.
type RunRecord struct {
	Label      string        // the holder's label; see [WithLabel]
	Host       string        // the holder's host name and process ID
	Tick       time.Time     // zero without [WithTick] or [WithSchedule]
	Period     time.Duration // 0 without [WithOncePer]
	Start, End time.Time     // by the clock of the holder's host; End is zero if no end was recorded
	Rerun      bool          // the run counts only if it succeeds; see [WithRerun]
	Outcome    Outcome
	Reason     string    // the reason given to [Lease.MarkFailed]
	Previous   time.Time // the tick that was recorded before Tick; zero if there is none
	Missed     int       // the number of ticks of [WithSchedule] between Previous and Tick, capped at 10 000
	AfterLoss  bool      // the run before this one was lost, and this one does not repeat it
	Reset      bool      // [Locker.Reset] has ended the run's period, or cancelled its tick
}

func recordOf(r *marker.Run) RunRecord {
	at := func(ms int64) time.Time {
		if ms == 0 {
			return time.Time{}
		}
		return time.UnixMilli(ms)
	}

	return RunRecord{
		Label: r.Label, Host: r.Host, Tick: at(r.Tick), Period: clock.Of(r.Period, time.Millisecond), Start: token.Since(r.ID), End: at(r.End),
		Rerun: r.Rerun, Outcome: Outcome(r.Outcome), Reason: r.Reason, Previous: at(r.Previous), Missed: r.Missed, AfterLoss: r.AfterLoss, Reset: r.Reset || r.Misdated,
	}
}

// Record returns the record of the lease's run, or false if the lease does not belong to a job.
func (le *Lease) Record() (RunRecord, bool) {
	if le.job == nil {
		return RunRecord{}, false
	}
	run := le.job.Record()
	return recordOf(&run), true
}

// MarkDone records that the run of a job succeeded. Call it before Release; [Locker.Do] calls it automatically. It does
// nothing after [Lease.Unmark], or if the lease does not belong to a job.
//
// With [WithRerun] the run counts only after MarkDone. MarkDone then retries until a quorum has the record, while the
// lease is valid and for at most its TTL or the max TTL, and ignores the cancellation of ctx. An error means that the job
// may run again. Without WithRerun the run already counts: MarkDone returns nil at once, and Release writes the outcome.
// Release logs a warning if the outcome stays unrecorded.
func (le *Lease) MarkDone(ctx context.Context) error {
	if le.job == nil {
		return nil
	}

	le.job.Conclude(marker.Succeeded, "")
	if !le.rerun {
		return nil
	}

	// A success that is not recorded makes another host repeat the job, so the write is retried.
	opts := le.hold.options()
	ctx = context.WithoutCancel(ctx)
	until := time.Now().Add(min(opts.ttl, le.l.settings.maxTTL))
	for tries := 1; ; tries++ {
		err := le.saveRun(ctx)
		if !errors.Is(err, ErrNoQuorum) || !time.Now().Before(until) {
			return err
		}
		if err := le.l.nodes.Sleep(ctx, min(opts.pauseAfter(tries), time.Until(until)), err); err != nil {
			return err
		}
	}
}

// maxReason is how many bytes of a reason are kept.
const maxReason = 200

// MarkFailed records that the run of a job failed; Release writes the outcome to the nodes. [Locker.Do] calls it
// automatically, without the text of the error. Later callers see the first 200 bytes of reason, so it must not contain
// secrets. MarkFailed does nothing after [Lease.MarkDone] or [Lease.Unmark], or if the lease does not belong to a job.
func (le *Lease) MarkFailed(reason string) {
	if le.job == nil {
		return
	}

	// The cut may split a character. Control characters become spaces, since other hosts print the reason.
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
	le.job.Conclude(marker.Failed, strings.Join(strings.FieldsFunc(reason, unicode.IsControl), " "))
}

// Unmark withdraws the run of this lease, so that the next caller may run the job in this period, or for this tick.
// Call it before Release, if no work was done under the lease. It ignores the cancellation of ctx, and fails if the
// lease has ended or no quorum has recorded the withdrawal. In the second case the Locker keeps sending it.
// Unmark does nothing if the lease does not belong to a job.
func (le *Lease) Unmark(ctx context.Context) error {
	if le.job == nil {
		return nil
	}
	le.job.Conclude(marker.Withdrawn, "")
	return le.saveRun(context.WithoutCancel(ctx))
}

// ownsRun reports whether the end of this lease is the end of a job's run. That is false for a nested lease, although
// it can set the outcome of the outer lease's run.
func (le *Lease) ownsRun() bool { return le.job != nil && !le.hold.isNested() }

// markOutcome records the outcome of Do's function, which returned fnErr. lost is the lease's error at that time.
func (le *Lease) markOutcome(ctx context.Context, fnErr, lost error) {
	switch {
	case errors.Is(lost, ErrLost) && !isMaxHold(lost):
		le.reportLateEnd(fnErr, lost)
	case lost != nil: // endRun sets the outcome
	case fnErr != nil:
		le.MarkFailed("")
	case le.job.Record().Outcome != marker.Failed: // the function may have called MarkFailed itself
		_ = le.MarkDone(ctx) // endRun tries again, and logs a failure
	}
}

// reportLateEnd logs how Do's function has ended after the loss of its lease, when nothing can be recorded any more. A
// nil result is not called a success, since the function may have stopped early because its context was done.
func (le *Lease) reportLateEnd(fnErr, lost error) {
	if le.job.Record().Outcome != marker.Running {
		return // the function has set one, which endRun reports
	}

	outcome := "its function returned nil after the lease had ended"
	if fnErr != nil {
		outcome = "its function failed after the lease had ended"
	}
	le.warnOfUnsaved(outcome, lost)
}

// endRun writes the outcome of the run before the lease is released. If the write fails, others see the run as lost.
// deadline is that of the release's wait for a quorum, or zero.
func (le *Lease) endRun(ctx context.Context, deadline time.Time) {
	switch err := le.Err(); {
	case errors.Is(err, ErrReleased): // an earlier Release or a ticket has dealt with the run
		return
	case isMaxHold(err):
		le.job.Conclude(marker.Failed, LostMaxHold.String())
	case err == nil:
		le.job.Conclude(marker.Ended, "")
	}

	le.hold.retryBeforeRelease(context.WithoutCancel(ctx), deadline, le.saveRun)
	if unsaved, cause := le.job.Unsaved(); unsaved {
		le.reportUnsaved(cmp.Or(cause, le.Err())) // there is no cause if the lease had ended before the first write
	}
}

// reportUnsaved logs an outcome that the nodes lack, since nothing else can tell an operator how the run ended.
func (le *Lease) reportUnsaved(cause error) {
	outcome := le.job.Record().Outcome
	if outcome == marker.Withdrawn {
		return // Unmark has returned the cause
	}

	le.warnOfUnsaved(string(outcome), cause)
}

func (le *Lease) warnOfUnsaved(outcome string, cause error) {
	text := "redlock: too few nodes recorded the outcome of a job's run, so the run may show as lost"
	if le.rerun && outcome == string(marker.Succeeded) {
		text = "redlock: a job succeeded, but too few nodes recorded that, so it may run again"
	}
	name := le.hold.name()
	le.l.log.Warn(name+" run", text, "name", name, "outcome", outcome, "error", cause)
}

// saveRun writes the outcome of the run. That needs the lease's keys on the nodes, so saveRun returns the error of a
// lease that has ended, unless it only reached its max hold: the keys still exist then.
func (le *Lease) saveRun(ctx context.Context) error {
	lost := le.Err()
	if lost != nil && !isMaxHold(lost) {
		return lost
	}

	err := le.job.Save(ctx, le.Token())
	if err != nil && lost != nil {
		return lost // the keys may have expired after the max hold, which would explain err
	}
	return err
}

func isMaxHold(err error) bool {
	lost, ok := errtype.As[*LostError](err)
	return ok && lost.Reason == LostMaxHold
}

// Run is the record of a run that [WithOncePer] counts.
type Run struct {
	Since time.Time     // when the run began, by the clock of its host
	Label string        // the label of the holder that ran the job; see [WithLabel]
	Left  time.Duration // the rest of the period, after which the next run may begin
}

// LastRun returns the run that has used up the current period of a job of [WithOncePer], or nil if there is none.
// The error matches [ErrNoQuorum] if too few nodes answered to tell, and [ErrConfig] if the list of nodes is not in
// force (see [Locker.Inspect]). [Locker.Job] returns the job's history as well.
func (l *Locker) LastRun(ctx context.Context, name string) (*Run, error) {
	if err := l.checkNativeName(name); err != nil {
		return nil, err
	}

	var s marker.Status
	err := l.nodes.WhileInForce(ctx, name, l.settings.lock.bucket, func() (err error) {
		s, err = marker.ReadStatus(ctx, l.nodes, name, l.settings.lock.bucket)
		return err
	})
	if s.Period == nil && err == nil && len(s.Runs) == 0 {
		return nil, checkUnmatchedJob(ctx, name)
	}
	if s.Period == nil {
		return nil, l.majority().withKinds(err)
	}
	if err != nil && !errors.Is(err, ErrNoQuorum) { // a run counts even if only one node shows it
		return nil, err
	}
	return &Run{Since: token.Since(s.Period.ID), Label: s.Period.Label, Left: s.Left}, nil
}

// JobStatus is what the nodes have recorded of a job.
type JobStatus struct {
	Name string
	// Runs lists the last 20 runs, newest first. The nodes keep them for 40 periods after the last run, but at least 3
	// days and at most 400. Runs with ticks are kept for 400 days.
	Runs       []RunRecord
	PeriodLeft time.Duration // the remaining period of WithOncePer; 0 if there is none
	PauseLeft  time.Duration // the remaining crash pause; 0 if there is none
	Crashed    bool          // the last holder never released the lock, so the next caller begins a crash pause
}

// Job returns the last runs of the job on name, and any period or crash pause that blocks its next run. The
// errors are those of [Locker.LastRun], but Job
// refuses a name that only package redsync can lock only if it has no record, since those can have a crash pause.
//
// With [ErrNoQuorum], as in a quarantine, the status has the runs that the nodes which answered show. Later ones may be
// missing, and outcomes may be out of date.
func (l *Locker) Job(ctx context.Context, name string) (JobStatus, error) {
	if err := l.checkName(name); err != nil {
		return JobStatus{}, err
	}

	var job JobStatus
	err := l.nodes.WhileInForce(ctx, name, l.settings.lock.bucket, func() (err error) {
		job, err = l.readJob(ctx, name)
		return err
	})
	err = l.majority().withKinds(err)
	if err != nil && !errors.Is(err, ErrNoQuorum) {
		return JobStatus{}, err
	}

	if err == nil && job.isBlank() {
		return job, checkUnmatchedJob(ctx, name)
	}
	return job, err
}

// isBlank reports whether the nodes have recorded nothing of the job.
func (j *JobStatus) isBlank() bool {
	isBlocked := j.PeriodLeft > 0 || j.PauseLeft > 0 || j.Crashed
	return len(j.Runs) == 0 && !isBlocked
}

// readJob reads the run records and the crash marker of a lock.
func (l *Locker) readJob(ctx context.Context, name string) (JobStatus, error) {
	s, err := marker.ReadStatus(ctx, l.nodes, name, l.settings.lock.bucket)
	job := JobStatus{Name: name, PeriodLeft: s.Left}
	for i := range s.Runs {
		job.Runs = append(job.Runs, recordOf(&s.Runs[i]))
	}
	if err != nil {
		return job, err
	}

	job.PauseLeft, job.Crashed, err = marker.NewCrash(l.nodes, name, l.settings.lock.bucket).Status(ctx)
	return job, err
}

// Jobs returns the jobs that have run records and whose names match pattern, sorted by name. The pattern, the cost and
// the errors are as for [Locker.Held].
func (l *Locker) Jobs(ctx context.Context, pattern string) ([]JobStatus, error) {
	if err := checkPattern(pattern); err != nil {
		return nil, err
	}

	names, err := inspect.Jobs(ctx, l.nodes, pattern)
	if err == nil {
		err = l.nodes.RequireInForce(ctx, pattern, "") // after the scan, which may outlast a change of the nodes
	}
	if err != nil {
		return nil, l.majority().withKinds(err)
	}

	names = slices.DeleteFunc(names, func(name string) bool { return l.checkName(name) != nil })
	var all []JobStatus
	for some := range slices.Chunk(names, inspect.NamesAtOnce) {
		jobs := make([]JobStatus, len(some))
		errs := make([]error, len(some))
		var reads sync.WaitGroup
		for i, name := range some {
			reads.Go(func() { jobs[i], errs[i] = l.readJob(ctx, name) })
		}
		reads.Wait()

		for i, job := range jobs {
			if errs[i] != nil {
				return nil, l.majority().withKinds(errs[i])
			}
			if len(job.Runs) > 0 {
				all = append(all, job)
			}
		}
	}

	if len(all) == 0 {
		return nil, checkUnmatched(ctx, "pattern", pattern)
	}
	return all, nil
}

// ResetResult says what [Locker.Reset] has ended. All fields are false if there was nothing to end.
type ResetResult struct {
	Period     bool // the period of WithOncePer was ended
	CrashPause bool // a crash pause was ended, or a crash that would have begun one was cleared
	Tick       bool // a tick far ahead of the nodes' clocks was cancelled; it was recorded while they were wrong
	TimeZone   bool // the time zone of the job's schedule was forgotten, so the next run sets it
}

// Reset ends the period of the job on name and its crash pause, so that the next caller runs at once. It also lets the
// next run have another time zone. A tick that has run stays used; to repeat it, run the job without a tick.
//
// Reset holds the lock while it works. It waits for the lock as [Locker.Acquire] does, with the same options and
// errors, except that no period, tick or crash pause blocks it. Callers with [WithBucket] have a second period and pause,
// which only a Reset with that option ends.
func (l *Locker) Reset(ctx context.Context, name string, opts ...LockOption) (ended ResetResult, err error) {
	if err := l.checkNativeName(name); err != nil {
		return ended, err
	}

	// Check the list first: an acquire does not wait for the slowest node, which may be the one that is retired.
	if err := l.nodes.RequireInForce(ctx, name, l.settings.lock.bucket); err != nil && !errors.Is(err, ErrNoQuorum) {
		return ended, err
	}

	// The period and the pause that are to be ended must not refuse this acquire, nor may a min hold delay the next
	// run.
	plain := lockOption(func(s *lockSettings) {
		s.jobOptions = jobOptions{}
		s.crashPause = 0
		s.minHold = 0
	})
	lease, err := l.Acquire(ctx, name, append(slices.Clone(opts), plain)...)
	if err != nil {
		return ended, err
	}
	defer func() { _ = lease.Release(ctx) }()

	bucket := lease.hold.options().bucket
	cleared, err := marker.NewJob(l.nodes, name, bucket, marker.Want{}).Reset(ctx, lease.Token())
	if err != nil {
		return ended, err
	}
	ended = ResetResult{Period: cleared.Period, Tick: cleared.Tick, TimeZone: cleared.Zone}

	ended.CrashPause, err = marker.NewCrash(l.nodes, name, bucket).Reset(ctx, lease.Token())
	if err == nil && ended == (ResetResult{}) {
		return ended, checkUnmatchedJob(ctx, name)
	}
	return ended, err
}
