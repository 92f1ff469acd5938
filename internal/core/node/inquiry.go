package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file cuts the quarantine after a failover short, on the word of the old master. A promoted master is always
// sealed with the whole quarantine first. Then every client that locks asks the other servers of its group, again and
// again, and the first that has the proof changes the quarantine for all. test/model/failover.pml has the conditions.

// MaxClockAhead is how far a new master's clock may be ahead of the old one's, for its copies of the keys to be relied on.
// They end by a date, so they end early by that much. Every validity has this time taken off for drift.
const MaxClockAhead = 2 * time.Millisecond

// The pauses between two rounds of an inquiry. They begin with an answer, so the round trip does not matter.
const (
	firstInquiryWait = 25 * time.Millisecond
	maxInquiryWait   = time.Second
)

// Question is what a round of an inquiry is about.
type Question struct {
	Former string // the run_id of the old master
	Epoch  int64  // under which it was sealed
	seal   string
}

// Peers is what the servers of a group have said of themselves, each in reply to [Describe].
type Peers struct {
	Master backend.Reply
	Others []Peer
}

// Peer is a server that is, or should be, a replica of the master.
type Peer struct {
	backend.Reply
	Behind time.Duration // the most that its clock is behind the master's
}

// proof is what a round of an inquiry has proved.
type proof uint8

const (
	noProof          proof = iota
	oldMasterDemoted       // the old master grants no more
	fullyReplicated        // …and the new one has all that it granted
)

// inquiry is how far the questions about a quarantine have come.
type inquiry struct {
	out   bool          // a WantInquiry is out
	wait  time.Duration // since the last round; 0 before the first
	next  time.Duration // monotonic: none before
	found proof         // is to be written…
	of    string        // …over this seal
}

// canShortenQuarantine reports whether the node is in a quarantine that a further round of questions may cut.
func (n *State) canShortenQuarantine() bool {
	return n.origin.former.run != "" && n.origin.seal == n.sealText && !n.needSeal &&
		n.quarLen > 0 && n.inquiry.next < n.quarFrom.Mono+n.quarLen && n.Deployment.mayRenew()
}

// isInquiryDue reports whether a round is to begin now.
func (n *State) isInquiryDue(now clock.Moment) bool {
	return n.canShortenQuarantine() && !n.inquiry.out && !n.wantRead && !n.sealing && now.Mono >= n.inquiry.next
}

// beginInquiry records that a round is out.
func (n *State) beginInquiry() Step {
	n.inquiry.out = true
	return Step{Want: WantInquiry, Question: Question{Former: n.origin.former.run, Epoch: n.origin.former.epoch, seal: n.sealText}}
}

// Inquired ends a WantInquiry. The seal is looked at in any case, since another client may have had the proof.
func (p *Pipeline) Inquired(q Question, peers Peers, now clock.Moment) {
	n := p.n
	wait := min(max(n.inquiry.wait*5/4, firstInquiryWait), maxInquiryWait)
	n.inquiry, n.wantRead = inquiry{wait: wait, next: now.Mono + wait, of: q.seal}, true
	n.inquiry.found = n.judgePeers(n.originOf(q.seal), peers)
}

// judgePeers returns what the servers' words prove of the quarantine with this origin.
func (n *State) judgePeers(o origin, peers Peers) proof {
	at := slices.IndexFunc(peers.Others, func(r Peer) bool { return r.isReplica() && r.Facts.RunID == o.former.run })
	if o.former.run == "" || at < 0 {
		return noProof
	}
	inCluster := n.Kind == Bucket // any other server of the shard may have been its master in between
	if inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return !r.isReplica() }) {
		return noProof
	}
	old, newMaster := &peers.Others[at], &peers.Master
	got, _ := seal.Parse(o.seal)
	switch {
	case newMaster.Code != backend.OK || newMaster.Replid != o.replid || !old.sharesForkWith(newMaster):
	case inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return !r.hasFollowed(newMaster) }):
	case inCluster && slices.ContainsFunc(peers.Others, func(r Peer) bool { return r.Facts.RunID != o.former.run && r.isYounger(n.Quarantine()) }):
	case old.Evicted != o.former.evicted || evictions(got.Replid) > 0:
	case old.Behind > MaxClockAhead:
	default:
		return fullyReplicated
	}
	return oldMasterDemoted
}

func (r *Peer) isReplica() bool {
	return r.Code == backend.OK && r.Facts != nil && !r.Master && !r.Roleless
}

// hasFollowed reports whether the replica has had no history but the old master's and the new one's. One that was
// promoted in between shows the old master's as its former one, too, but an id of its own.
func (r *Peer) hasFollowed(master *backend.Reply) bool {
	return r.Replid == master.Former || r.Replid == master.Replid && r.Former == master.Former
}

// isYounger reports whether the process may have started less than d ago. Its snapshot may then hide that it was promoted.
func (r *Peer) isYounger(d time.Duration) bool {
	return r.Facts.UptimeSecond <= int64(d.Seconds())+1
}

// sharesForkWith reports whether the replica has followed the master from the very byte at which that one was promoted.
// Had it taken one more write before, it would have had to load everything anew, and would show no former id.
func (r *Peer) sharesForkWith(master *backend.Reply) bool {
	return r.Replid == master.Replid && r.Former != "" && r.Former == master.Former && r.Facts.ForkOffset == master.Facts.ForkOffset
}

// shorten makes a Seal call write what the inquiry has found. The call only looks if that gains nothing.
func (n *State) shorten(c backend.Call, now clock.Moment) backend.Call {
	found, o := n.inquiry.found, n.originOf(n.inquiry.of)
	n.inquiry.found = noProof
	var at time.Duration
	switch q := n.Deployment.Quarantine; {
	case found == noProof, o.former.run == "", o.seal != n.sealText, n.needSeal:
		return c
	case found == fullyReplicated:
		o.former = former{}
	case o.oldMasterStopped || n.quarantineLeft(now.Instant) <= q:
		return c
	default:
		at, c.TTL = n.Deployment.sealTime(now), clock.CeilMillis(q)
	}
	got, _ := seal.Parse(o.seal)
	c.Expect, c.Value, c.Shortens = o.seal, n.FormatSeal(got.Spec, at, got.Replid), true
	c.Term = n.termText(n.renewedEpoch(n.sealTerm, n.sealText), c.Value, now.Instant)
	o.oldMasterStopped, o.seal = true, c.Value
	c.Origin = o.text()
	return c
}
