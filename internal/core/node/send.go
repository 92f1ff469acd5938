package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file decides when an open pipeline sends a batch; start at nextBatch. batch.go decides what goes into it.

// NearLink is the round-trip time up to which only one batch is in flight at a time. On so fast a link, the write and
// the closing check are a large part of the cost, so calls finish sooner if they wait and share the next batch. On a
// slower link each call is sent immediately.
const NearLink = 300 * time.Microsecond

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
	if p.isOwnProbeOwed() {
		return p.beginConfirmation(now)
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
		return p.beginConfirmation(now)
	case p.mustAwaitConfirmation(now) && !p.isVoterClosing: // during Close, releases are sent anyway, and no vote counts
		return p.awaitRecord(now)
	case p.awaitsOutranking():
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
	if due.seal || checksNow || p.isReportDue() {
		return true
	}
	return p.hasCatchUpCalls() || p.firstSendable() != nil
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

// spareBatches is how many batches a pipeline keeps for reuse.
const spareBatches = 8

// newBatch returns an empty batch.
func (p *Pipeline) newBatch() *Batch {
	if len(p.spare) == 0 {
		return &Batch{sealAt: -1, checkAt: -1, recordAt: -1}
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

	*b = Batch{Calls: b.Calls[:0], Replies: b.Replies[:0], out: b.out[:0], owed: b.owed[:0], results: b.results[:0], sealAt: -1, checkAt: -1, recordAt: -1}
	p.spare = append(p.spare, b)
}
