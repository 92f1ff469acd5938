package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file paces the rounds of an inquiry, which package trust asks for while a proof may shorten the node's quarantine.
// The Follower performs them.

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

// bucketReadEvery is how often a bucket without callers rereads its seal while its rounds prove nothing. A read after each
// round would cost the new master one for each of its buckets, from every client.
const bucketReadEvery = 4 * time.Second

// inquiry is the progress of the inquiry about the current quarantine. It starts afresh for a new master (takeNotices).
type inquiry struct {
	// The rounds, one at a time. nextBatch sets out. Pipeline.inquired clears it, and lengthens the pause before the next.
	out  bool
	wait time.Duration // the pause after the last round; 0 before the first has ended
	next time.Duration // monotonic: the earliest time of the next round

	// Whether a bucket rereads its seal after a round without a proof. Pipeline.inquired sets readAt, and clears hasCallers.
	readAt     time.Duration // monotonic: it does from then on
	hasCallers bool          // it does since a call has come
}

// hasRoundLeft reports whether a further round is wanted, and would begin before the quarantine ends.
func (q *inquiry) hasRoundLeft(w *trust.Wants) bool { return w.Inquiry && q.next < w.QuarantineEnd }

// isDue reports whether a round should begin now.
func (q *inquiry) isDue(w *trust.Wants, now clock.Moment) bool {
	isBusy := q.out || w.Reread || w.IsSealOut
	return q.hasRoundLeft(w) && !isBusy && now.Mono >= q.next
}

// isInFirstRound reports whether the first round, or the Seal call that applies its proof, has yet to end.
func (q *inquiry) isInFirstRound(w *trust.Wants) bool {
	if q.wait == 0 {
		return true
	}
	return q.wait == firstInquiryWait && w.Reread
}

// inquired completes a WantInquiry. The seal is reread after a proof, and also without one, because another client may have
// found one. A bucket does that less often while no client is likely to.
func (p *Pipeline) inquired(q trust.Question, peers trust.Peers, now clock.Moment) {
	last := p.inquiry
	wait := min(max(last.wait*5/4, firstInquiryWait), maxInquiryWait)

	// One proof serves all clients, and some client of a crowd is always asking.
	pause := wait
	if p.Patience.IsCrowded() {
		pause = crowdInquiryWait
	}
	p.inquiry = inquiry{wait: wait, next: now.Mono + p.Deployment.Jitter.Shorten(pause), readAt: last.readAt}

	isBucketsTurn := last.wait == 0 || last.hasCallers || now.Mono >= last.readAt
	rereads := p.trust.ReadPeers(q, peers, p.Kind != trust.Bucket || isBucketsTurn)
	if rereads {
		p.inquiry.readAt = now.Mono + p.Deployment.Jitter.Shorten(bucketReadEvery)
	}
}

// largeCrowd is the number of Lockers from which the handshakes of all clients' inquiries would stall a server for seconds.
const largeCrowd = 500

// leavesInquiryToOthers reports whether the pipeline's rounds only reread the seal. One proof serves all clients, so of a large
// fleet that shares its probes, only those query the servers that have had a turn to probe the new master.
func (p *Pipeline) leavesInquiryToOthers() bool {
	sharing := p.trust.Sharing()
	return sharing.HasCompany && !sharing.HadTurn && p.Patience.Crowd() >= largeCrowd
}

// askPeers performs a WantInquiry.
func (v *Voter) askPeers(q trust.Question) {
	var peers trust.Peers
	leavesToOthers := guarded(v, func(p *Pipeline, _ clock.Moment) bool { return p.leavesInquiryToOthers() })
	if v.follower != nil && !leavesToOthers {
		peers = v.follower.Peers(v.ctx, q, v.pipeline.Timeout)
	}
	v.change(func(p *Pipeline) { p.inquired(q, peers, clock.Quick(v.clock)) })
}
