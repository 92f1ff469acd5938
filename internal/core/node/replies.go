package node

import (
	"errors"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is how a pipeline reads the replies to a batch.

// result is an answered call, to be handed to its sink by the shell.
type result struct {
	C *Call
	A Answer
}

// Replied reads the replies of the batch that was out. err is Do's. The
// results, and the calls of failed that could not wait for a new connection,
// are for the shell to deliver.
func (l *Pipeline) Replied(err error, now clock.Moment, results []result) []result {
	err = diag.Timeout(err)
	l.readIdentities()
	if l.Phase == phaseGreeting {
		return l.greeted(err, now, results)
	}
	if len(l.Out) == 0 && len(l.Calls) == 1 && l.Calls[0].Op == backend.Hello {
		return l.regreeted(err, now, results)
	}
	if err == nil {
		l.N.RTT.Measure(now.Mono-l.SentAt.Mono, now.Mono)
		l.N.answered(now.Instant)
	}
	l.Settle(now)
	l.N.Asked = l.SentAt.Mono
	var st Eligibility
	if l.checkAt >= 0 {
		st = l.N.Assess(&l.Replies[l.checkAt], now)
		l.HangUp = l.HangUp || st.Drop
	}
	if l.sealAt >= 0 {
		r := &l.Replies[l.sealAt]
		l.N.sealed(r, now)
		l.HangUp = l.HangUp || r.Code == backend.Error && DropsConn(r.Err)
	}
	var again []*Call
	for i, c := range l.Out {
		r := &l.Replies[l.outAt+i]
		if r.Code == backend.None && l.repeats(c, err) {
			c.retried, again = true, append(again, c)
			continue
		}
		results = l.read(c, r, &st, err, now, results)
	}
	l.Out = l.Out[:0]
	if len(again) > 0 {
		l.Queue = append(again, l.Queue...)
	}
	if err != nil {
		l.broke(err)
	}
	return results
}

// repeats says that a call goes out once more on the next connection: its own
// broke, as an idle one does when the server was restarted, and that is no
// reason to lose the vote. A node that was silent for the whole timeout is not
// asked again; who waited for it is gone by then. No delete goes ahead of a repeated
// acquire: it could arrive late, when the token is a lease (hazard H5).
func (l *Pipeline) repeats(c *Call, err error) bool {
	if err == nil || c.retried || diag.IsTimeout(err) {
		return false
	}
	return c.Token == nil || c.Op == backend.Release || c.Op == backend.Leave || c.Op == OpRecheck || !c.Token.Over.Load()
}

// read turns one reply into its answer, or sends the call round again.
func (l *Pipeline) read(c *Call, r *backend.Reply, st *Eligibility, err error, now clock.Moment, results []result) []result {
	a := Answer{Code: r.Code, Reply: r, Quarantined: st.Quarantined, foreign: st.foreign, Left: st.left}
	if l.N.Votes > 0 {
		a.Server = l.RunID
	}
	if r.Code == backend.Error {
		a.Err = diag.Explain(r.Err)
		l.HangUp = l.HangUp || DropsConn(r.Err)
	}
	if r.Code == backend.None {
		a.Err = err
		if err == nil {
			a.Err = ErrNoReply
		}
	}
	switch c.Op {
	case backend.Acquire:
		if r.Time > 0 {
			a.Clock = l.N.told(r.Time, l.SentAt, now)
		}
		l.readAcquire(c, &a, st)
	case backend.Raise, OpFit:
		if !st.Ok && a.Err == nil {
			a.Code, a.Err = backend.Error, st.Err
		}
	case backend.Extend:
		if l.readExtend(c, &a, st, now) {
			return results
		}
	case backend.Release:
		if l.readRelease(c, r.Code) {
			return results
		}
	case backend.Leave:
		l.readLeave(c, r.Code)
	case backend.Hello:
		if r.Code == backend.OK && l.N.HelloError(r) == nil {
			l.N.Learn(r.Facts, l.SentAt, now.Instant)
			l.looked(r, now)
		}
	case OpRecheck:
		a.Code, a.Err = backend.Gone, nil
		if r.Code == backend.None {
			a.Code, a.Err = backend.None, err
		}
	}
	return append(results, result{c, a})
}

// readRelease keeps what a delete still owes. True: the node is looked at once more,
// to tell a key that is gone from a node that is in quarantine.
func (l *Pipeline) readRelease(c *Call, code backend.Code) (again bool) {
	switch {
	case code == backend.None || code == backend.Error:
		l.Owe(c)
	case len(l.Lost) > 0:
		l.Owe(c) // an older connection may still write what this deleted
	default:
		l.Owed.Strike(c.Token.ID)
	}
	if code != backend.Gone || c.Undo || l.checkAt >= 0 || c.Token != nil && !c.Token.Sent[l.N.Index] { // the last: it never was there
		return false
	}
	c.Op = OpRecheck
	l.Queue = append(l.Queue, c)
	return true
}

// ErrNoReply is a call that was sent and not answered.
var ErrNoReply = errors.New("no reply")

// readAcquire makes a vote of a reply. The key of a grant that does not count stays until its owner
// ends the token: other nodes may make it a lease, and a late delete would then take a key that counts.
func (l *Pipeline) readAcquire(c *Call, a *Answer, st *Eligibility) {
	switch a.Code {
	case backend.OK:
		a.Vote = vote.Granted
	case backend.Held, backend.Full, backend.Broken, backend.Gone:
		a.Vote = vote.Held
		if c.Token != nil && !c.retried && !l.extending(c.Token) {
			c.Token.Sent[l.N.Index] = false // it left nothing, so an undoing that waits already need not go out
		}
	default:
		a.Vote = l.N.failVote(a.Err)
		if st.vote == vote.Foreign {
			a.Vote, a.Err = vote.Foreign, st.Err
		}
		return
	}
	if !st.Ok {
		a.Vote, a.Err = st.vote, st.Err
	}
}

// extending says that an extend of a token is in the batch that was out.
func (l *Pipeline) extending(t *Token) bool {
	for _, c := range l.Out {
		if c.Token == t && c.Op == backend.Extend {
			return true
		}
	}
	return false
}

// readExtend judges the answer to an extend. True: it goes round again.
func (l *Pipeline) readExtend(c *Call, a *Answer, st *Eligibility, now clock.Moment) (again bool) {
	if a.Code == backend.Stale {
		l.N.correct(a.Reply.Time, l.SentAt, now.Instant)
		if !c.retried && !c.Token.Over.Load() {
			c.retried = true
			l.Queue = append(l.Queue, c)
			return true
		}
	}
	if st.Ok || a.Err != nil {
		return false
	}
	switch {
	case !st.Quarantined:
		a.Err = st.Err // on a node in quarantine an extend may count, on no other that does not vote
		a.Code = backend.Error
	case l.N.mayHaveReplaced() && !l.N.Before.Retired():
		a.Err = ErrOldMaster
		if has := len(l.N.Notes); has == 0 || !l.N.Notes[has-1].Old {
			l.N.Notes = append(l.N.Notes, Note{Old: true})
		}
	}
	return false
}
