package change

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file implements Locker.Init and Locker.InitForce. Nodes that have all lost their data look just like new ones. So
// Init writes no seal itself: it lets the pipelines seal as for an acquire, and waits for the votes (init_wait.go).
// Only InitForce takes the caller's word that the nodes are new.

// ConcurrentInitWait is how long InitForce waits when only some nodes have a seal, in case another one is sealing the
// rest. The time for that call's round trips is added. After that, a node without a seal is taken to have lost its data.
const ConcurrentInitWait = time.Second

// initSteps is the number of round trips that one attempt of InitForce may take, including connecting.
const initSteps = 12

// Init has the nodes sealed that need it, and waits until they vote. Before it waits, it passes the remaining
// quarantine to announce. A new list needs every node, and one that is in use only a quorum.
//
// Init returns the Outcome for the caller to log or print, also with an error.
func Init(ctx context.Context, s *nodeset.Set, announce func(left time.Duration)) (outcome Outcome, err error) {
	if s.Deployment.Mode == seal.Test {
		return initInTestMode(ctx, s)
	}
	//mutant:InitSkips return InitForce(ctx, s)

	// A program that calls Init at every start must still start while a minority is down.
	hellos, err := survey(ctx, s, "init", nil)
	isInUse := showsOwnSettings(s, hellos)
	_, isOutage := errtype.As[*unansweredError](err)
	canSpare := isOutage && isInUse && fewestVotes(s, hellos) >= s.Majority
	if err != nil && !canSpare {
		return outcome, err
	}

	kinds, err := readSeals(s, hellos)
	if err != nil {
		return outcome, err
	}
	outcome.Evicting = evictionWarnings(s, hellos)
	outcome.Idle = !slices.Contains(kinds, seal.Missing) && !slices.Contains(kinds, seal.Stale)

	need := len(s.Voters)
	if isInUse {
		need = s.Majority
	}
	answers, err := awaitVotes(ctx, s, need, func(left time.Duration) {
		outcome.Idle = false
		announce(left)
	})
	if err != nil {
		return outcome, err
	}

	if err := requireVotes(s, answers, need); err != nil {
		return outcome, err
	}
	outcome.NotVoting = nodeErrors(s, answers).ErrorOrNil()
	return outcome, nil
}

// InitForce lets a list in which no node has a seal vote at once. If only some nodes lack one, it begins their
// quarantine and returns an error. It waits for no quarantine.
//
// InitForce returns the Outcome for the caller to log or print, also with an error.
func InitForce(ctx context.Context, s *nodeset.Set) (outcome Outcome, err error) {
	if s.Deployment.Mode == seal.Test {
		return initInTestMode(ctx, s)
	}

	err = skipQuarantine(ctx, s, &outcome)
	if !errors.Is(err, errPartlySealed) {
		return outcome, err
	}

	answers, err := sealAndAskVotes(ctx, s)
	if err != nil {
		return outcome, err
	}
	return outcome, nodeErrors(s, answers).ErrorOrNil()
}

// errPartlySealed reports that some nodes have a seal, and others have none.
var errPartlySealed = errors.New("only some nodes have a seal")

// skipQuarantine seals a list in which no node has a seal, without a quarantine. It reads the seals until they settle,
// since several hosts may do this at once.
func skipQuarantine(ctx context.Context, s *nodeset.Set, outcome *Outcome) error {
	// The pipelines would seal the new nodes first, with a quarantine.
	defer beginManualSeal(s)()

	begin := clock.Quick(s.Clock).Mono
	for first := true; ; first = false {
		hellos, err := survey(ctx, s, "init", nil)
		if err != nil {
			return err
		}
		kinds, err := readSeals(s, hellos)
		if err != nil {
			return err
		}
		outcome.Evicting = evictionWarnings(s, hellos)

		var unsealed []int
		for i, kind := range kinds {
			if kind == seal.Missing {
				unsealed = append(unsealed, i)
			}
		}

		waited := clock.Quick(s.Clock).Mono - begin
		switch {
		case len(unsealed) == 0:
			outcome.Idle = first // otherwise a concurrent call has just sealed them
			isQuarantined := slices.ContainsFunc(hellos, func(a node.Answer) bool { return a.Reply.Quarantined })
			needsWait := isQuarantined || slices.Contains(kinds, seal.Stale) // a stale seal is replaced, with a quarantine
			outcome.Waiting = needsWait && s.Deployment.HasQuarantine()
			return nil
		case len(unsealed) == len(hellos): //mutant:InitTrusts true
			// Only a list without any seal counts as new. Even one seal shows an earlier use, so the other nodes may
			// have lost locks. If another client writes a seal first, the loop reads the nodes again.
			err = writeOpenSeals(ctx, s, unsealed, hellos)
			if !errors.Is(err, errSealedMeanwhile) || waited > nodeset.RetryFor+initSteps*s.RoundTrip() {
				return err
			}
		case waited < ConcurrentInitWait+initSteps*s.RoundTrip():
			s.Pause(ctx, 10*time.Millisecond) // the next survey reports the end of ctx
		default:
			return errPartlySealed
		}
	}
}

// initInTestMode writes nothing, and fails if acquiring a lock would.
func initInTestMode(ctx context.Context, s *nodeset.Set) (Outcome, error) {
	if _, err := survey(ctx, s, "init", nil); err != nil {
		return Outcome{}, err
	}
	return Outcome{Idle: true}, s.Deployment.ForeignError()
}

// readSeals returns the kind of seal in each answer to a Hello that has no error. A foreign seal is an error.
func readSeals(s *nodeset.Set, hellos []node.Answer) (kinds []seal.Kind, err error) {
	for i, a := range hellos {
		if a.Err != nil {
			continue
		}

		spec := s.SealSites[i].Spec()
		kind, got := spec.Kind(a.Reply.Seal, a.Reply.Replid)
		if kind == seal.Foreign {
			return nil, s.Deployment.RecordForeign(i, spec, got, a.Reply.Seal)
		}
		kinds = append(kinds, kind)
	}
	return kinds, nil
}
