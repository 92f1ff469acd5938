package node

import "github.com/redlock-go/redlock/internal/core/clock"

// This file tells the Deployment whether the nodes without trouble are a quorum. If not, a call has a reason to wait for a
// node that was down at its last try (redial.go).

// isTroubled reports whether the node is slow or down, refuses writes or is in quarantine.
func (p *Pipeline) isTroubled(now clock.Moment) bool {
	n := p.n
	if p.slow || p.failure != nil || p.refusal.isOn || n.standing.hasDenied {
		return true
	}
	return n.newSeal.needed || n.quarantine.left(now.Instant) > 0
}

// reportTrouble tells the Deployment if the node's trouble has begun or ended. v.mu must be held.
func (v *Voter) reportTrouble(now clock.Moment) {
	isTroubled := v.state.Pipeline.isTroubled(now)
	if isTroubled != v.isTroubled {
		v.isTroubled = isTroubled
		v.state.Deployment.recordTrouble(v.state.Config, isTroubled)
	}
}

// troubledNode is an element of Deployment.troubles.
type troubledNode struct {
	vote       int
	isTroubled bool
}

// recordTrouble records whether the node c is in trouble.
func (d *Deployment) recordTrouble(c Config, isTroubled bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.troubles[c.SealIndex] = troubledNode{c.Index, isTroubled}

	// A Cluster's vote counts as troubled if any of its buckets is.
	troubledVotes := make(map[int]bool)
	for _, n := range d.troubles {
		if n.isTroubled {
			troubledVotes[n.vote] = true
		}
	}

	othersAreQuorum := 2*(d.N-len(troubledVotes)) > d.N
	d.isShortOfVotes.Store(!othersAreQuorum)
}
