//go:build instrumented

package play

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file checks the lemma of docs/design/safety.md: no node backs two conflicting tokens at once, whether or not either
// has a quorum. A fault of the lock breaks it long before two clients hold the lock.

// processRules are the library's rules, and tell whose a token is.
type processRules struct {
	protocol.Rules
	p *process
}

// backedToken is an attempt or a lease that a node has backed.
type backedToken struct {
	*protocol.State
	p *process
}

// isBackedBy reports whether node i backs the token now, by the clock of its process.
func (t backedToken) isBackedBy(i int) bool { return t.Nodes[i].Backing.Lasts(t.p.clock.instant()) }

// conflictsWith reports whether the two tokens have a lock in common, which not both only read.
func (t backedToken) conflictsWith(other backedToken) bool {
	if t.Shared && other.Shared {
		return false
	}
	if t.isCopy() != other.isCopy() { // they are different keys
		return false
	}
	return slices.ContainsFunc(t.Names(), func(name string) bool { return slices.Contains(other.Names(), name) })
}

func (t backedToken) isCopy() bool { return t.RoutingKey == stormBucket }

// outlastsQuorum reports whether the token is a lease that is valid for longer than a quorum backs it.
func (t backedToken) outlastsQuorum() bool {
	lasting := 0
	for i := range t.Nodes {
		if t.Nodes[i].Backing.End() >= t.Validity.End() {
			lasting++
		}
	}
	return t.Phase == protocol.Held && lasting <= len(t.Nodes)/2
}

// observeBacking is the schedule's Observer. Its receiver is a token that has just got a node's backing.
func (s *storm) observeBacking(receiver any) {
	state := receiver.(*protocol.State)
	t := backedToken{state, state.Rules.(processRules).p}
	s.everBacked[t.ID] = true
	if !slices.Contains(s.backed, t) {
		s.backed = append(s.backed, t)
	}
	s.checkLemma()
	if s.faults.afterBacking != nil {
		s.faults.afterBacking(s, t)
	}
}

// isOutsideLemma reports whether the lemma says nothing of a token. Break deletes keys that are still backed, and a mutex
// of package redsync trusts its keys for longer than a quarantine.
func (s *storm) isOutsideLemma(t backedToken) bool { return s.brokenTokens[t.ID] || t.ByValue }

// checkLemma runs after every batch and every new backing. It also requires that no lease outlasts the backing of a quorum.
func (s *storm) checkLemma() {
	s.backed = slices.DeleteFunc(s.backed, func(t backedToken) bool { return s.isOutsideLemma(t) || t.IsDeletable() })
	for k, t := range s.backed {
		if t.outlastsQuorum() {
			s.violated("process %d has a lease of %s that is valid for longer than a quorum backs it", t.p.id, t.Name)
		}
		for _, earlier := range s.backed[:k] {
			s.checkNoCommonBacker(earlier, t)
		}
	}
}

func (s *storm) checkNoCommonBacker(a, b backedToken) {
	for i := range a.Nodes {
		if a.isBackedBy(i) && b.isBackedBy(i) && a.conflictsWith(b) {
			s.violated("node %d backs two tokens of %s, of the processes %d and %d", i, a.Name, a.p.id, b.p.id)
		}
	}
}

// checkWasBacked requires that observeBacking has seen the token of a new lease. Otherwise the lemma would hold for lack of tokens.
func (s *storm) checkWasBacked(g *grant) {
	if !s.everBacked[g.lease.Token()] {
		s.violated("process %d has %s, and no backing of it was observed: see package instrument", g.p.id, g.name)
	}
}
