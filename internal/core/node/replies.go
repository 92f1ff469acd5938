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
func (l *Pipeline) Replied(err error, now clock.Moment) []Result {
	n, b := l.n, l.out[0]
	l.out = slices.Delete(l.out, 0, 1)
	l.inFlight -= len(b.Out)
	err = diag.Timeout(err)
	n.readIdentities(b.Calls, b.Replies)
	if b.greets {
		return l.greeted(b, err, now)
	}
	if err == nil {
		l.answered(b, now)
	}
	if b.hello && err == nil && l.unfit == nil {
		l.adopted = false
		if why := l.readHello(&b.Replies[0], b.sentAt, now); why != nil {
			b.results = l.reject(why, now, b.results)
		}
	}
	if b.settles {
		l.settle(b, now)
	}
	st := l.readChecks(b, now)
	var again []*Call
	for i, c := range b.Out {
		r := &b.Replies[b.outAt+i]
		if l.resume(b, i) || st.doubts && l.askAgain(b, i) || r.Code == backend.None && l.repeat(c, err) {
			again = append(again, c)
			continue
		}
		if a, goesOn := l.read(b, c, r, &st, err, now); goesOn {
			again = append(again, c)
		} else {
			b.results = append(b.results, Result{c, a})
		}
	}
	l.requeue(again, now)
	if err != nil {
		return l.broke(err, now, b.results)
	}
	return b.results
}

// answered records a batch that has come back whole.
func (l *Pipeline) answered(b *Batch, now clock.Moment) {
	trip := now.Mono - b.sentAt.Mono
	if l.isNear() && trip > l.n.Timeout/4 {
		l.n.rtt = roundTrip{} // the link may be near no more, and calls must not wait for each other then
	}
	l.n.rtt.measure(trip, now.Mono)
	if l.breaks = 0; len(l.queue) > 0 {
		l.progressAt = now.Mono // those calls had to wait for room, so their node timeout begins now
	}
}

// readChecks reads the closing check and the seal of a batch, and returns whether its answers count.
func (l *Pipeline) readChecks(b *Batch, now clock.Moment) (st eligibility) {
	l.n.asked = b.sentAt.Mono
	switch {
	case l.unfit != nil:
		st = eligibility{vote: failVote(l.unfit), err: l.unfit}
	case b.checkAt >= 0:
		st = l.n.assess(&b.Replies[b.checkAt], now)
		l.hangUp = l.hangUp || st.drop
		if st.doubts {
			l.checked, l.fresh = clock.Instant{}, true
		}
	}
	if b.sealAt >= 0 {
		r := &b.Replies[b.sealAt]
		l.n.sealed(r, now)
		l.hangUp = l.hangUp || r.Code == backend.Error && DropsConn(r.Err)
	}
	return st
}

// resume prepares call i of a batch for another run if the server left it unfinished, and returns whether it did. The
// call goes with a new batch, and so gets a closing check of its own. It never runs behind its undoing: a token is
// over before its release is sent, which needless sees, and isOvertaken finds the rest.
func (l *Pipeline) resume(b *Batch, i int) bool {
	c, r := b.Out[i], &b.Replies[b.outAt+i]
	if r.Unfinished == 0 || l.isOvertaken(c, b.Out[i+1:]) {
		return false
	}
	c.resumes |= r.Unfinished
	c.deleted = c.deleted || r.Code == backend.Deleted
	return true
}

// askAgain prepares call i of a batch for another run behind a connection check, if its answer would count should
// that find nothing lost, and returns whether it did. Each of these calls may run twice, as after a broken connection.
// An extend that had to set the key again stays as it is, since a second one would hide that.
func (l *Pipeline) askAgain(b *Batch, i int) bool {
	c, code := b.Out[i], b.Replies[b.outAt+i].Code
	if code == backend.None || code == backend.Error || code == backend.Readded || !slices.Contains(checkedOps, c.Op) {
		return false
	}
	if c.retried || c.Token != nil && c.Token.Ended.Load() || l.isOvertaken(c, b.Out[i+1:]) {
		return false
	}
	c.retried = true
	return true
}

// checkedOps are the calls whose answers count only by the closing check.
var checkedOps = []backend.Op{backend.Acquire, backend.Extend, backend.Raise, backend.Record, backend.Ticket, backend.Try, backend.Check}

// isOvertaken reports whether a call that undoes c was sent behind it: in the rest of its batch, or in a later one.
func (l *Pipeline) isOvertaken(c *Call, rest []*Call) bool {
	var undoes func(later *Call) bool
	switch {
	case isOfEntry(c):
		undoes = func(later *Call) bool {
			return isOfEntry(later) && later.Own.Who == c.Own.Who && later.Own.QueueKey == c.Own.QueueKey
		}
	case c.Op == backend.Claim:
		undoes = func(later *Call) bool { return later.Op == backend.Claim && later.Own.ClaimKey == c.Own.ClaimKey }
	default:
		return false
	}
	return slices.ContainsFunc(rest, undoes) || slices.ContainsFunc(l.out, func(b *Batch) bool { return slices.ContainsFunc(b.Out, undoes) })
}

// isOfEntry reports whether a call writes or removes an entry of a queue.
func isOfEntry(c *Call) bool { return c.Op == backend.Register || c.Op == backend.Leave }

// repeat returns whether a call goes out once more on the next connection, and marks it so: its own
// broke, as an idle one does when the server was restarted, and that is no
// reason to lose the vote. A node that was silent for the whole timeout is not
// asked again; who waited for it is gone by then. No delete goes ahead of a repeated
// acquire: it could arrive late, when the token is a lease (hazard H5).
func (l *Pipeline) repeat(c *Call, err error) bool {
	if err == nil || c.retried || diag.IsTimeout(err) {
		return false
	}
	c.retried = c.Token == nil || c.Op == backend.Release || c.Op == OpRecheck || !c.Token.Ended.Load()
	return c.retried
}

// read turns one reply into its answer, unless the call has to be sent again.
func (l *Pipeline) read(b *Batch, c *Call, r *backend.Reply, st *eligibility, err error, now clock.Moment) (a Answer, again bool) {
	if c.deleted { // by its first run; this one was for the waiters
		r.Code = backend.Deleted
	}
	a = Answer{Code: r.Code, Reply: r, Quarantined: st.quarantined, foreign: st.foreign, Left: st.left}
	switch r.Code {
	case backend.Error:
		a.Err = diag.Explain(r.Err)
		l.hangUp = l.hangUp || DropsConn(r.Err)
	case backend.None:
		a.Err = cmp.Or(err, ErrNoReply)
	}
	switch c.Op {
	case backend.Acquire:
		if r.Time > 0 {
			a.Clock = l.n.told(r.Time, b.sentAt, now)
		}
		l.readAcquire(c, &a, st)
	case backend.Raise, backend.Try:
		if !st.ok && a.Err == nil {
			a.Code, a.Err = backend.Error, st.err
		}
	case backend.Record, backend.Ticket:
		if c.Owed && (a.Err != nil || len(l.lost) > 0) {
			l.owes(c)
		}
		a.Err = cmp.Or(a.Err, st.err) // what the node shows stays: it may remember a record, though it does not vote
	case backend.Extend:
		again = l.readExtend(c, &a, st, b.sentAt, now)
	case backend.Release:
		again = l.readRelease(c, r.Code, b.checkAt >= 0)
	case backend.Hello:
		if r.Code == backend.OK && l.unfit == nil {
			_ = l.readHello(r, b.sentAt, now) // whoever asked judges it, too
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
func (l *Pipeline) readRelease(c *Call, code backend.Code, checked bool) (again bool) {
	switch {
	case code == backend.None || code == backend.Error:
		l.owe(c)
	case len(l.lost) > 0:
		l.owe(c) // an older connection may still write what this deleted
	default:
		l.owed.strike(c.Token.ID)
	}
	if code != backend.Gone || c.Undo || checked || c.Token != nil && !c.Token.Sent[l.n.Index] { // the last: it never was there
		return false
	}
	c.Op = OpRecheck
	return true
}

// ErrNoReply is a call that was sent and not answered.
var ErrNoReply = errors.New("no reply")

// readAcquire makes a vote of a reply. The key of a grant that does not count stays until its owner
// ends the token: other nodes may make it a lease, and a late delete would then take a key that counts.
func (l *Pipeline) readAcquire(c *Call, a *Answer, st *eligibility) {
	switch a.Code {
	case backend.OK:
		a.Vote = vote.Granted
	case backend.Held:
		a.Vote = vote.Held
		if c.Token != nil && !c.retried && c.Token.Newest.Load() == 0 { // an extend may be in flight, and set the key
			c.Token.Sent[l.n.Index] = false // it left nothing, so an undoing that waits already need not go out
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
func (l *Pipeline) readExtend(c *Call, a *Answer, st *eligibility, sent clock.Instant, now clock.Moment) (again bool) {
	if a.Code == backend.Stale {
		l.n.correct(a.Reply.Time, sent, now.Instant)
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
	case l.n.mayHaveReplaced() && !st.calm && !l.n.Predecessors.AllRetired():
		a.Err = ErrOldMaster
		if has := len(l.n.notes); has == 0 || !l.n.notes[has-1].AskOldMaster {
			l.n.notes = append(l.n.notes, Event{AskOldMaster: true})
		}
	}
	return false
}
