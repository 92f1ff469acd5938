package report

import (
	"regexp"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

func TestLogPageSaysOnlyWhatALogShows(t *testing.T) {
	short, fenced := cleanProgram(), cleanProgram()
	short.Ops, short.Verdict = logHold("client1.1", 0, ms, ms), judge.Verdict{}
	fenced.Verdict.Violations = []judge.Violation{{Rule: judge.RuleFence, Ops: fenced.Ops}}

	for _, c := range []struct {
		run  Run
		want []string
	}{
		{program(), []string{"2 holds by 2 clients", "1 scenario failed.", "client1 held job from 610ms to 1.68s (hold client1.1)"}},
		{cleanProgram(), []string{"<title>No overlap seen –", "last but one", "<dt>Seed"}},
		{short, []string{"<title>Nothing shown", "1 hold is not drawn"}},
		{fenced, []string{"<title>No overlap seen, other rules broken", "fencing token 2"}},
		{untimed(), []string{"client2 held job from line 42 to line 90", "job at line 75", ">line 100<", "fencing token 4"}},
	} {
		c.run.Title, c.run.Command, c.run.Stories, c.run.Clients = "", "", nil, 1
		out := write(t, c.run)
		says(t, out, c.want...)
		omits(t, out, "lease", "worker", "quarantine", "Exclusion held", "safe ", "Latency", "Operations")
	}

	omits(t, write(t, program()), "Seed", "Profile")
}

func TestPage_ShowsNoTimesOrFaultsOfAnUntimedLog(t *testing.T) {
	r := untimed()
	r.Faults, r.NotInjected, r.Profile = program().Faults, []string{"flush"}, "assume"
	out := write(t, r)
	omits(t, out, "Faults", " fault", "flush", "per second", "Seed", "TTL", "nodes", "Took")
	if s := regexp.MustCompile(`\d[mµn]?s\b`).FindString(out); s != "" {
		t.Errorf("a time in the page: %q", s)
	}
}

// An axis that counts the lines of a log has 2 to 60 ticks, and no two of them have the same label.
func TestTicksAreWholeLines(t *testing.T) {
	for _, to := range []time.Duration{2 * time.Second, 13 * time.Second, 97 * time.Second, 1e6 * time.Second, 1<<63 - 1} {
		ticks := axis{time.Second, to, true}.ticks()
		seen := make(map[string]bool)
		for _, k := range ticks {
			seen[k.Text] = true
		}
		if n := len(ticks); n < 2 || n > 60 || len(seen) != n {
			t.Errorf("%v: %d ticks, %d of them different", to, n, len(seen))
		}
	}
}
