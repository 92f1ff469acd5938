package node

import (
	"os"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file is what a pipeline does when the node timeout elapses. Callers get an error. The connection, the dial or the
// lookup goes on, and renewals wait for it. connect.go reports the timeout, and tries a second connection meanwhile.
//
// A reply is late if it takes longer than the node timeout. Four words describe its connection:
//
//	word     means                           until            callers' calls
//	-------  ------------------------------  ---------------  -------------------------------------------------
//	silent   a late reply has not come yet   any reply        those in flight fail, except extends
//	slow     the last reply came, but late   a reply in time  releases and undos are sent too, in their turn
//	late     silent, slow or both (isLate)   a reply in time  renewals are sent, and the others wait in the queue
//	stalled  late, and the node is reported  a reply in time  those that would wait fail at once
//	         as down (isStalled)
//
// One late reply does not stall a connection. It stalls if it is late again, if the second connection is late, refused
// or put off, or if the late reply is that of its first connection check.
//
// A late connection carries no acquire: its caller could not hear the answer, so the key would only keep others from the
// lock. The pipeline sends checks instead, to find out when replies come in time again.

// errLate is the error of a call on a silent connection.
var errLate = diag.ExplainTimeout(os.ErrDeadlineExceeded)

// MarkSilent records that the oldest batch in flight has had no reply for the node timeout, and returns the calls that
// fail for it.
func (p *Pipeline) MarkSilent(now clock.Moment) (results []Result) {
	p.silent = true
	p.standing.hasMissedVote = true

	// No renewal can use a connection that has not passed its check, so this counts as a late dial.
	if p.phase == phaseGreeting {
		return p.MarkStalled(p.explainGreeting(errLate), now)
	}

	// A node that is down already keeps the error that took it down.
	if !p.isDownForCallers() {
		p.failure = errLate
	}

	// Extends stay in flight, since a late reply still renews a lease. Any other call is answered now, and leaves a
	// copy in its place to receive the reply.
	for _, b := range p.out {
		for i, c := range b.out {
			if c.Op != backend.Extend && !c.abandoned {
				// An undo is owed at once, since the release behind it may become owed before this batch fails, and
				// must not overtake the undo.
				p.oweUndo(c, now)
				b.out[i] = c.abandonedCopy()
				results = append(results, Result{c, trust.Failure(errLate)})
			}
		}
	}

	// The previous reply was late too, so the delay is no single incident.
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
	return !b.alone && now.Mono-b.sentAt.Mono > p.Timeout
}

// judgePace records whether the replies to b came in time, and returns the calls that fail if not. After one late batch
// callers only wait. If a batch that was sent since is late too, the node is down for them.
func (p *Pipeline) judgePace(b *Batch, late bool, now clock.Moment) []Result {
	p.slow = late
	p.paceTestAt = 0
	if !late {
		p.endStall()
		return nil
	}

	switch d := p.Deployment; {
	case p.isUnneeded(now):
		// Checks in a row would keep the master confirmed, and so cost a slow server the probes of a Locker that is in use.
		p.paceTestAt = now.Mono + d.jitterIdlePause(maxIdlePause)
	case p.Kind == trust.Bucket && p.Patience.IsCrowded():
		// Checks in a row from all buckets of all clients would keep the master late for good. A call ends the pause.
		p.paceTestAt = now.Mono + d.Jitter.Shorten(hedge.CrowdPause)
	}

	hasCallersToFail := !p.isDownForCallers() || len(p.queue) > 0
	if b.followsLate && p.serves() && hasCallersToFail {
		return p.MarkStalled(errLate, now)
	}
	return nil
}

// beginPaceTest ends the pause between two checks of a slow connection, if it is over.
func (p *Pipeline) beginPaceTest(now clock.Moment) {
	if now.Mono >= p.paceTestAt {
		p.paceTestAt = 0
	}
}

// isLate reports whether the connection is silent, or its last reply was late.
func (p *Pipeline) isLate() bool { return p.silent || p.slow }

// isStalled reports whether the connection is late, and the node is down for callers.
func (p *Pipeline) isStalled() bool { return p.isLate() && p.isDownForCallers() }

// holdsBack reports whether c must wait for a reply that comes in time. behind says that an earlier call does.
func (p *Pipeline) holdsBack(c *Call, behind bool) bool {
	// A late reply still renews a lease. Close sends what is left, as long as the connection answers.
	if !p.isLate() || p.isVoterClosing || c.Renews {
		return false
	}

	// The calls keep their order, so that a release never overtakes the acquire that it undoes.
	if behind {
		return true
	}

	// A server that answers, though late, can still free a lock. Other callers could not wait for the answer.
	freesLock := c.cleansUp() && p.slow
	return !freesLock
}

// firstSendable returns the first queued call that is not held back, or nil.
func (p *Pipeline) firstSendable() *Call {
	for i, c := range p.queue {
		// The loop gets past a call only if that is held back, so every call but the first is behind one.
		if !p.holdsBack(c, i > 0) {
			return c
		}
	}
	return nil
}

// renews reports whether b has any extend, be it a renewal (Call.Renews) or not. It reads only b.Calls, and so needs no
// mutex while b is in flight.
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
	left.retried = true // nobody waits for a second run

	if c.Own != nil {
		own := *c.Own
		left.Own = &own
	}
	return &left
}

// MarkStalled records that a dial or a needed lookup is late, or that a connection has stalled (see above). For callers
// the node is down from now on. MarkStalled returns the queued calls that fail. During Close it does nothing.
func (p *Pipeline) MarkStalled(err error, now clock.Moment) []Result {
	if p.isVoterClosing {
		return nil
	}

	p.backoff = max(p.backoff, firstWait)
	results := p.failQueued(diag.Explain(err), now, nil)

	// Each late attempt comes here, so the debt counts for as long as it is owed.
	if p.owesLastingDelete(now) {
		p.Deployment.Demand.RecordDebt(now.Mono)
	}
	return results
}

// markConfirmationLate is MarkStalled for a late lookup. It does nothing while the last confirmation lasts.
func (p *Pipeline) markConfirmationLate(err error, now clock.Moment) []Result {
	if !p.serves() || !p.mustAwaitConfirmation(now) {
		return nil
	}
	return p.MarkStalled(err, now)
}

// failQueued reports the node as down, and appends the queued calls to results as failed, except those that stay
// queued.
func (p *Pipeline) failQueued(err error, now clock.Moment, results []Result) []Result {
	p.trust.RecordNoAnswer(now.Instant) // or the seals of other nodes would wait for this node's check
	p.takeNotices()
	p.failure = diag.ExplainTimeout(err)

	p.queue = slices.DeleteFunc(p.queue, func(c *Call) bool {
		if p.staysQueued(c) {
			return false
		}
		p.oweIfNeeded(c, now)
		results = append(results, Result{c, trust.Failure(p.failure)})
		return true
	})

	// requeue inserts at this index, which may now lie beyond the queue's end. The calls that stay count as new ones.
	p.requeued = 0

	// If only an idle Locker's own dial has failed, no caller has missed the node.
	if !p.idleDials.isOn {
		p.reports.up = false
		p.standing.hasMissedVote = true
		p.reports.add(Event{Err: p.failure, IsLate: p.serves()})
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
	wasDown := p.failure != nil || !p.reports.up
	if wasDown && p.serves() && !p.isLate() {
		p.markUp()
	}
}

// replace gives up a late connection, because a second one is quicker. A silent one is then treated as broken: it is
// killed on the server, and the keys that it may still write are deleted (promise P8).
func (p *Pipeline) replace() {
	p.drop()
	p.isEndingConn = true // drop does that only in phaseOpen, and the first connection check may be the late reply
}
