package change

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file implements Locker.Init, which lets new nodes vote without a quarantine. A node that has lost its data looks
// just like a new one, so Init skips the quarantine only if nothing shows an earlier use.

// ConcurrentInitWait is how long Init waits when only some nodes have a seal, in case another Init is sealing the rest.
// The time for that Init's round trips is added. After that, a node without a seal is taken to have lost its data.
const ConcurrentInitWait = time.Second

// initSteps is the number of round trips that one attempt of Init may take, including connecting.
const initSteps = 12

// Init seals the nodes that have no seal. If no node has one, they can vote at once. But unless force is set, Init then
// refuses nodes that have keys with the prefix, and quarantines those that may have evicted a seal. If only some lack a
// seal, Init quarantines them and returns an error.
//
// Init returns the Outcome for the caller to log or print, also with an error.
func Init(ctx context.Context, s *nodeset.Set, force bool) (Outcome, error) {
	var outcome Outcome
	err := initAll(ctx, s, force, &outcome)
	return outcome, err
}

// initAll implements Init. It reads the seals until they settle, since several hosts may run Init at once.
func initAll(ctx context.Context, s *nodeset.Set, force bool, outcome *Outcome) error {
	if s.Deployment.Mode == seal.Test {
		outcome.Idle = true
		return initInTestMode(ctx, s)
	}

	// The pipelines would seal the new nodes first, with a quarantine.
	defer beginManualSeal(s)()

	begin := clock.Quick(s.Clock).Mono
	for first := true; ; first = false {
		hellos, unsealed, err := findUnsealed(ctx, s)
		if err != nil {
			return err
		}
		outcome.Evicting = evictionWarnings(s, hellos)

		waited := clock.Quick(s.Clock).Mono - begin
		switch {
		case len(unsealed) == 0:
			outcome.Idle = first // otherwise a concurrent Init has just sealed them
			outcome.Waiting = needsWait(s, hellos)
			return nil
		case len(unsealed) == len(hellos): //mutant:InitTrusts true
			// Only a list without any seal counts as new. Even one seal shows an earlier use, so the other nodes may
			// have lost locks. If another client writes a seal first, the loop reads the nodes again.
			err = initNew(ctx, s, unsealed, hellos, force, outcome)
			if !errors.Is(err, errSealedMeanwhile) || waited > nodeset.RetryFor+initSteps*s.RoundTrip() {
				return err
			}
		case waited < ConcurrentInitWait+initSteps*s.RoundTrip():
			select {
			case <-time.After(10 * time.Millisecond): // polling interval
			case <-ctx.Done(): // reported by the next findUnsealed
			}
		default:
			return initWithQuarantine(ctx, s, unsealed, hellos)
		}
	}
}

// initInTestMode writes nothing, and fails if acquiring a lock would.
func initInTestMode(ctx context.Context, s *nodeset.Set) error {
	if _, err := survey(ctx, s, "init", nil); err != nil {
		return err
	}
	return s.Deployment.ForeignError()
}

// findUnsealed reads all seals, and returns the answers and the sites that have no seal. A foreign seal is an error.
func findUnsealed(ctx context.Context, s *nodeset.Set) (hellos []node.Answer, unsealed []int, err error) {
	hellos, err = survey(ctx, s, "init", nil)
	if err != nil {
		return nil, nil, err
	}

	for i, a := range hellos {
		spec := s.SealSites[i].Spec()
		switch kind, got := spec.Kind(a.Reply.Seal, a.Reply.Replid); kind {
		case seal.Foreign:
			return nil, nil, s.Deployment.RecordForeign(i, spec, got, a.Reply.Seal)
		case seal.Missing:
			unsealed = append(unsealed, i)
		case seal.Stale, seal.Ours: // a pipeline replaces a stale seal, with a quarantine
		}
	}
	return hellos, unsealed, nil
}

// initNew seals a list in which no node has a seal. Unless force is set, it refuses nodes that may have locks, and
// begins a quarantine on a server that may have evicted its seal. It returns errSealedMeanwhile if it loses a race.
func initNew(ctx context.Context, s *nodeset.Set, unsealed []int, hellos []node.Answer, force bool, outcome *Outcome) error {
	if !force {
		if err := requireNoKeys(ctx, s); err != nil {
			// The keys may be locks of a client that has sealed the nodes during the scan.
			if _, still, askErr := findUnsealed(ctx, s); askErr == nil && len(still) < len(unsealed) {
				return errSealedMeanwhile
			}
			return err
		}
	}

	err := writeSeals(ctx, s, "init", unsealed, func(i int) backend.Call {
		site := s.SealSites[i]
		r := hellos[i].Reply

		// A server that has evicted its seal looks new, although its locks may still be held.
		if !force && mayHaveEvictedSeal(s, r) { //mutant:InitTrustsCache false
			return backend.Call{Value: site.FormatSeal(site.Spec(), clock.Read(s.Clock).Wall, r.Replid), TTL: clock.CeilMillis(site.Quarantine())}
		}

		// The time 0 tells clients not to wait.
		return backend.Call{Value: site.FormatSeal(site.Spec(), 0, r.Replid)}
	})

	// After a lost race this call may still have written some of the seals, so the warnings apply.
	if err == nil || errors.Is(err, errSealedMeanwhile) {
		outcome.Young = youngNodes(s, hellos, force)
		outcome.Waiting = !force && slices.ContainsFunc(hellos, func(a node.Answer) bool { return mayHaveEvictedSeal(s, a.Reply) })
	}
	return err
}

// initWithQuarantine seals nodes that have lost their data, with a quarantine. It always returns an error, which names
// these nodes if the seals were written.
func initWithQuarantine(ctx context.Context, s *nodeset.Set, nodes []int, hellos []node.Answer) error {
	q := quarantineAfter(s, hellos)
	err := writeSeals(ctx, s, "init", nodes, func(i int) backend.Call {
		site := s.SealSites[i]
		// Clients wait for the site's usual quarantine from the seal's time, so a longer one needs a later time.
		at := clock.Read(s.Clock).Wall + q - site.Quarantine()
		return backend.Call{Value: site.FormatSeal(site.Spec(), at, hellos[i].Reply.Replid), TTL: clock.CeilMillis(q)}
	})
	// A lost race is no failure, since the pipelines seal with the same quarantine.
	if err != nil && !errors.Is(err, errSealedMeanwhile) {
		return err
	}

	var failed failures
	for _, i := range nodes {
		failed.add(s, i, "init", &diag.Quarantined{
			Left: q, Why: "it had no seal while others have one, so it is not new but has lost its data",
		})
	}
	return failed.all
}
