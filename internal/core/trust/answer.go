package trust

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file turns a reply into an answer, by the verdict on its batch. It is the only place where a grant becomes a vote.
// No other package can write the vote of an Answer.

// Answer is the outcome of a call to one node.
type Answer struct {
	Code        backend.Code   // None if the outcome is unknown or the call was never sent
	Err         error          // why the call failed, or why it does not count
	Left        time.Duration  // remaining quarantine of the node, or zero
	Quarantined bool           // the node is in quarantine
	Loss        uint32         // in quarantine: changes whenever the node may have lost data again
	Clock       int64          // the node's TIME minus our monotonic clock in µs; set for acquires with fencing
	LostAt      time.Duration  // for an acquire with best effort: when the node was last found to have lost locks; 0 for never
	Reply       *backend.Reply // the node's reply; nil if there was none
	OldMaster   vote.OldMaster // for vote.ErrOldMaster

	vote     vote.Vote // for an acquire
	mayAdopt bool      // for an extend: the node was out of quarantine, and its verdict lets extends count
}

// Vote returns the vote that answers an acquire.
func (a Answer) Vote() vote.Vote { return a.vote }

// Failure returns the answer to a call that has failed with err before any reply. It is no vote.
func Failure(err error) Answer { return Answer{vote: failVote(err), Err: err} }

// Request is the call that a reply belongs to.
type Request struct {
	Op        backend.Op
	IsChecked bool // the answer counts only if the closing check passes
}

// Answer returns the answer to q, whose batch has the verdict v. broken is the error that has ended the connection, or nil.
func (n *State) Answer(v *Verdict, q Request, r *backend.Reply, broken error, now clock.Moment) Answer {
	a := Answer{Code: r.Code, Reply: r, Quarantined: v.quarantined, Left: v.left, Loss: v.loss}
	switch r.Code {
	case backend.Error:
		a.Err = n.keys().Explain(r.Err)
	case backend.None:
		a.Err = cmp.Or(broken, vote.ErrNoReply)
	}

	switch q.Op {
	case backend.Acquire:
		if r.Time > 0 {
			a.Clock = n.readTime(r.Time, v.sent, now)
		}
		a.LostAt = v.lostAt
		v.judgeAcquire(&a)
	case backend.Extend:
		if r.Code == backend.Stale { // it has missed its deadline, so our estimate of the node's clock may be off
			n.correctTime(r.Time, v.sent, now.Instant)
		}
		n.judgeExtend(v, &a, now.Instant)
	case backend.Raise, backend.Try:
		if !v.ok && a.Err == nil {
			a.Code = backend.Error
			a.Err = v.whyNot()
		}
	case backend.Eval, backend.Ticket:
		if q.IsChecked && !v.ok {
			a.Err = cmp.Or(a.Err, v.whyNot()) // keep the reply: a node that does not vote may still have the record
		}
	}
	return a
}

// whyNot returns why the answers do not count. The zero Verdict has seen no closing check.
func (v *Verdict) whyNot() error { return cmp.Or(v.err, errNoCheck) }

// judgeAcquire sets the vote in a, the answer to an acquire.
func (v *Verdict) judgeAcquire(a *Answer) {
	switch a.Code {
	case backend.OK:
		a.vote = vote.Granted
	case backend.Held:
		a.vote = vote.Held
	default:
		a.vote = failVote(a.Err)
		// Wrong settings matter more to the caller than the call's own error.
		if v.vote == vote.Foreign {
			a.vote = vote.Foreign
			a.Err = v.err
		}
		return
	}

	// A refusal from a node that may not vote counts no more than a grant.
	if !v.ok {
		a.vote = cmp.Or(v.vote, vote.Failed)
		a.Err = v.whyNot()
	}
}

// judgeExtend gives a, the answer to an extend, an error unless it counts.
func (n *State) judgeExtend(v *Verdict, a *Answer, now clock.Instant) {
	if a.Err != nil {
		return
	}
	if v.ok || v.renews {
		a.mayAdopt = true
		return
	}

	// A node that does not vote may count for an extend only if it is in quarantine, since it then gives no other
	// client a vote. But a master that it has replaced may still do so (predecessor.go).
	stopped := v.oldMasterStopped && !n.address.hasReturned() // the origin does not show that an address has led back
	switch {
	case !v.quarantined: //mutant:ExtendBound true
		a.Err = v.whyNot()
		a.Code = backend.Error
	case n.mayHaveReplaced() && !stopped && !n.haveOldMastersSteppedDown():
		n.awaitOldMaster(a, now)
	case !n.mayHaveReplaced() && n.hasRival(): //mutant:RenewsOnCopy false
		a.Err = vote.ErrOldMaster
	}
}

// AsAdoption converts the answer to an extend into a vote, for a caller that knows the key only by its value. noKey is the
// error if the extend has neither found nor missed the key.
func (a *Answer) AsAdoption(noKey error) *Answer {
	switch {
	case a.Err != nil:
		return &Answer{Code: a.Code, vote: vote.Failed, Err: a.Err}
	case !a.mayAdopt: //mutant:AdoptsInQuarantine false
		// The node is in quarantine, and the caller has no earlier vote from it that could still back the key.
		return &Answer{Code: a.Code, vote: vote.Failed, Err: &diag.Quarantined{Left: a.Left, Why: "it may have forgotten another holder"}, Left: a.Left}
	case a.Code == backend.Mine, a.Code == backend.Readded:
		return &Answer{Code: a.Code, vote: vote.Granted}
	case a.Code == backend.Other, a.Code == backend.Broken:
		return &Answer{Code: a.Code, vote: vote.Held}
	}
	return &Answer{Code: a.Code, vote: vote.Failed, Err: noKey}
}

// failVote returns Misconfigured for a configuration error, and Failed for any other error. Either costs only this
// node's vote (promise P2).
func failVote(err error) vote.Vote {
	if _, ok := errtype.As[*diag.Config](err); ok {
		return vote.Misconfigured
	}
	return vote.Failed
}
