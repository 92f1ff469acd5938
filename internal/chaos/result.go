package chaos

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the result of a test, and makes it of the judge's verdict. A run without a violation passes only if it
// could have shown one.

// Result is what came of a test. Its verdict and Scenarios are of the whole test. The rest is of one run: that under
// random faults, or if there was none, the first scenario with the worst verdict.
type Result struct {
	Seed           uint64             `json:"seed"`
	Profile        Profile            `json:"profile"`
	Deployment     testbed.Deployment `json:"deployment"`
	Kind           string             `json:"kind"` // of the nodes
	Nodes          int                `json:"nodes"`
	NodeNames      []string           `json:"node_names"` // without secrets
	Clients        int                `json:"clients"`
	Workers        int                `json:"workers"`
	Names          int                `json:"names"`
	Fenced         int                `json:"fenced_grants"` // of each second name, whose fences have to rise
	TTLMillis      int64              `json:"ttl_ms"`
	MaxTTLMillis   int64              `json:"max_ttl_ms"`
	CacheMode      bool               `json:"cache_mode,omitempty"`
	Seconds        float64            `json:"seconds"`
	QuietSeconds   float64            `json:"quiet_seconds"`
	ProgressJudged bool               `json:"progress_judged"` // the quiet part was long enough
	Ops            int                `json:"ops"`
	Unknowns       int                `json:"unknowns"`
	Grants         int                `json:"grants"`
	GrantsPerSec   float64            `json:"grants_per_second"`
	LocalHandovers int                `json:"local_handovers"` // grants that were another worker's lease of the same process before
	Handover       Latency            `json:"handover"`        // from a Release to the next grant, where somebody waited
	Loss           Latency            `json:"loss"`            // from the end of a hold without one to the next grant
	Losses         int                `json:"losses"`          // leases that ended before their release
	Faults         []FaultRecord      `json:"faults"`
	FaultCounts    map[fault.Kind]int `json:"fault_counts"`        // by kind, also of those that could have been and were not
	FaultsSkipped  int                `json:"faults_skipped"`      // earlier faults of their targets took until the fault-free end
	NoClocks       string             `json:"no_clocks,omitempty"` // why no clock of a server was set
	Verdict        Verdict            `json:"verdict"`
	Reason         string             `json:"reason,omitempty"` // why nothing was shown
	Violations     []Violation        `json:"violations"`
	Scenario       string             `json:"scenario,omitempty"` // of the run, unless it had random faults
	Scenarios      []Row              `json:"scenarios,omitempty"`
	Kept           string             `json:"history,omitempty"` // the folder with the history, if it was kept

	// History is what the clients saw, on the clock of the faults' AtMillis,
	// and Judged what the judge said of it.
	History judge.History  `json:"-"`
	Judged  judge.Verdict  `json:"-"`
	Theirs  bool           `json:"-"` // the nodes are a user's
	Secrets wire.Passwords `json:"-"`
	FromLog bool           `json:"-"` // History was made of a work log
	Untimed bool           `json:"-"` // of one without times: line N is at N seconds

	// KeyLoss is the last random fault before the first violation that may have lost the key of a plain lock, or nil.
	KeyLoss *FaultRecord `json:"-"`

	files           map[string][]byte // the work log and the clients' output, by file name
	withoutHolder   *float64          // see Row
	cause           Cause             // see Row
	mayRepeat       bool              // another attempt at the scenario may show more
	isNotApplicable bool              // the scenario does not apply to the program
	isRace          bool              // the two holders acquired the lock at the same moment
	isBeforeFault   bool              // the violation came before the scenario's fault
	isBlocked       bool              // see scenarioPlay
	isKeptByACopy   bool              // see scenarioPlay
	isOnMinority    bool              // see scenarioPlay
	programErr      *ProgramError     // the failure that has ended the scenario, or nil
}

// Verdict is what the judge makes of a run.
type Verdict string

// The verdicts. Nothing is a run that broke no rule and could not have broken one, such as one without a grant or
// without a fault. Only a scenario can be NotRun.
const (
	Clean    Verdict = "clean"
	Violated Verdict = "violated"
	Nothing  Verdict = "nothing shown"
	NotRun   Verdict = "not run"
)

// FaultRecord is a fault as it happened.
type FaultRecord struct {
	AtMillis int64      `json:"at_ms"`  // on the history's clock
	Millis   int64      `json:"for_ms"` // until it was undone
	Kind     fault.Kind `json:"kind"`
	Node     string     `json:"node,omitempty"`
	Client   string     `json:"client,omitempty"`
	OneSide  bool       `json:"half_of_the_clients,omitempty"` // the others reached the node
	Error    string     `json:"error,omitempty"`               // it was not made, or not wholly

	Hit []int `json:"-"` // the nodes, by their place in the list
}

// Target names the nodes or the client of the fault.
func (f FaultRecord) Target() string {
	if f.OneSide {
		return f.Node + ", for " + cmp.Or(f.Client, "half of the clients")
	}
	return f.Node + f.Client
}

// Failure says in one line that the fault failed, and why.
func (f FaultRecord) Failure() string {
	why, _, _ := strings.Cut(f.Error, "\n")
	return fmt.Sprintf("%s of %s failed: %s", f.Kind, f.Target(), why)
}

// Violation is one rule that was broken.
type Violation struct {
	Rule     string `json:"rule"`
	Name     string `json:"name"`
	AtMillis int64  `json:"at_ms"`
	Text     string `json:"text"`
	Story    []Step `json:"story,omitempty"` // of the first MaxStories

	Requests     []Request `json:"requests,omitempty"`      // of a story
	RequestsNote string    `json:"requests_note,omitempty"` // what Requests does not show
	Nodes        []string  `json:"-"`                       // the names of all nodes of its run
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

// result concludes a run of the built-in clients under random faults.
func (r *run) result(h judge.History, v judge.Verdict, quiet judge.Window, length time.Duration) (Result, error) {
	return r.c.conclude(r.describe(h, v, quiet, length), r.table)
}

// describe puts together what is known of a run.
func (r *run) describe(h judge.History, v judge.Verdict, quiet judge.Window, length time.Duration) Result {
	out := Result{
		Seed: r.c.Seed, Profile: r.c.Profile, Deployment: r.c.Deployment, Kind: r.testbed.Kind, Nodes: r.testbed.Votes, Clients: r.c.Clients, Workers: r.c.Workers,
		Names: r.c.Names, TTLMillis: r.c.TTL.Milliseconds(), MaxTTLMillis: r.c.MaxTTL.Milliseconds(), Seconds: seconds(length),
		QuietSeconds: seconds(quiet.To - quiet.From), ProgressJudged: quiet.To-quiet.From >= r.c.progressBound().All, Ops: v.Ops, Unknowns: v.Unknowns, Grants: v.Grants,
		GrantsPerSec: math.Round(float64(v.Grants)/length.Seconds()*10) / 10, Faults: append([]FaultRecord{}, r.done...), FaultsSkipped: r.skipped,
		Verdict: Clean, History: h, Judged: v, Theirs: !r.c.isSelfHosted(), FromLog: r.c.usesWorkLog(), Fenced: countFenced(h),
		Scenario: r.c.scenarioName(), Secrets: r.testbed.Secrets, CacheMode: r.c.CacheMode,
	}
	for _, m := range r.testbed.Members {
		out.NodeNames = append(out.NodeNames, m.Name)
	}
	if r.c.isSelfHosted() && r.testbed.NoClocks != nil {
		out.NoClocks = r.testbed.NoClocks.Error()
	}
	slices.SortStableFunc(out.Faults, func(a, b FaultRecord) int { return cmp.Compare(a.AtMillis, b.AtMillis) })

	// A work log has no workers, and does not say when a client began to wait, so it yields no latencies.
	if out.FromLog {
		out.Workers = 1
		out.Names = v.Names
		out.ProgressJudged = false
	} else {
		out.measure(h)
	}

	out.countFaults(r.c)
	out.setViolations(v, worklog.Seconds)
	r.addRequests(&out)

	switch {
	case !v.OK():
		out.Verdict = Violated
	case v.Grants == 0:
		out.showsNothing("no lock was granted, so no rule could be broken")
	case r.locksElsewhere:
		out.showsNothing("the clients do not lock on the servers in $REDLOCK_NODES, so no fault can reach their lock")
	case len(r.schedule) > 0 || r.c.Faults != nil:
		out.showsNothing(r.c.lackOfFaults(out.Faults))
	}
	return out
}

// lackOfFaults returns why the faults of a random run show nothing, or "". Some fault must have worked, and one of each
// kind that the user has chosen or given a command for, if it was tried.
func (c Config) lackOfFaults(faults []FaultRecord) string {
	worked := make(map[fault.Kind]bool)
	for _, f := range faults {
		if f.Error == "" {
			worked[f.Kind] = true
		}
	}

	for _, f := range faults {
		isWanted := len(worked) == 0 || f.Kind.IsByCommand() || slices.Contains(c.Faults, f.Kind)
		if isWanted && !worked[f.Kind] {
			return fmt.Sprintf("no %s worked; %s", f.Kind, f.Failure())
		}
	}

	if len(faults) == 0 {
		return "no fault was injected; run for longer"
	}
	return ""
}

// showsNothing makes Nothing of a clean verdict, unless reason is "".
func (r *Result) showsNothing(reason string) {
	if r.Verdict == Clean && reason != "" {
		r.Verdict = Nothing
		r.Reason = reason
	}
}

// conclude adds the scenarios to the result of a run. It keeps the evidence if that was asked for, or has to be looked at.
func (c Config) conclude(out Result, played table) (Result, error) {
	out.Scenarios = played
	out.KeyLoss = c.keyLossIn(&out)
	if out.Verdict != Nothing {
		out.Reason = ""
	}

	// A scenario that shows nothing keeps the whole test from passing, but does not hide a violation.
	if row := played.first(Nothing); row != nil && out.Verdict != Violated {
		out.Verdict = Nothing
		out.Reason = fmt.Sprintf("scenario %s: %s", row.Name, row.Note)
	}

	if out.AsExpected() && c.Dir == "" {
		return out, nil
	}
	if err := c.keep(&out); err != nil {
		return out, fmt.Errorf("chaos: the history could not be saved: %w", err)
	}
	return out, nil
}

// MayBePlainLock reports whether the clients may lack a quarantine, so that a lost key excuses two holders.
func (c Config) MayBePlainLock() bool { return c.Program != nil || c.BestEffort }

// keyLossIn returns [Result.KeyLoss].
func (c Config) keyLossIn(out *Result) *FaultRecord {
	// A scenario has a Cause, and the other profiles expect their violations.
	needsExcuse := out.Scenario == "" && c.Profile == Assume && len(out.Violations) > 0
	if !needsExcuse || !c.MayBePlainLock() {
		return nil
	}

	first := slices.MinFunc(out.Violations, func(a, b Violation) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	for _, f := range slices.Backward(out.Faults) {
		if f.AtMillis <= first.AtMillis && f.Kind.MayLoseKeys() {
			return &f
		}
	}
	return nil
}

// countFaults counts the faults by kind.
func (r *Result) countFaults(c Config) {
	kinds := c.kinds()
	switch {
	case c.scenario != nil:
		kinds = nil
	case c.Profile != Assume:
		kinds = slices.Concat(c.beyondKinds(), []fault.Kind{fault.PauseClient, fault.KillClient})
	}

	// Kinds that could have occurred are listed with 0, so that the reader sees what was not tested.
	r.FaultCounts = make(map[fault.Kind]int, len(kinds))
	for _, k := range kinds {
		r.FaultCounts[k] = 0
	}
	for _, f := range r.Faults {
		r.FaultCounts[f.Kind]++
	}
}

func seconds(d time.Duration) float64 { return math.Round(d.Seconds()*100) / 100 }
