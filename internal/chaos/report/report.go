package report

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// Run is a chaos run and what became of it.
type Run struct {
	Title    string
	Seed     uint64
	Profile  string
	Nodes    int
	Clients  int           // that the run was set up with; those in the history are counted by the verdict
	TTL      time.Duration // that the clients asked for
	Took     time.Duration // of real time
	Ops      []judge.Op
	Faults   []Fault
	Verdict  judge.Verdict
	Latency  []Latency
	From, To time.Duration // the time that is drawn, on the clock of Ops; To of 0: up to the last event
	Command  string        // that runs it again
	Note     string        // to be said beside the verdict
	Facts    []Fact        // more of what the run was
	Kinds    []Fact        // the kinds of faults in words

	Scenarios   []Scenario // the table of directed scenarios; shown right below the verdict
	Limits      []string   // the names of those failed scenarios that every plain Redis lock fails
	Stories     []Story    // what happened around violations; shown below the table, before the facts
	Traffic     []Traffic  // of the Stories, in their order; may be shorter
	Unshown     string     // why the run shows nothing, although no rule was broken
	NotInjected []string   // kinds of fault that applied and were never made
	// FromLog says that the holds come from a program's log lines, not from the built-in
	// client's history. The caller then words the texts of the violations for a log.
	FromLog bool
	// Untimed, with FromLog, says that the log has no times: a time of N seconds stands
	// for line N of the file, and there are no faults, seed, nodes or TTL to show.
	Untimed bool
	// Drawn says which run the timeline, facts and faults are of, such as
	// "scenario restart" or "the random faults". It may be "".
	Drawn string
}

// Scenario is a row of the table of directed scenarios.
type Scenario struct {
	Name, Verdict string
	WithoutHolder string // for how long the lock had no holder
	Breaks        string // the assumption that the scenario breaks
	Note          string // shown in soft type under the verdict
	// Class is "ok", "bad", "unsure", or "" for a row that does not count: one that
	// was not run, or that every lock fails.
	Class string
}

// Story is what happened around a violation.
type Story struct {
	Title   string
	Steps   []Step
	Command string // that replays it; may be ""
}

// Step is a hold or a fault in a Story.
type Step struct {
	When  string // already formatted, such as "0.61 to 1.68 s"
	Text  string
	Fault bool // the step is a fault, not a hold
}

// Fact is one thing to know of a run.
type Fact struct{ Name, Value string }

// Long reports whether the value takes a line of its own.
func (f Fact) Long() bool { return len(f.Value) > 40 }

// Fault is something that was done to a node or a client. A To that is not after
// From is a fault of one instant.
type Fault struct {
	Node     int    // -1: a client
	Target   string // what the faulty thing is called
	Kind     string
	From, To time.Duration
	Error    string // why the fault failed; "" if it did not
}

// Latency is how long one kind of operation took.
type Latency struct {
	Name          string
	Count         int
	P50, P99, Max time.Duration
}

// The bounds of a page. A browser shows some thousands of bars at once, and a
// reader far fewer; whatever is left out is said on the page.
const (
	maxBars       = 4000 // intervals of holders, all names together
	maxLanes      = 60   // names that are drawn
	maxBands      = 600  // faults that are drawn
	maxNodeLanes  = 48
	maxFaultRows  = 300 // of the table
	maxViolations = 200
	maxOps        = 12 // of one violation
	maxLatency    = 100
	maxLegend     = 48
	maxFacts      = 40
	maxScenarios  = 100
	maxStories    = 20
	maxSteps      = 40 // of one story
	maxKinds      = 60 // that were not injected
)

//go:embed page.html
var pageText string

//go:embed sequence.html
var sequenceText string

var page = template.Must(template.Must(template.New("page").Parse(sequenceText)).Parse(pageText))

// Write writes the page. All of it or, when the page cannot be made, nothing is
// given to w.
func Write(w io.Writer, r Run) error {
	var b bytes.Buffer
	if err := page.Execute(&b, newView(&r)); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if _, err := w.Write(b.Bytes()); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}

// view is what the template shows. Its texts are cleaned and bounded, but not
// escaped: that is the template's part.
type view struct {
	Title      string
	Verdict    headline
	Note       string
	Command    string
	Facts      []Fact
	Plot       plot
	Notes      []string // what is not drawn, and why
	Clients    []legend
	MoreNames  int // clients that the legend leaves out
	Repeats    bool
	Violations []violation
	MoreBad    int
	Faults     []faultRow
	Kinds      []Fact
	MoreFaults int
	Latency    []latencyRow
	MoreTimes  int

	Scenarios        []scenarioRow
	MoreScenarios    int
	Stories          []storyView
	MoreStories      int
	HasSequence      bool
	NotInjected      []string
	MoreNotInjected  int
	Drawn            string
	FromLog, Untimed bool
}

// legend is a client beside its colour.
type legend struct {
	Index  int
	Colour int
	Name   string
	Grants string
}

// faultRow is a fault in the table; its number is that in the drawing.
type faultRow struct {
	N                   int
	Where, Target, Kind string
	From, To, Took      string
	Error               string
}

type latencyRow struct{ Name, Count, P50, P99, Max string }

// newView changes r, which is the copy that Write was given, but nothing that r refers to.
func newView(r *Run) *view {
	r.Untimed = r.Untimed && r.FromLog
	if r.Untimed {
		r.Faults = nil // their times would be taken for lines
	}
	r.Verdict.Violations = listed(r.Verdict.Violations)

	d := newDrawing(r)
	v := &view{
		Title:   clean(r.Title, 200),
		Verdict: newHeadline(r),
		Note:    clean(r.Note, 500),
		Command: command(r.Command),
		Facts:   facts(r, d.axis),
		Plot:    d.plot(),
		Drawn:   clean(r.Drawn, 120),
		FromLog: r.FromLog,
		Untimed: r.Untimed,
	}
	if v.Title == "" {
		v.Title = "Chaos run"
	}

	v.Clients, v.MoreNames = d.legend()
	v.Repeats = len(d.clients) > colours
	v.Violations = d.list
	v.MoreBad = len(r.Verdict.Violations) - len(d.list)
	v.scenarios(r.Scenarios)
	v.stories(r.Stories)
	v.addTraffic(r.Traffic)
	v.faults(r.Faults)
	v.notInjected(r.NotInjected)
	v.Kinds = cleaned(r.Kinds)
	v.latency(r.Latency)

	// The notes are complete only now that the plot has been laid out.
	v.Notes = d.notes
	return v
}

// facts returns the settings and figures that the page lists for a run.
func facts(r *Run, a axis) []Fact {
	if r.Untimed {
		return append([]Fact{{"Lines drawn", line(a.from) + " to " + line(a.to)}}, cleaned(r.Facts)...)
	}

	var all []Fact
	if r.Profile != "" {
		all = append(all, Fact{"Seed", fmt.Sprint(r.Seed)}, Fact{"Profile", clean(r.Profile, 80)})
	}
	all = append(all,
		Fact{"Redis nodes", number(r.Nodes)},
		Fact{"Clients", number(r.Clients)},
		Fact{"TTL", short(r.TTL)},
		Fact{"Took", short(r.Took)},
		Fact{"Time drawn", short(a.from) + " to " + short(a.to)},
	)
	if !r.FromLog {
		all = append(all, Fact{"Operations", fmt.Sprintf("%s (%s unknown)", number(r.Verdict.Ops), number(r.Verdict.Unknowns))})
	}
	return append(all, cleaned(r.Facts)...)
}

// cleaned bounds the facts, and makes their texts fit to be shown.
func cleaned(facts []Fact) (all []Fact) {
	for _, f := range facts[:min(len(facts), maxFacts)] {
		all = append(all, Fact{clean(f.Name, 80), orDash(clean(f.Value, 200))})
	}
	return all
}

func (v *view) faults(faults []Fault) {
	for i := range faults {
		if i == maxFaultRows {
			v.MoreFaults = len(faults) - i
			return
		}

		f := &faults[i]
		row := faultRow{
			N: i + 1, Where: f.where(), Target: orDash(clean(f.Target, 80)), Kind: orDash(clean(f.Kind, 80)),
			From: exact(f.From), To: exact(f.To), Took: short(f.To - f.From), Error: clean(f.Error, 300),
		}
		if f.To <= f.From {
			row.To = row.From
			row.Took = "an instant"
		}
		v.Faults = append(v.Faults, row)
	}
}

func (v *view) notInjected(kinds []string) {
	kinds, v.MoreNotInjected = bounded(kinds, maxKinds)
	for _, k := range kinds {
		v.NotInjected = append(v.NotInjected, orDash(clean(k, 80)))
	}
}

func (v *view) latency(all []Latency) {
	for i, l := range all {
		if i == maxLatency {
			v.MoreTimes = len(all) - i
			return
		}
		v.Latency = append(v.Latency, latencyRow{
			clean(l.Name, 80), number(l.Count), short(l.P50), short(l.P99), short(l.Max),
		})
	}
}
