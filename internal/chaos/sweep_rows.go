package chaos

import (
	"context"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// This file plays the scenarios that are parts of the sweep. Each has many plays, which make one row.

const (
	// sweptRequests is at how many requests of an operation a default run stops a copy, so that it ends in time.
	sweptRequests = 6
	// sweptRequestsByName is the same for a scenario that was asked for by name.
	sweptRequestsByName = 30
	// placeAttempts is how often a place is played that was missed, or whose ending was late.
	placeAttempts = 2
)

// part is the share of the sweep that one scenario plays: at which moments of which operation a copy is disturbed.
type part struct {
	operation sweep.Operation
	moments   []sweep.Moment
	kills     bool
}

func pausesIn(operation sweep.Operation, moments ...sweep.Moment) *part {
	return &part{operation: operation, moments: moments}
}

func crashesIn(operation sweep.Operation) *part {
	return &part{operation: operation, moments: []sweep.Moment{sweep.BeforeRequest}, kills: true}
}

func failsIn(operation sweep.Operation) *part {
	return &part{operation: operation, moments: []sweep.Moment{sweep.InFailure}}
}

// faultAt returns the fault by which a story tells that a copy was stopped at a moment.
func (p *part) faultAt(moment sweep.Moment) fault.Kind {
	switch {
	case p.kills:
		return fault.KillClient
	case moment == sweep.BeforeRequest, moment == sweep.InFailure:
		return fault.HoldRequest
	case moment == sweep.AtReply:
		return fault.HoldReply
	}
	return fault.PauseClient
}

// playsAt returns the plays of a place.
func (p *part) playsAt(place sweep.Place, solo *soloRun) (plays []interruption) {
	add := func(fates ...fate) {
		for _, fate := range fates {
			plays = append(plays, interruption{solo: solo, place: place, fate: fate})
		}
	}

	switch {
	case p.kills:
		add(dies)
	case place.Moment == sweep.InFailure:
		for _, f := range failuresAt(place) {
			plays = append(plays, interruption{solo: solo, place: place, fate: fails, failure: f})
		}
	case place.Moment == sweep.InWork:
		add(wakesAfter) // the scenario late-release plays wakesWithin
	case place.Moment == sweep.AtReply:
		add(wakesWithin) // the reply is stale by then, so a longer pause would add nothing
	default:
		add(wakesWithin, wakesAfter)
	}
	return plays
}

// holdOf returns a client's $CHAOS_HOLD in TTLs.
func (p *part) holdOf(client int) int {
	switch {
	case client != sweptClient:
		return 1 // a fault needs one lease of a rival, and the ending has to wait for the rest of its hold
	case slices.Contains(p.moments, sweep.InWork):
		return 6 // so that the swept client has work left when it wakes
	default:
		return usualHold // as in the solo run, so that the same requests lead to the release
	}
}

// sweeper plays the parts of the sweep in one test.
type sweeper struct {
	c       Config
	limiter *playLimiter

	recordOnce sync.Once
	solo       soloRun
	alone      outcome // the play that recorded the solo run
	afterCrash outcome // the play that recorded an acquire after a holder's crash

	controlOnce sync.Once
	control     outcome // a play of two copies without a fault
}

// play fills in a row. An error ends the test.
func (w *sweeper) play(ctx context.Context, row *Row) error {
	// A lock that fails without any fault would go unnoticed while a copy runs alone. A default run has long-work to
	// show that, and a scenario that was asked for by name gets a control play.
	isNamed := w.c.isNamed(row.Name)
	var controlling sync.WaitGroup
	if isNamed {
		controlling.Go(func() { w.controlOnce.Do(func() { w.playControl(ctx, row.scenario) }) })
	}

	w.recordOnce.Do(func() { w.findPlaces(ctx, row.scenario) })
	result := w.alone
	if result.run.Verdict == Clean {
		result = w.playPlaces(ctx, row)
	}

	controlling.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if isNamed && w.control.run.Verdict == Violated {
		result = w.control
	}

	row.take(result)
	row.run.Scenario = row.Name // the solo run and the control serve all rows

	// A sweep without a result does not fit the program. One that could not begin counts, as in any other scenario,
	// and so does one whose recordings were disturbed.
	hasBegun := w.alone.err == nil && w.alone.run.programErr == nil && !w.solo.isDisturbed
	row.run.isNotApplicable = row.run.Verdict == Nothing && hasBegun
	return row.fill(isNamed)
}

// playVariant plays a variant of a scenario as soon as the machine has room.
func (w *sweeper) playVariant(ctx context.Context, sc scenario) outcome {
	c := w.c
	leave := w.limiter.awaitRoom()
	defer leave()
	c.onStarted = w.limiter.awaitStart()
	defer c.onStarted()

	// On self-hosted servers the only error is the end of ctx, which play looks at.
	result, _ := c.playScenario(ctx, &sc, placeAttempts)
	return result
}

func (w *sweeper) playControl(ctx context.Context, sc *scenario) {
	control := *sc
	control.script = func(s *scenarioPlay, ctx context.Context, _ fault.Fault) error { return s.watchHandover(ctx) }
	w.control = w.playVariant(ctx, control)
}

// findPlaces records a copy that runs alone, and one that follows a dead holder.
func (w *sweeper) findPlaces(ctx context.Context, sc *scenario) {
	solo := *sc
	solo.startsClients = true

	var takeover sweep.Plan
	afterCrash := solo
	afterCrash.script = func(s *scenarioPlay, ctx context.Context, _ fault.Fault) (err error) {
		takeover, err = s.recordTakeover(ctx)
		return err
	}

	var playing sync.WaitGroup
	playing.Go(func() { w.recordAlone(ctx, solo) })
	playing.Go(func() { w.afterCrash = w.playVariant(ctx, afterCrash) })
	playing.Wait()
	w.solo.plan.AddTakeover(takeover)
}

// recordAlone records the solo run until a recording can be trusted.
func (w *sweeper) recordAlone(ctx context.Context, sc scenario) {
	var recording soloRun
	sc.script = func(s *scenarioPlay, ctx context.Context, _ fault.Fault) (err error) {
		recording, err = s.recordSolo(ctx)
		return err
	}

	// A program that cannot be recorded at all would only take as long to fail again.
	w.alone = w.playVariant(ctx, sc)
	if w.alone.run.Verdict != Clean {
		return
	}

	recordings := []soloRun{recording}
	for played := 1; played < maxRecordings && bestOf(recordings).isDisturbed; played++ {
		if again := w.playVariant(ctx, sc); again.run.Verdict == Clean {
			recordings = append(recordings, recording)
		}
	}
	w.solo = bestOf(recordings)
}

// disturbed says why the sweep may lack places.
const disturbed = "three recordings of a copy that ran alone differed, or had a hold of less than half the TTL; " +
	"run the test on a calmer machine, or with a longer --ttl and --max-ttl"

// playPlaces plays all places of a row side by side, and returns the play that stands for them.
func (w *sweeper) playPlaces(ctx context.Context, row *Row) outcome {
	part := row.scenario.part
	most := sweptRequests
	if w.c.isNamed(row.Name) {
		most = sweptRequestsByName
	}

	places, coverage := w.solo.plan.Choose(part.operation, part.moments, most)
	if len(places) == 0 {
		why := "the test saw no " + string(part.operation) + " of the lock's key"
		if w.solo.isDisturbed {
			why += "; " + disturbed
		}
		result := w.alone
		result.run.showsNothing(why)
		return result
	}
	if w.solo.isDisturbed {
		coverage.LeaveOut("requests that were not recorded", disturbed)
	}
	if part.operation == sweep.Acquire && w.afterCrash.run.Verdict != Clean {
		coverage.LeaveOut("the acquire after a holder's crash", w.afterCrash.run.Reason)
	}

	plays := make([][]outcome, len(places))
	var playing sync.WaitGroup
	for i, place := range places {
		interruptions := part.playsAt(place, &w.solo)
		plays[i] = make([]outcome, len(interruptions))
		for j, interruption := range interruptions {
			sc := *row.scenario
			sc.startsClients = true
			sc.holdOf = part.holdOf
			sc.hasThird = interruption.meetsALease() // the third finds out whether the swept client has freed the rival's lock
			sc.faults = only(part.faultAt(place.Moment))
			sc.script = interruption.script()
			playing.Go(func() { plays[i][j] = w.playVariant(ctx, sc) })
		}
	}
	playing.Wait()

	row.Places = &coverage
	return row.sumUp(places, plays)
}

// sumUp adds the places to the row's coverage, and returns the play that stands for the row. plays are by place.
func (row *Row) sumUp(places []sweep.Place, plays [][]outcome) outcome {
	var violated, raced, blocked, passed, inconclusive []outcome
	for i, place := range places {
		result := worstOf(plays[i])
		switch {
		case result.run.isRace: // a race between the rivals says nothing about the place
			raced = append(raced, result)
		case result.run.Verdict == Violated:
			// A failure's harm may show only by chance, so its pass at an earlier request does not tell two bugs apart.
			if len(violated) == 0 && place.Moment != sweep.InFailure {
				row.passedEarlierRequest = hasPassedBefore(places[:i], plays, place.Moment)
			}
			violated = append(violated, result)
		case result.run.Verdict == Clean:
			passed = append(passed, result)
		case result.run.isBlocked:
			blocked = append(blocked, result)
		default:
			inconclusive = append(inconclusive, result)
		}

		switch {
		case result.run.Verdict == Nothing:
			row.Places.LeaveOut(place.String(), result.run.Reason)
		case result.run.isOnMinority:
			row.Places.Tried = append(row.Places.Tried, place.String()+" (on a minority of the servers)")
		default:
			row.Places.Tried = append(row.Places.Tried, place.String())
		}
	}

	// The order is that of importance. A place that left a key without its TTL comes before those that passed, so that
	// they do not make the row pass.
	result := slices.Concat(violated, raced, blocked, passed, inconclusive)[0]
	if result.run.Verdict == Violated {
		result.run.Reason += "; " + row.Places.String()
	} else {
		result.run.Reason = row.Places.String()
	}
	return result
}

// hasPassedBefore reports whether the same fault did no harm at an earlier request.
func hasPassedBefore(earlier []sweep.Place, plays [][]outcome, moment sweep.Moment) bool {
	for i, place := range earlier {
		if place.Moment == moment && worstOf(plays[i]).run.Verdict == Clean {
			return true
		}
	}
	return false
}

// worstOf returns the first play with a violation, or else the first that shows nothing.
func worstOf(plays []outcome) outcome {
	for _, verdict := range []Verdict{Violated, Nothing} {
		if i := slices.IndexFunc(plays, func(o outcome) bool { return o.run.Verdict == verdict }); i >= 0 {
			return plays[i]
		}
	}
	return plays[0]
}
