package node

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file turns the replies to a batch into answers, by the verdict of package trust; start at Replied, which
// the driver calls for each batch.

// Result is a call with its answer, which the driver delivers to the call's sink.
type Result struct {
	Call   *Call
	Answer Answer
}

// Replied processes the replies to the oldest batch in flight, and returns the calls that are now answered. err is the
// error from Conn.Receive.
func (p *Pipeline) Replied(err error, now clock.Moment) []Result {
	b := p.out[0]
	p.noteUse(b, err)

	// hasRoom must be asked while b still counts as in flight.
	heldUp := len(p.queue) > 0 && !p.hasRoom() && !p.silent
	p.out = slices.Delete(p.out, 0, 1)
	p.callsOut -= len(b.out)

	// If the driver has closed a silent connection, the callers are told of the silence and not of the closed socket.
	// Only a reply ends the silence, so that the batches behind b fail in the same way.
	if err != nil && p.mustAbort() {
		err = errLate
	}
	late := p.wasLate(b, now)
	p.silent = p.silent && err != nil
	err = diag.ExplainTimeout(err)

	p.trust.ResolveIdentities(b.Calls, b.Replies)
	p.takeNotices()
	if b.isGreeting {
		p.slow = late
		return p.readGreeting(b, err, now)
	}

	if err == nil {
		p.recordRoundTrip(b, heldUp, now)
		b.results = append(b.results, p.judgePace(b, late, now)...)
	}

	// The connection check is read first, since the closing check is judged by its facts.
	if b.hasHello && err == nil && !p.trust.Status(now).IsRejected {
		p.adopted = false // the pipeline now has a check of its own, even if the connection came with one
		why := p.readHello(&b.Replies[0], b.sentAt, now)
		if why != nil {
			b.results = p.reject(why, now, b.results)
		}
	}

	if b.cleansUp {
		p.readCleanup(b, now)
	}
	if b.purges {
		p.readPurge(&b.Replies[b.outAt+len(b.out)], now)
	}

	// The closing check was sent last, but decides what the callers' replies are worth.
	verdict := p.readChecks(b, now)
	var again []*Call
	for i, c := range b.out {
		r := &b.Replies[b.outAt+i]
		if c.Op == backend.Release {
			p.traceDelete(c.Trace, b.Replies[b.outAt+i:][:1], now)
		}

		if c.abandoned {
			// The caller has its answer already, but the reply may still leave a delete owed.
			p.read(b, c, r, &verdict, err, now)
			continue
		}

		reruns := p.prepareRerun(b, i, verdict.IsProvisional, err)
		if reruns {
			//mutant:DeleteAhead if r.Code == backend.None && c.Op == backend.Acquire && c.Token.Redeems == nil { again = append(again, &Call{Op: backend.Release, Node: c.Node, Token: c.Token, Undo: true}) }
			again = append(again, c)
			continue
		}

		a, goesOn := p.read(b, c, r, &verdict, err, now)
		if goesOn {
			again = append(again, c)
		} else {
			p.followAnswer(c, &a, &verdict, now)
			b.results = append(b.results, Result{c, a})
		}
	}

	// The calls are queued first, so that they fail with the others if the break takes the node down.
	p.requeue(again, now)
	if err != nil {
		return p.markBroken(err, now, b.results)
	}
	return b.results
}

// readChecks passes on the replies to the closing check and the Seal call of b, and returns the verdict on b's answers.
func (p *Pipeline) readChecks(b *Batch, now clock.Moment) trust.Verdict {
	answered := trust.Batch{Sent: b.sentAt, Asked: b.askedAt}
	if b.checkAt >= 0 {
		answered.Check = &b.Replies[b.checkAt]
	}
	if b.recordAt >= 0 {
		answered.Record = &b.Replies[b.recordAt]
	}
	//mutant:ResumedUnchecked if slices.ContainsFunc(b.out, func(c *Call) bool { return c.resumed }) { answered.Check = nil }

	verdict := p.trust.JudgeBatch(answered, now)
	p.takeNotices()
	if answered.Record != nil {
		p.endRead(answered.Record, now)
	}

	p.isEndingConn = p.isEndingConn || verdict.EndsConn
	if verdict.NeedsHello {
		// Make a connection check due, and send it even if no caller is waiting.
		p.helloAt = clock.Instant{}
		p.catchesUp = true
	}

	if b.sealAt >= 0 {
		r := &b.Replies[b.sealAt]
		p.readSealReply(p.trust.ReadSealReply, r, now)
		if r.Code == backend.Error {
			p.isEndingConn = p.isEndingConn || diag.DropsConn(r.Err)
		}
	}
	return verdict
}

// read converts the reply r into the answer to c. If again is true, the call must be sent again instead.
func (p *Pipeline) read(b *Batch, c *Call, r *backend.Reply, verdict *trust.Verdict, err error, now clock.Moment) (a Answer, again bool) {
	a = p.trust.Answer(verdict, trust.Request{Op: c.Op, IsChecked: c.needsClosingCheck()}, r, err, now)
	if r.Code == backend.Error {
		p.isEndingConn = p.isEndingConn || diag.DropsConn(r.Err)
	}

	switch c.Op {
	case backend.Acquire:
		p.readAcquire(c, &a)
	case backend.Eval, backend.Ticket:
		// Even after a success, a lost connection may still run the write that this call takes back.
		unsure := hasNoResult(*r) || len(p.lost) > 0
		if c.Owed && unsure {
			p.oweIfNeeded(c, now)
		}
	case backend.Extend:
		again = p.readExtend(c, &a)
	case backend.Release:
		if a.Code == backend.Gone && c.Trace.explainsAbsence() {
			a.Code = backend.Deleted
		}
		again = p.readRelease(c, a.Code, b.checkAt >= 0, now)
	case backend.Hello:
		p.readCallersHello(r, b.sentAt, now)
	case OpRecheck:
		// The release has found the key gone. This reply is that of a placeholder, and only the closing check is new.
		a.Code = backend.Gone
		a.Err = nil
		if r.Code == backend.None {
			a.Code = backend.None
			a.Err = err
		}
	}

	if a.Code == backend.Gone && a.Quarantined {
		c.Trace.excuse()
	}
	return a, again
}

// readAcquire notes what the acquire c has left on the server. If a grant does not count, its key stays until the token has
// ended: other nodes may still make the token a lease, and a late delete would then remove a key that counts.
func (p *Pipeline) readAcquire(c *Call, a *Answer) {
	//mutant:LateUndo if a.Code == backend.OK && a.Err != nil && c.Token.Newest.Load() == 0 { p.queue = slices.Insert(p.queue, 0, &Call{Op: backend.Release, Node: c.Node, Token: c.Token, Undo: true}) }
	if a.Code != backend.Held || c.Token == nil {
		return
	}

	// A refusal writes nothing, so an undo that is already queued can be skipped. That does not hold if an earlier run of
	// this call, or an extend in flight, may set the key. Newest is 0 until the token's first extend.
	if !c.retried && c.Token.Newest.Load() == 0 {
		c.Token.Sent[p.Index] = false
	}
}

// readExtend acts on the answer to the extend c. It returns true if the call must be sent again.
func (p *Pipeline) readExtend(c *Call, a *Answer) (again bool) {
	// A Stale extend has missed its deadline, and wrote nothing. Either our estimate of the node's clock is off or the
	// node is slow, so the retry allows for both.
	if a.Reply.Code == backend.Stale {
		p.adjustExtendSlack()
		if !c.retried && !c.Token.Ended.Load() {
			c.retried = true
			return true
		}
	}

	if errors.Is(a.Err, vote.ErrOldMaster) {
		p.reports.askOldMaster()
	}
	return false
}
