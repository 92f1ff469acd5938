package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file records the confirmations of a bucket's owner in a Cluster.

// ConfirmOwner records the epoch under which a majority of a Cluster's masters, queried at asked, reported the bucket's
// owner. same says that the owner is unchanged. A master's epoch rises with every slot that it receives, so a higher
// epoch does not indicate a failover if the same master has answered for this bucket recently, or if
// ruleOutFailover says so.
func (p *Pipeline) ConfirmOwner(epoch int64, same bool, asked, now clock.Moment) {
	n := p.n
	p.recordConfirmation(asked, now)
	t := &n.term
	if !same { //mutant:SlotBack false
		t.elsewhere = t.epoch // 0 at the first connection
	}
	same = same && t.known && now.Since(n.seal.read) <= n.Lag
	if epoch < t.epoch {
		return
	}
	t.epoch, t.at = epoch, asked.Instant
	if !same {
		t.from = epoch
	}
	t.known, t.age, t.reportedAge = true, clock.Longest, clock.Longest // a Cluster never forgets its epochs
}

// ConfirmEpoch records that a majority of the masters still reports the bucket's owner, now under epoch. It takes
// longer than Lag for a bucket to move away, fail over and return. So if two lookups are closer together than Lag, a
// higher epoch only means that the master received other slots. The stored term is then renewed, or later clients would
// conclude that the master had been replaced in between. After a longer gap the connection is dropped, and ConfirmOwner
// decides when the bucket reconnects.
func (p *Pipeline) ConfirmEpoch(epoch int64, asked, now clock.Moment) {
	n := p.n
	t := &n.term
	if epoch > t.epoch && now.Since(t.at) > n.Lag {
		p.Drop()
		return
	}
	p.recordConfirmation(asked, now)
	if epoch < t.epoch {
		return
	}
	n.seal.recheckTerm = n.seal.recheckTerm || epoch > t.epoch
	t.epoch, t.at = epoch, asked.Instant
}

// ruleOutFailover accepts the seals of a master's earlier epochs if the connection check f shows that none of its
// replicas was promoted. The master has then only received slots. Its replication ID does not show that: a master that
// stalls during a resharding and is replaced may raise its epoch afterwards, and so win all its slots back (hazard H11).
//
// The Cluster must list the replicas too, since a master that has stalled may not have noticed that one has left. The
// stored term is renewed as usual, so that older clients accept the seal as well.
func (n *State) ruleOutFailover(f *backend.Facts) {
	kept := !f.LostReplica                  //mutant:LostReplica true
	listed := n.term.replicas >= f.Replicas //mutant:UnlistedReplica true
	if n.Kind == Bucket && kept && listed {
		n.term.from = min(n.term.from, n.term.elsewhere)
	}
}

// RecordReplicas records how many replicas the Cluster lists for the bucket's owner.
func (v *Voter) RecordReplicas(count int) {
	v.change(func(p *Pipeline) { p.n.term.replicas = count })
}

// ConfirmOwner is [Pipeline.ConfirmOwner].
func (v *Voter) ConfirmOwner(epoch int64, same bool, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.ConfirmOwner(epoch, same, asked, clock.Quick(v.clock)) })
}

// ConfirmEpoch is [Pipeline.ConfirmEpoch].
func (v *Voter) ConfirmEpoch(epoch int64, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.ConfirmEpoch(epoch, asked, clock.Quick(v.clock)) })
}
