package node

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file decides what goes into a batch; start at buildBatch. replies.go processes the replies.
//
// The calls that are queued share one write and one closing check, so the cost of that check does not grow with the
// callers. The pipeline's upkeep travels in the same batches. request.go builds each call.

// Batch is a group of calls that are sent in one write, and their replies. It contains, in this order and each only if
// needed: a connection check, kills, owed deletes, the callers' calls, a purge, a seal, the probe record, and the closing check. The kills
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
	recordAt        int // -1 if absent

	// How things stood when the batch was sent. Its replies are judged by these, and not by what holds when they come.
	sentAt      clock.Instant
	followsLate bool          // the reply before it was late; if this one is too, the node is down for callers (judgePace)
	alone       bool          // the connection had no other batch in flight (wasLate); never set for a bucket, which shares it
	goesAhead   bool          // it has no confirmation, unless its own read of the record brings one
	askedAt     clock.Instant // of its latest vote

	written []chan<- struct{} // Call.Written of the callers' calls, which the driver signals
	results []Result          // the answers, which Replied collects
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

// buildBatch returns a batch with the queued calls and the upkeep that is due, and the answers to the calls that need not
// be sent.
func (p *Pipeline) buildBatch(due upkeep, now clock.Moment) (b *Batch, cancelled []Result) {
	b = p.newBatch()
	if p.isHelloDue(now) {
		p.addHello(b, now)
	}
	if p.isCleanupDue() {
		p.addOwed(b, now)
	}
	p.catchesUp = false

	hasVotes, cancelled := p.addWaiting(b, due.goesAhead, now)

	if due.purge {
		b.purges = true
		b.Calls = append(b.Calls, p.beginPurge(now))
	}
	if due.seal {
		b.sealAt = len(b.Calls)
		b.Calls = append(b.Calls, p.trust.BeginSeal(now))
		p.takeNotices()
	}
	if due.record {
		p.addRead(b)
	}

	// A client that shares its probes sees the replicas only in its checks, and a waiter has no votes that would bring one.
	if hasVotes || due.check || due.record {
		b.checkAt = len(b.Calls)
		b.Calls = append(b.Calls, p.trust.ClosingCheck(b.hasHello))
		p.released.checks = false
	}
	return b, cancelled
}

// addWaiting moves calls from the queue into b. It returns whether any of them needs the closing check, and the answers
// to those that no longer need to be sent. The calls that a late connection holds back (holdsBack) stay at the head of
// the queue, in their order.
func (p *Pipeline) addWaiting(b *Batch, goesAhead bool, now clock.Moment) (hasVotes bool, cancelled []Result) {
	quarantined := p.trust.QuarantineAnswer(now) // the quarantine may have been detected after the calls were queued
	seen := 0                                    // how many calls of the queue have been examined
	held := 0                                    // how many of those stay queued
	heldRequeued := 0                            // how many of the held calls have been sent before
	b.outAt = len(b.Calls)

	for _, c := range p.queue {
		isHeldBack := p.holdsBack(c, held > 0)
		awaitsLookup := !isHeldBack && !goesAhead && p.isUncovered(c)
		if len(b.out) == maxBatch || awaitsLookup {
			break
		}

		seen++
		switch {
		case isHeldBack:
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
