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
// Seals with a term below term.from are invalid, and cause a quarantine. Three steps decide term.from:
//
//  1. While the bucket is connected, a higher epoch leaves it alone if the last lookup is at most Lag ago (confirmEpoch).
//     A bucket needs longer than that to move away, fail over and return.
//  2. When the bucket connects, it becomes the owner's epoch, unless the same master has shown the bucket's seal at most
//     Lag ago (confirmOwner).
//  3. The connection check that follows lowers it again if no replica of the owner was promoted (ruleOutFailover).
//
// A seal that stays valid is rewritten with the higher epoch, so that clients without such evidence accept it too.
// A slot that was merely migrated and back needs no term: it takes its seal along, which the other owner replaces. "Moving
// slots" in docs/design/models.md has the model, and the one case that stays open.

// confirmOwner is called when the bucket connects. It records that a majority of the Cluster's masters, queried at
// asked, reported this server as the owner, under epoch. same says that the bucket's last connection led to the same
// master.
func (p *Pipeline) confirmOwner(epoch int64, same bool, asked, now clock.Moment) {
	n := p.n
	t := &p.n.term
	p.recordConfirmation(asked, now)

	// If the slot returns to an earlier owner, ruleOutFailover must not accept the seal from before it left.
	if !same { //mutant:SlotBack false
		t.elsewhere = t.epoch // the previous owner's epoch, or 0 at the first connection
	}
	if epoch < t.epoch {
		return // the lookup is older than what we know
	}

	wasFollowed := same && t.known && now.LongestSince(n.seal.read) <= n.Lag
	if !wasFollowed {
		t.from = epoch
	}

	t.epoch = epoch
	t.at = asked.Instant
	t.known = true

	// The ages only limit the trust in sentinels, which may forget an epoch. A Cluster does not.
	t.age = clock.Longest
	t.reportedAge = clock.Longest
}

// confirmEpoch is called for a connected bucket. It records that a majority of the masters, queried at asked, still
// reported the same owner, under epoch. It never invalidates a seal. If the epoch has risen during a gap in the
// lookups, it drops the connection instead, so that confirmOwner and a new connection check decide.
func (p *Pipeline) confirmEpoch(epoch int64, asked, now clock.Moment) {
	n := p.n
	t := &p.n.term
	hasRisen := epoch > t.epoch
	if hasRisen && now.LongestSince(t.at) > n.Lag {
		p.drop()
		return
	}

	p.recordConfirmation(asked, now)
	if epoch < t.epoch {
		return // the lookup is older than what we know
	}

	if hasRisen {
		n.seal.recheckTerm = true // the next closing check then finds that the stored term is to be rewritten
	}
	t.epoch = epoch
	t.at = asked.Instant
}

// ruleOutFailover accepts the seals of the owner's earlier epochs if the connection check f shows that none of its
// replicas was promoted. The owner has then only received slots. An unchanged replication ID would not prove that. A
// master that stalls during a resharding and is replaced may raise its epoch when it resumes. It then wins all its slots
// back, and has never been a replica.
//
// No replica may have left since the owner's process started. The Cluster must also list as many replicas as the owner
// reports, since a master that has stalled may not have noticed that one has left. Seals from before the epoch of another
// owner that this client has seen stay invalid.
func (n *State) ruleOutFailover(f *backend.Facts) {
	keptReplicas := !f.LostReplica          //mutant:LostReplica true
	listed := n.term.replicas >= f.Replicas //mutant:UnlistedReplica true
	if n.Kind == Bucket && keptReplicas && listed {
		n.term.from = min(n.term.from, n.term.elsewhere)
	}
}

// RecordReplicas records how many replicas the Cluster lists for the bucket's owner, for ruleOutFailover.
func (v *Voter) RecordReplicas(count int) {
	v.change(func(p *Pipeline) { p.n.term.replicas = count })
}

// ConfirmOwner is Pipeline.confirmOwner.
func (v *Voter) ConfirmOwner(epoch int64, same bool, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.confirmOwner(epoch, same, asked, clock.Quick(v.clock)) })
}

// ConfirmEpoch is Pipeline.confirmEpoch.
func (v *Voter) ConfirmEpoch(epoch int64, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.confirmEpoch(epoch, asked, clock.Quick(v.clock)) })
}
