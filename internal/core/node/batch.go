package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file decides when an open pipeline sends, and what goes into each batch; start at nextBatch. replies.go processes
// the replies.
//
// The calls that are queued share one write and one closing check, so the cost of that check does not grow with the
// callers. The pipeline's upkeep travels in the same batches. request.go builds each call.

// NearLink is the round-trip time up to which only one batch is in flight at a time. On so fast a link, the write and
// the closing check are a large part of the cost, so calls finish sooner if they wait and share the next batch. On a
// slower link each call is sent immediately.
const NearLink = 300 * time.Microsecond

// spareBatches is how many batches a pipeline keeps for reuse.
const spareBatches = 8

// Batch is a group of calls that are sent in one write, and their replies. It contains, in this order and each only if
// needed: a connection check, kills, owed deletes, the callers' calls, a purge, a seal, and the closing check. The kills
// and deletes come early, so that no key that a broken connection has left refuses a caller. The closing check comes
// last, so that it shows whatever the server has lost up to the last of the calls, and any seal that the batch wrote.
type Batch struct {
	// Calls is fixed once the batch is sent. The driver then fills in Replies, which has the same length.
	Calls   []backend.Call
	Replies []backend.Reply

	// Where the parts are in Calls. buildBatch records that, so that the replies can be told apart.
	hasHello        bool          // Calls[0] is a connection check
	isGreeting      bool          // the batch is the first of a new connection, and has only that check
	cleansUp        bool          // the batch has kills or owed deletes
	owed            []*owedDelete // the owed deletes, whose calls start at owedAt
	out             []*Call       // the callers' calls; out[i] corresponds to Calls[outAt+i]
	purges          bool          // the call after the callers' calls purges the ledger
	owedAt, outAt   int
	sealAt, checkAt int // -1 if absent

	// How things stood when the batch was sent. Its replies are judged by these, and not by what holds when they come.
	sentAt      clock.Instant
	followsLate bool // the reply before it was late; if this one is too, the node is down for callers (judgePace)
	alone       bool // the connection had no other batch in flight (wasLate); never set for a bucket, which shares it
	unprobed    bool // a Plain node had no recent probe; if the server turns out to replicate, its calls are sent again

	written []chan<- struct{} // Call.Written of the callers' calls, which the driver signals
	results []Result          // the answers, which Replied collects
}

// newBatch returns an empty batch.
func (p *Pipeline) newBatch() *Batch {
	if len(p.spare) == 0 {
		return &Batch{sealAt: -1, checkAt: -1}
	}

	b := p.spare[len(p.spare)-1]
	p.spare = p.spare[:len(p.spare)-1]
	return b
}

// recycle keeps a batch for reuse, after its results have been delivered.
func (p *Pipeline) recycle(b *Batch) {
	if len(p.spare) == spareBatches {
		return
	}

	// The slices are reused, and must not keep old calls and their strings alive.
	clear(b.Calls)
	clear(b.Replies)
	clear(b.out)
	clear(b.owed)
	clear(b.results)

	*b = Batch{Calls: b.Calls[:0], Replies: b.Replies[:0], out: b.out[:0], owed: b.owed[:0], results: b.results[:0], sealAt: -1, checkAt: -1}
	p.spare = append(p.spare, b)
}

// send marks a batch as in flight, and returns the step that sends it.
func (p *Pipeline) send(b *Batch, now clock.Moment) Step {
	if ledgerKey := p.Deployment.LedgerKey; ledgerKey != "" { // in cache mode every call goes through the ledger
		for i := range b.Calls {
			b.Calls[i].LedgerKey = ledgerKey
		}
	}

	b.Replies = slices.Grow(b.Replies, len(b.Calls))[:len(b.Calls)]
	b.sentAt = now.Instant
	b.followsLate = p.slow
	b.alone = len(p.out) == 0 && p.Kind != trust.Bucket

	p.out = append(p.out, b)
	p.callsOut += len(b.out)
	return Step{Want: WantSend, Batch: b}
}

// isNear reports whether the link is so fast that only one batch is in flight at a time (see NearLink).
func (p *Pipeline) isNear() bool { return p.pace.rtt.least() <= NearLink }

// hasRoom reports whether another batch may be sent now.
func (p *Pipeline) hasRoom() bool {
	if len(p.out) == 0 {
		return true
	}
	return !p.isNear() && len(p.out) < backend.MaxBatches && p.callsOut+p.outElsewhere < maxCallsOut
}

// needsBatch reports whether there is a reason to send. A check that is due waits for the batches in flight, since one
// of them may bring it. A purge always comes with a check.
func (p *Pipeline) needsBatch(due upkeep) bool {
	checksNow := due.check && len(p.out) == 0
	if due.seal || checksNow {
		return true
	}
	return p.hasCatchUpCalls() || p.hasSendable()
}

// nextBatch returns the next step of an open pipeline: a batch, or an inquiry or a confirmation to begin in the
// background. After those two the driver calls Next again at once. So a confirmation delays a batch only if the last one
// is too old for the batch's votes to count.
func (p *Pipeline) nextBatch(now clock.Moment) Step {
	w := p.trust.Wants(now)

	// Inquiries and lookups do not use the connection, so they need no room on it.
	if p.inquiry.isDue(&w, now) && !p.isVoterClosing {
		p.inquiry.out = true
		return Step{Want: WantInquiry, Question: w.Question}
	}
	if p.isAgeLookupDue(&w) {
		p.confirming = true
		p.lookupBegan = now.Instant
		p.trust.BeginAgeLookup()
		return Step{Want: WantConfirm}
	}

	if !p.hasRoom() {
		return Step{}
	}

	p.beginOwedRetry(now)
	p.beginPaceTest(now)
	p.queueWriteTest(now)
	if p.released.isCheckDue(now) {
		p.beginLastCheck()
	}

	due := p.dueUpkeep(&w, now)
	switch {
	case !p.needsBatch(due): // an idle pipeline does not confirm its master either
		p.catchesUp = false
		return Step{}
	case p.isConfirmDue(now):
		p.confirming = true
		p.confirmAt = now.Mono + p.confirmEvery()
		p.lookupBegan = now.Instant
		return Step{Want: WantConfirm}
	case p.mustAwaitConfirmation(now) && !p.isVoterClosing: // during Close, releases are sent anyway, and no vote counts
		p.limitProbeWait(now)
		return Step{}
	}

	b, cancelled := p.buildBatch(due, now)
	if len(b.Calls) == 0 { // all calls were cancelled
		p.recycle(b)
		return Step{Cancelled: cancelled}
	}

	step := p.send(b, now)
	step.Cancelled = cancelled
	return step
}

// buildBatch returns a batch with the queued calls and the upkeep that is due, and the answers to the calls that need not
// be sent.
func (p *Pipeline) buildBatch(due upkeep, now clock.Moment) (b *Batch, cancelled []Result) {
	b = p.newBatch()
	b.unprobed = p.Kind == trust.Plain && p.lacksProbe(now)

	recounts := p.Patience.TakeRecount(now.Mono)
	if recounts || p.helloAt == (clock.Instant{}) || now.LongestSince(p.helloAt) > helloEvery {
		p.addHello(b, now)
	}
	if p.isCleanupDue() {
		p.addOwed(b, now)
	}
	p.catchesUp = false

	hasVotes, cancelled := p.addWaiting(b, now)

	if due.purge {
		b.purges = true
		b.Calls = append(b.Calls, p.beginPurge(now))
	}
	if due.seal {
		b.sealAt = len(b.Calls)
		b.Calls = append(b.Calls, p.trust.BeginSeal(now))
		p.takeNotices()
	}
	if hasVotes || due.check {
		b.checkAt = len(b.Calls)
		b.Calls = append(b.Calls, p.trust.ClosingCheck(b.hasHello))
		p.released.checks = false
	}
	return b, cancelled
}

// hasCatchUpCalls reports whether a connection check, kills or owed deletes are to be sent without waiting for a caller,
// as on a new connection.
func (p *Pipeline) hasCatchUpCalls() bool {
	if !p.catchesUp {
		return false
	}
	return p.helloAt == clock.Instant{} || len(p.lost)+len(p.owed.of)+len(p.released.due) > 0
}

// isCleanupDue reports whether the next batch carries the kills and owed deletes, if there are any. One batch at a time
// does. A delete may have to be repeated for a max TTL, so that happens with callers' calls, on catching up and after a late
// reply, but not with every check of an idle node.
func (p *Pipeline) isCleanupDue() bool {
	if p.cleaningUp {
		return false
	}
	return len(p.queue) > 0 || p.catchesUp || p.slow
}

// addWaiting moves calls from the queue into b. It returns whether any of them needs the closing check, and the answers
// to those that no longer need to be sent. The calls that a late connection holds back (holdsBack) stay at the head of
// the queue, in their order.
func (p *Pipeline) addWaiting(b *Batch, now clock.Moment) (hasVotes bool, cancelled []Result) {
	quarantined := p.trust.QuarantineAnswer(now) // the quarantine may have been detected after the calls were queued
	seen := 0                                    // how many calls of the queue have been examined
	held := 0                                    // how many of those stay queued
	heldRequeued := 0                            // how many of the held calls have been sent before
	b.outAt = len(b.Calls)

	for _, c := range p.queue {
		if len(b.out) == maxBatch {
			break
		}
		seen++
		switch {
		case p.holdsBack(c, held > 0):
			p.queue[held] = c
			held++
			if seen <= p.requeued {
				heldRequeued++
			}
		case c.Op == backend.Acquire && quarantined != nil:
			cancelled = append(cancelled, Result{c, *quarantined})
		case !p.isNeedless(c):
			isVote := p.add(b, c, now)
			hasVotes = hasVotes || isVote
		case c.Op == backend.Release: // an undo with nothing to undo
			cancelled = append(cancelled, Result{c, Answer{Code: backend.Gone}})
		default:
			cancelled = append(cancelled, Result{c, trust.Failure(ErrCancelled)})
		}
	}

	p.queue = slices.Delete(p.queue, held, seen)
	p.requeued = max(0, p.requeued-seen) + heldRequeued
	return hasVotes, cancelled
}
