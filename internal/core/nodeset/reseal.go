package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// resealedTTL is the max TTL that has the given quarantine: a Reseal that was
// interrupted leaves it in the void seals, for the one that finishes it.
func resealedTTL(q time.Duration) time.Duration {
	return clock.CeilMillis(max(seal.LeastTTL, (q-2*time.Second)*100/101)) + time.Millisecond
}

// Reseal writes the seal of this setting over one of another, in two passes.
func (s *Set) Reseal(ctx context.Context) error {
	defer s.sealByHand()()
	seen, err := s.survey(ctx, "reseal", nil)
	if err != nil {
		return err
	}
	q := s.Deployment.Quarantine
	for i, a := range seen {
		old, ok := seal.Parse(a.Reply.Seal)
		if !ok {
			continue
		}
		if old.Mode == seal.Moving || old.List > s.List {
			return s.Deployment.SawForeign(i, s.Places[i].Spec(), old, a.Reply.Seal) // that is Reconfigure's to end
		}
		q = max(q, seal.Quarantine(old.MaxTTL))
	}
	wall, all := clock.Read(s.Clock).Wall, s.everyPlace()
	err = s.writeSeals(ctx, "reseal", all, func(i int) backend.Call {
		void := s.Places[i].Spec()
		void.Mode, void.N, void.MaxTTL = seal.Void, len(s.Voters), resealedTTL(q)
		return backend.Call{Value: s.Places[i].SealOf(void, wall, seen[i].Reply.Replid), Force: true}
	})
	if err != nil {
		return err
	}
	return s.writeSeals(ctx, "reseal", all, func(i int) backend.Call {
		at := clock.Read(s.Clock).Wall + q - s.Deployment.Quarantine // past by at + Q, which is q from now
		return backend.Call{
			Value: s.Places[i].SealOf(s.Places[i].Spec(), at, seen[i].Reply.Replid),
			TTL:   clock.CeilMillis(q + s.Places[i].Quarantine() - s.Deployment.Quarantine), Force: true,
		}
	})
}
