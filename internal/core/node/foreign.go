package node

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
func (d *Deployment) RecordForeign(i int, spec seal.Spec, got seal.Seal, text string) error {
	err := diag.OtherSeal.Wrong("node "+d.Names[i], "", "is sealed for another setting: "+got.Contrast(text, "this client has", spec)+"; "+got.Advice(spec, d.Reader))
	d.setForeign(i, foreignSeal{err: err, blocksAll: !got.IsLeftOver(spec), retired: got.Mode == seal.Retired && got.List == spec.List})
	return err
}

// setForeign records the foreign seal on node i.
func (d *Deployment) setForeign(i int, f foreignSeal) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if f.blocksAll {
		d.nForeign.Add(1) // first, since ForeignError reads the count without d.mu
	}
	d.clearForeign(i)
	d.foreign[i] = f
	d.needsAttention.Store(true)
}

// foreignSeal describes a seal with other settings than this client's.
type foreignSeal struct {
	err       error // the ConfigError to report; nil if the node has no foreign seal
	blocksAll bool  // no vote counts on any node
	retired   bool  // the node was retired from this list, and another node replaces it
	permanent bool  // never cleared, whatever the node reports later and even if it is unreachable
}

// forgetForeign clears the foreign seal of node i, after its seal was overwritten.
func (d *Deployment) forgetForeign(i int) {
	d.mu.Lock()
	d.clearForeign(i)
	d.mu.Unlock()
}

// clearForeign clears the foreign seal of node i, unless it is permanent, because the node no longer has it or is
// unreachable. d.mu must be held.
func (d *Deployment) clearForeign(i int) {
	// Test mode must not forget a real deployment, whose servers would look new after a restart.
	if d.foreign[i].permanent { //mutant:RefusalForgotten false
		return
	}

	if d.foreign[i].blocksAll {
		d.nForeign.Add(-1)
	}
	d.foreign[i] = foreignSeal{}
}

// ForeignError returns the error of a foreign seal that blocks all votes, or nil if there is none.
func (d *Deployment) ForeignError() error {
	// Every closing check comes here, so the usual case takes no mutex.
	if d.nForeign.Load() == 0 {
		return nil
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.foreign {
		if f.blocksAll {
			return f.err
		}
	}
	return nil
}

// allowsRenewals reports whether every blocking foreign seal is on a node that was retired from this list. A quorum of
// the other nodes is also a quorum of the next list, so leases can still be renewed on them.
func (d *Deployment) allowsRenewals() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.foreign, func(f foreignSeal) bool { return f.blocksAll && !f.retired })
}

// ForeignNodes returns the nodes whose foreign seal blocks all votes. Unless most nodes have this client's settings, it
// also includes the nodes with a left-over seal. They are checked again before each attempt, since an operator may have
// replaced their seals.
func (d *Deployment) ForeignNodes() []int {
	if !d.needsAttention.Load() {
		return nil
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	var nodes []int
	ours := d.isInForce()
	for i, f := range d.foreign {
		mayBeInForce := f.err != nil && !ours
		if f.blocksAll || mayBeInForce {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// SealMismatch returns the error of one of the ForeignNodes, to explain why a call failed, or nil if there is none.
func (d *Deployment) SealMismatch() error {
	if err := d.ForeignError(); err != nil || !d.needsAttention.Load() {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	// If most nodes have our settings, a left-over seal is only its own node's fault.
	if d.isInForce() {
		return nil
	}
	for _, f := range d.foreign {
		if f.err != nil {
			return f.err
		}
	}
	return nil
}
