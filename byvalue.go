package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements the locks of package redsync, whose value the program may choose and whose validity may
// exceed the max TTL.

// ByValue returns the option with terms added. Package redsync finds this method by a type assertion. The type of terms
// is internal, so no other program can use an option to give up the protection of the quarantine.
func (f lockOption) ByValue(terms *token.ByValue) LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		if s.byValue = terms; terms.Value != "" { //mutant:LabelledValue false
			s.label = "" // an acquire with a label would treat an existing key with the same value as its own
		}
		if terms.Adopts { // adopting is not a new grant of the lock
			s.fencing, s.crashPause, s.jobOptions = false, 0, jobOptions{}
		}
	})
}

// countsTries reports whether the call's deadline is only the time of its next try.
func (r *request) countsTries() bool { return r.opts.byValue != nil && r.opts.byValue.SkipTry != nil }

// verdictPoll is how often a call that counts tries checks whether the attempt of a caller ahead of it has failed.
const verdictPoll = 10 * time.Millisecond

// prolongWait moves the deadline of a call that counts tries, so that it keeps its place in the queue from one try to the
// next. It reports whether the wait goes on.
func (r *request) prolongWait(verdict error) bool {
	deadline := r.until
	// A failure that the call has counted is no new one. The attempt of a caller ahead gets as long as its own would.
	isCounted := errors.Is(r.opts.byValue.Unanswered, verdict)
	awaitsNext := isCounted && time.Since(r.settleBy) < r.l.settings.nodeTimeout
	switch {
	case verdict == nil, awaitsNext:
		r.until = time.Now().Add(verdictPoll)
	case errors.Is(verdict, ErrHeld):
		r.until = r.opts.byValue.SkipTry()
	}
	return r.until.After(deadline)
}

// adopt makes a lease from existing keys that have the call's value, with one round of extends. A failure is not
// undone, because the keys may belong to a holder in another process.
func (r *request) adopt(ctx context.Context) (*Lease, error) {
	l := r.l
	l.prepareNodes(ctx)
	o := r.newAttempt(nil)
	o.state.RoundStart = clock.Read(l.settings.clock)
	for i, v := range l.nodes.Voters {
		v.Submit(&node.Call{Op: backend.Extend, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: adoption{o}, Patient: true, OnlyMine: o.state.OnlyMine}, o.state.RoundStart, false)
	}
	if err := o.decide(ctx, o.awaitVerdict(ctx)); err != nil {
		//mutant:AdoptionUndone o.undo()
		return nil, err
	}
	if err := l.nodes.Deployment.ForeignError(); err != nil { // a foreign seal may still allow renewals, but no new lease
		return nil, err
	}
	o.startScheduling()
	if err := o.lengthenUnreported(ctx); err != nil {
		o.abandon()
		return nil, err
	}
	return newLease(ctx, o), nil
}

// awaitAllNodes waits until the nodes outside the quorum have lengthened their keys too, for at most a twentieth of the
// TTL, as redsync does. The program may exit and leave the lock to its expiry, and then only those keys let it survive
// the restart of a node. awaitAllNodes must be called before any caller has the lease.
func (o *owner) awaitAllNodes(ctx context.Context) {
	if o.opts.byValue.FailsFast {
		return
	}
	o.mu.Lock()
	o.decided = o.l.newSignal()
	done := o.isDoneExtending()
	o.mu.Unlock()
	if !done {
		ctx, cancel := context.WithTimeout(ctx, o.opts.ttl/20)
		defer cancel()
		_ = o.await(ctx) // the lease is valid without these answers
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recycleSignal()
}

// awaitUndo waits until a failed attempt for a long mutex is undone on the nodes that had set its key. The program may
// exit as soon as it gets the error, which would leave the keys behind.
func (o *owner) awaitUndo(ctx context.Context) {
	if o.opts.byValue == nil || !o.l.settings.isLong(o.opts.ttl) {
		return
	}
	var set []int
	o.mu.Lock()
	for i := range o.state.Nodes {
		if o.state.Nodes[i].Code == backend.OK {
			set = append(set, i)
		}
	}
	o.mu.Unlock()
	if set != nil { // a node runs its calls in order, so the probe's answer follows the undo
		inspect.Probe(ctx, o.l.nodes, &o.state.Token, set)
	}
}

// adoption counts the answers to the extends of adopt as the votes of an acquire.
type adoption struct{ owner *owner }

// Answered passes the answer of one node to the owner as a vote.
func (a adoption) Answered(c *node.Call, answer *node.Answer) {
	a.owner.Answered(&node.Call{Op: backend.Acquire, Node: c.Node}, protocol.AdoptionVote(answer))
}
