package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file plays a scenario once: it runs the script, has the work log judged, and combines both into a result.

// playOnce plays the run's scenario. A failure of the program is a result, and no error.
func (r *run) playOnce(ctx context.Context) (Result, error) {
	if r.c.scenario.setsClocks && r.c.noClocks {
		return Result{Verdict: NotRun, Reason: r.testbed.NoClocks.Error()}, nil
	}

	s := &scenarioPlay{attempt: attempt{ttl: r.c.TTL}, r: r, endSetupFault: func() {}}
	ending := s.runScript(ctx)
	if errors.Is(ending, errViolated) {
		// The copies work on for a moment, so that the story shows more than an instant of the violation.
		_ = runclock.Sleep(ctx, r.c.TTL/10)
	}

	// The copies are killed first, since a paused one must not go on when its fault ends.
	r.clients.killAll()
	endAll(s.ends)
	out := r.judgeLines(judge.Window{}, s.violations)

	// If the run was aborted, the script may have seen only a cancelled context. The cause says more.
	if err := r.stopped(ctx); err != nil {
		ending = err
	}
	if failure, is := errtype.As[*ProgramError](ending); is {
		out.programErr = r.completeOutput(failure)
		ending = nothingShown("%s", out.programErr.summary())
	}
	if ending != nil && !isNothingShown(ending) && !errors.Is(ending, errViolated) {
		return Result{}, ending
	}

	s.update(r.workLog.holds())
	s.completeResult(&out, ending)
	return out, nil
}

// runScript starts the clients, and plays the script.
func (s *scenarioPlay) runScript(ctx context.Context) error {
	sc := s.r.c.scenario
	before, during := sc.faults(s.r.c)

	// A program that is slow to lock must not keep the other plays from starting.
	defer time.AfterFunc(startingFor, s.r.c.onStarted).Stop()
	if sc.startsClients {
		return sc.script(s, ctx, during)
	}

	if sc.recordsRequests {
		for client := range s.r.c.Clients {
			s.requests = append(s.requests, s.recordClient(client))
		}
		s.lasting = len(s.ends)
	}

	if before.Kind != "" {
		s.noteFault()
		s.endSetupFault = s.inject(ctx, before)
	}

	if err := s.r.clients.startAll(ctx); err != nil {
		return err
	}
	if err := s.awaitHolder(ctx); err != nil {
		return err
	}

	err := sc.script(s, ctx, during)

	// An eviction has tested the lock only if it took the lock's key.
	if during.Kind == fault.EvictVolatile && s.ended != 0 && !errors.Is(err, errViolated) {
		if why := s.r.testbed.WhyNotEvicted(s.target.Lock); why != "" {
			return nothingShown("%s", why)
		}
	}

	if err != nil {
		return err
	}
	return s.playEnding(ctx)
}

func isNothingShown(err error) bool {
	_, is := errtype.As[*nothingShownError](err)
	return is
}

// completeResult adds to the verdict on the log what the script has seen. ending is the script's error.
func (s *scenarioPlay) completeResult(out *Result, ending error) {
	if gap, known := s.withoutHolder(); known {
		withoutHolder := seconds(gap)
		out.withoutHolder = &withoutHolder
	}
	out.isOnMinority = s.isOnMinority
	out.isBlocked = s.isBlocked
	out.isKeptByACopy = s.isKeptByACopy

	inconclusive, isInconclusive := errtype.As[*nothingShownError](ending)
	failed := slices.IndexFunc(out.Faults, func(f FaultRecord) bool { return f.Error != "" })
	switch {
	case out.Verdict == Violated:
		s.explain(out, &out.Judged.Violations[0])
	case failed >= 0:
		out.Verdict = Nothing
		out.Reason = out.Faults[failed].Failure()
		out.mayRepeat = !out.Theirs // a failed fault is not tried again on a user's nodes
	case s.r.locksElsewhere && out.programErr == nil: // run.describe has given that as the reason
	case isInconclusive:
		out.Verdict = Nothing
		out.Reason = inconclusive.why
		out.mayRepeat = inconclusive.isBadLuck
		out.isNotApplicable = inconclusive.isNotApplicable
		if exit := s.noteOfExit(); exit != "" {
			out.Reason += "; " + exit
		}
	case out.Verdict == Clean:
		out.Reason = cmp.Or(s.noteOfExit(), s.note)
		out.mayRepeat = s.isEndingLate // the new copy may have mended a stuck lock, too slowly to be evidence
	}
}

// noteClue notes what helps to find a bug. Unlike a note of what was left untested, it also stands beside a violation.
func (s *scenarioPlay) noteClue(clue string) {
	s.note = clue
	s.clue = clue
}

// raceWindow is less than any script takes from the start of a hold to its fault.
const raceWindow = 100 * time.Millisecond

// explain says what has led to a violation.
func (s *scenarioPlay) explain(out *Result, v *judge.Violation) {
	out.Reason = s.clue
	out.cause = s.causeOf(v.At)
	if isOfProgress(v.Rule) { // a lost key cannot explain a lock that stays closed
		out.cause = Bug
	}

	isAfterFault := s.firstFaultAt != 0 && v.At >= s.firstFaultAt
	out.isBeforeFault = !isAfterFault
	out.isRace = v.Rule == judge.RuleOverlap && v.At-v.Ops[0].End < raceWindow
	switch {
	case isAfterFault:
	case s.r.c.scenario.name != withoutFault:
		out.Reason = "this came before the scenario's fault, which is not its cause"
	case v.Rule == judge.RuleOverlap && v.At-v.Ops[0].End > s.ttl*3/4:
		out.Reason = "the work outlasted the TTL; renew the lock, or if it has no renewal, stop the work before the TTL"
	}
}

// causeOf tells whether the program is to blame for a violation at that time. A lost key excuses a plain Redis lock,
// but not the built-in client where redlock promises to survive the loss.
func (s *scenarioPlay) causeOf(violated time.Duration) Cause {
	c := s.r.c
	isPlain := c.MayBePlainLock() || c.scenario.beyond
	if isAfterFault := s.began != 0 && violated >= s.began; c.scenario.losesKeys && isPlain && isAfterFault {
		return PlainLock
	}
	return Bug
}

// noteOfExit tells of a copy that has given up, or returns "".
func (s *scenarioPlay) noteOfExit() string {
	for _, p := range s.mayExit {
		if p.err == nil {
			continue
		}
		who := "a copy"
		if p.name == s.target.Client {
			who = "the holder"
		}
		return fmt.Sprintf("%s ended after the fault (%v)", who, p.cmd.ProcessState)
	}
	return ""
}

// describeSetupFault names the fault under which the lock is to be acquired, as the end of a sentence.
func (r *run) describeSetupFault() string {
	if r.c.scenario == nil {
		return ""
	}
	switch before, _ := r.c.scenario.faults(r.c); before.Kind {
	case fault.Refuse:
		return ", while a minority of the servers refused connections"
	case fault.StallReplicas:
		return ", while the replicas lagged"
	}
	return ""
}
