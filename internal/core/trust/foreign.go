package trust

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file tracks the nodes whose seal has other settings than this client's. Clients with different settings may not
// exclude each other (hazard H21), so one such seal blocks the votes of all nodes. The exception is a left-over seal:
// an earlier seal of this deployment, which an old snapshot may bring back. readSeal records the seals, and judgeCheck
// refuses the votes.

// RecordForeign records a foreign seal on node i, and returns the error that describes it. A left-over seal (see
// seal.Seal.IsLeftOver) invalidates only that node's vote.
func (m *Membership) RecordForeign(i int, spec seal.Spec, got seal.Seal, text string) error {
	err := diag.OtherSeal.Wrong("node "+m.settings.Names[i], "", "is sealed for another setting: "+got.Contrast(text, "this client has", spec)+"; "+got.Advice(spec, m.settings.Reader))
	m.setForeign(i, foreignSeal{err: err, blocksAll: !got.IsLeftOver(spec), retired: got.Mode == seal.Retired && got.List == spec.List})
	return err
}

// setForeign records the foreign seal on node i.
func (m *Membership) setForeign(i int, f foreignSeal) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if f.blocksAll {
		m.nForeign.Add(1) // first, since ForeignError reads the count without m.mu
	}
	m.clearForeign(i)
	m.foreign[i] = f
	m.needsAttention.Store(true)
}

// foreignSeal describes a seal with other settings than this client's.
type foreignSeal struct {
	err       error // the ConfigError to report; nil if the node has no foreign seal
	blocksAll bool  // no vote counts on any node
	retired   bool  // the node was retired from this list, and another node replaces it
	permanent bool  // never cleared, whatever the node reports later and even if it is unreachable
}

// forgetForeign clears the foreign seal of node i, after its seal was overwritten.
func (m *Membership) forgetForeign(i int) {
	m.mu.Lock()
	m.clearForeign(i)
	m.mu.Unlock()
}

// clearForeign clears the foreign seal of node i, unless it is permanent, because the node no longer has it or is
// unreachable. m.mu must be held.
func (m *Membership) clearForeign(i int) {
	// Test mode must not forget a real deployment, whose servers would look new after a restart.
	if m.foreign[i].permanent { //mutant:RefusalForgotten false
		return
	}

	if m.foreign[i].blocksAll {
		m.nForeign.Add(-1)
	}
	m.foreign[i] = foreignSeal{}
}

// ForeignError returns the error of a foreign seal that blocks all votes, or nil if there is none.
func (m *Membership) ForeignError() error {
	// Every closing check comes here, so the usual case takes no mutex.
	if m.nForeign.Load() == 0 {
		return nil
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.foreign {
		if f.blocksAll {
			return f.err
		}
	}
	return nil
}

// allowsRenewals reports whether every blocking foreign seal is on a node that was retired from this list. A quorum of
// the other nodes is also a quorum of the next list, so leases can still be renewed on them.
func (m *Membership) allowsRenewals() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.foreign, func(f foreignSeal) bool { return f.blocksAll && !f.retired })
}
