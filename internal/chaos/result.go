package chaos

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// Result is what came of an attack.
type Result struct {
	Seed           uint64        `json:"seed"`
	Profile        Profile       `json:"profile"`
	Deployment     Deployment    `json:"deployment"`
	Kind           string        `json:"kind"` // of the nodes
	Nodes          int           `json:"nodes"`
	NodeNames      []string      `json:"node_names"` // without secrets
	Clients        int           `json:"clients"`
	Workers        int           `json:"workers"`
	Names          int           `json:"names"`
	Fenced         int           `json:"fenced_grants"` // of each second name, whose fences have to rise
	TTLMillis      int64         `json:"ttl_ms"`
	Seconds        float64       `json:"seconds"`
	QuietSeconds   float64       `json:"quiet_seconds"`
	ProgressJudged bool          `json:"progress_judged"` // the quiet part was long enough
	Ops            int           `json:"ops"`
	Unknowns       int           `json:"unknowns"`
	Grants         int           `json:"grants"`
	GrantsPerSec   float64       `json:"grants_per_second"`
	LocalHandovers int           `json:"local_handovers"` // grants that were another worker's lease of the same process before
	Handover       Latency       `json:"handover"`        // from a Release to the next grant, where somebody waited
	Loss           Latency       `json:"loss"`            // from the end of a hold without one to the next grant
	Losses         int           `json:"losses"`          // leases that ended before their release
	Faults         []FaultRecord `json:"faults"`
	FaultCounts    map[Kind]int  `json:"fault_counts"`        // by kind, also of those that could have been and were not
	FaultsSkipped  int           `json:"faults_skipped"`      // a node was not sound again in time
	NoClocks       string        `json:"no_clocks,omitempty"` // why no clock of a server was set
	Verdict        Verdict       `json:"verdict"`
	Violations     []Violation   `json:"violations"`
	Kept           string        `json:"history,omitempty"` // the folder with the history, if it was kept

	// History is what the clients saw, on the clock of the faults' AtMillis,
	// and Judged what the judge said of it.
	History judge.History `json:"-"`
	Judged  judge.Verdict `json:"-"`
	Theirs  bool          `json:"-"` // the nodes are a user's
}

// Verdict is what the judge makes of a run.
type Verdict string

// The verdicts. Nothing is a run without a grant, which breaks no rule and
// shows none kept either.
const (
	Clean    Verdict = "clean"
	Violated Verdict = "violated"
	Nothing  Verdict = "nothing shown"
)

// FaultRecord is a fault as it happened.
type FaultRecord struct {
	AtMillis int64  `json:"at_ms"`  // on the history's clock
	Millis   int64  `json:"for_ms"` // until it was undone
	Kind     Kind   `json:"kind"`
	Node     string `json:"node,omitempty"`
	Client   string `json:"client,omitempty"`
	Error    string `json:"error,omitempty"` // it was not made, or not wholly

	Hit []int `json:"-"` // the nodes, by their place in the list
}

// Violation is one rule that was broken.
type Violation struct {
	Rule     string `json:"rule"`
	Name     string `json:"name"`
	AtMillis int64  `json:"at_ms"`
	Text     string `json:"text"`
}

// Latency is a distribution.
type Latency struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}

// AsExpected reports whether the run showed what its profile is to show: for the
// profiles that break assumptions two holders at once, not just any violation.
func (r *Result) AsExpected() bool {
	if r.Profile == Assume {
		return r.Verdict == Clean
	}
	return slices.ContainsFunc(r.Violations, func(v Violation) bool { return v.Rule == judge.RuleOverlap })
}

// result puts together what is known, and keeps the history if it was asked for, or has to be
// looked at.
func (r *run) result(h judge.History, v judge.Verdict, quiet judge.Window, length time.Duration) (Result, error) {
	out := Result{
		Seed: r.c.Seed, Profile: r.c.Profile, Deployment: r.c.Deployment, Kind: r.field.kind, Nodes: r.c.size(), Clients: r.c.Clients, Workers: r.c.Workers,
		Names: r.c.Names, TTLMillis: r.c.TTL.Milliseconds(), Seconds: seconds(length), QuietSeconds: seconds(quiet.To - quiet.From),
		ProgressJudged: quiet.To-quiet.From >= r.c.bound().All, Ops: v.Ops, Unknowns: v.Unknowns, Grants: v.Grants,
		GrantsPerSec: math.Round(float64(v.Grants)/length.Seconds()*10) / 10, Faults: r.done, FaultsSkipped: r.skipped,
		Verdict: Clean, Violations: []Violation{}, History: h, Judged: v, Theirs: !r.c.own(),
	}
	for _, m := range r.field.members {
		out.NodeNames = append(out.NodeNames, m.name)
	}
	if out.Faults == nil {
		out.Faults = []FaultRecord{}
	}
	slices.SortStableFunc(out.Faults, func(a, b FaultRecord) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	if r.c.own() && r.field.noClocks != nil {
		out.NoClocks = r.field.noClocks.Error()
	}
	out.count(r.c)
	out.measure(h)
	for i := range v.Violations {
		w := &v.Violations[i]
		out.Violations = append(out.Violations, Violation{w.Rule, w.Name, w.At.Milliseconds(), w.Text})
	}
	switch {
	case !v.OK():
		out.Verdict = Violated
	case v.Grants == 0:
		out.Verdict = Nothing
	}
	if out.AsExpected() && r.c.Dir == "" {
		return out, nil
	}
	var err error
	if out.Kept, err = r.keep(&out); err != nil {
		return out, fmt.Errorf("chaos: the history could not be saved: %w", err)
	}
	return out, nil
}

// count counts the faults by kind.
func (r *Result) count(c Config) {
	kinds := c.kinds()
	if c.Profile != Assume {
		kinds = slices.Concat(c.breaks(), []Kind{PauseClient, KillClient})
	}
	r.FaultCounts = make(map[Kind]int, len(kinds))
	for _, k := range kinds {
		r.FaultCounts[k] = 0
	}
	for _, f := range r.Faults {
		r.FaultCounts[f.Kind]++
	}
}

func seconds(d time.Duration) float64 { return math.Round(d.Seconds()*100) / 100 }

// Hold is one grant of a name: from when its client knew of it to when it no
// longer relied on it.
type Hold struct {
	Client, Name, Token string
	Asked, From, To     time.Duration
	Released            bool // else its context ended, its promise did, or its client died
}

// Holds are the grants of a history, in order of their beginnings. They are for
// showing and measuring; who judges reads the history.
func Holds(h judge.History) []Hold {
	by := make(map[string]*Hold)
	var order []string
	end := make(map[string]time.Duration) // the first Release, or sight of the end
	released := make(map[string]bool)
	for _, o := range judge.Merge(h) {
		switch {
		case o.Kind == judge.Acquire && o.Outcome == judge.OK:
			by[o.Token] = &Hold{Client: o.Client, Name: o.Name, Token: o.Token, Asked: o.Start, From: o.End, To: o.Until}
			order = append(order, o.Token)
		case o.Kind == judge.Extend && o.Outcome == judge.OK && by[o.Token] != nil:
			by[o.Token].To = max(by[o.Token].To, o.Until)
		}
		at, ends := o.End, o.Kind == judge.Lost || o.Kind == judge.Check && o.Outcome == judge.Failed
		if o.Kind == judge.Release {
			at, ends = o.Start, true
		}
		if was, ok := end[o.Token]; ends && (!ok || at < was) {
			end[o.Token], released[o.Token] = at, o.Kind == judge.Release
		}
	}
	holds := make([]Hold, 0, len(order))
	for _, t := range order {
		b := by[t]
		if at, ok := end[t]; ok && at <= b.To {
			b.To, b.Released = at, released[t]
		}
		holds = append(holds, *b)
	}
	slices.SortStableFunc(holds, func(a, b Hold) int { return cmp.Compare(a.From, b.From) })
	return holds
}

// measure takes the times between holds: only where the next holder was waiting
// already, for else it is a time in which nobody wanted the name.
func (r *Result) measure(h judge.History) {
	last := make(map[string]*Hold)
	var handover, loss []time.Duration
	holds := Holds(h)
	for i := range holds {
		b := &holds[i]
		if judge.WasHandedOver(b.Token) {
			r.LocalHandovers++
		}
		if !b.Released {
			r.Losses++
		}
		if a := last[b.Name]; a != nil && b.Asked <= a.To && b.From >= a.To {
			if a.Released {
				handover = append(handover, b.From-a.To)
			} else {
				loss = append(loss, b.From-a.To)
			}
		}
		last[b.Name] = b
	}
	r.Handover, r.Loss = distribution(handover), distribution(loss)
	for i := range h {
		if h[i].Kind == judge.Acquire && h[i].Outcome == judge.OK && h[i].Fence != 0 {
			r.Fenced++
		}
	}
}

func distribution(all []time.Duration) Latency {
	l := Latency{Count: len(all)}
	if len(all) == 0 {
		return l
	}
	slices.Sort(all)
	at := func(q float64) float64 {
		d := all[min(len(all)-1, int(q*float64(len(all))))]
		return math.Round(d.Seconds()*1e5) / 100
	}
	l.P50, l.P99, l.Max = at(0.5), at(0.99), at(1)
	return l
}
