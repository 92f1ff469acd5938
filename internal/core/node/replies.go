package node

import (
	"cmp"
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is how a pipeline reads the replies to a batch.

// Result is an answered call, which the shell hands to its sink.
type Result struct {
	Call   *Call
	Answer Answer
}

// Replied reads the replies to the oldest batch in flight, and returns the calls that are answered by them. err is
// that of Receive.
func (p *Pipeline) Replied(err error, now clock.Moment) []Result {
	n, b := p.n, p.out[0]
	p.out = slices.Delete(p.out, 0, 1)
	p.inFlight -= len(b.Out)
	err = diag.Timeout(err)
	n.readIdentities(b.Calls, b.Replies)
	if b.isGreeting {
		return p.readGreeting(b, err, now)
	}
	if err == nil {
		p.recordRoundTrip(b, now)
	}
	if b.hello && err == nil && p.unfit == nil {
		p.adopted = false
		if why := p.readHello(&b.Replies[0], b.sentAt, now); why != nil {
			b.results = p.reject(why, now, b.results)
		}
	}
	if b.cleansUp {
		p.readCleanup(b, now)
	}
	st := p.readChecks(b, now)
	var again []*Call
	for i, c := range b.Out {
		r := &b.Replies[b.outAt+i]
		if p.resume(b, i) || st.needsHello && p.askAgain(b, i) || r.Code == backend.None && p.repeat(c, err) {
			again = append(again, c)
			continue
		}
		if a, goesOn := p.read(b, c, r, &st, err, now); goesOn {
			again = append(again, c)
		} else {
			b.results = append(b.results, Result{c, a})
		}
	}
	p.requeue(again, now)
	if err != nil {
		return p.markBroken(err, now, b.results)
	}
	return b.results
}

// recordRoundTrip records a batch that has come back whole.
func (p *Pipeline) recordRoundTrip(b *Batch, now clock.Moment) {
	trip := now.Mono - b.sentAt.Mono
	if p.isNear() && trip > p.n.Timeout/4 {
		p.n.rtt = roundTrip{} // the link may be near no more, and calls must not wait for each other then
	}
	p.n.rtt.measure(trip, now.Mono)
	if p.breaks = 0; len(p.queue) > 0 {
		p.progressAt = now.Mono // those calls had to wait for room, so their node timeout begins now
	}
}

// readChecks reads the closing check and the seal of a batch, and returns whether its answers count.
func (p *Pipeline) readChecks(b *Batch, now clock.Moment) (st eligibility) {
	p.n.asked = b.sentAt.Mono
	switch {
	case p.unfit != nil:
		st = eligibility{vote: failVote(p.unfit), err: p.unfit}
	case b.checkAt >= 0:
		st = p.n.readClosingCheck(&b.Replies[b.checkAt], now)
		p.hangUp = p.hangUp || st.drop
		if st.needsHello {
			p.checked, p.fresh = clock.Instant{}, true
		}
	}
	if b.sealAt >= 0 {
		r := &b.Replies[b.sealAt]
		p.n.readSealReply(r, now)
		p.hangUp = p.hangUp || r.Code == backend.Error && DropsConn(r.Err)
	}
	return st
}

// resume prepares call i of a batch for another run if the server left it unfinished, and returns whether it did. The
// call goes with a new batch, and so gets a closing check of its own. It never runs behind its undoing: a token is
// over before its release is sent, which needless sees, and isOvertaken finds the rest.
func (p *Pipeline) resume(b *Batch, i int) bool {
	c, r := b.Out[i], &b.Replies[b.outAt+i]
	if r.Unfinished == 0 || p.isOvertaken(c, b.Out[i+1:]) {
		return false
	}
	c.resumes |= r.Unfinished
	c.deleted = c.deleted || r.Code == backend.Deleted
	return true
}

// askAgain prepares call i of a batch for another run behind a connection check, if its answer would count should
// that find nothing lost, and returns whether it did. Each of these calls may run twice, as after a broken connection.
// An extend that had to set the key again stays as it is, since a second one would hide that.
func (p *Pipeline) askAgain(b *Batch, i int) bool {
	c, code := b.Out[i], b.Replies[b.outAt+i].Code
	if code == backend.None || code == backend.Error || code == backend.Readded || !slices.Contains(checkedOps, c.Op) {
		return false
	}
	if c.retried || c.Token != nil && c.Token.Ended.Load() || p.isOvertaken(c, b.Out[i+1:]) {
		return false
	}
	c.retried = true
	return true
}

// checkedOps are the calls whose answers count only by the closing check.
var checkedOps = []backend.Op{backend.Acquire, backend.Extend, backend.Raise, backend.Record, backend.Ticket, backend.Try, backend.Check}

// isOvertaken reports whether a call that undoes c was sent behind it: in the rest of its batch, or in a later one.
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
	return slices.ContainsFunc(rest, undoes) || slices.ContainsFunc(p.out, func(b *Batch) bool { return slices.ContainsFunc(b.Out, undoes) })
}

// changesQueueEntry reports whether a call writes or removes an entry of a queue.
func changesQueueEntry(c *Call) bool { return c.Op == backend.Register || c.Op == backend.Leave }

// repeat returns whether a call goes out once more on the next connection, and marks it so: its own
// broke, as an idle one does when the server was restarted, and that is no
// reason to lose the vote. A node that was silent for the whole timeout is not
// asked again; who waited for it is gone by then. No delete goes ahead of a repeated
// acquire: it could arrive late, when the token is a lease (hazard H5).
func (p *Pipeline) repeat(c *Call, err error) bool {
	if err == nil || c.retried || diag.IsTimeout(err) {
		return false
	}
	c.retried = c.Token == nil || c.Op == backend.Release || c.Op == OpRecheck || !c.Token.Ended.Load()
	return c.retried
}

// read turns one reply into its answer, unless the call has to be sent again.
func (p *Pipeline) read(b *Batch, c *Call, r *backend.Reply, st *eligibility, err error, now clock.Moment) (a Answer, again bool) {
	if c.deleted { // by its first run; this one was for the waiters
		r.Code = backend.Deleted
	}
	a = Answer{Code: r.Code, Reply: r, Quarantined: st.quarantined, foreign: st.foreign, Left: st.left}
	switch r.Code {
	case backend.Error:
		a.Err = diag.Explain(r.Err)
		p.hangUp = p.hangUp || DropsConn(r.Err)
	case backend.None:
		a.Err = cmp.Or(err, ErrNoReply)
	}
	switch c.Op {
	case backend.Acquire:
		if r.Time > 0 {
			a.Clock = p.n.readTime(r.Time, b.sentAt, now)
		}
		p.readAcquire(c, &a, st)
	case backend.Raise, backend.Try:
		if !st.ok && a.Err == nil {
			a.Code, a.Err = backend.Error, st.err
		}
	case backend.Record, backend.Ticket:
		if c.Owed && (a.Err != nil || len(p.lost) > 0) {
			p.oweIfNeeded(c)
		}
		a.Err = cmp.Or(a.Err, st.err) // what the node shows stays: it may remember a record, though it does not vote
	case backend.Extend:
		again = p.readExtend(c, &a, st, b.sentAt, now)
	case backend.Release:
		again = p.readRelease(c, r.Code, b.checkAt >= 0)
	case backend.Hello:
		if r.Code == backend.OK && p.unfit == nil {
			_ = p.readHello(r, b.sentAt, now) // whoever asked judges it, too
		}
	case OpRecheck:
		a.Code, a.Err = backend.Gone, nil
		if r.Code == backend.None {
			a.Code, a.Err = backend.None, err
		}
	}
	return a, again
}

// readRelease keeps what a delete still owes. True: the node is looked at once more,
// to tell a key that is gone from a node that is in quarantine.
func (p *Pipeline) readRelease(c *Call, code backend.Code, checked bool) (again bool) {
	switch {
	case code == backend.None || code == backend.Error:
		p.oweRelease(c)
	case len(p.lost) > 0:
		p.oweRelease(c) // an older connection may still write what this deleted
	default:
		p.owed.cancel(c.Token.ID)
	}
	if code != backend.Gone || c.Undo || checked || c.Token != nil && !c.Token.Sent[p.n.Index] { // the last: it never was there
		return false
	}
	c.Op = OpRecheck
	return true
}

// ErrNoReply is a call that was sent and not answered.
var ErrNoReply = errors.New("no reply")

// readAcquire makes a vote of a reply. The key of a grant that does not count stays until its owner
// ends the token: other nodes may make it a lease, and a late delete would then take a key that counts.
func (p *Pipeline) readAcquire(c *Call, a *Answer, st *eligibility) {
	switch a.Code {
	case backend.OK:
		a.Vote = vote.Granted
	case backend.Held:
		a.Vote = vote.Held
		if c.Token != nil && !c.retried && c.Token.Newest.Load() == 0 { // an extend may be in flight, and set the key
			c.Token.Sent[p.n.Index] = false // it left nothing, so an undoing that waits already need not go out
		}
	default:
		a.Vote = failVote(a.Err)
		if st.vote == vote.Foreign {
			a.Vote, a.Err = vote.Foreign, st.err
		}
		return
	}
	if !st.ok {
		a.Vote, a.Err = st.vote, st.err
	}
}

// readExtend judges the answer to an extend. True: it goes round again.
func (p *Pipeline) readExtend(c *Call, a *Answer, st *eligibility, sent clock.Instant, now clock.Moment) (again bool) {
	if a.Code == backend.Stale {
		p.n.correctTime(a.Reply.Time, sent, now.Instant)
		if !c.retried && !c.Token.Ended.Load() {
			c.retried = true
			return true
		}
	}
	if st.ok || st.renews || a.Err != nil {
		return false
	}
	switch {
	case !st.quarantined:
		a.Err = st.err // on a node in quarantine an extend may count, on no other that does not vote
		a.Code = backend.Error
	case p.n.mayHaveReplaced() && !st.oldMasterStopped && !p.n.Predecessors.AllRetired():
		a.Err = ErrOldMaster
		if has := len(p.n.events); has == 0 || !p.n.events[has-1].AskOldMaster {
			p.n.events = append(p.n.events, Event{AskOldMaster: true})
		}
	}
	return false
}
