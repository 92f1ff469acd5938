package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/report"
)

// write writes the HTML report of a run.
func (c *chaosCmd) write(w io.Writer, out *chaos.Result) error {
	ms := func(n float64) time.Duration { return time.Duration(n * float64(time.Millisecond)) }
	r := report.Run{
		Title: fmt.Sprintf("redlock chaos on %d %s", out.Nodes, out.Kind), Seed: out.Seed, Profile: string(out.Profile),
		Nodes: out.Nodes, Clients: out.Clients, TTL: time.Duration(out.TTLMillis) * time.Millisecond,
		Took: ms(out.Seconds * 1000), Ops: out.History, Verdict: out.Judged, Command: c.replayCommand(out), Note: note(out),
		Facts: []report.Fact{
			{Name: "Fault-free end", Value: fmt.Sprintf("%.1fs", out.QuietSeconds)},
			{Name: "Grants with a fencing token", Value: strconv.Itoa(out.Fenced)},
			{Name: "Rules checked", Value: judgedRules(out)},
		},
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
	for _, f := range out.Faults {
		from := time.Duration(f.AtMillis) * time.Millisecond
		one := report.Fault{Node: -1, Target: f.Client, Kind: string(f.Kind), From: from, To: from + time.Duration(f.Millis)*time.Millisecond}
		if len(f.Hit) == 0 {
			r.Faults = append(r.Faults, one)
		}
		for _, i := range f.Hit {
			one.Node, one.Target = i, out.NodeNames[i]
			r.Faults = append(r.Faults, one)
		}
	}
	return report.Write(w, r)
}

// note explains the verdict of a profile that breaks the lock's assumptions. It returns "" for the profile assume.
func note(out *chaos.Result) string {
	switch {
	case out.Profile == chaos.Assume:
		return ""
	case out.AsExpected():
		return fmt.Sprintf("This is expected: profile %s deliberately breaks the lock's assumptions, to show that violations are detected.", out.Profile)
	}
	return fmt.Sprintf("This is not expected: profile %s deliberately breaks the lock's assumptions, but no lock was seen with two holders. That depends on chance: try another seed, or a longer run.", out.Profile)
}

// judgedRules lists the rules that the history was checked against.
func judgedRules(out *chaos.Result) string {
	rules := "overlap, early trust, order of fencing tokens, leftover keys, linearizability"
	if !out.ProgressJudged {
		return rules + "; not progress, since the fault-free end was too short"
	}
	return rules + ", progress"
}

// replayCommand returns a command line that injects the same faults again. It omits the user's nodes, since their
// addresses may contain passwords and the report is meant to be shared.
func (c *chaosCmd) replayCommand(out *chaos.Result) string {
	where := fmt.Sprintf("redlock chaos --self-hosted %d", out.Nodes)
	if out.Deployment != chaos.Masters && !out.Theirs {
		where += " --as " + string(out.Deployment)
	}
	if c.SelfHosted == 0 && out.Theirs {
		where = "redlock --nodes … chaos"
		if c.AllowNodeFaults != "" { // the command may contain secrets, too
			where += " --allow-node-faults … --node-faults " + strings.Join(c.NodeFaults, ",")
		}
	}
	if len(c.Faults) > 0 {
		where += " --faults " + strings.Join(c.Faults, ",")
	}
	if c.UpgradeTo != "" {
		where += " --upgrade-to " + c.UpgradeTo
	}
	return fmt.Sprintf("%s --for %v --profile %s --seed %d --clients %d", where, time.Duration(c.For), out.Profile, out.Seed, out.Clients)
}
