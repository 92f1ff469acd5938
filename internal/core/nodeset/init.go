package nodeset

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// ConcurrentInitWait is how long nodes of which some have a seal may be the work of another Init.
// Then the one without is a node that forgot. The round trips of that Init are added.
const ConcurrentInitWait = time.Second

// initSteps is how many round trips a try of Init may take, with connecting.
const initSteps = 12

// Init seals nodes that have no seal yet. With force it does not mind keys of the prefix.
func (s *Set) Init(ctx context.Context, force bool) error {
	if s.Deployment.Mode == seal.Test {
		return s.initInTestMode(ctx)
	}
	defer s.beginManualSeal()()
	for begin, first := clock.Quick(s.Clock).Mono, true; ; first = false {
		seen, fresh, err := s.findUnsealed(ctx)
		if err != nil {
			return err
		}
		waited := clock.Quick(s.Clock).Mono - begin
		switch {
		case len(fresh) == 0:
			outcomeOf(ctx).Idle = first // else an Init beside this one has just sealed them
			return nil
		case len(fresh) == len(seen):
			if err = s.initNew(ctx, fresh, seen, force); err == nil || !errors.Is(err, errSealedMeanwhile) || waited > RetryFor+initSteps*s.RoundTrip() {
				return err
			}
		case waited < ConcurrentInitWait+initSteps*s.RoundTrip():
			select {
			case <-time.After(10 * time.Millisecond): // a pause between two looks
			case <-ctx.Done(): // which the next look reports
			}
		default:
			return s.initWithQuarantine(ctx, fresh, seen)
		}
	}
}

// initInTestMode writes nothing, and fails where a lock would.
func (s *Set) initInTestMode(ctx context.Context) error {
	outcomeOf(ctx).Idle = true
	if _, err := s.survey(ctx, "init", nil); err != nil {
		return err
	}
	return s.Deployment.ForeignError()
}

// unsealed asks all nodes for their seals, and says which have none.
func (s *Set) findUnsealed(ctx context.Context) (seen []node.Answer, fresh []int, err error) {
	if seen, err = s.survey(ctx, "init", nil); err != nil {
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

// initNew seals nodes of which none has a seal, without a quarantine.
func (s *Set) initNew(ctx context.Context, fresh []int, seen []node.Answer, force bool) error {
	if !force {
		if err := s.requireNoKeys(ctx); err != nil {
			if _, still, askErr := s.findUnsealed(ctx); askErr == nil && len(still) < len(fresh) {
				return errSealedMeanwhile // and whoever did it locks already
			}
			return err
		}
	}
	return s.writeSeals(ctx, "init", fresh, func(i int) backend.Call {
		return backend.Call{Value: s.SealSites[i].FormatSeal(s.SealSites[i].Spec(), 0, seen[i].Reply.Replid)}
	})
}

// initForgetful gives the nodes that forgot a quarantine.
func (s *Set) initWithQuarantine(ctx context.Context, nodes []int, seen []node.Answer) error {
	q := s.quarantineAfter(seen)
	err := s.writeSeals(ctx, "init", nodes, func(i int) backend.Call {
		return backend.Call{
			Value: s.SealSites[i].FormatSeal(s.SealSites[i].Spec(), clock.Read(s.Clock).Wall+q-s.SealSites[i].Quarantine(), seen[i].Reply.Replid),
			TTL:   clock.CeilMillis(q),
		}
	})
	if err != nil && !errors.Is(err, errSealedMeanwhile) {
		return err // the pipelines may have sealed a node first, with the same quarantine
	}
	var all *multierror.Error
	for _, i := range nodes {
		all = s.Failed(all, s.Deployment.Names[i], "init", &diag.Quarantined{
			Left: q, Why: "it had no seal while others have one, so it is not new but has lost its data",
		})
	}
	return all
}
