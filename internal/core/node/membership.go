package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is how the nodes of a list vouch for it. A node that forgot cannot say
// whether its list was replaced meanwhile (Reconfigure closes every node of the old
// one, and a node that restarts empty has forgotten that, too), so who would seal it
// asks the others first.

// observation is what a node showed when it was asked last.
type observation struct {
	asked       time.Duration // when, of our monotonic clock
	known       bool          // it was asked…
	answered    bool          // …and answered
	seal        seal.Kind
	wasReplaced bool // its seal is good, and another node had its place since
	// vouches says that a seal that was written later would show: no other node had its place
	// since this one, and it has not restarted, or has an append-only file.
	vouches bool
	ahead   time.Duration // how far its clock is ahead of our monotonic one; 0 = not known
}

// needsSeal says that the node waits to be sealed.
func (s observation) needsSeal() bool {
	return s.answered && (s.seal == seal.Missing || s.seal == seal.Stale || s.seal == seal.Ours && s.wasReplaced)
}

// sees records what node i showed, and whether who waits for a seal may go on now. Anew:
// it was not known before that this one wants a seal, so the others are asked again,
// unless they were just now, within patience.
func (d *Deployment) observe(i int, s observation, newlyUnsealed bool, maxAge time.Duration) (wake bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.isListVerified()
	s.known = true
	d.observations[i] = s
	if s.seal != seal.Foreign {
		d.clearForeign(i)
	}
	if newlyUnsealed {
		d.freshAfter = max(d.freshAfter, s.asked-maxAge)
	}
	d.needsAttention.Store(d.nForeign.Load() > 0 || slices.ContainsFunc(d.observations, observation.needsSeal))
	return newlyUnsealed || !before && d.isListVerified()
}

// isListVerified says that all nodes were asked since the last one was found that wants a seal,
// and that this list is the one in force: all of them answered, or one shows its seal
// and would show a later one. Else two nodes that forgot, cut off with a client of the
// old list, would be a majority of that (hazard H21). The mutex is held.
func (d *Deployment) isListVerified() bool {
	silent, foreign, vouched := false, false, false
	for _, s := range d.observations {
		switch {
		case !s.known || s.asked < d.freshAfter:
			return false
		case !s.answered:
			silent = true
		case s.seal == seal.Foreign:
			foreign = true
		}
		vouched = vouched || s.vouches
	}
	if foreign && !d.isInForce() {
		return false // ours may be the setting that is left over
	}
	return !silent || vouched
}

// hasOwnSeal says that some node shows this list's seal. Before there was any, every node of
// the list before had been closed: one that bears its seal has forgotten that.
func (d *Deployment) hasOwnSeal() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.observations, func(s observation) bool { return s.answered && s.seal == seal.Ours })
}

// IsInForce is inForce for a caller that does not hold the mutex.
func (d *Deployment) IsInForce() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isInForce()
}

// isInForce says that most nodes bear, or bore before they restarted, this setting's seal.
// The mutex is held.
func (d *Deployment) isInForce() bool {
	own := 0
	for _, s := range d.observations {
		if s.answered && (s.seal == seal.Ours || s.seal == seal.Stale) {
			own++
		}
	}
	return 2*own > len(d.observations)
}

// shouldObserve says that node i is to be asked for its seal, for the sake of one that wants
// its own.
func (d *Deployment) shouldObserve(i int) bool {
	if !d.needsAttention.Load() || !d.sealingEnabled.Load() || d.manualSeals.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.observations[i].answered && d.observations[i].asked < d.freshAfter
}

// MaySeal says whether a node may be sealed: not before the others vouch for the list,
// and never while one bears the seal of another. Otherwise clients of N = 3 and of
// N = 5 could both win after one restart (hazard H21).
func (d *Deployment) MaySeal() bool {
	if !d.sealingEnabled.Load() || d.manualSeals.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nForeign.Load() == 0 && d.isListVerified()
}

// SealsSoon says that nodes which want a seal get it, or will when the others were asked.
func (d *Deployment) SealsSoon() bool {
	if !d.needsAttention.Load() || !d.sealingEnabled.Load() || d.manualSeals.Load() > 0 || d.nForeign.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isListVerified() || slices.ContainsFunc(d.observations, func(s observation) bool { return !s.known || s.asked < d.freshAfter })
}

// mayRenew says that a good seal may be written anew.
func (d *Deployment) mayRenew() bool {
	return d.sealingEnabled.Load() && d.manualSeals.Load() == 0 && d.Mode == seal.Strict
}

var errListUnverified = errors.New("no reachable node has this list's seal, and other nodes are unreachable, so the list may have been replaced; " +
	"start the unreachable nodes, or replace a node that is gone for good with an empty server")

// MembershipError says why a node that forgot is not sealed although all were asked. Nil: that
// is not so.
func (d *Deployment) MembershipError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	silent := false
	for _, s := range d.observations {
		if !s.known || s.asked < d.freshAfter || s.answered && (s.vouches || s.seal == seal.Foreign) {
			return nil
		}
		silent = silent || !s.answered
	}
	if !silent {
		return nil
	}
	return errListUnverified
}

// recordQuarantineEnd records that a node with our seal abstains until then, less its lag. That is
// longer than ours where the setting before had longer leases: who forgot meanwhile
// must not vote earlier.
func (d *Deployment) recordQuarantineEnd(until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.quarantineEnd = max(d.quarantineEnd, until)
}

// extraQuarantine is by how much a quarantine that begins now has to be longer than Q.
func (d *Deployment) extraQuarantine(now time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, d.quarantineEnd-now-d.Quarantine)
}

// sealTime is the time to write into a seal: ours, or that of the nodes' median clock if
// that is later. A seal that looks older than it is ends a quarantine early for who
// reads it (hazard H22).
func (d *Deployment) sealTime(now clock.Moment) time.Duration {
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

// observeSilence records that the node does not answer.
func (n *State) observeSilence(now clock.Instant) {
	if n.Deployment.observe(n.SealIndex, observation{asked: now.Mono}, false, 0) {
		n.wakeOthers = true
	}
}

// shows records the seal that the node shows.
func (n *State) observeSeal(kind seal.Kind, newlyUnsealed, wasReplaced bool) {
	s := observation{asked: n.asked, answered: true, seal: kind, wasReplaced: wasReplaced, vouches: kind == seal.Ours && !wasReplaced || kind == seal.Stale && n.facts.AOF}
	if ahead := n.ahead.Load(); ahead != 0 {
		s.ahead = time.Duration(ahead) * time.Microsecond
	}
	if n.Deployment.observe(n.SealIndex, s, newlyUnsealed, n.Timeout) {
		n.wakeOthers = true
	}
}
