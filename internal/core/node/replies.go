package node

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file turns the replies to a batch into answers and votes; start at Replied, which the driver calls for each
// batch. It also decides which calls run again: after a broken connection, a missing script, or a doubt about the
// server.

// Result is a call with its answer, which the driver delivers to the call's sink.
type Result struct {
	Call   *Call
	Answer Answer
}

// Replied processes the replies to the oldest batch in flight, and returns the calls that are now answered. err is the
// error from Conn.Receive.
func (p *Pipeline) Replied(err error, now clock.Moment) []Result {
	n := p.n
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

	n.readIdentities(b.Calls, b.Replies)
	if b.isGreeting {
		p.slow = late
		return p.readGreeting(b, err, now)
	}

	if err == nil {
		p.recordRoundTrip(b, heldUp, now)
		b.results = append(b.results, p.judgePace(b, late, now)...)
	}

	// The connection check is read first, since the closing check is judged by its facts.
	if b.hasHello && err == nil && p.unfit == nil {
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
		n.readPurge(&b.Replies[b.outAt+len(b.out)], now)
	}

	// The closing check was sent last, but decides what the callers' replies are worth.
	st := p.readChecks(b, now)
	var again []*Call
	for i, c := range b.out {
		r := &b.Replies[b.outAt+i]
		if c.Op == backend.Release {
			p.traceDelete(c.Trace, b.Replies[b.outAt+i:][:1], now)
		}

		if c.abandoned {
			// The caller has its answer already, but the reply may still leave a delete owed.
			p.read(b, c, r, &st, err, now)
			continue
		}

		reruns := p.prepareRerun(b, i, st.needsHello, err)
		if reruns {
			//mutant:DeleteAhead if r.Code == backend.None && c.Op == backend.Acquire && c.Token.Redeems == nil { again = append(again, &Call{Op: backend.Release, Node: c.Node, Token: c.Token, Undo: true}) }
			again = append(again, c)
			continue
		}

		a, goesOn := p.read(b, c, r, &st, err, now)
		if goesOn {
			again = append(again, c)
		} else {
			p.followAnswer(c, &a, &st, now)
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

// recordRoundTrip records that all replies to b have arrived. heldUp says that calls were queued behind b, and that b
// was not late.
func (p *Pipeline) recordRoundTrip(b *Batch, heldUp bool, now clock.Moment) {
	trip := now.Mono - b.sentAt.Mono

	// On a near link a call waits for the batch ahead, and so takes up to two round trips. If the link has become slow,
	// the old samples would hide that for a while, so they are dropped once two trips take half of the node timeout. A
	// lower threshold would take more delays under load for a slow link.
	if p.isNear() && trip > p.n.Timeout/4 {
		p.n.pace.rtt = roundTrip{}
	}
	p.n.pace.rtt.measure(trip, now.Mono)
	p.n.pace.lastTrip = trip

	if p.n.pace.extendSlack > 0 && b.renews() { // a check may be quick on a node whose writes are slow
		p.n.adjustExtendSlack()
	}

	p.breaks = 0
	inTimeForQueue := len(p.queue) > 0 && trip <= p.n.Timeout
	if heldUp || inTimeForQueue {
		p.progressAt = now.Mono // the queued calls waited for this batch, so their node timeout starts now
	}
}

// readChecks processes the replies to the closing check and the Seal call of b, and returns whether b's answers count.
func (p *Pipeline) readChecks(b *Batch, now clock.Moment) (st eligibility) {
	// A node is sealed only after recent checks of the others (membership.go). A check is dated by its request, so that
	// a slow reply does not pass for a recent one.
	p.n.seal.asked = b.sentAt.Mono
	//mutant:ResumedUnchecked if slices.ContainsFunc(b.out, func(c *Call) bool { return c.resumed }) { return eligibility{ok: true} }
	switch {
	case p.unfit != nil: //mutant:UnfitVotes false
		// The server was rejected, as by a connection check, for a reason that a closing check need not show.
		st = eligibility{vote: failVote(p.unfit), err: p.unfit}
	case b.unprobed && p.n.isProbed(): //mutant:LearntLate false
		// The server has turned out to have a replica, so its address may have moved before this batch was sent.
		st = eligibility{vote: vote.Failed, err: errUnprobed, needsHello: true}
	case b.checkAt >= 0:
		st = p.n.readClosingCheck(&b.Replies[b.checkAt], now)
		p.isEndingConn = p.isEndingConn || st.drop
		if st.needsHello {
			// Make a connection check due, and send it even if no caller is waiting.
			p.helloAt = clock.Instant{}
			p.catchesUp = true
			p.n.address.mayFailOver = true // a first replica changes the replication ID, and the connection check will tell
		}
	}

	if b.sealAt >= 0 {
		r := &b.Replies[b.sealAt]
		p.n.readSealReply(r, now)
		if r.Code == backend.Error {
			p.isEndingConn = p.isEndingConn || DropsConn(r.Err)
		}
	}
	return st
}

// prepareRerun prepares call i of b for another run if its reply settles nothing, and reports whether it did.
func (p *Pipeline) prepareRerun(b *Batch, i int, needsHello bool, err error) bool {
	c := b.out[i]
	switch {
	case p.mayResume(b, i):
		c.resumed = true
	case needsHello && p.mayAskAgain(b, i):
		c.retried = true
	case b.Replies[b.outAt+i].Code == backend.None && c.mayRepeat(err):
		c.retried = true
	default:
		return false
	}
	return true
}

// mayResume reports whether call i of b is to run again because the server lacked its script, or denied a run of it
// that the call shared with others. The call goes into a new batch, with its own closing check. It never runs after the
// call that undoes it: a token ends before its release is sent, which isNeedless checks, and isOvertaken covers the
// remaining cases.
func (p *Pipeline) mayResume(b *Batch, i int) bool {
	c := b.out[i]
	r := &b.Replies[b.outAt+i]
	if !r.NoScript && !r.BundleDenied {
		return false
	}

	overtaken := p.isOvertaken(c, b.out[i+1:]) //mutant:ResumedLate false
	return !overtaken
}

// mayAskAgain reports whether call i of b is to run again after a connection check. That is so if the
// answer would count should the check show that no data was lost. These calls are safe to run twice, as they do after a
// broken connection. An extend that had to set the key again is not repeated, because a second run would hide that.
func (p *Pipeline) mayAskAgain(b *Batch, i int) bool {
	c := b.out[i]
	code := b.Replies[b.outAt+i].Code
	failed := code == backend.None || code == backend.Error
	if failed || code == backend.Readded || !c.needsClosingCheck() {
		return false
	}
	return !c.retried && !c.hasEndedToken() && !p.isOvertaken(c, b.out[i+1:])
}

// isOvertaken reports whether a call that undoes c was sent after it, in the rest of its batch or in a later batch. It
// knows only queue entries and claims. For a token's calls it is false, and Token.Ended decides instead.
func (p *Pipeline) isOvertaken(c *Call, rest []*Call) bool {
	var undoes func(later *Call) bool
	switch {
	case changesQueueEntry(c):
		undoes = func(later *Call) bool {
			return changesQueueEntry(later) && later.Own.Who == c.Own.Who && later.Own.QueueKey == c.Own.QueueKey
		}
	case c.Op == backend.Claim:
		undoes = func(later *Call) bool { return later.Op == backend.Claim && later.Own.ClaimKey == c.Own.ClaimKey }
	default:
		return false
	}
	return slices.ContainsFunc(rest, undoes) || slices.ContainsFunc(p.out, func(b *Batch) bool { return slices.ContainsFunc(b.out, undoes) })
}

// changesQueueEntry reports whether a call writes or removes an entry of a lock's queue.
func changesQueueEntry(c *Call) bool { return c.Op == backend.Register || c.Op == backend.Leave }

// mayRepeat reports whether c gets its one retry on the next connection, after err has ended this one. A broken
// connection, such as an idle one after a server restart, is no reason to lose the vote. No delete is sent ahead of a
// repeated acquire: it could arrive late, when the token has become a lease (hazard H5).
func (c *Call) mayRepeat(err error) bool {
	if err == nil || c.retried {
		return false
	}

	// After a timeout the callers have given up, and only a renewal is still of use.
	if diag.IsTimeout(err) && !c.Renews {
		return false
	}

	// A token ends before its release is sent, so a release is repeated regardless.
	return c.Op == backend.Release || c.Op == OpRecheck || !c.hasEndedToken()
}

// read converts the reply r into the answer to c. If again is true, the call must be sent again instead.
func (p *Pipeline) read(b *Batch, c *Call, r *backend.Reply, st *eligibility, err error, now clock.Moment) (a Answer, again bool) {
	a = Answer{Code: r.Code, Reply: r, Quarantined: st.quarantined, Left: st.left}
	switch r.Code {
	case backend.Error:
		a.Err = p.n.Keys().Explain(r.Err)
		p.isEndingConn = p.isEndingConn || DropsConn(r.Err)
	case backend.None:
		a.Err = cmp.Or(err, vote.ErrNoReply)
	}

	switch c.Op {
	case backend.Acquire:
		if r.Time > 0 {
			a.Clock = p.n.readTime(r.Time, b.sentAt, now)
		}
		p.readAcquire(c, &a, st)
	case backend.Raise, backend.Try:
		if !st.ok && a.Err == nil {
			a.Code = backend.Error
			a.Err = st.err
		}
	case backend.Eval, backend.Ticket:
		// Even after a success, a lost connection may still run the write that this call takes back.
		unsure := a.Err != nil || len(p.lost) > 0
		if c.Owed && unsure {
			p.oweIfNeeded(c, now)
		}
		if c.needsClosingCheck() {
			a.Err = cmp.Or(a.Err, st.err) // keep the reply: a node that does not vote may still have the record
		}
	case backend.Extend:
		again = p.readExtend(c, &a, st, b.sentAt, now)
	case backend.Release:
		if a.Code == backend.Gone && c.Trace.explainsAbsence() {
			a.Code = backend.Deleted
		}
		again = p.readRelease(c, a.Code, b.checkAt >= 0, now)
	case backend.Hello:
		if r.Code == backend.OK && p.unfit == nil {
			_ = p.readHello(r, b.sentAt, now) // the caller evaluates the reply itself
		}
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

// readRelease updates the owed deletes after the reply to a release. It returns true if the call has become an
// OpRecheck, which finds out whether the key is gone because the node lost its data.
func (p *Pipeline) readRelease(c *Call, code backend.Code, checked bool, now clock.Moment) (again bool) {
	switch {
	case code == backend.None || code == backend.Error:
		p.oweRelease(c)
	case len(p.lost) > 0:
		p.oweRelease(c) // a lost connection may still write the key that was just deleted
	default:
		p.owed.cancel(c.Token.ID)
		p.rememberRelease(c, now)
	}

	// An owed delete may expire only once the server has replied: a hung server may still run the acquire, however
	// late.
	if code != backend.None && c.Token != nil {
		p.beginExpiry(p.owed.of[c.Token.ID], now)
	}

	// Only a holder needs to know why its key is gone. If the batch had a closing check, that has shown the reason.
	if code != backend.Gone || c.Undo || checked {
		return false
	}

	if c.Token != nil && !c.Token.Sent[p.n.Index] { // the key was never there
		return false
	}
	c.Op = OpRecheck
	return true
}

// readAcquire sets the vote in a from the reply to an acquire and the closing check's verdict st. If a grant does not
// count, its key stays until the token has ended: other nodes may still make the token a lease, and a late delete
// would then remove a key that counts.
func (p *Pipeline) readAcquire(c *Call, a *Answer, st *eligibility) {
	switch a.Code {
	case backend.OK:
		a.Vote = vote.Granted
	case backend.Held:
		a.Vote = vote.Held

		// A refusal writes nothing, so an undo that is already queued can be skipped. That does not hold if an earlier
		// run of this call, or an extend in flight, may set the key. Newest is 0 until the token's first extend.
		if c.Token != nil && !c.retried && c.Token.Newest.Load() == 0 {
			c.Token.Sent[p.n.Index] = false
		}
	default:
		a.Vote = failVote(a.Err)
		// Wrong settings matter more to the caller than the call's own error.
		if st.vote == vote.Foreign {
			a.Vote = vote.Foreign
			a.Err = st.err
		}
		return
	}

	// A refusal from a node that may not vote counts no more than a grant.
	if !st.ok {
		//mutant:LateUndo if a.Vote == vote.Granted && c.Token.Newest.Load() == 0 { p.queue = slices.Insert(p.queue, 0, &Call{Op: backend.Release, Node: c.Node, Token: c.Token, Undo: true}) }
		a.Vote = st.vote
		a.Err = st.err
	}
}

// readExtend decides whether the answer to an extend counts. It returns true if the call must be sent again.
func (p *Pipeline) readExtend(c *Call, a *Answer, st *eligibility, sent clock.Instant, now clock.Moment) (again bool) {
	// A Stale extend has missed its deadline, and wrote nothing. Either our estimate of the node's clock is off or the
	// node is slow, so the retry allows for both.
	if a.Code == backend.Stale {
		p.n.correctTime(a.Reply.Time, sent, now.Instant)
		p.n.adjustExtendSlack()
		if !c.retried && !c.Token.Ended.Load() {
			c.retried = true
			return true
		}
	}

	// st.renews says that only the seals of retired nodes block the votes, which does not stop extends.
	if st.ok || st.renews || a.Err != nil {
		return false
	}

	// A node that does not vote may count for an extend only if it is in quarantine, since it then gives no other
	// client a vote. But a master that it has replaced may still do so (predecessor.go).
	stopped := st.oldMasterStopped && !p.n.address.hasReturned() // the origin does not show that an address has led back
	switch {
	case !st.quarantined: //mutant:ExtendBound true
		a.Err = st.err
		a.Code = backend.Error
	case p.n.mayHaveReplaced() && !stopped && !p.n.haveOldMastersSteppedDown():
		p.n.awaitOldMaster(a, now.Instant)
	}
	return false
}
