package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file prints the progress and the result of chaos as text.

// chaosProgress returns functions that show the progress, and erase it at the end. A terminal gets one line that
// changes, and a log gets a line for each scenario that has ended.
func (a *app) chaosProgress() (show func(chaos.Snapshot), erase func()) {
	if a.isInteractive() {
		return func(s chaos.Snapshot) { fmt.Fprint(a.errs, "\r\x1b[K", bar(s)) }, func() { fmt.Fprint(a.errs, "\r\x1b[K") }
	}
	if a.flags.JSON {
		return nil, func() {}
	}

	reported := 0
	return func(s chaos.Snapshot) {
		for ; reported < len(s.Played); reported++ {
			fmt.Fprintf(a.stderr, "redlock: %3.0f s: played %s (%d of %d)\n", s.Elapsed.Seconds(), s.Played[reported].Name, reported+1, s.Scenarios)
		}
	}, func() {}
}

// chaosNotices returns functions that collect the notices of a run, and print them once the progress is erased.
func (a *app) chaosNotices() (collect func(string), flush func()) {
	var mu sync.Mutex
	var notices []string
	collect = func(text string) {
		mu.Lock()
		defer mu.Unlock()
		notices = append(notices, text)
	}

	return collect, func() {
		for _, text := range notices {
			fmt.Fprintln(a.stderr, "redlock: notice:", text)
		}
	}
}

// bar formats the progress as one line.
func bar(s chaos.Snapshot) string {
	const width = 24
	blocks := func(full int) string { return strings.Repeat("█", full) + strings.Repeat("░", width-full) }

	if s.Scenarios > 0 {
		// The line must not wrap on 80 columns, since only its last row would be erased.
		return shorten(fmt.Sprintf("%s %3.0f s, %d of %d scenarios; now %s", blocks(width*len(s.Played)/s.Scenarios),
			s.Elapsed.Seconds(), len(s.Played), s.Scenarios, strings.Join(s.Playing, ", ")), 79)
	}

	// A run may take longer than planned, so the bar is capped.
	line := fmt.Sprintf("%s %3.0f of %.0f s, %s: %d grants, %d faults", blocks(min(width, int(width*s.Elapsed/max(s.For, 1)))),
		s.Elapsed.Seconds(), s.For.Seconds(), s.Phase, s.Grants, s.Faults)
	if s.Active > 0 {
		line += fmt.Sprintf(" (%d now)", s.Active)
	}
	return line
}

// violationWords name the rules that a scenario can find broken.
var violationWords = map[string]string{
	judge.RuleOverlap: "two holders", judge.RuleFence: "tokens out of order", judge.RuleTwice: "granted twice", judge.RuleNeverFree: "never free",
	judge.RuleStuck: "stuck", judge.RuleNeedsAll: "needs every server",
}

// scenarioWords returns the verdict of a scenario, its time without a holder, and a note.
func scenarioWords(row chaos.Row) (verdict, without, note string) {
	verdict = string(row.Verdict)
	without = "-"
	note = row.Note

	switch row.Verdict {
	case chaos.Violated:
		verdict = violationWords[row.Violations[0].Rule]
	case chaos.Clean:
		verdict = "no overlap seen"
	}

	if row.WithoutHolder != nil {
		without = fmt.Sprintf("%.1f s", *row.WithoutHolder)
	}

	switch {
	case note != "": // the scenario's own note takes precedence
	case !row.Counts:
		note = "does not count, since redlock assumes this too"
	case row.Verdict == chaos.Clean && row.Attempts > 1:
		note = fmt.Sprintf("played %d times, since the fault missed the hold at first", row.Attempts)
	}
	return verdict, without, note
}

// print prints the result: the scenarios, the stories of violations, the files that were written, and the summary.
func (c *chaosCmd) print(a *app, out *chaos.Result) {
	paragraph := func(lines []string) {
		if len(lines) > 0 {
			a.printLines(append(lines, ""))
		}
	}

	width := min(80, max(a.outputWidth(), 70))
	if len(out.Scenarios) > 0 {
		paragraph(scenarioTable(out.Scenarios, width))
	}
	for _, s := range c.stories(out) {
		paragraph(storyLines(&s, width))
	}

	var rest []string
	if more := len(out.Violations) - chaos.MaxStories; more > 0 {
		rest = append(rest, fmt.Sprintf("and %d more", more))
	}
	if out.Kept != "" {
		rest = append(rest, "the history is in "+out.Kept)
	}
	if c.HTML != "" {
		rest = append(rest, "the report is in "+c.HTML)
	}
	paragraph(rest)

	// In a file each row stays on one line, so that grep finds all of it.
	a.printLines(wrapLastColumn(c.summary(out), max(a.outputWidth(), 70)))
}

// scenarioTable formats the scenarios and their footnotes.
func scenarioTable(scenarios []chaos.Row, width int) []string {
	rows := [][]string{{"SCENARIO", "RESULT", "NO HOLDER", "BREAKS THE ASSUMPTION THAT"}}
	var notes []string
	for _, row := range scenarios {
		verdict, without, note := scenarioWords(row)
		if note != "" {
			// Scenarios with the same note share a footnote.
			if !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
			verdict += fmt.Sprintf(" (%d)", slices.Index(notes, note)+1)
		}
		rows = append(rows, []string{row.Name, verdict, without, row.Breaks})
	}

	lines := wrapLastColumn(rows, width)
	for i, note := range notes {
		lines = append(lines, wrap(fmt.Sprintf("(%d) ", i+1), note, width)...)
	}
	return lines
}

// facts returns the settings and figures of a run, as rows of a table.
func (c *chaosCmd) facts(out *chaos.Result) [][]string {
	holds := []string{"holds", fmt.Sprintf("%d, %d with a fencing token; locks: %d, clients: %d", out.Grants, out.Fenced, out.Names, out.Judged.Clients)}
	if c.Judge != "" {
		return [][]string{holds}
	}

	clients := fmt.Sprintf("%d processes of %d workers, %d locks", out.Clients, out.Workers, out.Names)
	switch {
	case c.chosen.Program != nil:
		clients = fmt.Sprintf("%d copies of the program", out.Clients)
	case out.Scenario != "":
		clients = fmt.Sprintf("%d processes", out.Clients)
	}
	clients += fmt.Sprintf(", TTL %d ms", out.TTLMillis)
	if out.MaxTTLMillis != out.TTLMillis {
		clients += fmt.Sprintf(", max TTL %d ms", out.MaxTTLMillis)
	}
	if c.chosen.BestEffort {
		clients += ", best effort"
	}
	if c.chosen.CacheMode {
		clients += ", cache mode"
	}

	// The other rows describe the random faults. If out.Scenario is set, there were none.
	rows := [][]string{{"nodes", nodesOf(out)}, {"clients", clients}}
	if out.Scenario != "" {
		return rows
	}

	rows = append(rows,
		[]string{"profile", fmt.Sprintf("%s, seed %d, %.1f s", out.Profile, out.Seed, out.Seconds)},
		[]string{"faults", fmt.Sprint(len(out.Faults), kinds(out.Faults), faultNotes(out))})

	// A program's log shows only its holds, and not its operations.
	if out.FromLog {
		return append(rows, holds)
	}

	progress := "locks were granted in time after the faults ended"
	if !out.ProgressJudged {
		progress = "too short to check progress"
	}
	latency := func(l chaos.Latency) string {
		return fmt.Sprintf("p50 %.1f ms, p99 %.1f ms (%d)", l.P50, l.P99, l.Count)
	}
	return append(rows, [][]string{
		{"operations", fmt.Sprintf("%d, %d with unknown outcome", out.Ops, out.Unknowns)},
		{"grants", fmt.Sprintf("%d, %.1f per second; %d lost before their release", out.Grants, out.GrantsPerSec, out.Losses)},
		{"fencing tokens", fmt.Sprintf("%d grants had one; they must increase", out.Fenced)},
		{"after a release", latency(out.Handover) + fmt.Sprintf("; %d hand-overs within a process, without a request", out.LocalHandovers)},
		{"after a loss", latency(out.Loss)},
		{"fault-free end", fmt.Sprintf("%.1f s: %s", out.QuietSeconds, progress)},
	}...)
}

// nodesOf says how many nodes of which kind a run had.
func nodesOf(out *chaos.Result) string {
	if out.Nodes == 1 {
		return "1 " + strings.NewReplacer("servers", "server", "groups", "group", "primaries", "primary", "votes", "vote", "nodes", "node").Replace(out.Kind)
	}
	return fmt.Sprintf("%d %s", out.Nodes, out.Kind)
}

// notInjected returns the kinds of fault that applied, but never had their turn.
func notInjected(out *chaos.Result) (never []string) {
	for k, n := range out.FaultCounts {
		if n == 0 {
			never = append(never, string(k))
		}
	}

	slices.Sort(never)
	return never
}

// kinds formats the number of faults of each kind, in order of first occurrence.
func kinds(faults []chaos.FaultRecord) string {
	var order []fault.Kind
	count := make(map[fault.Kind]int)
	for _, f := range faults {
		count[f.Kind]++
		if count[f.Kind] == 1 {
			order = append(order, f.Kind)
		}
	}

	var parts []string
	for _, k := range order {
		parts = append(parts, fmt.Sprintf("%d %s", count[k], k))
	}
	return ": " + strings.Join(parts, ", ")
}

// faultNotes lists the kinds of fault that applied but were never injected (a long enough run has none), and the faults
// that failed.
func faultNotes(out *chaos.Result) string {
	text := ""
	if never := notInjected(out); len(never) > 0 {
		text = "; not injected: " + strings.Join(never, ", ")
	}

	for _, f := range out.Faults {
		if f.Error != "" {
			text += "; " + f.Failure()
		}
	}

	if out.FaultsSkipped > 0 {
		text += fmt.Sprintf("; %d left out, since earlier ones took longer than planned", out.FaultsSkipped)
	}
	if out.NoClocks != "" {
		text += "; no clock faults: " + out.NoClocks
	}
	return text
}
