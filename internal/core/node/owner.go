package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file keeps the term of a bucket in a Cluster, and so decides which of the bucket's seals are still valid. The
// bucket's owner is the master that serves its slot. Package cluster looks it up, and reports it here with its epoch.
//
// The danger is an owner that has lost the bucket and got it back. Its seal looks valid, but it lacks the locks that were
// granted in between (hazard H11). Getting a slot raises a master's epoch, so the seal's term is then lower than the
// owner's epoch. But the epoch also rises with every other slot that the master receives. If every higher epoch
// invalidated the seals, a resharding would quarantine buckets that have never moved.
//
// So a higher epoch raises term.from, below which seals are invalid, only if this client cannot rule out another owner in
// between. It can in two ways:
//
//   - It has followed the owner without a gap of Lag. A bucket needs longer than that to move away, fail over and return
//     (ConfirmOwner, ConfirmEpoch).
//   - The connection check shows that no replica of the owner was promoted (ruleOutFailover).
//
// A seal that stays valid is rewritten with the higher epoch, so that clients without such evidence accept it too.

// ConfirmOwner is called when the bucket connects. It records that a majority of the Cluster's masters, queried at
// asked, reported this server as the owner, under epoch. same says that the bucket's last connection led to the same
// master.
func (p *Pipeline) ConfirmOwner(epoch int64, same bool, asked, now clock.Moment) {
	n, t := p.n, &p.n.term
	p.recordConfirmation(asked, now)
	if !same { //mutant:SlotBack false
		t.elsewhere = t.epoch // still that of the previous owner; 0 at the first connection
	}
	if epoch < t.epoch {
		return // the term never goes back
	}
	wasFollowed := same && t.known && now.Since(n.seal.read) <= n.Lag
	if !wasFollowed {
		t.from = epoch
	}
	t.epoch, t.at = epoch, asked.Instant
	t.known, t.age, t.reportedAge = true, clock.Longest, clock.Longest // unlike sentinels, a Cluster never forgets its epochs
}

// ConfirmEpoch is called for a connected bucket. It records that a majority of the masters, queried at asked, still
// reported the same owner, under epoch. It never invalidates a seal. If the epoch has risen during a gap in the
// lookups, it drops the connection instead, so that ConfirmOwner and a new connection check decide.
func (p *Pipeline) ConfirmEpoch(epoch int64, asked, now clock.Moment) {
	n, t := p.n, &p.n.term
	hasRisen := epoch > t.epoch
	if hasRisen && now.Since(t.at) > n.Lag {
		p.Drop()
		return
	}
	p.recordConfirmation(asked, now)
	if epoch < t.epoch {
		return // the term never goes back
	}
	if hasRisen {
		n.seal.recheckTerm = true // the next check then finds that the stored term is to be rewritten
	}
	t.epoch, t.at = epoch, asked.Instant
}

// ruleOutFailover accepts the seals of the owner's earlier epochs if the connection check f shows that none of its
// replicas was promoted. The owner has then only received slots. Its replication ID does not show that: a master that
// stalls during a resharding and is replaced may raise its epoch afterwards, and so win all its slots back.
//
// The Cluster must list the replicas too, since a master that has stalled may not have noticed that one has left. Seals
// from before the epoch of another owner that this client has seen stay invalid.
func (n *State) ruleOutFailover(f *backend.Facts) {
	kept := !f.LostReplica                  //mutant:LostReplica true
	listed := n.term.replicas >= f.Replicas //mutant:UnlistedReplica true
	if n.Kind == Bucket && kept && listed {
		n.term.from = min(n.term.from, n.term.elsewhere)
	}
}

// RecordReplicas records how many replicas the Cluster lists for the bucket's owner, for ruleOutFailover.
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
