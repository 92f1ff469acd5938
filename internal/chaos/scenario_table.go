package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file plays all scenarios of a test side by side, repeats those that missed by chance, and gives each a row in
// the table of results.

// Row is the result of one scenario.
type Row struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	// Counts says whether the row decides the verdict of the test. One that was not run does not, nor one that redlock
	// fails too, unless it was asked for by name.
	Counts bool `json:"counts"`
	// WithoutHolder is the time from the hold that the fault met to the next one, if there was one.
	WithoutHolder *float64    `json:"seconds_without_holder,omitempty"`
	Breaks        string      `json:"breaks"`          // the assumption
	Note          string      `json:"note,omitempty"`  // why it was not run or shows nothing, or what else happened
	Cause         Cause       `json:"cause,omitempty"` // of a violation
	Attempts      int         `json:"attempts"`
	Violations    []Violation `json:"violations,omitempty"`
	// SameAs is the scenario whose bug explains what this one has seen.
	SameAs string `json:"same_as,omitempty"`
	// Places are those of a part of the sweep.
	Places *sweep.Coverage `json:"places,omitempty"`

	scenario             *scenario
	passedEarlierRequest bool   // the sweep's fault did no harm at an earlier request
	run                  Result // of the attempt that stands for all
	err                  error  // why the scenario could not be played, or nil
}

// table is the rows of a test.
type table []Row

// has reports whether a row that counts has the verdict.
func (t table) has(v Verdict) bool { return t.first(v) != nil }

func (t table) first(v Verdict) *Row {
	for i := range t {
		if t[i].Counts && t[i].Verdict == v && t[i].SameAs == "" {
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

const (
	// maxAttempts is how often a scenario is played whose fault has failed or has missed the hold, or whose ending was late.
	maxAttempts = 3
	// mostPlays is how many plays may run at once on plain servers. A play takes up to seven TTLs and mostly waits, so a
	// test ends soon only if few plays have to wait for others.
	mostPlays = 64
	// startingFor is how long the clients of a scenario may keep others from starting, if none holds the lock yet.
	startingFor = 3 * time.Second
)

// playScenarios plays the scenarios of c, several at a time. The failure of one scenario goes into its row. There is an
// error only if the test was interrupted, a user's server may be down, or no scenario got as far as a hold, or counts.
func playScenarios(ctx context.Context, c Config) (table, error) {
	if len(c.Scenarios) == 0 {
		return nil, nil
	}

	rows, due := c.planTable()
	progress := &scenarioProgress{total: len(due)}
	defer reportProgress(c.Progress, progress.snapshot)()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var playing sync.WaitGroup
	errs := make([]error, len(due))
	track := func(i int, play func() error) {
		progress.begin(due[i].Name)
		errs[i] = play()
		if errs[i] != nil {
			cancel(errs[i])
			return
		}
		progress.end(*due[i])
	}

	pulse, stopPulse := startPulse()
	defer stopPulse()
	c.pulse = pulse

	// The sweep comes first, since it takes longest. Each of its plays waits at the limiter by itself.
	limiter := newPlayLimiter(c.scenariosAtOnce(), pulse)
	sweeper := &sweeper{c: c, limiter: limiter}
	for i, row := range due {
		if row.scenario.part != nil {
			playing.Go(func() { track(i, func() error { return sweeper.play(ctx, row) }) })
		}
	}

	for i, row := range due {
		if row.scenario.part != nil {
			continue
		}

		leave := limiter.awaitRoom()
		if progress.hasNeverLocked(min(c.scenariosAtOnce(), fewPlays)) {
			// Each further scenario would only wait for a first hold until its time is up.
			leave()
			row.Counts = false
			row.Note = "the program held no lock in the first scenarios"
			continue
		}

		c := c
		c.onStarted = limiter.awaitStart()
		playing.Go(func() {
			defer leave()
			defer c.onStarted()
			track(i, func() error { return row.play(ctx, c) })
		})
	}
	playing.Wait()

	rows.reportEachBugOnce(c.isNamed)
	if undo, found := errtype.As[*UndoError](errors.Join(errs...)); found {
		return nil, undo // the user must hear of it, whatever has ended the test
	}
	return rows, cmp.Or(context.Cause(ctx), c.checkLocked(due), rows.checkCounted())
}

// planTable returns a row for each scenario that was asked for, and those of them that can be played.
func (c Config) planTable() (rows table, due []*Row) {
	rows = make(table, 0, len(scenarios)) // due points into rows, so append must not move them
	for _, s := range scenarios {
		if !c.isChosen(s) {
			continue
		}

		rows = append(rows, Row{Name: s.name, Breaks: s.breaks, Verdict: NotRun, scenario: s})
		row := &rows[len(rows)-1]
		if need := s.lacking(c); need != "" {
			row.Note = "needs " + need
		} else {
			row.Counts = c.isNamed(s.name) || !s.beyond
			due = append(due, row)
		}
	}
	return rows, due
}

// checkLocked returns the first scenario's error if the clients have held a lock in none.
func (c Config) checkLocked(played []*Row) error {
	if slices.ContainsFunc(played, (*Row).hasLocked) {
		return nil
	}

	for _, row := range played {
		if row.run.programErr != nil {
			return c.giveUp(row.run.programErr, false, row.run.files)
		}
		if row.err != nil {
			return row.err
		}
	}
	return nil
}

// checkCounted returns an error if no row counts, since such a test must not pass.
func (t table) checkCounted() error {
	if slices.ContainsFunc(t, func(row Row) bool { return row.Counts }) {
		return nil
	}
	return fmt.Errorf("chaos: no scenario could test the lock; %s: %s", t[0].Name, t[0].Note)
}

func (row *Row) hasLocked() bool { return row.run.Grants > 0 }

// scenariosAtOnce is how many scenarios are played side by side.
func (c Config) scenariosAtOnce() int {
	switch {
	case !c.isSelfHosted() && (c.Program != nil || c.NodeCommand != ""):
		return 1 // they would share the program's keys, or a harmed node
	case c.replicated():
		return max(1, 12/c.Nodes) // a vote is up to six processes
	}
	return mostPlays
}

// play plays the row's scenario, and fills in the row. An error ends the test.
func (row *Row) play(ctx context.Context, c Config) error {
	result, err := c.playScenario(ctx, row.scenario, maxAttempts)
	if err != nil {
		return err
	}
	row.take(result)
	return row.fill(c.isNamed(row.Name))
}

// outcome is what came of the attempts at a scenario.
type outcome struct {
	run      Result // of the attempt that stands for all
	attempts int
	err      error // why the scenario could not be played, or nil
}

// add counts an attempt, and lets it stand for all. A play that has passed is repeated only to look for the bug that its late
// ending hints at, so it keeps its verdict and its note if the repeat passes, has bad luck, or cannot be played.
func (o *outcome) add(run Result, err error) {
	hasPassed := o.attempts > 0 && o.run.Verdict == Clean
	hadBadLuck := run.mayRepeat && !run.isBlocked && run.programErr == nil

	o.attempts++
	switch {
	case hasPassed && err != nil:
		o.run.Reason += "; a repeat could not be played: " + run.Reason
	case hasPassed && (run.Verdict == Clean || hadBadLuck):
		// The repeat has shown nothing new.
	default:
		o.run = run
		o.err = err
	}
}

func (row *Row) take(result outcome) {
	row.run = result.run
	row.Attempts = result.attempts
	row.err = result.err
}

// playScenario plays a scenario until an attempt has shown something. An error ends the test.
func (c Config) playScenario(ctx context.Context, sc *scenario, attempts int) (result outcome, _ error) {
	c.scenario = sc
	c.Clients = 2
	if sc.hasThird {
		c.Clients = 3
	}
	c = c.withDefaults()

	for again := true; again && result.attempts < attempts; {
		if ctx.Err() != nil {
			return outcome{}, context.Cause(ctx)
		}

		out, err := withRun(ctx, c, c.testbedSpec(), func(ctx context.Context, r *run) (Result, error) { return r.playOnce(ctx) })
		_, isHarmed := errtype.As[*UndoError](err)
		switch {
		case err == nil:
			result.add(out, nil)
			again = out.mayRepeat
		case ctx.Err() != nil, isHarmed && !c.isSelfHosted():
			// A user's server that may be down ends the test. Self-hosted servers are new in each play.
			return outcome{}, err
		default:
			result.add(c.resultOfFailure(err), err)
			again = false
		}
	}
	return result, nil
}

// resultOfFailure is the result of a scenario whose servers or clients could not be run.
func (c Config) resultOfFailure(err error) Result {
	why, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "chaos: "), "\n")
	return Result{
		Verdict: Nothing, Reason: why, Scenario: c.scenarioName(), Profile: c.Profile, Deployment: c.Deployment, Kind: "nodes", Nodes: c.size(),
		Clients: c.Clients, TTLMillis: c.TTL.Milliseconds(), MaxTTLMillis: c.MaxTTL.Milliseconds(), Theirs: !c.isSelfHosted(), FromLog: true,
		NodeNames: []string{}, Faults: []FaultRecord{}, FaultCounts: map[fault.Kind]int{}, Violations: []Violation{},
	}
}

// fill copies the result of the attempts. A scenario that does not apply counts only if it was asked for by name.
func (row *Row) fill(isNamed bool) error {
	row.copyResult()
	switch {
	case row.Verdict == NotRun && isNamed:
		return fmt.Errorf("chaos: %s", row.Note)
	case row.run.isNotApplicable && !isNamed:
		row.Verdict = NotRun
		row.Counts = false
		row.WithoutHolder = nil
	}
	return nil
}

func (row *Row) copyResult() {
	row.Verdict = row.run.Verdict
	row.Note = row.run.Reason
	row.Violations = row.run.Violations
	row.Cause = row.run.cause
	row.WithoutHolder = row.run.withoutHolder
}

// scenarioProgress tracks the scenarios for Progress.
type scenarioProgress struct {
	total int

	mu      sync.Mutex
	playing []string
	played  []Row
}

func (p *scenarioProgress) begin(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.playing = append(p.playing, name)
}

func (p *scenarioProgress) end(row Row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.playing = slices.DeleteFunc(p.playing, func(name string) bool { return name == row.Name })
	p.played = append(p.played, row)
}

// hasNeverLocked reports whether so many scenarios have ended, and the clients have held a lock in none.
func (p *scenarioProgress) hasNeverLocked(scenarios int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.played) >= scenarios && !slices.ContainsFunc(p.played, func(row Row) bool { return row.hasLocked() })
}

func (p *scenarioProgress) snapshot() Snapshot {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Snapshot{Phase: "scenarios", Scenarios: p.total, Playing: slices.Clone(p.playing), Played: slices.Clone(p.played)}
}
