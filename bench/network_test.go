package main

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestNetwork runs the network section with tiny counts over short links: every
// row gets a figure of this library, however slow the machine is.
func TestNetwork(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	p := tiny()
	report, err := p.runNetwork(t.Context(), regexp.MustCompile("^N"))
	if err != nil {
		t.Fatal(err)
	}

	for _, r := range report.Rows {
		if r.Figures[nameRedlock] == nil {
			t.Errorf("%s was not measured", r.Metric)
		}
		for impl, f := range r.Figures {
			switch {
			case f.Error != "" && impl != nameRedlock:
				t.Logf("%s, %s: %s", r.Metric, impl, f.Error)
			case f.Error != "" || f.Value == nil:
				t.Errorf("%s, %s: no figure: %s", r.Metric, impl, f.Error)
			case *f.Value == 0 && (r.Unit == unitKB || r.Scenario == "N1" || r.Scenario == "N5"):
				t.Errorf("%s, %s: nothing passed the links", r.Metric, impl)
			}
		}
	}

	var out bytes.Buffer
	if report.print(&out); !strings.Contains(out.String(), "| "+errNoEtcd.Error()) {
		t.Errorf("etcd's column does not say that it is missing:\n%s", &out)
	}
	for _, s := range networkScenarios() {
		if !strings.Contains(out.String(), "\n| "+s.id+" ") {
			t.Errorf("no %s in\n%s", s.id, &out)
		}
	}

	if text, err := json.Marshal(output{Network: report}); err != nil || !bytes.Contains(text, []byte(`"target":1.1,"figures":{"redlock":{"value":`)) {
		t.Errorf("%v: %.300s", err, text)
	}
}

// TestNeverLockingIsMissed has a client that never acquires a lock: its measurement ends, and misses the target.
func TestNeverLockingIsMissed(t *testing.T) {
	n := &network{networkPlan: networkPlan{rtt: time.Millisecond, limit: time.Millisecond, impls: []string{nameRedlock}}}
	stuck := remote{acquire: func(ctx context.Context, _ string) (func() error, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	r := n.row("N1", "stuck", unitTrips, new(1.1))
	together(t.Context(), n.tasks(n.impls, n.rows, func(ctx context.Context, _ string) ([]float64, error) {
		return nil, n.load(ctx, stuck, 2, func(timing) { t.Error("a failed pair was counted") })
	}))
	if f := r.Figures[nameRedlock]; r.verdict() != "no" || f.cell() != "failed" || !strings.Contains(f.Error, "pairs failed") {
		t.Errorf("reached: %q, with %+v", r.verdict(), f)
	}
}

// A process overtakes only if another began to wait more than the slack before it.
func TestOvertakes(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	h := hotLock{slack: 2 * time.Second, waiting: map[int]time.Time{0: at(10), 1: at(12), 2: at(13)}}
	for process, want := range []bool{false, false, true} {
		if got := h.overtakes(process); got != want {
			t.Errorf("process %d overtakes: %v, want %v", process, got, want)
		}
	}
}

// A row reaches its target only with a figure that is at most the target and has no error. Without a target, or if only
// peers ran, the row has no verdict.
func TestNetworkVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		target *float64
		ours   *figure
		want   string
	}{
		"at the target":     {new(1.1), &figure{Value: new(1.1)}, "yes"},
		"above it":          {new(1.1), &figure{Value: new(1.11)}, "no"},
		"a target of zero":  {new(0.0), &figure{Value: new(0.1)}, "no"},
		"fast, but failing": {new(1.1), &figure{Value: new(1.0), Error: "no quorum"}, "no"},
		"no figure":         {new(1.1), &figure{}, "no"},
		"no target":         {nil, &figure{Value: new(9.0)}, ""},
		"only peers ran":    {new(1.1), nil, ""},
	} {
		r := row{Target: c.target, Figures: map[string]*figure{nameRedlock: c.ours}}
		if got := r.verdict(); got != c.want {
			t.Errorf("%s: reached is %q, want %q", name, got, c.want)
		}
	}
}

// The best peer has the lowest figure, or the highest where more is better. This library, a peer with failed calls and a
// peer without a value do not count.
func TestBestPeer(t *testing.T) {
	r := row{Figures: map[string]*figure{
		nameRedlock: {Value: new(1.0)}, nameRedsync: {Value: new(2.0)}, nameRueidislock: {Value: new(3.0)},
		nameRedislock: {Value: new(0.5), Error: "some calls failed"}, nameEtcd: {},
	}}
	if got := r.bestPeer(); got != nameRedsync {
		t.Errorf("the lowest is %q", got)
	}
	if r.more = true; r.bestPeer() != nameRueidislock {
		t.Errorf("the highest is %q", r.bestPeer())
	}
}
