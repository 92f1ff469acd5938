package change

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// ConcurrentInitWait is how long Init waits when only some nodes have a seal, in case another Init is sealing the rest.
// The time for that Init's round trips is added. After that, a node without a seal is taken to have lost its data.
const ConcurrentInitWait = time.Second

// initSteps is the number of round trips that one attempt of Init may take, including connecting.
const initSteps = 12

// Init seals the nodes that have no seal. If no node has one, they can vote at once, but Init refuses nodes that have
// keys with the prefix unless force is set. If only some lack a seal, Init quarantines them and returns an error.
func Init(ctx context.Context, s *nodeset.Set, force bool) error {
	if s.Deployment.Mode == seal.Test {
		return initInTestMode(ctx, s)
	}
	defer beginManualSeal(s)()
	for begin, first := clock.Quick(s.Clock).Mono, true; ; first = false {
		seen, fresh, err := findUnsealed(ctx, s)
		if err != nil {
			return err
		}
		waited := clock.Quick(s.Clock).Mono - begin
		switch {
		case len(fresh) == 0:
			outcomeOf(ctx).Idle = first // otherwise a concurrent Init has just sealed them
			return nil
		case len(fresh) == len(seen): //mutant:InitTrusts true
			if err = initNew(ctx, s, fresh, seen, force); err == nil || !errors.Is(err, errSealedMeanwhile) || waited > nodeset.RetryFor+initSteps*s.RoundTrip() {
				return err
			}
		case waited < ConcurrentInitWait+initSteps*s.RoundTrip():
			select {
			case <-time.After(10 * time.Millisecond): // polling interval
			case <-ctx.Done(): // reported by the next findUnsealed
			}
		default:
			return initWithQuarantine(ctx, s, fresh, seen)
		}
	}
}

// initInTestMode writes nothing, and fails if acquiring a lock would.
func initInTestMode(ctx context.Context, s *nodeset.Set) error {
	outcomeOf(ctx).Idle = true
	if _, err := survey(ctx, s, "init", nil); err != nil {
		return err
	}
	return s.Deployment.ForeignError()
}

// findUnsealed reads all seals, and returns the answers and the sites that have no seal. A foreign seal is an error.
func findUnsealed(ctx context.Context, s *nodeset.Set) (seen []node.Answer, fresh []int, err error) {
	if seen, err = survey(ctx, s, "init", nil); err != nil {
		return nil, nil, err
	}
	for i, a := range seen {
		spec := s.SealSites[i].Spec()
		switch kind, got := spec.Kind(a.Reply.Seal, a.Reply.Replid); kind {
		case seal.Foreign:
			return nil, nil, s.Deployment.RecordForeign(i, spec, got, a.Reply.Seal)
		case seal.Missing:
			fresh = append(fresh, i)
		case seal.Stale, seal.Ours:
		}
	}
	return seen, fresh, nil
}

// initNew seals a list in which no node has a seal, without a quarantine.
func initNew(ctx context.Context, s *nodeset.Set, fresh []int, seen []node.Answer, force bool) error {
	if !force {
		if err := requireNoKeys(ctx, s); err != nil {
			if _, still, askErr := findUnsealed(ctx, s); askErr == nil && len(still) < len(fresh) {
				return errSealedMeanwhile // the keys are locks of a client that has just sealed the nodes
			}
			return err
		}
	}
	return writeSeals(ctx, s, "init", fresh, func(i int) backend.Call {
		return backend.Call{Value: s.SealSites[i].FormatSeal(s.SealSites[i].Spec(), 0, seen[i].Reply.Replid)}
	})
}

// initWithQuarantine seals nodes that have lost their data, with a quarantine. It always returns an error, which names
// these nodes if the seals were written.
func initWithQuarantine(ctx context.Context, s *nodeset.Set, nodes []int, seen []node.Answer) error {
	q := quarantineAfter(s, seen)
	err := writeSeals(ctx, s, "init", nodes, func(i int) backend.Call {
		return backend.Call{
			Value: s.SealSites[i].FormatSeal(s.SealSites[i].Spec(), clock.Read(s.Clock).Wall+q-s.SealSites[i].Quarantine(), seen[i].Reply.Replid),
			TTL:   clock.CeilMillis(q),
		}
	})
	if err != nil && !errors.Is(err, errSealedMeanwhile) {
		return err // errSealedMeanwhile is fine: the pipelines seal with the same quarantine
	}
	var all *multierror.Error
	for _, i := range nodes {
		all = s.Failed(all, s.Deployment.Names[i], "init", &diag.Quarantined{
			Left: q, Why: "it had no seal while others have one, so it is not new but has lost its data",
		})
	}
	return all
}
