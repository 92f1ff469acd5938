package node

import "github.com/redlock-go/redlock/internal/core/clock"

// This file tells the Locker's Demand when its leases can spare a slow node. While the other nodes are a quorum, the leases
// never end, so a fleet of holders would keep an overloaded server down for good.
//
// A node that has not answered at all is no reason for that. It may be behind a black hole, and once that is over it must get
// the leases' keys back before another node fails. The Demand is the Locker's, so a silent node is spared beside a slow one.

// trouble is how a node stands for the leases.
type trouble uint8

const (
	noTrouble   trouble = iota
	mayNotRenew         // it is down, refuses writes or is in quarantine
	answersLate         // it is slow, which more connections would make worse
)

func (p *Pipeline) trouble(now clock.Moment) trouble {
	n := p.n
	switch {
	case p.slow:
		return answersLate
	case p.failure != nil, p.refusal.isOn, n.standing.hasDenied:
		return mayNotRenew
	case n.newSeal.needed, n.quarantine.left(now.Instant) > 0:
		return mayNotRenew
	}
	return noTrouble
}

// reportTrouble tells the Deployment if the node's trouble has changed. v.mu must be held.
func (v *Voter) reportTrouble(now clock.Moment) {
	present := v.state.Pipeline.trouble(now)
	if present != v.trouble {
		v.trouble = present
		v.state.Deployment.recordTrouble(v.state.Config, present)
	}
}

// troubledNode is an element of Deployment.troubles.
type troubledNode struct {
	vote    int
	trouble trouble
}

// recordTrouble records the trouble of the node c, and tells the Demand whether a slow node can be spared.
func (d *Deployment) recordTrouble(c Config, t trouble) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.troubles[c.SealIndex] = troubledNode{c.Index, t}

	// A Cluster's vote counts as troubled if any of its buckets is.
	isAnySlow := false
	troubledVotes := make(map[int]bool)
	for _, n := range d.troubles {
		isAnySlow = isAnySlow || n.trouble == answersLate
		if n.trouble != noTrouble {
			troubledVotes[n.vote] = true
		}
	}

	othersAreQuorum := 2*(d.N-len(troubledVotes)) > d.N
	d.isShortOfVotes.Store(!othersAreQuorum)
	d.Demand.RecordSpare(isAnySlow && othersAreQuorum)
}
