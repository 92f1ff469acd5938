package node

import "github.com/redlock-go/redlock/internal/core/clock"

// This file records the confirmations of a bucket's owner in a Cluster.

// ConfirmOwner records the epoch under which a majority of a Cluster's masters, queried at asked, reported the bucket's
// owner. same says that the owner is unchanged. A master's epoch rises with every slot that it receives, so a higher
// epoch does not indicate a failover if the same master has answered for this bucket recently.
func (n *State) ConfirmOwner(epoch int64, same bool, asked, now clock.Moment) {
	n.recordConfirmation(asked, now)
	t := &n.term
	same = same && t.known && now.Since(n.seal.read) <= n.Lag
	if epoch < t.epoch {
		return
	}
	if t.epoch, t.at = epoch, asked.Instant; !same {
		t.from = epoch
	}
	t.known, t.age, t.reportedAge = true, clock.Longest, clock.Longest // a Cluster never forgets its epochs
}

// ConfirmEpoch records that a majority of the masters still reports the bucket's owner, now under epoch. It takes
// longer than Lag for a bucket to move away, fail over and return. So if two lookups are closer together than Lag, a
// higher epoch only means that the master received other slots. The stored term is then renewed, or later clients would
// conclude that the master had been replaced in between. After a longer gap the connection is dropped, and ConfirmOwner
// decides when the bucket reconnects.
func (n *State) ConfirmEpoch(epoch int64, asked, now clock.Moment) {
	t := &n.term
	if epoch > t.epoch && now.Since(t.at) > n.Lag {
		n.Pipeline.Drop()
		return
	}
	if n.recordConfirmation(asked, now); epoch < t.epoch {
		return
	}
	n.seal.recheckTerm = n.seal.recheckTerm || epoch > t.epoch
	t.epoch, t.at = epoch, asked.Instant
}

// ConfirmOwner is [State.ConfirmOwner].
func (v *Voter) ConfirmOwner(epoch int64, same bool, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.n.ConfirmOwner(epoch, same, asked, clock.Quick(v.clock)) })
}

// ConfirmEpoch is [State.ConfirmEpoch].
func (v *Voter) ConfirmEpoch(epoch int64, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.n.ConfirmEpoch(epoch, asked, clock.Quick(v.clock)) })
}
