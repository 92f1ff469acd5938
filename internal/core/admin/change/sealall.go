package change

import (
	"cmp"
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
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file makes the pipelines seal every site that needs it, as they would for an acquire, and reports the result. An
// operator uses that (redlock check --seal) to begin a quarantine before a caller needs the node. The file writes
// nothing itself, so all rules about when a node may be sealed apply here too.

// SealReport is the result of [SealAll] for one node. For a Cluster's vote it covers all buckets.
type SealReport struct {
	Node       string
	Sealed     bool          // the node got a new seal during the call
	Quarantine time.Duration // remaining quarantine
	Err        error         // why the node may still need a seal
}

// sealRetryDelay is the pause before SealAll asks the sites again. It is not the timeout of a request.
const sealRetryDelay = 250 * time.Millisecond

var errNotSealedYet = errors.New("it needs a seal, which is not written yet; try again")

// errNotCutYet reports that a server's clock was set back, which has lengthened its quarantine, and that no pipeline
// has cut that excess (Reply.QuarantineExcess) yet.
var errNotCutYet = errors.New("its clock was set back, and its quarantine is not cut yet; see whether it accepts writes, and try again")

// SealAll seals every site that needs a seal. It retries for up to wait, unless all remaining failures are
// configuration errors. It returns an error only if ctx ends or the Set is closed.
//
// A caller whose settings may not be the deployment's passes permitEmpty; others pass nil. With it, SealAll writes
// nothing until a node shows a seal with these settings, or until all nodes show none and permitEmpty returns nil. An
// error of permitEmpty is reported for every node.
func SealAll(ctx context.Context, s *nodeset.Set, wait time.Duration, permitEmpty func() error) ([]SealReport, error) {
	wait = clock.Bound(wait)
	began := clock.Read(s.Clock)

	// Read the seals before sealing is enabled, so that the report can tell which are new.
	hello := func(int) backend.Call { return s.About(backend.Hello) }
	before, err := s.AskOf(ctx, s.SealSites, nil, hello)
	if err != nil {
		return nil, err
	}

	enabled, refusal := enableSealing(s, before, permitEmpty)
	for refusal == nil {
		s.AwaitSeals(ctx)
		after, err := s.AskOf(ctx, s.SealSites, nil, hello)
		if err != nil {
			return nil, err
		}

		// A node that was silent may have answered by now. If that enables sealing, wait for the seals before the
		// report.
		if !enabled {
			enabled, refusal = enableSealing(s, after, permitEmpty)
			if enabled || refusal != nil {
				continue
			}
		}

		reports := sealReports(s, before, after, began.Wall)
		left := wait - (clock.Quick(s.Clock).Mono - began.Mono)
		if left <= 0 || !slices.ContainsFunc(reports, isTransient) {
			return reports, nil
		}
		if err := s.Sleep(ctx, min(left, sealRetryDelay), nil); err != nil {
			return nil, err
		}
	}

	reports := make([]SealReport, len(s.Voters))
	for i := range reports {
		reports[i] = SealReport{Node: s.Names[i], Err: refusal}
	}
	return reports, nil
}

// enableSealing lets the pipelines seal, unless SealAll's permitEmpty forbids that for these answers to a Hello.
func enableSealing(s *nodeset.Set, answers []node.Answer, permitEmpty func() error) (enabled bool, refusal error) {
	if permitEmpty != nil && !showsOwnSettings(s, answers) {
		// A node that is silent or has another seal may yet return empty. The pipelines would then seal the whole list
		// with settings that permitEmpty has not approved.
		if slices.ContainsFunc(answers, mayHaveSeal) {
			return false, nil
		}
		if err := permitEmpty(); err != nil {
			return false, err
		}
	}

	s.Deployment.EnableSealing()
	s.NotifyAll()
	return true, nil
}

func mayHaveSeal(a node.Answer) bool { return a.Code != backend.OK || a.Reply.Seal != "" }

// showsOwnSettings reports whether any site has a seal with this client's settings, even one from before a restart.
func showsOwnSettings(s *nodeset.Set, answers []node.Answer) bool {
	for i, a := range answers {
		if a.Code != backend.OK {
			continue
		}
		if got, _ := seal.Parse(a.Reply.Seal); got.Spec == s.SealSites[i].Spec() {
			return true
		}
	}
	return false
}

// isTransient reports whether r has an error that may go away by itself.
func isTransient(r SealReport) bool { return r.Err != nil && !errors.Is(r.Err, diag.ErrConfig) }

// sealReports builds the reports from the sites' answers before and after sealing. began is the wall time at which
// before was requested.
func sealReports(s *nodeset.Set, before, after []node.Answer, began time.Duration) []SealReport {
	reports := make([]SealReport, len(s.Voters))
	for i, v := range s.SealSites {
		vote := v.Config().Index
		r := &reports[vote]
		a := &after[i]
		r.Node = s.Names[vote]

		err := whyUnsealed(s, i, a)
		if errors.Is(err, errNotSealedYet) && isOutdatedByEviction(&before[i], a.Reply, began) {
			err = nil
		}
		if err != nil {
			r.Err = cmp.Or(r.Err, err)
			continue
		}

		if !r.Sealed && s.Deployment.Mode != seal.Test {
			r.Sealed = isNewSeal(&before[i], a.Reply.Seal, began)
		}
		if s.Deployment.HasQuarantine() {
			// UnprovenFor is the wait of a site whose seal is valid, but in whose place another master may have served.
			r.Quarantine = max(r.Quarantine, a.Reply.QuarantineTTL, v.UnprovenFor(a.Reply))
		}
	}
	return reports
}

// isNewSeal reports whether the seal text was written after the site gave the answer before. If the site did not answer
// then, the seal's timestamp decides. A seal whose timestamp was only corrected is not new, unless its
// quarantine had to be cut, which begins it again.
func isNewSeal(before *node.Answer, text string, began time.Duration) bool {
	got, _ := seal.Parse(text)
	if before.Code != backend.OK {
		return got.At >= began.Truncate(time.Millisecond) // a seal's time has whole milliseconds
	}
	return !got.EqualsOrCorrects(before.Reply.Seal) || before.Reply.QuarantineExcess > backend.NoticeableStep
}

// isOutdatedByEviction reports whether the site had a valid seal during the call, and has only evicted keys since. That is
// all that sealing can achieve on a full cache, where no seal stays valid for a round trip.
func isOutdatedByEviction(before *node.Answer, after *backend.Reply, began time.Duration) bool {
	got, _ := seal.Parse(after.Seal)
	// On a server that evicts keys, Replid includes the count of evictions.
	if !trust.EvictedSince(got.Replid, after.Replid) {
		return false
	}

	wasValid := before.Code == backend.OK && before.Reply.Replid == got.Replid
	return wasValid || isNewSeal(before, after.Seal, began)
}

// whyUnsealed returns why a site may still need a seal, given its answer to a Hello, or nil if it needs none.
func whyUnsealed(s *nodeset.Set, site int, a *node.Answer) error {
	v := s.SealSites[site]
	if a.Err != nil {
		return a.Err
	}
	if err := v.HelloError(a.Reply); err != nil {
		return err
	}
	if s.Deployment.Mode == seal.Test {
		return v.TestModeError()
	}

	kind, got := v.Spec().Kind(a.Reply.Seal, a.Reply.Replid)
	switch {
	case kind == seal.Foreign:
		return s.Deployment.RecordForeign(site, v.Spec(), got, a.Reply.Seal)
	case kind == seal.Ours && s.Deployment.HasQuarantine() && a.Reply.QuarantineExcess > backend.NoticeableStep:
		return errNotCutYet
	case kind == seal.Ours && a.Reply.Quarantined:
		return nil
	}

	// The voter may know of a need that the seal's text does not show, as when another master has served since
	// the seal was written.
	if needs, refused := v.NeedsSeal(); needs || kind != seal.Ours {
		return cmp.Or(refused, s.Deployment.SealMismatch(), s.Deployment.Survey().Unverified, errNotSealedYet)
	}
	return nil
}
