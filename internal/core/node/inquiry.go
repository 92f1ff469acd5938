package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file shortens the quarantine after a failover, using evidence from the old master. A promoted master is always
// sealed with the long quarantine first. Every client that acquires locks then queries the other servers of the group
// repeatedly; this is the inquiry. The first client to obtain a proof shortens the quarantine for all.
// test/model/failover.pml models the conditions.

// MaxClockAhead is how far the new master's clock may be ahead of the old master's for the replicated keys to be
// trusted. Keys are replicated with absolute expiry times, so they expire early by that much. The drift allowance of
// every lease already includes this time.
const MaxClockAhead = 2 * time.Millisecond

// The bounds of the backoff between inquiry rounds. It starts at a reply, so it does not depend on the round-trip time.
const (
	firstInquiryWait = 25 * time.Millisecond // each further wait is a quarter longer
	maxInquiryWait   = time.Second
)

// crowdInquiryWait is the pause between all rounds if the server is crowded.
const crowdInquiryWait = 2 * maxInquiryWait

// InquiryLinger is for how long the connections of an inquiry round are kept for the next. All clients inquire at once, and
// a handshake costs a server far more than a query.
const InquiryLinger = 3 * maxInquiryWait

// Question identifies the old master that an inquiry round asks about.
type Question struct {
	Former string // the run_id of the old master
	Epoch  int64  // the epoch under which the old master was sealed
	seal   string
}

// Peers holds the replies of a group's servers to [IdentifyCalls].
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

// inquiry is the progress of the inquiry about the current quarantine. readOrigin starts it afresh for a new master.
type inquiry struct {
	// The rounds, one at a time. beginInquiry sets out. Pipeline.inquired clears it, and lengthens the pause before the next.
	out  bool
	wait time.Duration // the pause after the last round; 0 before the first has ended
	next time.Duration // monotonic: the earliest time of the next round

	// The result of the last round. shorten uses it once, and only if the node still has that seal.
	found proof
	of    string // the seal that found applies to

	// Whether a bucket rereads its seal after a round without a proof. Pipeline.inquired sets readAt, and clears hasCallers.
	readAt     time.Duration // monotonic: it does from then on
	hasCallers bool          // it does since a call has come
}

// canShortenQuarantine reports whether the node is in a quarantine that another inquiry round may shorten. The origin
// names an old master (former) only if its evidence can do that.
func (n *State) canShortenQuarantine() bool {
	if n.origin.former.run == "" || n.origin.seal != n.seal.text || n.newSeal.needed {
		return false
	}
	return n.quarantine.length > 0 && n.inquiry.next < n.quarantine.end() && n.Deployment.mayRewriteSeal()
}

// MayProveHandover reports whether the node needs a new seal, whose quarantine an inquiry may then end at once.
func (v *Voter) MayProveHandover() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool { return n.newSeal.needed && n.newSeal.cause.former.run != "" })
}

// isInquiryDue reports whether an inquiry round should begin now.
func (n *State) isInquiryDue(now clock.Moment) bool {
	busy := n.inquiry.out || n.sealing.wantRead || n.sealing.out
	return n.canShortenQuarantine() && !busy && now.Mono >= n.inquiry.next
}

// isInFirstInquiry reports whether the first inquiry round, or the Seal call that applies its proof, has yet to end.
func (n *State) isInFirstInquiry() bool {
	if n.inquiry.wait == 0 {
		return true
	}
	return n.inquiry.wait == firstInquiryWait && n.sealing.wantRead
}

// beginInquiry marks a round as in progress, and returns the step that performs it.
func (n *State) beginInquiry() Step {
	n.inquiry.out = true
	return Step{Want: WantInquiry, Question: Question{Former: n.origin.former.run, Epoch: n.origin.former.epoch, seal: n.seal.text}}
}

// bucketReadEvery is how often a bucket without callers rereads its seal while its rounds prove nothing. A read after each
// round would cost the new master one for each of its buckets, from every client.
const bucketReadEvery = 4 * time.Second

// inquired completes a WantInquiry. The seal is reread after a proof, and also without one, because another client may have
// found one. A bucket does that less often while no client is likely to.
func (p *Pipeline) inquired(q Question, peers Peers, now clock.Moment) {
	n := p.n
	last := n.inquiry
	wait := min(max(last.wait*5/4, firstInquiryWait), maxInquiryWait)
	found := n.judgePeers(n.originOf(q.seal), peers)

	// One proof serves all clients, and some client of a crowd is always asking.
	pause := wait
	if n.Patience.IsCrowded() {
		pause = crowdInquiryWait
	}
	n.inquiry = inquiry{wait: wait, next: now.Mono + n.Deployment.Jitter.Shorten(pause), found: found, of: q.seal, readAt: last.readAt}

	isReadDue := last.wait == 0 || last.hasCallers || now.Mono >= last.readAt
	mayBeProven := found != noProof || peers.MissesReplica()
	if n.Kind != Bucket || mayBeProven || isReadDue {
		n.sealing.wantRead = true
		n.inquiry.readAt = now.Mono + n.Deployment.Jitter.Shorten(bucketReadEvery)
	}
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
	inCluster := n.Kind == Bucket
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
	case inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return r.Facts.RunID != o.former.run && r.isYounger(n.Quarantine()) }): //mutant:RestartedBetween false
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
	return hasFacts(&r.Reply) && !r.Master && !r.Roleless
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
	switch q := n.Deployment.Quarantine; {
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
		at = n.Deployment.sealTime(now)
		c.TTL = clock.CeilMillis(q)
	}

	got, _ := seal.Parse(o.seal)
	c.Expect = o.seal
	c.Value = n.formatSeal(got.Spec, at, got.Replid)
	c.Shortens = true
	c.Term = n.termText(n.rewrittenEpoch(n.seal.term, n.seal.text), c.Value, now.Instant)
	o.oldMasterStopped = true
	o.seal = c.Value
	c.Origin = o.text()
	return c
}
