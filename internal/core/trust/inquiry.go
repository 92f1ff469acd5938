package trust

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file shortens the quarantine after a failover, using evidence from the old master. A promoted master is first
// sealed with the long quarantine, less what spared.go takes off. Every client that acquires locks then queries the other
// servers of the group repeatedly; this is the inquiry. The first client to obtain a proof shortens the quarantine for all.
// test/model/failover.pml models the conditions.

// MaxClockAhead is how far the new master's clock may be ahead of the old master's for the replicated keys to be
// trusted. Keys are replicated with absolute expiry times, so they expire early by that much. The fixed part of the
// default Drift allows for this time.
const MaxClockAhead = 2 * time.Millisecond

// Question identifies the old master that an inquiry round asks about.
type Question struct {
	Former string // the run_id of the old master
	Epoch  int64  // the epoch under which the old master was sealed
	seal   string
}

// Peers holds the replies of a group's servers to backend.Identify.
type Peers struct {
	Master backend.Reply
	Others []Peer
}

// Peer is a server that is, or should be, a replica of the master.
type Peer struct {
	backend.Reply
	Behind time.Duration // upper bound on how far its clock is behind the master's
}

// MissesReplica reports whether the master lists more replicas than have answered. Another client may reach them all.
func (p *Peers) MissesReplica() bool {
	answered := 0
	for i := range p.Others {
		if p.Others[i].isReplica() {
			answered++
		}
	}
	return len(p.Master.Values) > answered
}

// proof is the result of an inquiry round.
type proof uint8

const (
	noProof          proof = iota
	oldMasterDemoted       // the old master no longer grants locks
	fullyReplicated        // the old master is demoted, and the new master has every lock that it granted
)

// inquiry is the result of the last round. shorten uses it once, and only if the node still has that seal.
type inquiry struct {
	found proof
	of    string // the seal that found applies to
}

// canShortenQuarantine reports whether the node is in a quarantine that an inquiry round may shorten. The origin
// names an old master (former) only if its evidence can do that.
func (n *State) canShortenQuarantine() bool {
	if n.origin.former.run == "" || n.origin.seal != n.seal.text || n.newSeal.needed {
		return false
	}
	return n.quarantine.length > 0 && n.members.mayRewriteSeal()
}

// ReadPeers records the replies to an inquiry round about q, and reports whether the seal is to be read again. That is so
// if the round has found a proof, or another client may have. isReadDue asks for that read in any case.
func (n *State) ReadPeers(q Question, peers Peers, isReadDue bool) (rereads bool) {
	n.inquiry = inquiry{found: n.judgePeers(n.originOf(q.seal), peers), of: q.seal}

	rereads = isReadDue || n.inquiry.found != noProof || peers.MissesReplica()
	n.sealing.wantRead = n.sealing.wantRead || rereads
	return rereads
}

// judgePeers returns what the servers' replies prove about the quarantine with origin o.
func (n *State) judgePeers(o origin, peers Peers) proof {
	// Only the very process that was sealed can show that it grants no more locks, and only by being a replica now.
	at := slices.IndexFunc(peers.Others, func(r Peer) bool {
		if r.Facts == nil {
			return false
		}
		if !r.isReplica() { //mutant:StillMaster false
			return false
		}
		return r.Facts.RunID == o.former.run //mutant:AnyReplica true
	})
	if o.former.run == "" || at < 0 {
		return noProof
	}

	// In a Cluster, any other server of the shard may have been its master in between.
	inCluster := n.config.Kind == Bucket
	if inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return !r.isReplica() }) { //mutant:MasterBetween false
		return noProof
	}
	old := &peers.Others[at]
	newMaster := &peers.Master
	got, _ := seal.Parse(o.seal)

	// The old master has stepped down. Each empty case is a way in which the new one may still lack a lock.
	switch {
	case newMaster.Code != backend.OK:
		// The new master has not answered.
	case newMaster.Replid != o.replid: //mutant:NoFork false
		// The new master has another history than when it was sealed.
	case !old.sharesForkWith(newMaster):
		// The old master may have accepted writes that were not replicated.
	case inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return !r.hasFollowed(newMaster) }): //mutant:ReplicaBetween false
		// Another server of the shard was promoted in between.
	case inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return r.Facts.RunID != o.former.run && r.isYounger(n.longQuarantine()) }): //mutant:RestartedBetween false
		// A restart may have hidden such a promotion.
	case old.Evicted != o.former.evicted: //mutant:OldEvicted false
		// The old master has evicted keys since it was sealed.
	case evictions(got.Replid) > 0: //mutant:HeirEvicted false
		// The new master has evicted keys.
	case got.Mode == seal.Cache && newMaster.Evicted != 0: //mutant:HeirLostLedger false // its seal has no count
		// The new master may have evicted the ledger.
	case old.Behind > MaxClockAhead: //mutant:HeirAhead false
		// The new master's clock is ahead, so replicated keys expire early.
	default:
		return fullyReplicated
	}
	return oldMasterDemoted
}

func (r *Peer) isReplica() bool {
	return r.HasFacts() && !r.Master && !r.Roleless
}

// hasFollowed reports whether the replica has followed only the old master and the new one. A replica that was promoted
// in between also shows the old master's ID as its former one, but has a current ID of its own.
func (r *Peer) hasFollowed(master *backend.Reply) bool {
	if r.Replid == master.Former {
		return true
	}
	return r.Replid == master.Replid && r.Former == master.Former
}

// isYounger reports whether the process may have started less than d ago. Loading a snapshot may then have erased the
// traces of a promotion.
func (r *Peer) isYounger(d time.Duration) bool {
	return r.Facts.UptimeSecond <= int64(d.Seconds())+1 // the uptime is in whole seconds
}

// sharesForkWith reports whether the replica has followed master from the exact offset at which master was promoted.
// Had the replica accepted one more write, it would have needed a full resync and would show no former ID.
func (r *Peer) sharesForkWith(master *backend.Reply) bool {
	if r.Replid != master.Replid { //mutant:OwnHistory false
		return false
	}

	// Two empty former IDs are equal, but show no common history.
	hasForked := r.Former != ""                                                                    //mutant:NoFork true
	return hasForked && r.Former == master.Former && r.Facts.ForkOffset == master.Facts.ForkOffset //mutant:FullSync true
}

// shorten turns the Seal call c into one that applies the inquiry's proof. If that gains nothing, c only reads.
func (n *State) shorten(c backend.Call, now clock.Moment) backend.Call {
	found := n.inquiry.found
	o := n.originOf(n.inquiry.of)
	n.inquiry.found = noProof

	var at time.Duration
	switch q := n.settings.Quarantine; {
	case found == noProof, o.former.run == "", o.seal != n.seal.text, n.newSeal.needed:
		return c // there is no proof about the current seal
	case found == fullyReplicated:
		// No lock was lost. The TTL and the timestamp stay 0, which ends the quarantine, and no further inquiry is
		// needed.
		o.former = former{}
	case o.oldMasterStopped || n.quarantine.left(now.Instant) <= q:
		return c // no more than the short quarantine is left anyway
	default:
		// The old master may have granted locks until now, so the short quarantine counts from now.
		at = n.members.sealTime(now)
		c.TTL = clock.CeilMillis(q)
	}

	got, _ := seal.Parse(o.seal)
	c.Expect = o.seal
	c.Value = n.FormatSeal(got.Spec, at, got.Replid)
	c.Shortens = true
	c.Term = n.termText(n.rewrittenEpoch(n.seal.term, n.seal.text), c.Value, now.Instant)
	o.oldMasterStopped = true
	o.seal = c.Value
	c.Origin = o.text()
	return c
}

// MayBeReplicatedTo reports whether the server may be an old master all of whose writes have reached master.
func (r *Peer) MayBeReplicatedTo(master *backend.Reply) bool {
	return r.isReplica() && master.Code == backend.OK && r.sharesForkWith(master)
}
