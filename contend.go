package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is what follows a round that lost: finding out who or what stands in the way, and whether to go on.
//
// Simultaneous callers may split the vote, so that nobody has a quorum. All of them can read their tokens on the
// nodes. The smallest token that has a vote goes on: it keeps its votes, and asks again for those that the others give
// back. The others wait in the queue, or watch until somebody has won or no live token is left. That is so for every kind
// of call, and ends at one deadline.

// explainLoss returns the caller's error for an attempt that gave no lease, and records it for the wait.
func (r *request) explainLoss(ctx context.Context, o *owner, err error) error {
	if ended, ok := errors.AsType[*diag.Ended](err); ok {
		if ended.Verdict == nil {
			ended.Verdict = r.latestVerdict()
		}
		return err
	}
	r.oneHolder = false
	if q, ok := asQuorum(err); ok {
		if q.isHeld() && r.ticket == nil && r.opts.wait == 0 { // a waiter learns that from its next poll
			r.probe(ctx, o, q)
		}
		if errors.Is(q, ErrQuarantined) {
			r.handleQuarantine(ctx, q)
		}
	}
	if r.l.isStopping() {
		return ErrClosed
	}
	r.verdict = err
	return err
}

// splitVote is what a call knows of a split vote.
type splitVote struct {
	dead  []string          // tokens that stand on nodes, and whose owners do not go on
	seen  *inspect.Snapshot // what the nodes showed when the attempt last read them
	reads int               // how often it has read them
	until time.Duration     // the deadline; 0 before the first read
}

// isOver reports whether the deadline has passed.
func (v *splitVote) isOver(l *Locker) bool {
	return clock.Quick(l.settings.clock).Mono > v.until
}

// begin sets the deadline, unless it is set. It leaves time to settle the vote twice, since the first time may only show
// that the smallest token is dead. The end of the wait shortens that, but never below one settleTime: with less, all callers
// might give up.
func (v *splitVote) begin(l *Locker, settleBy time.Time) {
	if v.until != 0 {
		return
	}
	left := 2 * l.settleTime()
	if !settleBy.IsZero() {
		left = min(left, max(time.Until(settleBy), l.settleTime()))
	}
	v.until = clock.Quick(l.settings.clock).Mono + left
}

// settleTime returns how long live callers take to settle a split vote. Each may wait a node timeout for a node that
// hangs, and its attempt, reads and requests take up to eight round trips.
//
// The Lockers of package redsync take node timeouts of seconds from their clients. A TryLock must not last that long for a
// holder that has lost a node, so they give up on a slow rival instead.
func (l *Locker) settleTime() time.Duration {
	hang := l.settings.nodeTimeout
	if l.settings.lock.byValue != nil {
		hang = min(hang, usualNodeTimeout)
	}
	return hang + 8*l.nodes.RoundTrip()
}

// retrySplitVote asks the nodes that refused again, if the vote was split and this attempt is the one that goes
// on. It returns whether it did. It reads the nodes first, and may pause.
func (o *owner) retrySplitVote(ctx context.Context, settleBy time.Time) bool {
	o.mu.Lock()
	refused := o.state.SplitVote(o.noWait)
	o.mu.Unlock()
	if refused == nil {
		return false
	}
	if o.splitVote == nil {
		o.splitVote = &splitVote{}
	}
	split := o.splitVote
	split.begin(o.l, settleBy)
	split.reads++
	if split.seen = inspect.Probe(ctx, o.l.nodes, &o.state.Token, refused); split.seen == nil {
		return false
	}
	o.mu.Lock() // votes may have come during the read
	goesOn := o.state.ShouldGoOn(split.seen, split.dead)
	o.mu.Unlock()
	if !goesOn || split.isOver(o.l) || split.reads > 1 && !o.l.nodes.Pause(ctx, splitVotePause(split.reads)) {
		return false
	}
	o.mu.Lock()
	refused = o.state.Reopen()
	o.drainSignal() // what was refused came with the end of the wait for it
	o.mu.Unlock()
	split.seen = nil
	for _, i := range refused {
		o.l.nodes.Voters[i].Submit(&node.Call{Op: backend.Acquire, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: o}, clock.Quick(o.l.settings.clock), false)
	}
	return true
}

// splitVotePause returns the pause before the n-th check of whether the rivals have given their votes back. The
// pause only limits the load on near nodes: each check takes a round trip itself.
func splitVotePause(n int) time.Duration {
	return min(time.Duration(n*n)*100*time.Microsecond, 20*time.Millisecond)
}

// acquireNoWait is a call that waits for no holder. Where callers split the votes there is none: it sees whether one of
// them gets the lock, and tries again where nobody does.
func (r *request) acquireNoWait(ctx context.Context) (*Lease, error) {
	for {
		lease, err := r.attempt(ctx, r.firstTurn())
		if q, ok := asQuorum(err); !ok || !q.isHeld() || r.oneHolder || r.shared || !r.awaitRivals(ctx, q) {
			return lease, err
		}
	}
}

// awaitRivals reports whether none of those who split the vote holds the lock, or goes on. A caller that gave way asks that.
func (r *request) awaitRivals(ctx context.Context, q *QuorumError) bool {
	o, l := r.last, r.l
	if r.split = cmp.Or(o.splitVote, r.split); r.split == nil {
		r.split = &splitVote{}
	}
	r.split.begin(l, r.settleBy)
	begun := clock.Quick(l.settings.clock).Mono
	var lingering []string // rivals that every read found
	for reads := 1; !r.split.isOver(l) && l.nodes.Pause(ctx, splitVotePause(reads)); reads++ {
		o.mu.Lock()
		voters := o.state.Round.Voters()
		o.mu.Unlock()
		s := inspect.Probe(ctx, l.nodes, &o.state.Token, voters)
		if s == nil || len(s.Foreign) > 0 {
			return false
		}
		o.mu.Lock()
		shutOut := o.state.IsShutOut(s)
		o.mu.Unlock()
		if shutOut {
			q.Holder = s.Label(l.nodes.Majority)
			return false
		}
		rivals := s.Attempts(r.split.dead)
		if len(rivals) == 0 {
			return true
		}
		if reads == 1 {
			lingering = rivals
		}
		lingering = slices.DeleteFunc(lingering, func(token string) bool { return !slices.Contains(rivals, token) })
		if clock.Quick(l.settings.clock).Mono-begun > l.settleTime() { // any sooner, and two live tokens would both go on
			r.split.dead = append(r.split.dead, lingering...)
		}
	}
	return false
}

// probe completes the error of a refused attempt with what stands in the way. Where it has to read that, it takes a node
// timeout at most, and a round trip more, since the read may be sent behind the deletes of the attempt.
func (r *request) probe(ctx context.Context, o *owner, q *QuorumError) {
	l := r.l
	o.mu.Lock()
	s, refusers := o.state.Refusals, o.state.Round.Refusers()
	r.oneHolder = o.state.IsBeaten()
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, l.settings.nodeTimeout+l.nodes.RoundTrip())
	defer cancel()
	if o.splitVote != nil && o.splitVote.seen != nil {
		s = o.splitVote.seen
	}
	if s == nil {
		if s = inspect.Probe(ctx, l.nodes, &o.state.Token, refusers); s == nil {
			return
		}
	}
	r.oneHolder = r.oneHolder || s.Held(q.Need) > 0
	q.RetryAfter = s.UntilAllFree(q.Need - q.Granted)
	if r.describe(ctx, s, q) {
		r.cleared, r.oneHolder = true, false
	}
}

// explainPoll returns the error of a call whose line has no turn, and whether what stood in its way is gone now.
func (r *request) explainPoll(ctx context.Context, report *waiters.Report) (q *QuorumError, cleared bool) {
	l := r.l
	q = &QuorumError{Name: r.name, N: len(report.Views), Need: l.nodes.Majority}
	if r.want().Kind == waiters.Multi {
		q.Name = strings.Join(r.names, ", ")
	}
	for i, v := range report.Views {
		switch {
		case v == nil:
			q.Pending++
		case v.Err != nil:
			q.Failed, q.Nodes = q.Failed+1, appendNode(q.Nodes, l.nodes.Names[i], "acquire", v.Err)
		default:
			q.Held++
		}
	}
	keys := slices.Clone(r.lockNames())
	for i := range keys {
		keys[i] = l.settings.prefix + keys[i]
	}
	s := report.Snapshot(keys)
	if q.RetryAfter = s.UntilAllFree(q.Need); r.semaphore {
		q.RetryAfter = s.UntilOneFree(q.Need)
	}
	if endless := s.NoTTLError(); endless != nil && r.opts.wait > 0 {
		l.log.Warn(r.name, "redlock: the lock is blocked by a key that never expires", "name", r.name, "error", endless)
	}
	return q, r.describe(ctx, s, q)
}

// describe adds the holder's label and foreign keys to q. It deletes the keys of dead tickets, and returns whether it did.
func (r *request) describe(ctx context.Context, s *inspect.Snapshot, q *QuorumError) (cleared bool) {
	for _, k := range s.Foreign {
		q.Nodes = appendNode(q.Nodes, r.l.nodes.Names[k.Node], "acquire", k.Err)
	}
	if !r.semaphore {
		q.Holder = s.Label(q.Need)
	}
	if cleared = r.l.sweepTickets(ctx, s, r.opts.bucket); cleared {
		q.RetryAfter = 0
	}
	return cleared
}

// handleQuarantine follows a round that lost because nodes are in quarantine. A call that will not try
// again waits for their seals, which start the quarantine. If a seal is not written, its error says
// why.
func (r *request) handleQuarantine(ctx context.Context, q *QuorumError) {
	if r.opts.wait == 0 {
		r.l.nodes.AwaitSeals(ctx)
		if r.l.refreshQuarantines(q, r.l.nodes.RoutingKey(r.name, r.opts.bucket)) && !r.cleared {
			r.cleared = true
			return
		}
	}
	r.l.log.Warn("quarantine", "redlock: no quorum while nodes are in quarantine; the quarantine ends by itself", "name", r.name, "for", q.RetryAfter.Round(100*time.Millisecond))
}

// refreshQuarantines brings the quarantines in a verdict up to date: whether their time runs by now, and
// if not, why. It returns whether the word of an old master has ended one of them.
func (l *Locker) refreshQuarantines(q *QuorumError, routingKey string) (ended bool) {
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
			v := l.nodes.Voters[i].ForKey(routingKey)
			if now := v.QuarantineAnswer(); now != nil {
				q.Nodes.Errors[at] = newNodeError(e.Node, e.Op, now.Err)
			} else if v.HasInquired() {
				ended = true
			}
		}
	}
	return ended
}
