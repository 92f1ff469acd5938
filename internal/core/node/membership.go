package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file decides when a node that lost its seal may be sealed again. The deployment may have moved to another list of
// nodes in the meantime. Reconfigure closes every node of the old list, with a seal that this list's clients find
// foreign. But a node that restarts empty has lost that too. So before a client seals a node, it checks on the other
// nodes that its list is still the current one.
// Calls cannot be relied on to bring these checks: most buckets of a Cluster are idle, and no acquire is sent to a node
// that needs a seal. So the pipelines send them by themselves (wantsCheck).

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

// observe records the observation of node i, and reports whether the other pipelines should be woken. newlyUnsealed
// says that the node has just been found to need a seal. Observations older than maxAge then no longer count, so those
// nodes are checked again.
func (d *Deployment) observe(i int, s observation, newlyUnsealed bool, maxAge time.Duration) (wake bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	wasVerified := d.isListVerified()
	foreignBefore := d.nForeign.Load()

	s.known = true
	d.observations[i] = s
	if s.seal != seal.Foreign {
		d.clearForeign(i)
	}
	if newlyUnsealed {
		d.freshAfter = max(d.freshAfter, s.asked-maxAge)
	}

	d.needsAttention.Store(s.seal == seal.Foreign || d.nForeign.Load() > 0 || slices.ContainsFunc(d.observations, observation.needsSeal))

	// The other pipelines have to read their seals again, or MaySeal may have changed for them.
	return newlyUnsealed || wasVerified != d.isListVerified() || foreignBefore != d.nForeign.Load()
}

// isListVerified reports whether this client's list is known to be current. Every node must have a fresh observation,
// and either all of them answered or one of them vouches for the list. Otherwise two nodes that lost their data,
// partitioned together with a client of the old list, could form a quorum of that list (hazard H21). d.mu must be held.
func (d *Deployment) isListVerified() bool {
	unanswered := false
	foreign := false
	vouched := false //mutant:NoWitness true
	for _, s := range d.observations {
		switch {
		case !s.known || s.asked < d.freshAfter:
			return false
		case !s.answered:
			unanswered = true
		case s.seal == seal.Foreign:
			foreign = true
		}
		vouched = vouched || s.vouches
	}

	if foreign && !d.isInForce() {
		return false // this client's settings may be the outdated ones
	}
	return !unanswered || vouched
}

// hasOwnSeal reports whether any node has a valid seal of this list. Every node of the previous list was closed before
// the first such seal was written, so a node that still has the previous list's seal must have lost data.
func (d *Deployment) hasOwnSeal() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.observations, func(s observation) bool { return s.answered && s.seal == seal.Ours })
}

// IsInForce reports whether most nodes have this client's settings in their seal. It acquires d.mu.
func (d *Deployment) IsInForce() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isInForce()
}

// isInForce reports whether most nodes have a seal with this client's settings, valid or stale. d.mu must be held.
func (d *Deployment) isInForce() bool {
	own := 0
	for _, s := range d.observations {
		if s.hasOwnSettings() {
			own++
		}
	}
	return 2*own > len(d.observations)
}

// shouldObserve reports whether node i must be checked again because another node needs a seal.
func (d *Deployment) shouldObserve(i int) bool {
	if !d.needsAttention.Load() || !d.letsPipelinesSeal() {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.observations[i].asked < d.freshAfter
}

// nextCheckAt returns the monotonic time at which node i is checked again, or false if no seal is waiting for the list
// to be verified. By then a node that refused its check may answer, or another client may have written the seal.
func (d *Deployment) nextCheckAt(i int) (time.Duration, bool) {
	if !d.needsAttention.Load() || !d.letsPipelinesSeal() {
		return 0, false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.observations[i].asked + MaxSealWait, !d.isListVerified() && slices.ContainsFunc(d.observations, observation.needsSeal)
}

// wantsCheck reports whether the node's seal must be read now, even if no call is queued.
func (n *State) wantsCheck(now clock.Moment) bool {
	at, ok := n.Deployment.nextCheckAt(n.SealIndex)
	due := ok && now.Mono >= at
	mayBeSealedNow := n.leftEmpty && !n.Deployment.isIdle.Load()
	return due || mayBeSealedNow || n.Deployment.shouldObserve(n.SealIndex)
}

// MaySeal reports whether a pipeline may seal its node now. The list must be verified, and no node may have a foreign
// seal that blocks all votes. Otherwise a client with N = 3 and one with N = 5 could both win after a single restart
// (hazard H21).
func (d *Deployment) MaySeal() bool {
	if !d.letsPipelinesSeal() {
		return false
	}

	//mutant:SealEarly return true
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nForeign.Load() == 0 && d.isListVerified()
}

// SealsSoon reports whether the nodes that need a seal can be sealed now, or may be once the pending checks finish.
func (d *Deployment) SealsSoon() bool {
	if !d.needsAttention.Load() || !d.letsPipelinesSeal() || d.nForeign.Load() > 0 {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isListVerified() || slices.ContainsFunc(d.observations, func(s observation) bool { return !s.known || s.asked < d.freshAfter })
}

// mayRewriteSeal reports whether a pipeline may rewrite a valid seal.
func (d *Deployment) mayRewriteSeal() bool {
	return d.letsPipelinesSeal() && d.HasQuarantine()
}

// letsPipelinesSeal reports whether sealing is enabled, and no Init or change of the nodes or settings is in progress.
func (d *Deployment) letsPipelinesSeal() bool {
	return d.sealingEnabled.Load() && d.manualSeals.Load() == 0
}

var errListUnverified = errors.New("no reachable node has this list's seal, and other nodes are unreachable, so the list may have been replaced; " +
	"start the unreachable nodes, or replace a node that is gone for good with an empty server")

// MembershipError returns an error if all nodes have been checked, some are unreachable, and none vouches for the list,
// so that no node can be sealed. It returns nil otherwise, and also if a node has a foreign seal, which has its own
// error.
func (d *Deployment) MembershipError() error {
	d.mu.Lock()
	defer d.mu.Unlock()

	unanswered := false
	for _, s := range d.observations {
		if !s.known || s.asked < d.freshAfter {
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

// recordQuarantineEnd records that a node with our seal is in quarantine until the given monotonic time, not counting
// its lag. That exceeds our own quarantine if the previous settings allowed longer leases, and a node that loses its
// data meanwhile must not vote any earlier.
func (d *Deployment) recordQuarantineEnd(until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.quarantineEnd = max(d.quarantineEnd, until)
}

// extraQuarantine returns how much longer than d.Quarantine a quarantine that begins now must last.
func (d *Deployment) extraQuarantine(now time.Duration) time.Duration {
	// A node that has lost its data may have lost the longer leases of earlier settings too.
	//mutant:ShortSeal return 0
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, d.quarantineEnd-now-d.Quarantine)
}

// sealTime returns the timestamp for a new seal: the later of our wall clock and the median of the nodes' clocks. A seal
// that looks older than it is would make other clients end the quarantine early (hazard H22).
func (d *Deployment) sealTime(now clock.Moment) time.Duration {
	//mutant:SlowSealer return now.Wall
	d.mu.Lock()
	defer d.mu.Unlock()

	var clocks []time.Duration
	for _, s := range d.observations {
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

// observeNoAnswer records that the node gave no usable answer, so that it counts as checked but vouches for nothing. A
// foreign seal that it had is forgotten, unless that is permanent.
func (n *State) observeNoAnswer(now clock.Instant) {
	wake := n.Deployment.observe(n.SealIndex, observation{asked: now.Mono, unsealed: n.newSeal.needed}, false, 0)
	if wake {
		n.reports.wakeOthers = true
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

	if ahead := n.clock.ahead.Load(); ahead != 0 {
		s.ahead = time.Duration(ahead) * time.Microsecond
	}

	wake := n.Deployment.observe(n.SealIndex, s, newlyUnsealed, n.Timeout)
	if wake {
		n.reports.wakeOthers = true
	}
}
