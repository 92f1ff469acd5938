package trust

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
//  1. While the bucket is connected, a higher epoch leaves it alone if the last lookup is at most Lag ago (learnOwner).
//     A bucket needs longer than that to move away, fail over and return.
//  2. When the bucket connects, it becomes the owner's epoch, unless the same master has shown the bucket's seal at most
//     Lag ago (learnNewConnection).
//  3. The connection check that follows lowers it again if no replica of the owner was promoted (ruleOutFailover).
//
// A seal that stays valid is rewritten with the higher epoch, so that clients without such evidence accept it too.
// A slot that was merely migrated and back needs no term: it takes its seal along, which the other owner replaces. "Moving
// slots" in docs/design/models.md has the model, and the one case that stays open.

// learnOwner records the epoch of the owner that c names. On a connected bucket it never invalidates a seal. It returns false if
// the epoch has risen there during a gap in the lookups, so that a new connection and its check have to decide.
func (n *State) learnOwner(c Confirmation, at Arrival) (isExplained bool) {
	t := &n.term
	hasRisen := c.Epoch > t.epoch
	switch {
	case at.IsConnecting:
		n.learnNewConnection(c, at.Now)
	case hasRisen && at.Now.LongestSince(t.at) > n.config.Lag:
		return false
	case hasRisen:
		n.seal.recheckTerm = true // the next closing check then finds that the stored term is to be rewritten
	}

	// A lower epoch is from a lookup that is older than what we know.
	if c.Epoch >= t.epoch {
		t.epoch = c.Epoch
		t.at = c.AsOf
	}
	return true
}

// learnNewConnection decides which terms are valid on the owner to which the bucket is connecting.
func (n *State) learnNewConnection(c Confirmation, now clock.Instant) {
	t := &n.term
	t.replicas = c.Replicas

	// If the slot returns to an earlier owner, ruleOutFailover must not accept the seal from before it left.
	isSame := c.ID == n.confirmed.ID
	if !isSame { //mutant:SlotBack false
		t.elsewhere = t.epoch // the previous owner's epoch, or 0 at the first connection
	}

	wasFollowed := isSame && t.known && now.LongestSince(n.seal.read) <= n.config.Lag
	if !wasFollowed && c.Epoch >= t.epoch {
		t.from = c.Epoch
	}

	// The ages only limit the trust in sentinels, which may forget an epoch. A Cluster does not.
	t.known = true
	t.age = clock.Longest
	t.reportedAge = clock.Longest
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
	if n.config.Kind == Bucket && keptReplicas && listed {
		n.term.from = min(n.term.from, n.term.elsewhere)
	}
}
