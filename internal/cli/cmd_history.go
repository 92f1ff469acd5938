package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file prints run records, for history, ls --jobs and inspect.

// historyCmd shows the last runs of a job.
type historyCmd struct {
	Name string `arg:"" help:"The job's name, as given to run with --schedule or --once-per."`
}

// jobJSON is redlock.JobStatus, with each duration as text and in milliseconds.
type jobJSON struct {
	Name         string       `json:"name"`
	Quoted       string       `json:"name_quoted,omitempty"`
	PeriodLeft   string       `json:"period_left,omitempty"`
	PeriodLeftMS *int64       `json:"period_left_ms,omitempty"`
	PauseLeft    string       `json:"crash_pause_left,omitempty"`
	PauseLeftMS  *int64       `json:"crash_pause_left_ms,omitempty"`
	Crashed      bool         `json:"crash_marker,omitempty"` // the next caller with --crash-pause begins a pause
	Runs         []recordJSON `json:"runs"`                   // newest first
}

// recordJSON is redlock.RunRecord.
type recordJSON struct {
	Label    string          `json:"label,omitempty"`
	Host     string          `json:"host,omitempty"`
	Tick     time.Time       `json:"tick,omitzero"`
	Period   string          `json:"period,omitempty"`
	PeriodMS *int64          `json:"period_ms,omitempty"`
	Start    time.Time       `json:"start,omitzero"`
	End      time.Time       `json:"end,omitzero"`
	Outcome  redlock.Outcome `json:"outcome"`
	Reason   string          `json:"reason,omitempty"`
	Missed   int             `json:"missed,omitempty"` // ticks without a run, between Previous and Tick
	Previous time.Time       `json:"previous_tick,omitzero"`
	Reset    bool            `json:"reset,omitempty"` // redlock reset ended its period
}

// jobOf converts s, and keeps only its newest runs, up to the number most.
func jobOf(s redlock.JobStatus, most int) jobJSON {
	job := jobJSON{Name: s.Name, Quoted: quotedName(s.Name), Crashed: s.Crashed, Runs: []recordJSON{}}
	job.PeriodLeft, job.PeriodLeftMS = optional(s.PeriodLeft)
	job.PauseLeft, job.PauseLeftMS = optional(s.PauseLeft)

	for _, r := range s.Runs[:min(most, len(s.Runs))] {
		period, ms := optional(r.Period)
		job.Runs = append(job.Runs, recordJSON{
			Label: r.Label, Host: r.Host, Tick: r.Tick.UTC(), Period: period, PeriodMS: ms, Start: r.Start.UTC(), End: r.End.UTC(),
			Outcome: r.Outcome, Reason: r.Reason, Missed: r.Missed, Previous: r.Previous.UTC(), Reset: r.Reset,
		})
	}
	return job
}

// optional returns d as text and in milliseconds, or zero values, which JSON omits, if d is not positive.
func optional(d time.Duration) (string, *int64) {
	if d <= 0 {
		return "", nil
	}
	return rounded(d), millis(d)
}

// rounded formats d in whole seconds, at least one. It returns "" if d is not positive.
func rounded(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return max(d.Round(time.Second), time.Second).String()
}

// stamp formats a time in UTC, so that it reads the same on all hosts.
func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// cell formats a time for a table, in the host's zone.
func cell(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}

// cell formats t without its date if left, the time in the previous column, has the same date. The terse form also
// omits the current year.
func (b brevity) cell(t, left time.Time) string {
	t = t.Local()
	switch {
	case b == whole || t.IsZero():
	case t.Format(time.DateOnly) == left.Local().Format(time.DateOnly):
		return t.Format(time.TimeOnly)
	case b == terse && t.Year() == time.Now().Year():
		return t.Format("01-02 15:04:05")
	}
	return cell(t)
}

// result formats the outcome with its reason.
func (r *recordJSON) result() string {
	text := string(r.Outcome)
	if r.Reason != "" {
		text += " (" + r.Reason + ")"
	}
	if r.Reset {
		text += ", reset"
	}
	return text
}

func (r *recordJSON) who() string { return cmp.Or(r.Label, r.Host, "-") }

func ticks(n int) string {
	if n == 1 {
		return "1 tick"
	}
	return fmt.Sprint(n, " ticks")
}

// Run is called by kong to execute the command.
func (c *historyCmd) Run(a *app) error {
	l, err := a.observer()
	if err != nil {
		return err
	}
	defer l.Close()

	s, err := l.Job(a.ctx, c.Name)
	job := jobOf(s, len(s.Runs))
	if err != nil {
		return a.printUncertain(&job, err)
	}

	switch {
	case a.flags.JSON:
		if err := a.printJSON(job); err != nil {
			return err
		}
	case len(job.Runs) == 0:
		fmt.Fprintf(a.stdout, "no run of %q is recorded: only runs with --schedule or --once-per are recorded, and redlock ls --jobs lists them\n", c.Name)
		a.printObstacles(&job)
	default:
		a.printLines(fit(a.outputWidth(), func(b brevity) [][]string { return historyRows(job.Runs, b) }))
		a.explainLost(job.Runs)
		a.printObstacles(&job)
	}

	if len(job.Runs) == 0 {
		return exitError(exitFailed)
	}
	return nil
}

// printUncertain prints the runs that were read without a quorum, and returns the error for that. People ask whether a job
// has run just after an outage, when the nodes are in quarantine.
func (a *app) printUncertain(job *jobJSON, cause error) error {
	if len(job.Runs) == 0 {
		return cause
	}

	err := &rewordedError{"these runs are uncertain: later ones may be missing, and a lost one may have an outcome; " + failureOf(cause).Text, cause}
	if !a.flags.JSON {
		a.printLines(fit(a.outputWidth(), func(b brevity) [][]string { return historyRows(job.Runs, b) }))
		return err
	}

	unknown := failureOf(err)
	return a.endList(&unknown, a.printJSON(struct {
		*jobJSON
		Error *failure `json:"error"`
	}{job, &unknown}))
}

// historyRows has a row for each run, and one for the ticks that were missed before it.
func historyRows(runs []recordJSON, b brevity) [][]string {
	rows := [][]string{{"TICK", "START", "END", "OUTCOME", "WHO"}}
	for _, r := range runs {
		rows = append(rows, []string{b.cell(r.Tick, time.Time{}), b.cell(r.Start, r.Tick), b.cell(r.End, r.Start), r.result(), b.label(r.who())})

		// The ticks missed before a withdrawn run are counted again by the next run, and must not show twice.
		if r.Missed > 0 && r.Outcome != redlock.RunWithdrawn {
			rows = append(rows, []string{"-", "-", "-", "missed " + ticks(r.Missed), "-"})
		}
	}
	return rows
}

// printJob prints the job's lines of inspect. It omits the labels in named, which inspect has already printed.
func (a *app) printJob(job *jobJSON, named []string) {
	for _, r := range job.Runs {
		if slices.Contains(named, r.Label) {
			r.Label = ""
		}

		parts := []string{"outcome: " + r.result()}
		if !r.Tick.IsZero() {
			parts = append(parts, "tick "+stamp(r.Tick))
		}
		if r.Missed > 0 {
			parts = append(parts, ticks(r.Missed)+" missed before it")
		}
		if r.Period != "" {
			parts = append(parts, "period "+r.Period)
		}
		if by := sinceBy(" since ", r.Start, r.Label); by != "" {
			parts = append(parts, "run"+by)
		}

		fmt.Fprintln(a.stdout, strings.Join(parts, "; "))
	}

	a.explainLost(job.Runs)
	a.printObstacles(job)
}

// lostMeaning says what is known of a lost run.
const lostMeaning = "it may have finished, but no outcome was recorded; see its host's log"

// explainLost prints a note if one of the runs is lost, since that word alone reads as a failure.
func (a *app) explainLost(runs []recordJSON) {
	if slices.ContainsFunc(runs, func(r recordJSON) bool { return r.Outcome == redlock.RunLost }) {
		fmt.Fprintln(a.stdout, "lost run:", lostMeaning)
	}
}

// printObstacles prints what prevents the next run, and the command that clears it.
func (a *app) printObstacles(job *jobJSON) {
	if job.PeriodLeft != "" {
		advice := "; " + resetLine(job.Name) + " ends it"
		if len(job.Runs) > 0 && job.Runs[0].Outcome == redlock.RunLost {
			// A lost run may have done its work, which a run after a reset would repeat.
			advice = ""
		}
		fmt.Fprintf(a.stdout, "period: %s left%s\n", job.PeriodLeft, advice)
	}

	if job.PauseLeft != "" {
		fmt.Fprintf(a.stdout, "crash pause: %s left; %s ends it\n", job.PauseLeft, resetLine(job.Name))
	}

	if job.Crashed {
		fmt.Fprintf(a.stdout, "crash marker: the last holder did not release the lock, so the next caller with --crash-pause begins a pause; %s removes it\n", resetLine(job.Name))
	}
}

// listJobs implements ls --jobs.
func (c *lsCmd) listJobs(a *app, l *redlock.Locker) error {
	all, err := l.Jobs(c.verbatim(a.ctx), c.Pattern)
	if err != nil {
		return err
	}
	unknown, err := a.unlessQuorumVotes(l, "too few nodes vote to tell which jobs have run")
	if err != nil {
		return err
	}

	jobs := make([]jobJSON, 0, len(all))
	for _, s := range all {
		jobs = append(jobs, jobOf(s, 1))
	}

	switch {
	case a.flags.JSON:
		err = a.printJSON(struct {
			Jobs  []jobJSON `json:"jobs"`
			Error *failure  `json:"error,omitempty"`
		}{jobs, unknown})
	case len(jobs) > 0:
		a.printLines(fit(a.outputWidth(), func(b brevity) [][]string { return jobRows(jobs, b) }))
	case unknown == nil: // without a quorum, an empty list proves nothing
		fmt.Fprintf(a.stdout, "no job%s has a recorded run\n", c.like())
	}
	return a.endList(unknown, err)
}

// jobRows returns a row for each job, with its last run.
func jobRows(jobs []jobJSON, b brevity) [][]string {
	rows := [][]string{{"NAME", "TICK", "START", "OUTCOME", "PERIOD LEFT", "WHO"}}
	for _, job := range jobs {
		last := recordJSON{Outcome: redlock.RunUnknown}
		if len(job.Runs) > 0 {
			last = job.Runs[0]
		}
		rows = append(rows, []string{
			diag.AsText(job.Name), b.cell(last.Tick, time.Time{}), b.cell(last.Start, time.Time{}), last.result(), cmp.Or(job.PeriodLeft, "-"), b.label(last.who()),
		})
	}

	if b == terse {
		return without("TICK", rows)
	}
	return rows
}
