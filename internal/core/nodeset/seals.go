package nodeset

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file writes seals by hand, around the pipelines.

// errSealedMeanwhile is a seal that somebody else wrote first.
var errSealedMeanwhile = errors.New("another client or command wrote the seal at the same time; try again")

// writeSeals writes a seal on every node given, each with the value that callFor
// gives it.
func (s *Set) writeSeals(ctx context.Context, op string, nodes []int, callFor func(i int) backend.Call) error {
	answers, err := s.AskOf(ctx, s.SealSites, nodes, func(i int) backend.Call {
		c := callFor(i)
		c.Op, c.SealKey, c.QuarantineKey = backend.Seal, s.Deployment.SealKey, s.Deployment.QuarantineKey
		return c
	})
	if err != nil {
		return err
	}
	var all *multierror.Error
	for _, i := range nodes {
		if err := s.recordSealAnswer(i, &answers[i]); err != nil {
			all = s.Failed(all, s.Deployment.Names[i], op, err)
		}
	}
	if all == nil {
		return nil
	}
	return fmt.Errorf("redlock: %s is not complete, and may be repeated: %w", op, all)
}

// quarantineAfter returns the quarantine that outlasts every lease of which the places show a sign, and is no shorter
// than their own. seen has an answer to a Hello for each place, or the zero answer.
func (s *Set) quarantineAfter(seen []node.Answer) (q time.Duration) {
	for i, v := range s.SealSites {
		q = max(q, v.Quarantine())
		if r := seen[i].Reply; r != nil {
			got, _ := seal.Parse(r.Seal)
			q = max(q, got.QuarantineAfter(r.QuarantineTTL, v.Quarantine()-s.Deployment.Quarantine))
		}
	}
	return q
}

// sealed takes a place's answer to a Seal call, or says why the seal does not stand there.
func (s *Set) recordSealAnswer(site int, a *node.Answer) error {
	switch {
	case a.Err != nil:
		return a.Err
	case a.Code != backend.OK:
		return errSealedMeanwhile
	}
	s.SealSites[site].RecordSeal(a.Reply)
	return nil
}

// sealByHand keeps the pipelines from sealing nodes with a quarantine until the
// function that it returns is called.
func (s *Set) beginManualSeal() (end func()) {
	s.Deployment.BeginManualSeal()
	return func() {
		s.Deployment.EndManualSeal()
		s.notifyAll()
	}
}
