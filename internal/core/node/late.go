package node

import (
	"os"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is what a pipeline does when the node timeout elapses. Callers get an error. The connection, the dial or the
// lookup goes on, and renewals wait for it. connect.go tries a second connection meanwhile.
//
// From then on only renewals, deletes and checks are sent, until a reply comes in time. An acquire whose caller cannot
// hear the answer would only keep others from the lock.

// errLate is the error of a call on a silent connection.
var errLate = diag.Timeout(os.ErrDeadlineExceeded)

// MarkSilent records that the oldest batch in flight has had no reply for the node timeout, and returns the calls that
// fail for it.
func (p *Pipeline) MarkSilent(now clock.Moment) (results []Result) {
	p.silent = true
	p.n.standing.hasMissedVote = true
	if p.phase == phaseGreeting {
		return p.MarkStalled(p.explainGreeting(errLate), now)
	}
	if p.backoff == 0 {
		p.failure = errLate
	}
	for _, b := range p.out {
		for i, c := range b.out {
			if c.Op != backend.Extend && !c.abandoned {
				p.oweUndo(c, now) // now, since its release may be owed before this batch fails
				b.out[i] = c.abandonedCopy()
				results = append(results, Result{c, Answer{Vote: vote.Failed, Err: errLate}})
			}
		}
	}
	if p.slow {
		results = append(results, p.MarkStalled(errLate, now)...)
	}
	return results
}

// wasLate reports whether the replies to b, which have just come, are late. Replies to other batches may have kept the
// connection from falling silent. If there were none, a long time without a silence was a pause of this process.
func (p *Pipeline) wasLate(b *Batch, now clock.Moment) bool {
	if p.silent {
		return true
	}
	return !b.alone && now.Mono-b.sentAt.Mono > p.n.Timeout
}

// judgePace records whether the replies to b came in time, and returns the calls that fail if not. After one late batch
// callers only wait. If a batch that was sent since is late too, the node is down for them.
func (p *Pipeline) judgePace(b *Batch, late bool, now clock.Moment) []Result {
	p.slow = late
	if !late {
		p.endStall()
		return nil
	}
	hasCallersToFail := p.backoff == 0 || len(p.queue) > 0
	if b.followsLate && p.serves() && hasCallersToFail {
		return p.MarkStalled(errLate, now)
	}
	return nil
}

// isLate reports whether the connection is silent, or its last reply was late.
func (p *Pipeline) isLate() bool { return p.silent || p.slow }

// isStalled reports whether the connection is late, and the node is down for callers.
func (p *Pipeline) isStalled() bool { return p.isLate() && p.backoff > 0 }

// holdsBack reports whether c must wait for a reply that comes in time. behind says that an earlier call does, which only
// a renewal may overtake. Close sends what is left, as long as the connection answers.
func (p *Pipeline) holdsBack(c *Call, behind bool) bool {
	if !p.isLate() || p.closing || c.Renews {
		return false
	}
	if behind {
		return true
	}
	freesLock := c.cleansUp() && p.slow
	return !freesLock
}

// hasSendable reports whether a queued call is not held back.
func (p *Pipeline) hasSendable() bool {
	for i, c := range p.queue {
		if !p.holdsBack(c, i > 0) {
			return true
		}
	}
	return false
}

// renews reports whether b extends a lock. It reads only b.Calls, and so needs no mutex while b is in flight.
func (b *Batch) renews() bool {
	for i := range b.Calls {
		if b.Calls[i].Op == backend.Extend {
			return true
		}
	}
	return false
}

// abandonedCopy returns the call that stays in flight in place of c, which may be reused once it is answered.
func (c *Call) abandonedCopy() *Call {
	left := *c
	left.Sink = nil
	left.set = nil
	left.abandoned = true
	left.retried = true
	if c.Own != nil {
		own := *c.Own
		left.Own = &own
	}
	return &left
}

// MarkStalled records that a dial is late, or that no second connection answers beside a silent one. For callers the
// node is down from now on. MarkStalled returns the queued calls that fail.
func (p *Pipeline) MarkStalled(err error, now clock.Moment) []Result {
	if p.closing {
		return nil
	}
	p.backoff = max(p.backoff, firstWait)
	return p.failQueued(diag.Explain(err), now, nil)
}

// markConfirmationLate is MarkStalled for a late lookup. It does nothing while the last confirmation lasts.
func (p *Pipeline) markConfirmationLate(err error, now clock.Moment) []Result {
	if !p.serves() || !p.mustAwaitConfirmation(now) {
		return nil
	}
	return p.MarkStalled(err, now)
}

// failQueued reports the node as down, and appends the queued calls to results as failed, except those that outwait it.
func (p *Pipeline) failQueued(err error, now clock.Moment, results []Result) []Result {
	n := p.n
	n.observeNoAnswer(now.Instant)
	p.failure = diag.Timeout(err)
	p.queue = slices.DeleteFunc(p.queue, func(c *Call) bool {
		if p.staysQueued(c) {
			return false
		}
		p.oweIfNeeded(c, now)
		results = append(results, Result{c, Answer{Vote: failVote(p.failure), Err: p.failure}})
		return true
	})
	p.requeued = 0
	if !p.idleDials.isOn { // no caller has missed the node
		n.reports.up = false
		n.standing.hasMissedVote = true
		n.reports.add(Event{Err: p.failure})
	}
	return results
}

// staysQueued reports whether c stays queued although the node is down for callers. A renewal does while the node is
// merely late, and a release or an undo while the connection still answers.
func (p *Pipeline) staysQueued(c *Call) bool {
	switch {
	case p.phase == phaseDown || p.isNeedless(c):
		return false
	case c.Renews:
		return p.phase == phaseOpen || diag.IsTimeout(p.failure)
	}
	return c.cleansUp() && p.slow
}

// endStall lets callers use the connection again, after a reply in time or a late confirmation.
func (p *Pipeline) endStall() {
	wasDown := p.failure != nil || !p.n.reports.up
	if wasDown && p.serves() && !p.isLate() {
		p.markUp()
	}
}

// replace gives up a late connection, because a second one is quicker. What the server may still run from a silent
// one is killed and deleted as after a break (promise P8).
func (p *Pipeline) replace() {
	p.drop()
	p.hangUp = true
}

// mustAbort reports whether the driver must close the connection without waiting for its batches. A connection that is
// to end gets no overtime: it may lead to a replaced master, whose replies the successor's confirmation does not cover.
func (p *Pipeline) mustAbort() bool {
	if !p.silent {
		return false
	}
	if p.closing {
		return true
	}
	return p.hangUp //mutant:SlowOldMaster false
}
