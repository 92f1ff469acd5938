package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file has the course of a whole test, and the setup and teardown that all its runs share.

// Snapshot is how far a test is.
type Snapshot struct {
	Phase   string // "scenarios"; then "starting", "faults", "quiet", "settling" or "judging"
	Elapsed time.Duration
	For     time.Duration
	Grants  int
	Faults  int // so far
	Active  int // faults that are not undone yet

	// In the phase "scenarios":
	Scenarios int      // that are to be played
	Playing   []string // their names
	Played    []Row    // in the order in which they ended
}

// run is one set of servers and clients, under one scenario or under the random faults.
type run struct {
	c              Config
	clock          runclock.Clock
	testbed        *testbed.Testbed
	clients        *clientSet
	keys           *lockkeys.Reader
	workLog        *logWatcher    // nil unless the clients write a work log
	traffic        *wire.Recorder // nil under random faults
	table          table          // the scenarios that were played before
	schedule       []fault.Fault
	began          time.Duration           // the start of the schedule, on clock
	locksElsewhere bool                    // the clients do not use the nodes
	abort          context.CancelCauseFunc // ends the run without a verdict

	mu      sync.Mutex
	phase   string
	active  int
	done    []FaultRecord
	skipped int
	err     error // the first error that voids the run
}

// Run plays the scenarios and then the random faults, unless a scenario has shown a violation. An error means that
// there is no verdict; a violation is none.
func Run(ctx context.Context, c Config) (Result, error) {
	return runTest(ctx, c, func(ctx context.Context, r *run) { r.injectSchedule(ctx) })
}

// runTest is Run, with injectFaults in place of the schedule of random faults. Tests pass their own.
func runTest(ctx context.Context, c Config, injectFaults func(context.Context, *run)) (Result, error) {
	if err := c.withDefaults().check(); err != nil {
		return Result{}, err
	}
	if c.replicated() {
		if err := redisproc.CheckFailovers(ctx); err != nil {
			return Result{}, fmt.Errorf("chaos: %w", err)
		}
	}
	if err := prepareDir(c.Dir); err != nil {
		return Result{}, fmt.Errorf("chaos: the history cannot be saved in %s: %w", c.Dir, err)
	}

	played, err := playScenarios(ctx, c)
	if err != nil {
		return Result{}, err
	}
	if c.ScenariosOnly || played.has(Violated) {
		return c.conclude(played.deciding(), played)
	}

	// The defaults are filled in only now, because the scenarios have another default TTL.
	c = c.withDefaults()
	if c.Progress != nil {
		// Sentinel groups take some seconds to start, and the run reports nothing until then.
		c.Progress(Snapshot{Phase: "starting", For: c.For})
	}

	// If a scenario has killed one of the user's nodes, harming another before that one votes again could cost the
	// nodes' other users their quorum.
	if slices.ContainsFunc(played, func(row Row) bool { return row.run.FaultCounts[fault.CommandKill] > 0 }) {
		_ = runclock.Sleep(ctx, c.othersQuarantine())
	}

	return withRun(ctx, c, c.testbedSpec(), func(ctx context.Context, r *run) (Result, error) {
		if c.Profile == BeyondClock && r.c.noClocks {
			return Result{}, fmt.Errorf("chaos: profile %s: %w", c.Profile, r.testbed.NoClocks)
		}
		r.table = played
		r.schedule = Schedule(c.Seed, r.c)
		stop := r.report()
		defer stop()
		return r.playRandomFaults(ctx, injectFaults)
	})
}

// withRun prepares the servers, calls play, and takes servers and clients down. The context of play ends when the run
// cannot go on, with the reason as its cause.
func withRun(ctx context.Context, c Config, servers testbed.Spec, play func(context.Context, *run) (Result, error)) (_ Result, err error) {
	r := &run{c: c, phase: "starting"}
	r.testbed, err = testbed.New(ctx, servers)
	if err != nil && c.replicated() && ctx.Err() == nil {
		// On a busy machine so many servers may miss their first heartbeats, so they get a second try.
		r.testbed, err = testbed.New(ctx, servers)
	}
	if err != nil {
		return Result{}, err
	}
	defer r.testbed.Close()

	r.c.members = len(r.testbed.Members)
	r.c.noClocks = r.testbed.NoClocks != nil

	// The run's clock starts only now, so that its times do not include the start of the servers.
	origin, err := runclock.Monotonic()
	if err != nil {
		return Result{}, err
	}
	r.clock, err = runclock.New(origin)
	if err != nil {
		return Result{}, err
	}

	ctx, r.abort = context.WithCancelCause(ctx)
	defer r.abort(nil)
	r.clients, err = newClientSet(r)
	if err != nil {
		return Result{}, err
	}
	defer r.clients.close()

	r.recordTraffic()
	r.keys = lockkeys.NewReader(r.testbed, r.clock, r.requestedNames)
	if c.usesWorkLog() {
		r.workLog, err = newLogWatcher(r)
		if err != nil {
			return Result{}, err
		}
		defer r.workLog.close()
	}

	out, err := play(ctx, r)
	if failure, is := errtype.As[*ProgramError](err); is {
		return r.concludeAfterFailure(r.completeOutput(failure))
	}
	return out, err
}

// concludeAfterFailure ends a test whose clients have failed under the random faults. The scenarios that were played
// before keep their results.
func (r *run) concludeAfterFailure(failure *ProgramError) (Result, error) {
	switch {
	case r.workLog == nil:
		return Result{}, failure
	case len(r.table) == 0:
		files := r.evidence()
		return Result{}, r.c.giveUp(failure, len(r.workLog.holds()) > 0, files)
	}

	out := r.judgeLines(judge.Window{}, nil)
	if out.Verdict != Violated {
		out.Verdict = Nothing
		out.Reason = "under the random faults, " + failure.summary()
	}
	return r.c.conclude(out, r.table)
}

// playRandomFaults is the run under random faults, from the first client to the verdict.
func (r *run) playRandomFaults(ctx context.Context, injectFaults func(context.Context, *run)) (Result, error) {
	if err := r.startClients(ctx); err != nil {
		return Result{}, err
	}

	r.began = r.clock.Now()
	r.enterPhase("faults")
	injectFaults(ctx, r)

	r.enterPhase("quiet")
	// The fault-free end keeps its full length, even if faults took longer to undo than planned.
	quiet := r.awaitFaultFree(ctx, max(r.c.For-(r.clock.Now()-r.began), r.c.Quiet))

	if r.c.usesWorkLog() {
		out, err := r.judgeLog(ctx, quiet)
		if err != nil {
			return Result{}, err
		}
		return r.c.conclude(out, r.table)
	}

	if err := r.stopped(ctx); err != nil {
		return Result{}, err
	}
	r.locksElsewhere = r.testbed.HasUserNodes && !r.testbed.IsUsed(ctx)

	r.enterPhase("settling")
	h, err := r.clients.stopAll()
	if err != nil {
		return Result{}, err
	}
	length := r.clock.Now() - r.began

	left, err := r.awaitLeftovers(ctx)
	if err != nil {
		return Result{}, err
	}

	r.enterPhase("judging")
	o := judge.Options{TTL: r.c.TTL, Leftovers: left, Quiet: []judge.Window{quiet}, Bound: r.c.progressBound()}
	return r.result(h, judge.Judge(h, o), quiet, length)
}

// startClients starts the clients, and waits until they are at work.
func (r *run) startClients(ctx context.Context) error {
	if err := r.clients.startAll(ctx); err != nil || !r.c.usesWorkLog() {
		return err
	}
	_, err := r.awaitHolder(ctx)
	return err
}

func (r *run) enterPhase(phase string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phase = phase
}

// fail ends the run without a verdict. Unlike abort, it is reported even after an interrupt.
func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = cmp.Or(r.err, err)
	r.abort(err)
}

// stopped returns why the run has ended early, or nil.
func (r *run) stopped(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.err, context.Cause(ctx))
}

// report calls Progress until it is stopped.
func (r *run) report() (stop func()) {
	return reportProgress(r.c.Progress, func() Snapshot {
		grants := r.clients.grants()
		if r.workLog != nil {
			grants = len(r.workLog.holds())
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		return Snapshot{Phase: r.phase, For: r.c.For, Grants: grants, Faults: len(r.done) + r.active, Active: r.active}
	})
}

// reportProgress passes snapshots to progress, unless that is nil, and a last one when it is stopped.
func reportProgress(progress func(Snapshot), snapshot func() Snapshot) (stop func()) {
	if progress == nil {
		return func() {}
	}

	start := time.Now()
	report := func() {
		s := snapshot()
		s.Elapsed = time.Since(start)
		progress(s)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for report(); ctx.Err() == nil; report() {
			_ = runclock.Sleep(ctx, 100*time.Millisecond)
		}
	})

	return func() {
		cancel()
		reporting.Wait()
		report()
	}
}
