package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/crontab"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file is the part of run that handles jobs: --schedule and --once-per, a run's outcome, and the messages for a
// skipped run.

// checkJob rejects conflicting job flags, and parses the schedule.
func (c *runCmd) checkJob(a *app) (err error) {
	// An empty --schedule, as from an unset shell variable, must fail to parse. If it counted as no schedule, the job
	// would run on every host.
	scheduled := c.Schedule != "" || a.given["schedule"]

	// An enclosing job passes on REDLOCK_RERUN without its period, which is no mistake of the nested run.
	mayInheritRerun := a.isNested() && !a.given["rerun"]
	hasOwnRerun := c.Rerun && !mayInheritRerun

	switch {
	case hasOwnRerun && c.OncePer == 0 && !scheduled:
		return &usageError{a.source("rerun") + " needs --schedule or --once-per"}
	case c.Shared && c.OncePer != 0:
		return &usageError{"--shared and --once-per cannot be used together: a shared lock has several holders at once"}
	case c.Shared && scheduled:
		return &usageError{"--shared and --schedule cannot be used together: a shared lock has several holders at once"}
	case !scheduled && a.given["time-zone"]:
		return &usageError{"--time-zone needs --schedule"}
	case !scheduled:
		return nil
	}

	zone, err := c.zone(a)
	if err != nil {
		return err
	}
	c.schedule, err = crontab.Parse(c.Schedule, zone)
	if err != nil {
		return &usageError{fmt.Sprintf("%s %.100q: %s", a.source("schedule"), c.Schedule, err)}
	}
	return nil
}

// checkPeriod rejects a period that is given as 0. It is not part of checkJob, since elect ignores the variable.
func (c *runCmd) checkPeriod(a *app) error {
	isGiven := a.given["once-per"] || a.env[config.Name("once-per")] != ""
	if isGiven && c.OncePer == 0 {
		return &usageError{a.source("once-per") + " is 0, so every host would run the command; give a period, or leave it out"}
	}
	return nil
}

// source returns the flag's name if it was on the command line, and otherwise that of its variable.
func (a *app) source(flag string) string {
	if a.given[flag] {
		return "--" + flag
	}
	return config.Name(flag)
}

// record stores the outcome of the run. lost is why the command was stopped, or nil. A stopped command counts as failed
// even if it exits with 0, as many do on TERM with their work unfinished.
func (c *runCmd) record(a *app, lease *redlock.Lease, end *supervise.End, lost error) {
	switch {
	case atMaxHold(lost):
		lease.MarkFailed(fmt.Sprintf("stopped at --max-hold %v", time.Duration(c.MaxHold)))
	case lost != nil:
		lease.MarkFailed("stopped at the end of its lease")
	case end.Code() != exitOK:
		lease.MarkFailed(end.String())
	default:
		_ = lease.MarkDone(a.ctx) // Release tries again, and logs a failure
	}
}

func atMaxHold(err error) bool {
	lost, ok := errtype.As[*redlock.LostError](err)
	return ok && lost.Reason == redlock.LostMaxHold
}

// classifySkip sets f's exit code and text for a command that was not run because of another host. It reports whether
// the skip is alarming: the job's work may not get done, so the skip must be printed even if the exit code is 0.
func (c *runCmd) classifySkip(f *failure, err error) (alarming bool) {
	f.Status = c.ExitHeld
	if _, ok := errtype.As[*missedRunError](err); ok {
		return true
	}

	done, ok := errtype.As[*redlock.DoneError](err)
	if !ok {
		return false
	}
	f.Status = *c.ExitDone
	f.Outcome = done.Outcome
	failed := errors.Is(err, redlock.ErrRunFailed)
	if failed {
		f.Status = *c.ExitFailed
	}

	if failed || done.OffSchedule {
		f.Text = c.explainDone(done)
	}
	return failed || done.OffSchedule
}

// missedRunClause returns the clause that says which run an overdue holder has prevented.
func (c *runCmd) missedRunClause() string {
	if c.schedule != nil {
		return "and no run began for this tick"
	}
	return "and no run began in this period"
}

// explainDone formats a DoneError with advice that names flags, where the library's text names Go options.
func (c *runCmd) explainDone(done *redlock.DoneError) string {
	period := done.Tick.IsZero()
	failed := done.Outcome == redlock.RunFailed
	lost := done.Outcome == redlock.RunLost // a lost run may have done its work, so nothing advises running it again

	var b strings.Builder
	if period {
		fmt.Fprintf(&b, "%q was run already in this period%s", c.Name, sinceBy(", since ", done.Since, done.Label))
	} else {
		fmt.Fprintf(&b, "%q was run already for the tick of %s%s", c.Name, stamp(done.Tick), sinceBy(", since ", done.Since, done.Label))
	}
	if lost {
		b.WriteString(", and that run was lost: " + lostMeaning)
	} else if failed {
		fmt.Fprintf(&b, ", and that run failed (%s)", cmp.Or(done.Reason, "no reason given"))
	}
	if period {
		fmt.Fprintf(&b, "; the next run may begin in %v", done.RetryAfter.Round(time.Second))
	}

	if period && !lost {
		b.WriteString(", or after " + resetLine(c.Name))
	}
	if done.OffSchedule {
		advice := "use --schedule"
		switch {
		case c.schedule != nil:
			advice = "leave --once-per out, once all hosts have --schedule"
		case done.RetryAfter < marker.Earliness(time.Duration(c.OncePer)):
			advice = "with --wait 1m, a start that is this early waits for the end of the period"
		}
		b.WriteString("; that run probably belongs to an earlier tick, so this one is dropped: " + advice)
	}
	if failed && !period {
		b.WriteString("; to run the job now, leave --schedule out")
	}
	if failed && !c.Rerun {
		b.WriteString("; with --rerun on all hosts a later run that fails is repeated")
	}
	return b.String()
}

// plainWord matches a name that needs no quotes in a shell.
var plainWord = regexp.MustCompile(`^\w[\w.:/@=+-]*$`)

// resetLine returns the command line that ends a period or a crash pause, quoted so that it can be pasted.
func resetLine(name string) string {
	if plainWord.MatchString(name) {
		return "redlock reset " + name + " --yes"
	}

	// The output escapes control characters, and a shell reads such escapes only inside $'…'. The "--" protects a name
	// that begins with a dash.
	if escape(name) != name {
		return "redlock reset --yes -- $'" + escape(strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(name)) + "'"
	}
	return "redlock reset --yes -- '" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// sinceBy formats a start time and a label, whichever are known. It omits the time if the label has one, as the default
// label does.
func sinceBy(lead string, since time.Time, label string) (text string) {
	if !since.IsZero() && !strings.Contains(label, " since ") {
		text = lead + stamp(since)
	}
	if label != "" {
		text += " by " + label
	}
	return text
}

// describeHung describes a holder that should have finished. why is the reason for thinking so.
func (c *runCmd) describeHung(since time.Time, label, why string) string {
	if since.IsZero() {
		return fmt.Sprintf("%q is held by readers or a foreign client, %s; redlock inspect shows who", c.Name, why)
	}
	return fmt.Sprintf("%q is held since %s%s, %s; if the holder hangs, stop its process, and give every run a --max-hold",
		c.Name, stamp(since), sinceBy("", time.Time{}, label), why)
}

// missedRunError is an [redlock.ErrHeld] that causes a missed run: the holder is overdue, or a crash pause is running.
type missedRunError struct{ rewordedError }

// whyOverdue returns why a holder that began at since should have finished by now, or "".
func (c *runCmd) whyOverdue(since, now time.Time, ttl time.Duration) string {
	// The tokens of foreign clients have no start time.
	if since.IsZero() {
		return ""
	}

	if c.schedule != nil {
		// The holder is overdue at the tick after its own. A run that began just before a tick belongs to that tick.
		next := c.schedule.Next(since)
		after := c.schedule.Next(next)
		beganEarly := next.Sub(since) <= min(marker.Tolerance, after.Sub(next)/2)
		if beganEarly {
			next = after
		}
		if !now.Before(next) {
			return c.missedRunClause()
		}
	}

	held := now.Sub(since)
	maxHold := time.Duration(c.MaxHold)
	switch {
	case c.OncePer > 0 && held > time.Duration(c.OncePer):
		return c.missedRunClause()
	// A holder that has reached its limit keeps the key for up to a TTL, which is no sign that it hangs.
	case maxHold > 0 && held-maxHold > max(maxHold, ttl):
		return fmt.Sprintf("far longer than --max-hold %v", maxHold)
	}
	return ""
}

// describeOverdue describes the holder if it should have finished by now, and otherwise returns "".
func (c *runCmd) describeOverdue(ctx context.Context, a *app, l *redlock.Locker) string {
	s, err := l.Inspect(ctx, c.Name)
	bothRead := c.Shared && len(s.Shared) > 0 // readers do not keep a reader out
	if err != nil || !s.Held || bothRead {
		return ""
	}

	why := c.whyOverdue(s.Since, time.Now(), time.Duration(a.flags.TTL))
	if why == "" {
		return ""
	}
	return c.describeHung(s.Since, s.Label, why)
}

// explainHeld rewords an ErrHeld if the holder is overdue, has long exceeded --max-hold, or has crashed. Otherwise it
// adds the holder's label. Other errors are returned unchanged.
func (c *runCmd) explainHeld(a *app, l *redlock.Locker, err error) error {
	if !errors.Is(err, redlock.ErrHeld) {
		return err
	}

	if c.Permits != nil {
		return &rewordedError{fmt.Sprintf("no permit of %q is free (--permits %d); redlock ls shows the holders", c.Name, *c.Permits), err}
	}

	if overdue, ok := errtype.As[*redlock.OverdueError](err); ok {
		label := overdue.Label
		if label == "" { // the holder has no run record, but may still have a label
			s, _ := l.Inspect(a.ctx, c.Name)
			label = s.Label
		}
		return &missedRunError{rewordedError{c.describeHung(overdue.Since, label, c.missedRunClause()), err}}
	}

	if c.MaxHold > 0 {
		if text := c.describeOverdue(a.ctx, a, l); text != "" {
			return &missedRunError{rewordedError{text, err}}
		}
	}

	if c.CrashPause > 0 {
		if job, jobErr := l.Job(a.ctx, c.Name); jobErr == nil && job.PauseLeft > 0 {
			text := fmt.Sprintf("%q is paused after a crash for another %s, or until %s", c.Name, rounded(job.PauseLeft), resetLine(c.Name))
			if c.isJob() {
				return &missedRunError{rewordedError{text + ", " + c.missedRunClause(), err}}
			}
			return &rewordedError{text, err}
		}
	}

	// The reply to a single attempt lacks the label. Fetch it, unless the error will not be printed.
	isPrinted := !c.isSilent() || c.mustReportSkip || a.flags.JSON
	if q, ok := errtype.As[*redlock.QuorumError](err); ok && q.Holder == "" && isPrinted {
		s, _ := l.Inspect(a.ctx, c.Name)
		q.Holder = s.Label
	}
	return err
}

// watchHolder warns once about an overdue holder during an unlimited wait, which returns no error that could say so.
func (c *runCmd) watchHolder(a *app, l *redlock.Locker) (stop func()) {
	hasLimit := c.Wait != nil || c.HolderWait != nil
	canBeOverdue := c.isJob() || c.MaxHold != 0
	if hasLimit || c.Quiet || !canBeOverdue {
		return func() {}
	}

	ctx, cancel := context.WithCancel(a.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for pause := nestedAfter; ; pause = min(2*pause, time.Minute) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}

			if text := c.describeOverdue(ctx, a, l); text != "" && ctx.Err() == nil {
				fmt.Fprintln(a.stderr, "redlock: warning: still waiting:", text)
				return
			}
		}
	}()

	return func() {
		cancel()
		<-done
	}
}
