package trust

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file decides when a node that lost its seal may be sealed again. The deployment may have moved to another list of
// nodes in the meantime. Reconfigure closes every node of the old list, with a seal that this list's clients find
// foreign. But a node that restarts empty has lost that too. So before a client seals a node, it checks on the other
// nodes that its list is still the current one.
// Calls cannot be relied on to bring these checks: most buckets of a Cluster are idle, and no acquire is sent to a node
// that needs a seal. So the State asks for them (Wants.Check).

// Membership is what the nodes of one Locker have shown of their deployment: whether the list is current, whether they are N
// different servers, and whether one has a foreign seal. The States of all nodes share it. It is safe for concurrent use.
type Membership struct {
	settings seal.Settings

	// The findings, by Config.Index. Each State writes only its own element, and reads all. A change of the nodes also
	// records foreign seals. freshAfter and quarantineEnd only move forward. mu guards these.
	mu            sync.Mutex
	observations  []observation // the last observation of each node
	freshAfter    time.Duration // monotonic: observations from before this time do not count for sealing
	quarantineEnd time.Duration // monotonic end of a quarantine for an earlier setting's longer leases
	runIDs        []string      // of the servers that are currently connected
	foreign       []foreignSeal

	// These summarize the above for the hot path. They are read without mu, and change only under it.
	nForeign       atomic.Int32 // number of foreign seals that block all votes
	needsAttention atomic.Bool  // a node needs a seal, or has a foreign one

	// What the program does (use.go).
	sealingEnabled atomic.Bool  // a lock has been requested; a client that only inspects writes nothing
	isIdle         atomic.Bool  // the Locker was found idle, and the program has not used it since
	manualSeals    atomic.Int32 // InitForce and changes (Reseal, Reconfigure, Retire) in progress

	// These only choose the words of errors and notices.
	wasInUse atomic.Bool // a node has voted, or has shown a seal that this client did not write
	hasVoted atomic.Bool // a node has been found out of quarantine
	metSeal  atomic.Bool // a node had a seal when this client first read it
	metNone  atomic.Bool // a node had none then
}

// NewMembership returns a Membership whose nodes have not been checked yet.
func NewMembership(s seal.Settings) *Membership {
	s.Names = slices.Clone(s.Names)
	s.Groups = slices.Clone(s.Groups)

	n := len(s.Names)
	return &Membership{settings: s, observations: make([]observation, n), runIDs: make([]string, n), foreign: make([]foreignSeal, n)}
}

// RecheckEvery is the interval of the checks while a seal waits for the other nodes.
const RecheckEvery = time.Second

// observation is the result of the last check of a node's seal.
type observation struct {
	asked    time.Duration // monotonic time at which the check was sent
	known    bool          // the node has been checked
	answered bool          // the node replied to the check
	seal     seal.Kind
	unsealed bool // the node is waiting for a new seal, or was when it last answered
	// vouches says that the node would still have any seal written after this one: it was not replaced in between, and it
	// either has not restarted or has an append-only file.
	vouches bool
	ahead   time.Duration // the node's clock minus our monotonic clock; 0 if unknown
}

// needsSeal reports whether the node is waiting for a new seal.
func (s observation) needsSeal() bool { return s.unsealed }

// hasOwnSettings reports whether the node has shown a seal with this client's settings, valid or stale.
func (s observation) hasOwnSettings() bool {
	isOwn := s.seal == seal.Ours || s.seal == seal.Stale
	return s.answered && isOwn
}

// observe records the observation of node i, and reports whether the other nodes may now want something. newlyUnsealed
// says that the node has just been found to need a seal. Observations older than maxAge then no longer count, so those
// nodes are checked again.
func (m *Membership) observe(i int, s observation, newlyUnsealed bool, maxAge time.Duration) (wake bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	wasVerified := m.isListVerified()
	foreignBefore := m.nForeign.Load()

	s.known = true
	m.observations[i] = s
	if s.seal != seal.Foreign {
		m.clearForeign(i)
	}
	if newlyUnsealed {
		m.freshAfter = max(m.freshAfter, s.asked-maxAge)
	}

	m.needsAttention.Store(s.seal == seal.Foreign || m.nForeign.Load() > 0 || slices.ContainsFunc(m.observations, observation.needsSeal))

	// The other nodes have to read their seals again, or maySeal may have changed for them.
	return newlyUnsealed || wasVerified != m.isListVerified() || foreignBefore != m.nForeign.Load()
}

// isListVerified reports whether this client's list is known to be current. Every node must have a fresh observation,
// and either all of them answered or one of them vouches for the list. Otherwise two nodes that lost their data,
// partitioned together with a client of the old list, could form a quorum of that list (hazard H21). m.mu must be held.
func (m *Membership) isListVerified() bool {
	unanswered := false
	foreign := false
	vouched := false //mutant:NoWitness true
	for _, s := range m.observations {
		switch {
		case !s.known || s.asked < m.freshAfter:
			return false
		case !s.answered:
			unanswered = true
		case s.seal == seal.Foreign:
			foreign = true
		}
		vouched = vouched || s.vouches
	}

	if foreign && !m.isInForce() {
		return false // this client's settings may be the outdated ones
	}
	return !unanswered || vouched
}

// hasOwnSeal reports whether any node has a valid seal of this list. Every node of the previous list was closed before
// the first such seal was written, so a node that still has the previous list's seal must have lost data.
func (m *Membership) hasOwnSeal() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.observations, func(s observation) bool { return s.answered && s.seal == seal.Ours })
}

// isInForce reports whether most nodes have a seal with this client's settings, valid or stale. m.mu must be held.
func (m *Membership) isInForce() bool {
	own := 0
	for _, s := range m.observations {
		if s.hasOwnSettings() {
			own++
		}
	}
	return 2*own > len(m.observations)
}

// shouldObserve reports whether node i must be checked again because another node needs a seal.
func (m *Membership) shouldObserve(i int) bool {
	if !m.needsAttention.Load() || !m.letsStatesSeal() {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.observations[i].asked < m.freshAfter
}

// nextCheckAt returns the monotonic time at which node i is checked again, or false if no seal is waiting for the list
// to be verified. By then a node that refused its check may answer, or another client may have written the seal.
func (m *Membership) nextCheckAt(i int) (time.Duration, bool) {
	if !m.needsAttention.Load() || !m.letsStatesSeal() {
		return 0, false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.observations[i].asked + RecheckEvery, !m.isListVerified() && slices.ContainsFunc(m.observations, observation.needsSeal)
}

// maySeal reports whether a node may be sealed now. The list must be verified, and no node may have a foreign
// seal that blocks all votes. Otherwise a client with N = 3 and one with N = 5 could both win after a single restart
// (hazard H21).
func (m *Membership) maySeal() bool {
	if !m.letsStatesSeal() {
		return false
	}

	//mutant:SealEarly return true
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nForeign.Load() == 0 && m.isListVerified()
}

// recordQuarantineEnd records that a node with our seal is in quarantine until the given monotonic time, not counting
// its lag. That exceeds our own quarantine if the previous settings allowed longer leases, and a node that loses its
// data meanwhile must not vote any earlier.
func (m *Membership) recordQuarantineEnd(until time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quarantineEnd = max(m.quarantineEnd, until)
}

// extraQuarantine returns how much longer than m.settings.Quarantine a quarantine that begins now must last.
func (m *Membership) extraQuarantine(now time.Duration) time.Duration {
	// A node that has lost its data may have lost the longer leases of earlier settings too.
	//mutant:ShortSeal return 0
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(0, m.quarantineEnd-now-m.settings.Quarantine)
}

// sealTime returns the timestamp for a new seal: the later of our wall clock and the median of the nodes' clocks. A seal
// that looks older than it is would make other clients end the quarantine early (hazard H22).
func (m *Membership) sealTime(now clock.Moment) time.Duration {
	//mutant:SlowSealer return now.Wall
	m.mu.Lock()
	defer m.mu.Unlock()

	var clocks []time.Duration
	for _, s := range m.observations {
		if s.answered && s.ahead != 0 {
			clocks = append(clocks, s.ahead+now.Mono)
		}
	}
	if len(clocks) == 0 {
		return now.Wall
	}

	slices.Sort(clocks)
	return max(now.Wall, clocks[len(clocks)/2])
}

// RecordNoAnswer records that the node gave no usable answer, so that it counts as checked but vouches for nothing. A
// foreign seal that it had is forgotten, unless that is permanent.
func (n *State) RecordNoAnswer(now clock.Instant) {
	wake := n.members.observe(n.config.Index, observation{asked: now.Mono, unsealed: n.newSeal.needed}, false, 0)
	if wake {
		n.notify(Notice{Kind: OthersAffected})
	}
}

// observeSeal records the kind of seal that the node has. newlyUnsealed makes the other nodes be checked again (see
// observe). wasReplaced says that the seal is valid, but another master has replaced this one since it was written.
func (n *State) observeSeal(kind seal.Kind, newlyUnsealed, wasReplaced bool) {
	s := observation{asked: n.seal.asked, answered: true, seal: kind}
	switch kind {
	case seal.Ours:
		s.vouches = !wasReplaced
	case seal.Stale:
		s.vouches = n.server.facts.AOF // a snapshot may be older than the seal that closed this list
	}
	s.unsealed = kind == seal.Missing || kind == seal.Stale || wasReplaced

	if ahead := n.clock.ahead; ahead != 0 {
		s.ahead = time.Duration(ahead) * time.Microsecond
	}

	wake := n.members.observe(n.config.Index, s, newlyUnsealed, n.config.Timeout)
	if wake {
		n.notify(Notice{Kind: OthersAffected})
	}
}

// recordRunID records the run_id of node i. It returns an error if another node of the list is the same server (hazard
// H17).
func (m *Membership) recordRunID(i int, runID string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	// A server that is listed twice would have two votes. One that hides its run_id cannot be compared.
	for j, id := range m.runIDs {
		sameServer := id == runID && runID != ""
		if sameServer && !m.mayShareServer(i, j) { //mutant:SameServer false
			return diag.Wrong("node "+m.settings.Names[i], "", fmt.Sprintf("is the same server as node %s (run_id %.8s…); list every server once", m.settings.Names[j], runID))
		}
	}

	m.runIDs[i] = runID
	return nil
}

// mayShareServer reports whether nodes i and j are allowed to have the same run_id.
func (m *Membership) mayShareServer(i, j int) bool {
	if i == j {
		return true
	}
	return m.settings.Groups != nil && m.settings.Groups[i] == m.settings.Groups[j]
}

// forgetRunID clears the run_id of node i, after its connection has closed.
func (m *Membership) forgetRunID(i int) {
	m.mu.Lock()
	m.runIDs[i] = ""
	m.mu.Unlock()
}
