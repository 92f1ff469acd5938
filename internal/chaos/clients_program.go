package chaos

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file runs a user's program as the clients: it prepares each copy, waits for the first hold, has the work log
// judged, and explains what went wrong if the program fails.

// ProgramError is a client that ended, never locked, or broke the format of the work log.
type ProgramError struct {
	Scenario string // or "" under random faults
	Problem  string
	Client   string
	Output   string // the end of what Client wrote to its standard output and error
}

func (e *ProgramError) Error() string {
	text := "chaos: " + e.Problem
	if e.Scenario != "" {
		text = fmt.Sprintf("chaos: in the scenario %s, %s", e.Scenario, e.Problem)
	}
	if e.Output == "" {
		return text + "; it printed nothing"
	}
	return fmt.Sprintf("%s; the output of %s ends with:\n%s", text, e.Client, e.Output)
}

// summary is the error in one line, for the row of its scenario.
func (e *ProgramError) summary() string { return e.Problem + e.lastLine() }

// lastLine returns the last line of the output, as the end of a sentence, or "".
func (e *ProgramError) lastLine() string {
	if e.Output == "" {
		return ""
	}
	return fmt.Sprintf("; %s printed last: %.200s", e.Client, e.Output[strings.LastIndexByte(e.Output, '\n')+1:])
}

func (cs *clientSet) programError(p *process, problem string) *ProgramError {
	return &ProgramError{Scenario: cs.r.c.scenarioName(), Problem: problem, Client: p.name, Output: p.output.End(cs.r.testbed.Secrets)}
}

// unattributedError returns an error that no single client is known to have caused, with the output of the first that
// has any.
func (cs *clientSet) unattributedError(problem string) *ProgramError {
	for _, p := range cs.processes() {
		if p.output.End(nil) != "" {
			return cs.programError(p, problem)
		}
	}
	return &ProgramError{Scenario: cs.r.c.scenarioName(), Problem: problem}
}

// completeOutput ends the clients, and adds what they had printed but was not read yet.
func (r *run) completeOutput(failure *ProgramError) *ProgramError {
	r.clients.killAll()
	if failure.Client == "" {
		return r.clients.unattributedError(failure.Problem)
	}
	return failure
}

// giveUp returns the error of a test that has no verdict. It keeps the clients' files if that was asked for.
func (c Config) giveUp(failure *ProgramError, hasLocked bool, files map[string][]byte) error {
	hasList := c.Nodes > 1 && c.Deployment != testbed.Cluster
	if c.Program != nil && hasList && !hasLocked {
		failure.Problem += fmt.Sprintf("; $REDLOCK_NODES has %d addresses, so pass --self-hosted 1 if the program takes only one", c.Nodes)
	}

	if c.Dir == "" {
		return failure
	}
	return errors.Join(failure, writeFiles(c.Dir, files))
}

// copyOfProgram prepares a process of the user's program. Its environment is all that it is told.
func (cs *clientSet) copyOfProgram(p *process, o builtin.Spec) (input []byte, err error) {
	nodes := make([]string, len(o.Nodes))
	for i, d := range o.Nodes {
		nodes[i], err = d.ForProgram()
		if err != nil {
			return nil, err
		}
	}

	s := o.Settings
	inSeconds := func(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
	p.cmd = exec.Command(cs.r.c.Program[0], cs.r.c.Program[1:]...) //nolint:noctx // close kills it, with all that it has started
	p.ownEnv = []string{"CHAOS_CLIENT=" + o.Client, "CHAOS_LOG=" + o.File}

	// The empty values override what the user's environment may have set for other servers.
	p.cmd.Env = append(slices.Concat(testbed.WithoutSecrets(), p.ownEnv),
		"REDLOCK_NODES="+strings.Join(nodes, ","), "REDLOCK_PREFIX="+s.Prefix, fmt.Sprint("REDLOCK_TTL=", s.TTL), fmt.Sprint("REDLOCK_MAX_TTL=", s.MaxTTL),
		"REDLOCK_LIST_VERSION=", "REDLOCK_UNSAFE_TEST_MODE=", fmt.Sprint("REDLOCK_BEST_EFFORT=", s.BestEffort), fmt.Sprint("REDLOCK_CACHE_MODE=", s.CacheMode),
		"CHAOS_TTL="+inSeconds(s.TTL), "CHAOS_HOLD="+inSeconds(o.Hold))
	if s.NodeTimeout > 0 {
		p.cmd.Env = append(p.cmd.Env, fmt.Sprint("REDLOCK_NODE_TIMEOUT=", s.NodeTimeout))
	}

	p.cmd.Stdout = p.output
	p.cmd.Stderr = p.output
	p.cmd.WaitDelay = 100 * time.Millisecond // its children may keep the output open
	return nil, nil
}

// startUp is how long a program may take to start and connect.
const startUp = 10 * time.Second

// awaitHolder returns a hold that counts, right after one of its lines. A fault that follows at once meets that hold.
// A program may take other locks briefly, so short holds are passed over unless there are no others.
func (r *run) awaitHolder(ctx context.Context) (worklog.Hold, error) {
	// A program may use a prefix of its own. That is not sealed, so redlock begins with a quarantine there.
	patience := startUp + r.c.TTL + r.c.quarantine()
	least := max(r.c.TTL/40, 100*time.Millisecond)

	end := r.clock.Now() + patience
	var seen time.Duration
	for r.clock.Now() < end {
		if runclock.Sleep(ctx, pollInterval) != nil {
			return worklog.Hold{}, r.stopped(ctx)
		}

		since := seen
		holds := r.workLog.holds()
		for _, h := range holds {
			// Half a TTL after the first hold began, a short hold is taken too, since the program may have no others.
			isLong := h.Last-h.First >= least || h.Last > holds[0].First+r.c.TTL/2
			seen = max(seen, h.Last)
			if h.Counts() && h.Last > since && isLong {
				// On a user's nodes only the proxies show whether the program uses them.
				canTell := r.c.isSelfHosted() || !r.c.bypassesProxies()
				r.locksElsewhere = canTell && !r.testbed.IsUsed(ctx)
				return h, nil
			}
		}
	}

	// No usable hold came in time. The log tells which mistake is likely.
	switch holds := r.workLog.holds(); {
	case slices.ContainsFunc(holds, worklog.Hold.Counts):
		return worklog.Hold{}, r.clients.unattributedError("the program wrote a few lines to $CHAOS_LOG at once, and then no more; write one about every 20 ms, unbuffered, for $CHAOS_HOLD seconds")
	case len(holds) > 0:
		return worklog.Hold{}, r.clients.unattributedError("every hold of the program has only one line in $CHAOS_LOG; write one at each step of the work, with the same HOLD until the release")
	}
	return worklog.Hold{}, r.clients.unattributedError(fmt.Sprintf("the program never locked: it wrote no line to $CHAOS_LOG within %.0f s%s", patience.Seconds(), r.describeSetupFault()))
}

// sparseLog is why a log shows nothing whose holds have a line at their start and one at their end.
const sparseLog = "holds of two lines cannot show two holders, since the last line of a hold is ignored; write a line at each step of the work"

// judgeLog is judgeLines for random faults. A violation stands even if the program has failed afterwards.
func (r *run) judgeLog(ctx context.Context, quiet judge.Window) (Result, error) {
	out := r.judgeLines(quiet, nil)
	err := r.stopped(ctx)
	violationStands := out.Verdict == Violated && isProgramError(err)
	if err != nil && !violationStands {
		return Result{}, err
	}
	return out, nil
}

// judgeLines ends the clients and judges their work log, by the rules that all locks share. The time without a holder
// is not limited. scriptViolations are those that a scenario's script has found; they count if the lines show none.
func (r *run) judgeLines(quiet judge.Window, scriptViolations []judge.Violation) Result {
	r.clients.killAll()
	log := r.workLog.finish()
	v := log.Judge(worklog.Seconds)

	// To prove that a lock is never free the test deletes keys, perhaps also the counter of the fencing tokens.
	isTampered := len(scriptViolations) > 0 && scriptViolations[0].Rule == judge.RuleNeverFree
	if v.OK() || isTampered {
		v.Violations = scriptViolations
	}

	out := r.describe(log.History(), v, quiet, r.clock.Now()-r.began)
	out.files = r.evidence()

	// In the sweep, a copy that was stopped in its acquire need not log at all, so the checks below do not apply.
	if r.c.scenario != nil && r.c.scenario.startsClients {
		return out
	}

	if !hasPassed(out.History) {
		out.showsNothing("the lock never passed from one client to another; pass a longer --for, and let a copy pause between its holds")
	}
	if !log.CouldShowOverlap() {
		out.showsNothing(sparseLog)
	}
	return out
}

// evidence ends the clients, and returns their work log and their output by file name.
func (r *run) evidence() map[string][]byte {
	r.clients.killAll()
	r.workLog.finish()

	files := map[string][]byte{"log.txt": r.workLog.text[:r.workLog.line]}
	for _, p := range r.clients.processes() {
		if text := p.output.All(r.testbed.Secrets); text != "" {
			files[p.name+".out"] = []byte(text)
		}
	}
	return files
}

func isProgramError(err error) bool {
	_, is := errtype.As[*ProgramError](err)
	return is
}
