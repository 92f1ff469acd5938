package cli

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/report"
)

// This file converts the result of chaos for the report of --html. It also selects the stories, which the text output
// shares. A story is the sequence of holds, faults and requests that led to a violation.

// write writes the HTML report of a run.
func (c *chaosCmd) write(w io.Writer, out *chaos.Result) error {
	ms := func(n float64) time.Duration { return time.Duration(n * float64(time.Millisecond)) }
	r := report.Run{
		Title: "redlock chaos on " + nodesOf(out), Nodes: len(out.NodeNames), Clients: out.Clients,
		TTL: time.Duration(out.TTLMillis) * time.Millisecond, Took: ms(out.Seconds * 1000), Ops: out.History, Verdict: out.Judged,
		Note: c.note(out), Unshown: out.Reason, FromLog: out.FromLog, Untimed: out.Untimed, NotInjected: notInjected(out),
		Scenarios: scenarioRows(out), Limits: causedBy(chaos.PlainLock, failedRows(out)), Command: c.replayCommand(out),
		Facts: []report.Fact{{Name: "Grants with a fencing token", Value: strconv.Itoa(out.Fenced)}, {Name: "Rules checked", Value: c.judgedRules(out)}},
	}

	// The timeline shows one history: that of a judged file, of one scenario, or of the random faults.
	switch {
	case c.Judge != "":
		r.Title = "redlock chaos on " + filepath.Base(c.Judge)
	case out.Scenario != "":
		r.Drawn = "scenario " + out.Scenario
	default:
		r.Seed = out.Seed
		r.Profile = string(out.Profile)
		r.Facts = slices.Insert(r.Facts, 0, report.Fact{Name: "Fault-free end", Value: fmt.Sprintf("%.1fs", out.QuietSeconds)})
		if len(out.Scenarios) > 0 {
			r.Drawn = "the random faults"
		}
	}

	for _, s := range c.stories(out) {
		r.Stories = append(r.Stories, s.Story)
		r.Traffic = append(r.Traffic, s.Traffic)
	}

	for _, k := range slices.Sorted(maps.Keys(out.FaultCounts)) {
		if out.FaultCounts[k] > 0 {
			r.Kinds = append(r.Kinds, report.Fact{Name: string(k), Value: k.Says()})
		}
	}

	for _, l := range []struct {
		name string
		chaos.Latency
	}{{"hand-over: from a release to the next grant", out.Handover}, {"loss: from the end of a lease that was not released to the next grant", out.Loss}} {
		r.Latency = append(r.Latency, report.Latency{Name: l.name, Count: l.Count, P50: ms(l.P50), P99: ms(l.P99), Max: ms(l.Max)})
	}

	// A fault is drawn once for each node that it hit. A fault of a client has the node -1.
	for _, f := range out.Faults {
		from := time.Duration(f.AtMillis) * time.Millisecond
		one := report.Fault{Node: -1, Target: f.Client, Kind: string(f.Kind), Error: f.Error, From: from, To: from + time.Duration(f.Millis)*time.Millisecond}
		if len(f.Hit) == 0 {
			r.Faults = append(r.Faults, one)
		}
		for _, i := range f.Hit {
			one.Node = i
			one.Target = out.NodeNames[i]
			r.Faults = append(r.Faults, one)
		}
	}

	return report.Write(w, r)
}

// scenarioRows converts the table of scenarios for the report.
func scenarioRows(out *chaos.Result) (rows []report.Scenario) {
	classes := map[chaos.Verdict]string{chaos.Clean: "ok", chaos.Violated: "bad", chaos.Nothing: "unsure"}
	for _, row := range out.Scenarios {
		s := report.Scenario{Name: row.Name, Breaks: row.Breaks}
		s.Verdict, s.WithoutHolder, s.Note = scenarioWords(row)
		// A row gets a colour only if it decides the verdict, and does not repeat the bug of another scenario.
		if row.Counts && row.SameAs == "" {
			s.Class = classes[row.Verdict]
		}
		rows = append(rows, s)
	}
	return rows
}

// stories returns the first violation of each scenario that failed, or else the first violations of the run.
func (c *chaosCmd) stories(out *chaos.Result) (stories []chaosStory) {
	tell := func(title string, v chaos.Violation, command string) {
		stories = append(stories, newStory(title+headlineOf(v), v, command))
	}

	for _, row := range failedRows(out) {
		tell(row.Name+": ", row.Violations[0], c.scenarioCommand(out, row.Name))
	}

	// Without random faults, out.Violations are those of a scenario, and need no second story.
	if out.Scenario != "" {
		return stories
	}

	for _, v := range out.Violations[:min(len(out.Violations), chaos.MaxStories)] {
		// Two holders also fail the linearizability check (Porcupine), whose story would add nothing.
		isExplained := slices.ContainsFunc(out.Violations, func(o chaos.Violation) bool { return o.Rule == judge.RuleOverlap && o.Name == v.Name })
		if v.Rule != judge.RulePorcupine || !isExplained {
			tell("", v, "")
		}
	}

	// One command repeats all random faults, so it is shown once, at the end.
	if len(stories) > 0 {
		stories[len(stories)-1].Command = c.replayCommand(out)
	}
	return stories
}

// headlineOf says what is wrong. The story has the holds of an overlap, so its long text is not needed.
func headlineOf(v chaos.Violation) string {
	if v.Rule == judge.RuleOverlap {
		return fmt.Sprintf("two holders of %q", v.Name)
	}
	return v.Rule + ": " + v.Text
}

// note returns what the page says below its verdict: the part of the summary that the verdict lacks, or what to expect
// of a profile that breaks the lock's assumptions.
func (c *chaosCmd) note(out *chaos.Result) string {
	switch {
	case out.Profile == chaos.Assume:
		return c.summaryInSentences(out)
	case out.AsExpected():
		return fmt.Sprintf("This is expected: profile %s deliberately breaks the lock's assumptions, to show that violations are detected.", out.Profile)
	}
	return fmt.Sprintf("This is not expected: profile %s deliberately breaks the lock's assumptions, but no lock was seen with two holders. That depends on chance: try another seed, or a longer run.", out.Profile)
}

// summaryInSentences returns how much was tested, the limit of the random faults, and the advice.
func (c *chaosCmd) summaryInSentences(out *chaos.Result) string {
	var sentences []string
	if len(out.Scenarios) > 0 {
		sentences = append(sentences, coverage(out)+" tested the lock")
	}
	if limit := limitOfRandomFaults(out); limit != "" {
		sentences = append(sentences, limit)
	}
	sentences = append(sentences, c.advice(out)...)

	for i, sentence := range sentences {
		sentences[i] = strings.ToUpper(sentence[:1]) + sentence[1:] + "."
	}
	return strings.Join(sentences, " ")
}

// judgedRules lists the rules that the history was checked against.
func (c *chaosCmd) judgedRules(out *chaos.Result) string {
	switch {
	case out.Scenario != "":
		return "overlap, order of fencing tokens, and in some scenarios a second grant within a lease, or a lock that does not come free"
	case out.FromLog:
		return "overlap, order of fencing tokens"
	case c.Judge != "":
		return "overlap, early trust, order of fencing tokens, linearizability"
	}

	rules := "overlap, early trust, order of fencing tokens, leftover keys, linearizability"
	if !out.ProgressJudged {
		return rules + "; not progress, since the fault-free end was too short"
	}
	return rules + ", progress"
}
