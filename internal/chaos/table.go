package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// Row is the result of one scenario.
type Row struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	// Counts says whether the row decides the verdict of the test. One that was not run does not, nor one that redlock
	// fails too, unless it was asked for by name.
	Counts bool `json:"counts"`
	// WithoutHolder is the time from the hold that the fault met to the next one, if there was one.
	WithoutHolder *float64    `json:"seconds_without_holder,omitempty"`
	Breaks        string      `json:"breaks"`         // the assumption
	Note          string      `json:"note,omitempty"` // why it was not run or shows nothing, or what else happened
	Attempts      int         `json:"attempts"`
	Violations    []Violation `json:"violations,omitempty"`

	run Result
}

// table is the rows of a test.
type table []Row

// has reports whether a row that counts has the verdict.
func (t table) has(v Verdict) bool { return t.first(v) != nil }

func (t table) first(v Verdict) *Row {
	for i := range t {
		if t[i].Counts && t[i].Verdict == v {
			return &t[i]
		}
	}
	return nil
}

// deciding returns the run that stands for the table: the first with the worst verdict.
func (t table) deciding() Result {
	for _, v := range []Verdict{Violated, Nothing, Clean} {
		if row := t.first(v); row != nil {
			return row.run
		}
	}
	return Result{}
}

// maxAttempts is how often a scenario is played whose fault missed the hold, or whose outcome was a race.
const maxAttempts = 3

// playScenarios plays the scenarios of c, several at a time. The first error ends them all.
func playScenarios(ctx context.Context, c Config) (table, error) {
	if len(c.Scenarios) == 0 {
		return nil, nil
	}
	var rows table
	var due []*scenario
	for _, s := range scenarios {
		named := slices.Contains(c.Scenarios, s.name)
		if !named && !slices.Contains(c.Scenarios, AllScenarios) {
			continue
		}
		row := Row{Name: s.name, Breaks: s.breaks, Verdict: NotRun}
		if need := s.lacking(c); need != "" {
			row.Note = "needs " + need
		} else {
			row.Counts, due = named || !s.beyond, append(due, s)
		}
		rows = append(rows, row)
	}
	progress := &board{total: len(due)}
	defer reportProgress(c.Progress, progress.snapshot)()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var playing sync.WaitGroup
	places, errs := make(chan struct{}, c.scenariosAtOnce()), make([]error, len(due))
	for i, s := range due {
		places <- struct{}{}
		row := &rows[slices.IndexFunc(rows, func(r Row) bool { return r.Name == s.name })]
		playing.Go(func() {
			defer func() { <-places }()
			progress.begin(s.name)
			if errs[i] = row.play(ctx, c, s); errs[i] != nil {
				cancel(errs[i])
				return
			}
			progress.end(*row)
		})
	}
	playing.Wait()
	if undo, found := errtype.As[*UndoError](errors.Join(errs...)); found {
		return nil, undo // the user must hear of it, whatever has ended the test
	}
	return rows, context.Cause(ctx)
}

// scenariosAtOnce is how many scenarios are played side by side.
func (c Config) scenariosAtOnce() int {
	switch {
	case !c.own() && (c.Program != nil || c.NodeCommand != ""):
		return 1 // they would share the program's keys, or a harmed node
	case c.replicated():
		return max(1, 12/c.Nodes) // a vote is up to six processes
	}
	return len(scenarios)
}

// play plays a scenario until an attempt has shown something, and fills in the row.
func (row *Row) play(ctx context.Context, c Config, s *scenario) error {
	c.scenario, c.Clients = s, 2
	c = c.withDefaults()
	for again := true; again && row.Attempts < maxAttempts; row.Attempts++ {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		out, err := withRun(ctx, c, func(ctx context.Context, r *run) (Result, error) { return r.direct(ctx) })
		if err != nil {
			return err
		}
		if again = out.mayRepeat; row.Verdict != Clean || out.Verdict != Nothing {
			row.run, row.Verdict, row.Note, row.WithoutHolder, row.Violations = out, out.Verdict, out.Reason, out.withoutHolder, out.Violations
		}
	}
	if row.Verdict == NotRun && slices.Contains(c.Scenarios, s.name) {
		return fmt.Errorf("chaos: %s", row.Note)
	}
	return nil
}

// board tracks the scenarios for Progress.
type board struct {
	total int

	mu      sync.Mutex
	playing []string
	played  []Row
}

func (b *board) begin(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.playing = append(b.playing, name)
}

func (b *board) end(row Row) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.playing = slices.DeleteFunc(b.playing, func(name string) bool { return name == row.Name })
	b.played = append(b.played, row)
}

func (b *board) snapshot() Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Snapshot{Phase: "scenarios", Scenarios: b.total, Playing: slices.Clone(b.playing), Played: slices.Clone(b.played)}
}
