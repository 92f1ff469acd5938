package change

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file lets InitForce and the changes of the nodes write seals directly, instead of leaving that to the pipelines.

// errSealedMeanwhile reports that another client wrote a seal first.
var errSealedMeanwhile = errors.New("another client or command wrote the seal at the same time; try again")

// errSealLost reports that a node no longer has what a change has read or written there.
var errSealLost = errors.New("it has lost its seal or the record of the change, by an eviction, a flush or a restart; " +
	"if its maxmemory-policy begins with allkeys, set volatile-lru for the time of the change; then try again")

// writeOpenSeals seals the given sites without a quarantine. hellos has every site's answer to a Hello.
func writeOpenSeals(ctx context.Context, s *nodeset.Set, nodes []int, hellos []node.Answer) error {
	answers, err := s.AskOf(ctx, s.SealSites, nodes, func(i int) backend.Call {
		// The call has no Expect, so it writes only where there is no seal. The time 0 tells clients not to wait.
		site := s.SealSites[i]
		c := s.About(backend.Seal)
		c.Value = site.FormatSeal(site.Spec(), 0, hellos[i].Reply.Replid)
		return c
	})
	if err != nil {
		return err
	}

	var failed failures
	for _, i := range nodes {
		if err := recordSealAnswer(s, i, &answers[i]); err != nil {
			failed.add(s, i, "init", err)
		}
	}
	if failed.all == nil {
		return nil
	}
	return fmt.Errorf("redlock: init is not complete, and may be repeated: %w", failed.all)
}

// quarantineAfter returns a quarantine that outlasts every lease that the sites' seals and quarantines allow for, and
// is no shorter than any site's own. hellos has each site's answer to a Hello, or the zero Answer.
func quarantineAfter(s *nodeset.Set, hellos []node.Answer) (q time.Duration) {
	for i, v := range s.SealSites {
		q = max(q, v.Quarantine())
		if r := hellos[i].Reply; r != nil {
			got, _ := seal.Parse(r.Seal)
			// A site's quarantine exceeds the deployment's by the time for which a replaced master may still grant
			// locks.
			q = max(q, got.QuarantineAfter(r.QuarantineTTL, v.Quarantine()-s.Deployment.Quarantine))
		}
	}
	return q
}

// recordSealAnswer passes a site's answer to a Seal call on to its voter, or returns why the seal was not written.
func recordSealAnswer(s *nodeset.Set, site int, a *node.Answer) error {
	switch {
	case a.Err != nil:
		return a.Err
	case a.Code != backend.OK:
		return errSealedMeanwhile
	}

	s.SealSites[site].RecordSeal(a.Reply)
	return nil
}

// beginManualSeal stops the pipelines from sealing nodes, which they would do with a quarantine, until end is called.
func beginManualSeal(s *nodeset.Set) (end func()) {
	s.Deployment.BeginManualSeal()
	return func() {
		s.Deployment.EndManualSeal()
		s.NotifyAll()
	}
}
