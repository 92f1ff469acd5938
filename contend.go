package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is what follows a round that lost: finding out who or what stands in the way, and whether to go on.
//
// Simultaneous callers may split the vote, so that nobody has a quorum. All of them can read their tokens on the
// nodes. The smallest token goes on: it keeps its votes, and asks again for those that the others give back.

// explainLoss returns the caller's error for an attempt that gave no lease, and records it for the wait.
func (r *request) explainLoss(ctx context.Context, o *owner, err error) error {
	if errors.Is(err, errRefusedFirst) {
		return err
	}
	if ended, ok := errors.AsType[*diag.Ended](err); ok {
		if ended.Verdict == nil {
			ended.Verdict = r.verdict
		}
		return err
	}
	r.oneHolder = false
	if q, ok := asQuorum(err); ok {
		r.addDetails(ctx, o, q)
	}
	if r.l.nodes.IsClosed() {
		return ErrClosed
	}
	r.verdict = err
	return err
}

// addDetails completes q with what stands in the way, and with the time to try again.
func (r *request) addDetails(ctx context.Context, o *owner, q *QuorumError) {
	r.beaten = nil
	switch {
	case !q.held() || r.ticket != nil:
	case r.registersNext():
		r.beaten = o // the nodes are read after the registration
	case r.opts.wait == 0 || r.names == nil && !r.queued.Hasty() || r.names != nil && time.Since(r.probed) >= waiters.PollEvery:
		r.probe(ctx, o, q)
	}
	if r.queued != nil {
		o.queueWait(q)
	}
	if errors.Is(q, ErrQuarantined) {
		r.quarantined(ctx, q)
	}
}

// splitVote is what an attempt knows of a split vote.
type splitVote struct {
	dead []string       // tokens that stand on nodes, and whose owners do not go on
	seen *inspect.Scene // what the nodes showed when they were last read
	asks int            // how often the attempt has read them
	from time.Duration  // when it first did
}

// retrySplitVote asks the nodes that refused again, if the vote was split and this attempt is the one that goes
// on. It returns whether it did. It reads the nodes first, and may pause.
func (o *owner) retrySplitVote(ctx context.Context) bool {
	o.mu.Lock()
	refused, silent := o.state.SplitVote(o.noWait)
	o.mu.Unlock()
	if refused == nil {
		return false
	}
	now := clock.Quick(o.l.settings.clock).Mono
	if o.splitVote == nil {
		o.splitVote = &splitVote{}
	}
	split := o.splitVote
	if split.asks++; split.asks == 1 {
		split.from = now
	}
	if split.seen = inspect.Look(ctx, o.l.nodes, &o.state.Token, refused); split.seen == nil || !o.state.ShouldGoOn(split.seen, split.dead) {
		return false
	}
	// The first request is sent however long a round trip takes. If patience ends too early for a second one,
	// the callers find the lock free, and try again.
	patience := 2 * o.l.settings.nodeTimeout
	if split.seen.HasHolder(o.state.Round.Need-silent, -1) {
		patience /= 32 // it may have the votes of those that are silent, and be a holder
	}
	if now-split.from > patience || split.asks > 1 && !o.l.nodes.Pause(ctx, splitVotePause(split.asks)) {
		return false
	}
	o.mu.Lock()
	refused = o.state.Reopen()
	o.unsignal() // what was refused came with the end of the wait for it
	o.mu.Unlock()
	for _, i := range refused {
		o.l.nodes.Voters[i].Submit(&node.Call{Op: backend.Acquire, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: o}, clock.Quick(o.l.settings.clock), false)
	}
	return true
}

// splitVotePause returns the pause before the n-th check of whether the rivals have given their votes back. The
// pause only limits the load on near nodes: each check takes a round trip itself.
func splitVotePause(n int) time.Duration {
	return min(time.Duration(n*n)*100*time.Microsecond, 5*time.Millisecond)
}

// withoutWait is a call that waits for no holder. Where callers split the votes there is none: it
// sees whether one of them gets the name, and tries again where nobody does, for a node timeout
// and the round trips that abandoned adds.
func (r *request) withoutWait(ctx context.Context) (*Lease, error) {
	until := clock.Quick(r.l.settings.clock).Mono + r.l.settings.nodeTimeout
	for {
		lease, err := r.attempt(ctx, allAtOnce)
		if q, ok := asQuorum(err); !ok || !q.held() || r.oneHolder || r.shared || !r.abandoned(ctx, until) {
			return lease, err
		}
	}
}

// abandoned says that none of those who split the votes has the name, or goes on. It is
// asked by one who gave way.
func (r *request) abandoned(ctx context.Context, until time.Duration) bool {
	o, l := r.last, r.l
	all, unknown := make([]int, len(l.nodes.Voters)), 0
	o.mu.Lock()
	for i, v := range o.state.Round.Votes {
		if all[i] = i; v != vote.Granted && v != vote.Held {
			unknown++
		}
	}
	o.mu.Unlock()
	// An attempt and the reads behind it take up to eight round trips. The first may only find a rival dead, and
	// the second may split the vote again.
	until += 16 * l.nodes.RoundTrip()
	begun := clock.Quick(l.settings.clock).Mono
	var stood []string // rivals that every look found
	for looks := 1; ; looks++ {
		now := clock.Quick(l.settings.clock).Mono
		if now > until || !o.l.nodes.Pause(ctx, splitVotePause(looks)) {
			return false
		}
		s := inspect.Look(ctx, o.l.nodes, &o.state.Token, all)
		if s == nil || len(s.Strange) > 0 {
			return false
		}
		if r.oneHolder = s.HasHolder(o.state.Round.Need, -1); r.oneHolder || s.HasHolder(o.state.Round.Need-unknown, -1) {
			return false
		}
		rivals := s.Rivals(o.state.ID, r.dead)
		if len(rivals) == 0 {
			return true
		}
		if looks == 1 {
			stood = rivals
		}
		stood = slices.DeleteFunc(stood, func(token string) bool { return !slices.Contains(rivals, token) })
		if now-begun > l.settings.nodeTimeout/2 { // a live rival that is taken for dead costs only another attempt
			r.dead = append(r.dead, stood...)
		}
	}
}

// probe returns what stands in the way of an attempt, also on the node at where that is not -1, and adds to q how long
// it lives and whether it is a lock at all. It returns nil when ctx ended before the nodes had answered.
func (l *Locker) probe(ctx context.Context, o *owner, q *QuorumError, at int) (s *inspect.Scene) {
	if o.splitVote != nil && at < 0 {
		s = o.splitVote.seen
	}
	if s == nil {
		o.mu.Lock()
		nodes := o.state.Round.Refusers()
		o.mu.Unlock()
		if at >= 0 && !slices.Contains(nodes, at) {
			nodes = append(nodes, at)
		}
		if s = inspect.Look(ctx, o.l.nodes, &o.state.Token, nodes); s == nil {
			return nil
		}
	}
	for _, k := range s.Strange {
		q.Nodes = appendNode(q.Nodes, l.nodes.Names[k.Node], "acquire", k.Err)
	}
	left := slices.DeleteFunc(slices.Clone(s.Free), func(d time.Duration) bool { return d < 0 })
	o.mu.Lock()
	q.RetryAfter = o.state.Round.RetryAfter(left)
	o.mu.Unlock()
	return s
}

// probe finds out what stands in the way, unless the wait is over by then. The read has a node timeout, and a
// round trip more, since it may be sent behind the deletes of the attempt.
func (r *request) probe(ctx context.Context, o *owner, q *QuorumError) {
	until := time.Now().Add(r.l.settings.nodeTimeout + r.l.nodes.RoundTrip())
	if !r.until.IsZero() && r.until.Before(until) {
		until = r.until
	}
	bounded, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	r.probed = time.Now()
	at := -1
	if r.waiter != nil {
		front, _ := r.l.lines.Front(r.name)
		at = front.Node
	}
	if s := r.l.probe(bounded, o, q, at); s != nil {
		// The release of a holder wakes the caller only if its key also stands at the node where the caller is registered.
		r.oneHolder = s.HasHolder(r.l.nodes.Majority, at)
		if r.l.sweepTickets(ctx, s, o.state.Spot) {
			r.cleared, r.oneHolder, q.RetryAfter = true, false, 0
		}
		if s.Readers && r.waiter != nil {
			r.claims(claimFor(r.l.nodes.RoundTrip()))
		}
		if q.Nodes != nil && r.opts.wait > 0 { // nodes that failed are among them, and have a warning of their own
			if foreign, ok := errors.AsType[*inspect.ForeignKeyError](q.Nodes); ok {
				r.l.log.Warn(r.name, "redlock: something that is no lease stands in the way", "name", r.name, "error", foreign)
			}
		}
		return
	}
	// No time to look again; what the last look found most likely still stands.
	if last, ok := errors.AsType[*QuorumError](r.verdict); ok && q.Nodes == nil && last.held() {
		q.Nodes = last.Nodes
	}
}

// look asks who has the name that the last round did not win.
func (r *request) look(ctx context.Context) {
	r.oneHolder = false
	if q, ok := asQuorum(r.verdict); ok && r.beaten != nil {
		seen := *q // others may have the old one as their error, and its list
		if seen.Nodes != nil {
			seen.Nodes = &multierror.Error{Errors: slices.Clone(q.Nodes.Errors), ErrorFormat: q.Nodes.ErrorFormat}
		}
		r.probe(ctx, r.beaten, &seen)
		r.verdict, r.beaten = &seen, nil
	}
	r.l.lines.Looked(r.name, r.waiter, r.backoff(), r.verdict, r.oneHolder)
}

// registersNext says that a registration follows the round that was lost, and a look
// behind it: that is soon enough to ask who has the name.
func (r *request) registersNext() (yes bool) {
	if r.waiter != nil {
		front, _ := r.l.lines.Front(r.name)
		yes = front.RegistersNext()
	}
	return yes
}

// quarantined follows a round that lost because nodes are in quarantine. A call that will not try
// again waits for their seals, which start the quarantine. If a seal is not written, its error says
// why.
func (r *request) quarantined(ctx context.Context, q *QuorumError) {
	if r.opts.wait == 0 {
		r.l.nodes.AwaitSeals(ctx)
		if r.l.retell(q, r.l.nodes.Spot(r.name, r.opts.bucket)) && !r.cleared {
			r.cleared = true
			return
		}
	}
	r.l.log.Warn("quarantine", "redlock: no quorum while nodes are in quarantine; it ends by itself", "name", r.name, "for", q.RetryAfter.Round(100*time.Millisecond))
}

// retell brings the quarantines in a verdict up to date: whether their time runs by now, and
// if not, why. It returns whether the word of an old master has ended one of them.
func (l *Locker) retell(q *QuorumError, spot string) (ended bool) {
	if q.Nodes == nil {
		return false
	}
	for at, err := range q.Nodes.Errors {
		e, ok := errors.AsType[*NodeError](err)
		if !ok || !errors.Is(e.Err, ErrQuarantined) {
			continue
		}
		for i, name := range l.nodes.Names {
			if name != e.Node {
				continue
			}
			v := l.nodes.Voters[i].Of(spot)
			if now := v.Abstains(); now != nil {
				q.Nodes.Errors[at] = ofNode(e.Node, e.Op, now.Err)
			} else if v.HasInquired() {
				ended = true
			}
		}
	}
	return ended
}
