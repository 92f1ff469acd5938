package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/crontab"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file is the part of run that concerns jobs: --schedule and --once-per, the outcome of a run, and what a skip says.

// checkJob refuses flags of a job that do not fit together, and parses the schedule.
func (c *runCmd) checkJob(a *app) (err error) {
	scheduled := c.Schedule != "" || a.given["schedule"]                                 // an empty one, as from an unset shell variable, must not run the job on every host
	if c.OncePer == 0 && (a.given["once-per"] || a.env[config.Name("once-per")] != "") { // as from a sum that went wrong; 0s has been the default
		fmt.Fprintf(a.stderr, "redlock: warning: %s is 0, so there is no period and every host may run the command; set a period, or omit it\n", a.source("once-per"))
	}
	switch {
	case c.Rerun && c.OncePer == 0 && !scheduled:
		return &usageError{"--rerun needs --schedule or --once-per"}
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
	if c.schedule, err = crontab.Parse(c.Schedule, zone); err != nil {
		return &usageError{fmt.Sprintf("%s %.100q: %s", a.source("schedule"), c.Schedule, err)}
	}
	return nil
}

// zone returns the time zone of a schedule that does not name its own; nil for the host's.
func (c *runCmd) zone(a *app) (*time.Location, error) {
	source, name := a.source("time-zone"), c.TimeZone
	switch tz := strings.TrimPrefix(a.env["TZ"], ":"); {
	case name != "" || a.given["time-zone"]:
	case strings.Contains(c.Schedule, "TZ="):
		return nil, nil //nolint:nilnil // the schedule's own
	case a.env["CRON_TZ"] != "": // in which cron has read the line
		source, name = "CRON_TZ", a.env["CRON_TZ"]
	case tz != "" && !strings.HasPrefix(tz, "/"): // Go takes one that it cannot load for UTC
		source, name = "TZ", tz
	default:
		return nil, nil //nolint:nilnil // the host's
	}
	zone, err := crontab.Zone(name)
	if err != nil {
		return nil, &usageError{source + " " + err.Error()}
	}
	return zone, nil
}

// source names the flag, or its variable if the value came from there.
func (a *app) source(flag string) string {
	if a.given[flag] {
		return "--" + flag
	}
	return config.Name(flag)
}

// jobEnv is the command's environment, with the tick. The variables that made this run a job are left out: a nested redlock
// would apply them to its own lock, and skip its command.
func (c *runCmd) jobEnv(a *app, lease *redlock.Lease) []string {
	env := maps.Clone(a.env)
	delete(env, config.Name("permits")) // a nested lock would become a semaphore
	if c.schedule == nil {
		return env.forChild()
	}
	for _, flag := range []string{"schedule", "once-per", "rerun"} {
		delete(env, config.Name(flag))
	}
	run, _ := lease.Record()
	return env.forChild("REDLOCK_TICK=" + stamp(run.Tick))
}

// record notes the outcome of the run. lost is why the command was stopped, or nil. A stopped command has failed even if it
// exits with 0, as many do on TERM with their work undone.
func (c *runCmd) record(a *app, lease *redlock.Lease, end *supervise.End, lost error) {
	switch {
	case atMaxHold(lost):
		lease.MarkFailed(fmt.Sprintf("stopped at --max-hold %v", time.Duration(c.MaxHold)))
	case lost != nil:
		lease.MarkFailed("stopped at the end of its lease")
	case end.Code() != exitOK:
		lease.MarkFailed(end.String())
	default:
		if err := lease.MarkDone(a.ctx); err != nil {
			then := "the run may count as lost"
			if c.Rerun {
				then = "another host may run it again"
			}
			fmt.Fprintf(a.stderr, "redlock: notice: the command succeeded, but too few nodes recorded that, so %s: %v\n", then, err)
		}
	}
}

func atMaxHold(err error) bool {
	lost, ok := errors.AsType[*redlock.LostError](err)
	return ok && lost.Reason == redlock.LostMaxHold
}

// skipped gives f the exit code and the text for a command that was not run because of another host. It reports whether
// the skip is alarming: somebody has to hear of it even with exit code 0.
func (c *runCmd) skipped(f *failure, err error) (alarming bool) {
	f.Status = c.ExitHeld
	if _, ok := errors.AsType[*overstayError](err); ok {
		return true
	}
	done, ok := errors.AsType[*redlock.DoneError](err)
	if !ok {
		return false
	}
	f.Status, f.Outcome = *c.ExitDone, done.Outcome
	failed := errors.Is(err, redlock.ErrRunFailed)
	if failed {
		f.Status = *c.ExitFailed
	}
	if failed || done.OffSchedule {
		f.Text = c.explain(done, failed)
	}
	return failed || done.OffSchedule
}

// noRun says what an overdue holder has cost.
func (c *runCmd) noRun() string {
	if c.schedule != nil {
		return "and no run began for this tick"
	}
	return "and no run began in this period"
}

// explain is the text of a DoneError with advice in flags, where the library names its options.
func (c *runCmd) explain(done *redlock.DoneError, failed bool) string {
	var b strings.Builder
	period := done.Tick.IsZero()
	if period {
		fmt.Fprintf(&b, "%q was run already in this period%s", c.Name, sinceBy(", since ", done.Since, done.Label))
	} else {
		fmt.Fprintf(&b, "%q was run already for the tick of %s%s", c.Name, stamp(done.Tick), sinceBy(", since ", done.Since, done.Label))
	}
	if done.Outcome == redlock.RunLost {
		b.WriteString(", and that run was lost: its host recorded no end")
	} else if failed {
		fmt.Fprintf(&b, ", and that run failed (%s)", cmp.Or(done.Reason, "no reason given"))
	}
	if period {
		fmt.Fprintf(&b, "; the next run may begin in %v, or after %s", done.RetryAfter.Round(time.Second), resetLine(c.Name))
	}
	if done.OffSchedule {
		advice := "use --schedule, or set --once-per to half of the time between two runs"
		if c.schedule != nil {
			advice = "leave --once-per out, once all hosts have --schedule"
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

// resetLine is the command that ends a period or a crash pause, ready to paste.
func resetLine(name string) string {
	if plainWord.MatchString(name) {
		return "redlock reset " + name + " --yes"
	}
	if escape(name) != name {
		return "redlock reset --yes -- $'" + escape(strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(name)) + "'"
	}
	return "redlock reset --yes -- '" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// sinceBy says since when and by whom, as far as that is known. The default label has the time already.
func sinceBy(lead string, since time.Time, label string) (text string) {
	if !since.IsZero() && !strings.Contains(label, " since ") {
		text = lead + stamp(since)
	}
	if label != "" {
		text += " by " + label
	}
	return text
}

// describeHung describes a holder that should have ended, with the reason for thinking so.
func (c *runCmd) describeHung(since time.Time, label, why string) string {
	if since.IsZero() {
		return fmt.Sprintf("%q is held by readers or a foreign client, %s; redlock inspect shows who", c.Name, why)
	}
	return fmt.Sprintf("%q is held since %s%s, %s; if the holder hangs, stop its process, and give every run a --max-hold",
		c.Name, stamp(since), sinceBy("", time.Time{}, label), why)
}

// overstayError is an [redlock.ErrHeld] that costs a run: the holder should have ended long ago, or a pause is in force.
type overstayError struct{ rewordedError }

// tickTolerance is how long before its tick a run may begin, as in [redlock.WithSchedule].
const tickTolerance = time.Minute

// overstay says why a holder that began at since should have ended by now, or returns "".
func (c *runCmd) overstay(since, now time.Time, ttl time.Duration) string {
	held, maxHold := now.Sub(since), time.Duration(c.MaxHold)
	if since.IsZero() {
		return ""
	}
	if c.schedule != nil {
		next := c.schedule.Next(since)
		if after := c.schedule.Next(next); next.Sub(since) <= min(tickTolerance, after.Sub(next)/2) { // the holder began early for next
			next = after
		}
		if !now.Before(next) {
			return c.noRun()
		}
	}
	switch {
	case c.OncePer > 0 && held > time.Duration(c.OncePer):
		return c.noRun()
	case maxHold > 0 && held-maxHold > max(maxHold, ttl): // a holder at its limit keeps the key for up to a TTL
		return fmt.Sprintf("far longer than --max-hold %v", maxHold)
	}
	return ""
}

// overdue describes the holder if it should have ended by now, and else returns "".
func (c *runCmd) overdue(ctx context.Context, a *app, l *redlock.Locker) string {
	s, err := l.Inspect(ctx, c.Name)
	if err != nil || !s.Held || c.Shared && len(s.Shared) > 0 {
		return ""
	}
	why := c.overstay(s.Since, time.Now(), time.Duration(a.flags.TTL))
	if why == "" {
		return ""
	}
	return c.describeHung(s.Since, s.Label, why)
}

// explainHeld explains the error of a host that gave up, if the holder is overdue, has long exceeded --max-hold, or has crashed.
// Otherwise the error names the holder.
func (c *runCmd) explainHeld(a *app, l *redlock.Locker, err error) error {
	if !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	if c.Permits != nil {
		return &rewordedError{fmt.Sprintf("no permit of %q is free (--permits %d); redlock ls shows the holders", c.Name, *c.Permits), err}
	}
	if overdue, ok := errors.AsType[*redlock.OverdueError](err); ok {
		label := overdue.Label
		if label == "" { // the holder is no recorded run, but may have a label all the same
			s, _ := l.Inspect(a.ctx, c.Name)
			label = s.Label
		}
		return &overstayError{rewordedError{c.describeHung(overdue.Since, label, c.noRun()), err}}
	}
	if c.MaxHold > 0 {
		if text := c.overdue(a.ctx, a, l); text != "" {
			return &overstayError{rewordedError{text, err}}
		}
	}
	if c.CrashPause > 0 {
		if job, jobErr := l.Job(a.ctx, c.Name); jobErr == nil && job.PauseLeft > 0 {
			text := fmt.Sprintf("%q is paused after a crash for another %s, or until %s", c.Name, rounded(job.PauseLeft), resetLine(c.Name))
			if c.schedule != nil || c.OncePer > 0 {
				return &overstayError{rewordedError{text + ", " + c.noRun(), err}}
			}
			return &rewordedError{text, err}
		}
	}
	// A refusal of one round does not show the label. A host that keeps silent has no use for it.
	if q, ok := errors.AsType[*redlock.QuorumError](err); ok && q.Holder == "" && (!c.isSilent() || a.flags.JSON) {
		s, _ := l.Inspect(a.ctx, c.Name)
		q.Holder = s.Label
	}
	return err
}

// watchHolder tells once of an overdue holder during a wait without end, which has no error to tell it.
func (c *runCmd) watchHolder(a *app, l *redlock.Locker) (stop func()) {
	if c.Wait != nil || c.Quiet || c.schedule == nil && c.OncePer == 0 && c.MaxHold == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(a.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for rest := nestedAfter; ; rest = min(2*rest, time.Minute) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(rest):
			}
			if text := c.overdue(ctx, a, l); text != "" && ctx.Err() == nil {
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
