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

// sight is what a node showed when it was asked last.
type sight struct {
	asked time.Duration // when, of our monotonic clock
	known bool          // it was asked…
	said  bool          // …and answered
	seal  seal.Kind
	back  bool // its seal is good, and another node had its place since
	// keeps says that a seal that was written later would show: no other node had its place
	// since this one, and it has not restarted, or has an append-only file.
	keeps bool
	ahead time.Duration // how far its clock is ahead of our monotonic one; 0 = not known
}

// wants says that the node waits to be sealed.
func (s sight) wants() bool {
	return s.said && (s.seal == seal.Missing || s.seal == seal.Stale || s.seal == seal.Ours && s.back)
}

// sees records what node i showed, and whether who waits for a seal may go on now. Anew:
// it was not known before that this one wants a seal, so the others are asked again,
// unless they were just now, within patience.
func (d *Deployment) sees(i int, s sight, anew bool, patience time.Duration) (goOn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.settled()
	s.known = true
	d.sights[i] = s
	if s.seal != seal.Foreign {
		d.notForeign(i)
	}
	if anew {
		d.need = max(d.need, s.asked-patience)
	}
	d.unsettled.Store(d.nForeign.Load() > 0 || slices.ContainsFunc(d.sights, sight.wants))
	return anew || !before && d.settled()
}

// settled says that all nodes were asked since the last one was found that wants a seal,
// and that this list is the one in force: all of them answered, or one shows its seal
// and would show a later one. Else two nodes that forgot, cut off with a client of the
// old list, would be a majority of that (hazard H21). The mutex is held.
func (d *Deployment) settled() bool {
	silent, foreign, witness := false, false, false
	for _, s := range d.sights {
		switch {
		case !s.known || s.asked < d.need:
			return false
		case !s.said:
			silent = true
		case s.seal == seal.Foreign:
			foreign = true
		}
		witness = witness || s.keeps
	}
	if foreign && !d.inForce() {
		return false // ours may be the setting that is left over
	}
	return !silent || witness
}

// opened says that some node shows this list's seal. Before there was any, every node of
// the list before had been closed: one that bears its seal has forgotten that.
func (d *Deployment) opened() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.sights, func(s sight) bool { return s.said && s.seal == seal.Ours })
}

// IsInForce is inForce for a caller that does not hold the mutex.
func (d *Deployment) IsInForce() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.inForce()
}

// inForce says that most nodes bear, or bore before they restarted, this setting's seal.
// The mutex is held.
func (d *Deployment) inForce() bool {
	own := 0
	for _, s := range d.sights {
		if s.said && (s.seal == seal.Ours || s.seal == seal.Stale) {
			own++
		}
	}
	return 2*own > len(d.sights)
}

// looksAt says that node i is to be asked for its seal, for the sake of one that wants
// its own.
func (d *Deployment) looksAt(i int) bool {
	if !d.unsettled.Load() || !d.wanted.Load() || d.byHand.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sights[i].said && d.sights[i].asked < d.need
}

// MaySeal says whether a node may be sealed: not before the others vouch for the list,
// and never while one bears the seal of another. Otherwise clients of N = 3 and of
// N = 5 could both win after one restart (hazard H21).
func (d *Deployment) MaySeal() bool {
	if !d.wanted.Load() || d.byHand.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nForeign.Load() == 0 && d.settled()
}

// SealsSoon says that nodes which want a seal get it, or will when the others were asked.
func (d *Deployment) SealsSoon() bool {
	if !d.unsettled.Load() || !d.wanted.Load() || d.byHand.Load() > 0 || d.nForeign.Load() > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settled() || slices.ContainsFunc(d.sights, func(s sight) bool { return !s.known || s.asked < d.need })
}

// mayRenew says that a good seal may be written anew.
func (d *Deployment) mayRenew() bool {
	return d.wanted.Load() && d.byHand.Load() == 0 && d.Mode == seal.Strict
}

var errNoWitness = errors.New("no reachable node has this list's seal, and other nodes are unreachable, so the list may have been replaced; " +
	"start the unreachable nodes, or replace a node that is gone for good with an empty server")

// MembershipError says why a node that forgot is not sealed although all were asked. Nil: that
// is not so.
func (d *Deployment) MembershipError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	silent := false
	for _, s := range d.sights {
		if !s.known || s.asked < d.need || s.said && (s.keeps || s.seal == seal.Foreign) {
			return nil
		}
		silent = silent || !s.said
	}
	if !silent {
		return nil
	}
	return errNoWitness
}

// abstainsUntil records that a node with our seal abstains until then, less its lag. That is
// longer than ours where the setting before had longer leases: who forgot meanwhile
// must not vote earlier.
func (d *Deployment) abstainsUntil(until time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.longer = max(d.longer, until)
}

// beyond is by how much a quarantine that begins now has to be longer than Q.
func (d *Deployment) beyond(now time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(0, d.longer-now-d.Quarantine)
}

// wall is the time to write into a seal: ours, or that of the nodes' median clock if
// that is later. A seal that looks older than it is ends a quarantine early for who
// reads it (hazard H22).
func (d *Deployment) wall(now clock.Moment) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	var clocks []time.Duration
	for _, s := range d.sights {
		if s.said && s.ahead != 0 {
			clocks = append(clocks, s.ahead+now.Mono)
		}
	}
	if len(clocks) == 0 {
		return now.Wall
	}
	slices.Sort(clocks)
	return max(now.Wall, clocks[len(clocks)/2])
}

// silent records that the node does not answer.
func (n *State) silent(now clock.Instant) {
	if n.Deployment.sees(n.SealIndex, sight{asked: now.Mono}, false, 0) {
		n.askedLast = true
	}
}

// shows records the seal that the node shows.
func (n *State) shows(kind seal.Kind, anew, back bool) {
	s := sight{asked: n.asked, said: true, seal: kind, back: back, keeps: kind == seal.Ours && !back || kind == seal.Stale && n.facts.AOF}
	if ahead := n.ahead.Load(); ahead != 0 {
		s.ahead = time.Duration(ahead) * time.Microsecond
	}
	if n.Deployment.sees(n.SealIndex, s, anew, n.Timeout) {
		n.askedLast = true
	}
}
