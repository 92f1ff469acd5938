package trust

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file describes a Membership to callers and operators. Nothing here decides a vote.

// Survey is what a Membership knows at one moment.
type Survey struct {
	IsInForce  bool   // most nodes have this client's settings in their seal
	WasInUse   bool   // this client has seen that the deployment is not new
	SealsSoon  bool   // the nodes that need a seal can be sealed now, or may be once the pending checks finish
	Unverified error  // why no node can be sealed, if the reason is that the list may have been replaced
	Sealers    string // what the reader can use to begin the quarantines that are due
}

// Survey returns what is known now.
func (m *Membership) Survey() Survey {
	m.mu.Lock()
	isInForce := m.isInForce()
	m.mu.Unlock()

	return Survey{IsInForce: isInForce, WasInUse: m.wasInUse.Load(), SealsSoon: m.sealsSoon(), Unverified: m.unverifiedError(), Sealers: m.sealers()}
}

// recordFirstSeal records the seal that a node had when it was first read, or "" for none.
func (m *Membership) recordFirstSeal(text string) {
	if text == "" {
		m.metNone.Store(true)
	} else {
		m.metSeal.Store(true)
	}
}

// WasUnsealed reports whether nodes have been read, and none had a seal before this client came.
func (m *Membership) WasUnsealed() bool { return m.metNone.Load() && !m.metSeal.Load() }

// sealsSoon reports whether the nodes that need a seal can be sealed now, or may be once the pending checks finish.
func (m *Membership) sealsSoon() bool {
	if !m.needsAttention.Load() || !m.letsStatesSeal() || m.nForeign.Load() > 0 {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isListVerified() || slices.ContainsFunc(m.observations, func(s observation) bool { return !s.known || s.asked < m.freshAfter })
}

var errListUnverified = errors.New("no reachable node has this list's seal, and other nodes are unreachable, so the list may have been replaced; " +
	"start the unreachable nodes, or replace a node that is gone for good with an empty server")

// unverifiedError returns an error if all nodes have been checked, some are unreachable, and none vouches for the list,
// so that no node can be sealed. It returns nil otherwise, and also if a node has a foreign seal, which has its own
// error.
func (m *Membership) unverifiedError() error {
	m.mu.Lock()
	defer m.mu.Unlock()

	unanswered := false
	for _, s := range m.observations {
		if !s.known || s.asked < m.freshAfter {
			return nil
		}

		showsList := s.vouches || s.seal == seal.Foreign
		if s.answered && showsList {
			return nil
		}
		unanswered = unanswered || !s.answered
	}

	if !unanswered {
		return nil
	}
	return errListUnverified
}

// ForeignNodes returns the nodes whose foreign seal blocks all votes. Unless most nodes have this client's settings, it
// also includes the nodes with a left-over seal. They are checked again before each attempt, since an operator may have
// replaced their seals.
func (m *Membership) ForeignNodes() []int {
	if !m.needsAttention.Load() {
		return nil
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	var nodes []int
	ours := m.isInForce()
	for i, f := range m.foreign {
		mayBeInForce := f.err != nil && !ours
		if f.blocksAll || mayBeInForce {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// SealMismatch returns the error of one of the ForeignNodes, to explain why a call failed, or nil if there is none.
func (m *Membership) SealMismatch() error {
	if err := m.ForeignError(); err != nil || !m.needsAttention.Load() {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	// If most nodes have our settings, a left-over seal is only its own node's fault.
	if m.isInForce() {
		return nil
	}
	for _, f := range m.foreign {
		if f.err != nil {
			return f.err
		}
	}
	return nil
}
