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
	mostInquiryWait  = time.Second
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

// cut is what a round of an inquiry has proved.
type cut uint8

const (
	noCut      cut = iota
	stoodDown      // the old master grants no more
	handedOver     // …and the new one has all that it granted
)

// inquiry is how far the questions about a quarantine have come.
type inquiry struct {
	out   bool          // a WantInquiry is out
	wait  time.Duration // since the last round; 0 before the first
	next  time.Duration // monotonic: none before
	found cut           // is to be written…
	of    string        // …over this seal
}

// isCuttable reports whether the node is in a quarantine that a further round of questions may cut.
func (n *State) isCuttable() bool {
	return n.origin.former.run != "" && n.origin.seal == n.sealText && !n.needSeal &&
		n.quarLen > 0 && n.inquiry.next < n.quarFrom.Mono+n.quarLen && n.Deployment.mayRenew()
}

// isInquiryDue reports whether a round is to begin now.
func (n *State) isInquiryDue(now clock.Moment) bool {
	return n.isCuttable() && !n.inquiry.out && !n.wantLook && !n.sealing && now.Mono >= n.inquiry.next
}

// beginInquiry records that a round is out.
func (n *State) beginInquiry() Step {
	n.inquiry.out = true
	return Step{Want: WantInquiry, Question: Question{Former: n.origin.former.run, Epoch: n.origin.former.epoch, seal: n.sealText}}
}

// Inquired ends a WantInquiry. The seal is looked at in any case, since another client may have had the proof.
func (l *Pipeline) Inquired(q Question, kin Peers, now clock.Moment) {
	n := l.n
	wait := min(max(n.inquiry.wait*5/4, firstInquiryWait), mostInquiryWait)
	n.inquiry, n.wantLook = inquiry{wait: wait, next: now.Mono + wait, of: q.seal}, true
	n.inquiry.found = n.judgeKin(n.originOf(q.seal), kin)
}

// judgeKin returns what the servers' words prove of the quarantine with this origin.
func (n *State) judgeKin(o origin, kin Peers) cut {
	at := slices.IndexFunc(kin.Others, func(r Peer) bool { return r.isReplica() && r.Facts.RunID == o.former.run })
	if o.former.run == "" || at < 0 {
		return noCut
	}
	between := n.Kind == Bucket // any other server of the shard may have been its master in between
	if between && slices.ContainsFunc(kin.Others, func(r Peer) bool { return !r.isReplica() }) {
		return noCut
	}
	old, heir := &kin.Others[at], &kin.Master
	got, _ := seal.Parse(o.seal)
	switch {
	case heir.Code != backend.OK || heir.Replid != o.replid || !old.goesOnWith(heir):
	case between && slices.ContainsFunc(kin.Others, func(r Peer) bool { return !r.hasFollowed(heir) }):
	case between && slices.ContainsFunc(kin.Others, func(r Peer) bool { return r.Facts.RunID != o.former.run && r.isYounger(n.Quarantine()) }):
	case old.Evicted != o.former.evicted || evictions(got.Replid) > 0:
	case old.Behind > MaxClockAhead:
	default:
		return handedOver
	}
	return stoodDown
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

// goesOnWith reports whether the replica has followed the master from the very byte at which that one was promoted.
// Had it taken one more write before, it would have had to load everything anew, and would show no former id.
func (r *Peer) goesOnWith(master *backend.Reply) bool {
	return r.Replid == master.Replid && r.Former != "" && r.Former == master.Former && r.Facts.ForkOffset == master.Facts.ForkOffset
}

// shorten makes a Seal call write what the inquiry has found. The call only looks if that gains nothing.
func (n *State) shorten(c backend.Call, now clock.Moment) backend.Call {
	found, o := n.inquiry.found, n.originOf(n.inquiry.of)
	n.inquiry.found = noCut
	var at time.Duration
	switch q := n.Deployment.Quarantine; {
	case found == noCut, o.former.run == "", o.seal != n.sealText, n.needSeal:
		return c
	case found == handedOver:
		o.former = former{}
	case o.calm || n.quarantineLeft(now.Instant) <= q:
		return c
	default:
		at, c.TTL = n.Deployment.wall(now), clock.CeilMillis(q)
	}
	got, _ := seal.Parse(o.seal)
	c.Expect, c.Value, c.Shortens = o.seal, n.FormatSeal(got.Spec, at, got.Replid), true
	c.Term = n.termText(n.renewedEpoch(n.sealTerm, n.sealText), c.Value, now.Instant)
	o.calm, o.seal = true, c.Value
	c.Origin = o.text()
	return c
}
