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

// errLate is the error of a call on a silent connection.
var errLate = diag.Timeout(os.ErrDeadlineExceeded)

// MarkSilent records that the oldest batch in flight has had no reply for the node timeout, and returns the calls that
// fail for it. Nothing more is sent until a reply comes, so a hung server's buffer does not fill with writes.
func (p *Pipeline) MarkSilent(now clock.Moment) (results []Result) {
	if p.silent = true; p.phase == phaseGreeting {
		return p.MarkStalled(p.explainGreeting(errLate), now)
	}
	if p.backoff == 0 {
		p.failure = errLate
	}
	for _, b := range p.out {
		for i, c := range b.Out {
			if c.Op != backend.Extend && !c.abandoned {
				b.Out[i] = c.abandonedCopy()
				results = append(results, Result{c, Answer{Vote: vote.Failed, Err: errLate}})
			}
		}
	}
	return results
}

// abandonedCopy returns the call that stays in flight in place of c, which may be reused once it is answered.
func (c *Call) abandonedCopy() *Call {
	left := *c
	left.Sink, left.set, left.abandoned, left.retried = nil, nil, true, true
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
	if !p.Serves() || !p.n.mustAwaitConfirmation(now) {
		return nil
	}
	return p.MarkStalled(err, now)
}

// failQueued reports the node as down, and appends the queued calls to results as failed, except those that outwait it.
func (p *Pipeline) failQueued(err error, now clock.Moment, results []Result) []Result {
	n := p.n
	n.observeSilence(now.Instant)
	p.failure = diag.Timeout(err)
	p.queue = slices.DeleteFunc(p.queue, func(c *Call) bool {
		if p.outwaitsStall(c) {
			return false
		}
		p.oweIfNeeded(c)
		results = append(results, Result{c, Answer{Vote: failVote(p.failure), Err: p.failure}})
		return true
	})
	p.requeued, n.up = 0, false
	n.events = append(n.events, Event{Err: p.failure})
	return results
}

// outwaitsStall reports whether c stays queued although the node is down for callers. A renewal does while there is a
// connection. Without one it fails, and is sent again when the node is back.
func (p *Pipeline) outwaitsStall(c *Call) bool {
	return c.Renews && p.phase == phaseOpen && !p.isNeedless(c)
}

// endStall lets callers use the connection again, after a late reply or confirmation has come.
func (p *Pipeline) endStall() {
	if p.failure != nil && p.Serves() && !p.silent {
		p.markUp()
	}
}

// Replace gives up a silent connection, because a second one has answered. What the server may still run from the silent
// one is killed and deleted as after a break (promise P8).
func (p *Pipeline) Replace() {
	p.Drop()
	p.hangUp = true
}

// MustAbort reports whether the driver must close the connection without waiting for its batches. A connection that is
// to end gets no overtime: it may lead to a replaced master, whose replies the successor's confirmation does not cover.
func (p *Pipeline) MustAbort() bool { return p.silent && (p.hangUp || p.closing) }
