package node

import "github.com/redlock-go/redlock/internal/core/clock"

// This file tells the Deployment whether the nodes without trouble are a quorum. If not, a call has a reason to wait for a
// node that was down at its last try (redial.go).

// isTroubled reports whether the node is slow or down, refuses writes or is in quarantine.
func (p *Pipeline) isTroubled(now clock.Moment) bool {
	if p.slow || p.failure != nil || p.refusal.isOn || p.standing.hasDenied {
		return true
	}
	return p.isInQuarantine(now)
}

// reportTrouble tells the Deployment if the node's trouble has begun or ended. v.mu must be held.
func (v *Voter) reportTrouble(now clock.Moment) {
	isTroubled := v.pipeline.isTroubled(now)
	if isTroubled != v.isTroubled {
		v.isTroubled = isTroubled
		v.pipeline.Deployment.recordTrouble(v.pipeline.Config, isTroubled)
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

// isInQuarantine reports whether the node's quarantine runs, or is about to begin.
func (p *Pipeline) isInQuarantine(now clock.Moment) bool {
	status := p.trust.Status(now)
	return status.NeedsSeal || status.QuarantineLeft > 0
}
