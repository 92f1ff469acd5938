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
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file handles a lost round: it finds out what blocks the lock, and decides whether to try again.
//
// Simultaneous callers may split the vote, so that none has a quorum. Each can read the others' tokens on the nodes.
// The attempt with the smallest token that has a vote continues: it keeps its votes, and asks again for those that the
// others give up. The others back off. They either wait in the queue, or watch the nodes until a rival has won or no
// live token is left. This applies to every kind of call, and a single deadline bounds the whole procedure.

// explainLoss completes the error of a failed attempt for the caller, and records it in r.verdict.
func (r *request) explainLoss(ctx context.Context, o *owner, err error) error {
	if ended, ok := errtype.As[*diag.Ended](err); ok {
		if ended.Verdict == nil {
			ended.Verdict = r.latestVerdict()
		}
		return err
	}
	r.oneHolder, r.blocker = false, o.firstBlocker()
	if q, ok := asQuorum(err); ok {
		if q.isHeld() && r.kind != kindRedeem && r.opts.wait == 0 { // a waiter gets these details from its next poll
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

// firstBlocker returns the first lock of a multi-lock that a quorum of the nodes showed as taken, or "".
func (o *owner) firstBlocker() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.state
	if s.Refusals == nil {
		return ""
	}
	if lock := s.Refusals.FirstHeld(s.Round.Need); lock >= 0 {
		return s.Names()[lock]
	}
	return ""
}

// splitVote is the state of a call's effort to resolve a split vote.
type splitVote struct {
	dead  []string          // tokens that are still on nodes, although their owners have given up
	seen  *holders.Snapshot // the result of the attempt's latest read of the nodes
	reads int               // the number of times the attempt has read the nodes
	until time.Duration     // the deadline, on the monotonic clock; 0 before the first read
}

// isOver reports whether the deadline has passed.
func (v *splitVote) isOver(l *Locker) bool {
	return clock.Quick(l.settings.clock).Mono > v.until
}

// begin sets the deadline, unless it is already set. It allows twice the settleTime, since the first pass may only show
// that the smallest token is dead. settleBy may shorten that, but never below one settleTime: with less, all callers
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

// settleTime returns how long live callers need to resolve a split vote. Each may wait one node timeout for a hung
// node, and its attempt, reads and retries take up to eight round trips.
//
// The Lockers of package redsync inherit node timeouts of several seconds from their clients. A TryLock must not take
// that long just because the holder has lost a node, so for them the timeout is capped, and they give up on a slow
// rival.
func (l *Locker) settleTime() time.Duration {
	hang := l.settings.nodeTimeout
	if l.settings.lock.byValue != nil {
		hang = min(hang, usualNodeTimeout)
	}
	return hang + 8*l.nodes.RoundTrip()
}

// retrySplitVote resends the acquire to the nodes that refused it, if the vote was split and this attempt is the one to
// continue. It reports whether it did. It reads the nodes first, and may sleep.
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
	o.mu.Lock() // votes may have arrived during the read
	goesOn := o.state.ShouldGoOn(split.seen, split.dead)
	o.mu.Unlock()
	if !goesOn || split.isOver(o.l) {
		return false
	}
	if split.reads > 1 && !o.l.nodes.Pause(ctx, splitVotePause(split.reads)) {
		return false
	}
	o.mu.Lock()
	refused = o.state.Reopen()
	o.drainSignal() // the refusal may have been signaled just as the wait for it timed out
	o.mu.Unlock()
	split.seen = nil
	for _, i := range refused {
		o.l.nodes.Voters[i].Submit(&node.Call{Op: backend.Acquire, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: o}, clock.Quick(o.l.settings.clock), false)
	}
	return true
}

// splitVotePause returns the pause before the n-th check of whether the rivals have given up their votes. The pause
// only limits the load on nearby nodes, since each check takes a round trip anyway.
func splitVotePause(n int) time.Duration {
	return min(time.Duration(n*n)*100*time.Microsecond, 20*time.Millisecond)
}

// acquireNoWait runs a call that does not wait for a holder. After a split vote there is no holder yet, so it watches
// whether a rival acquires the lock, and tries again if none does.
func (r *request) acquireNoWait(ctx context.Context) (*Lease, error) {
	for {
		lease, err := r.attempt(ctx, r.firstTurn())
		if q, ok := asQuorum(err); !ok || !r.lostToRivals(q) || !r.awaitRivals(ctx, q) {
			return lease, err
		}
	}
}

// lostToRivals reports whether q may be the result of a split vote that the call has to see resolved.
func (r *request) lostToRivals(q *QuorumError) bool {
	return q.isHeld() && !r.oneHolder && r.kind != kindShared
}

// awaitRivals watches the nodes after the call has backed off in a split vote. It returns true if all rivals have given
// up, so that the call should try again. It returns false if the lock is taken, a read fails or the deadline passes.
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
		// Rivals count as dead only after the settle time. Otherwise two live callers could each take the other for dead.
		if clock.Quick(l.settings.clock).Mono-begun > l.settleTime() { //mutant:HastyBurial true
			r.split.dead = append(r.split.dead, lingering...)
		}
	}
	return false
}

// probe adds details about the holder to q, the error of a refused attempt. If it has to read them from the nodes, it
// takes at most a node timeout plus one round trip, since the read may be queued behind the attempt's deletes.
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

// explainPoll builds the error for a call whose poll showed that it has to keep waiting. cleared reports that the lock
// was blocked by a dead ticket, whose keys have now been deleted.
func (r *request) explainPoll(ctx context.Context, report *waiters.Report) (q *QuorumError, cleared bool) {
	l := r.l
	q = &QuorumError{Name: r.name, N: len(report.Views), Need: l.nodes.Majority}
	if r.kind == kindMulti {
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
	if q.RetryAfter = s.UntilAllFree(q.Need); r.kind == kindSemaphore {
		q.RetryAfter = s.UntilOneFree(q.Need)
	}
	if endless := s.NoTTLError(); endless != nil && r.opts.wait > 0 {
		l.log.Warn(r.name, "redlock: the lock is blocked by a key that never expires", "name", r.name, "error", endless)
	}
	return q, r.describe(ctx, s, q)
}

// describe adds the holder's label and any foreign keys to q. It also deletes the keys of dead tickets, and reports
// whether there were any.
func (r *request) describe(ctx context.Context, s *holders.Snapshot, q *QuorumError) (cleared bool) {
	for _, k := range s.Foreign {
		q.Nodes = appendNode(q.Nodes, r.l.nodes.Names[k.Node], "acquire", k.Err)
	}
	if r.kind != kindSemaphore {
		q.Holder = s.Label(q.Need)
	}
	if cleared = r.l.sweeper.Sweep(ctx, s, r.opts.bucket); cleared {
		q.RetryAfter = 0
	}
	return cleared
}

// handleQuarantine handles a round that was lost because nodes are in quarantine. A call that will not retry first
// waits until those nodes are sealed, because the seal starts the quarantine. If a seal cannot be written, the node's
// error in q gives the reason.
func (r *request) handleQuarantine(ctx context.Context, q *QuorumError) {
	if r.opts.wait == 0 {
		r.l.nodes.AwaitSeals(ctx)
		if r.l.refreshQuarantines(q, r.l.nodes.RoutingKey(r.name, r.opts.bucket)) && !r.cleared {
			r.cleared = true
			return
		}
	}
	if q.isHeld() {
		return // RetryAfter is then the rest of the holder's TTL
	}
	for _, err := range q.Nodes.WrappedErrors() {
		if errors.Is(err, ErrQuarantined) { // one node stands for all, since they mostly have the same reason
			r.l.log.Warn("quarantine", "redlock: no quorum while nodes are in quarantine", "name", r.name, "for", q.RetryAfter.Round(100*time.Millisecond), "error", err)
			return
		}
	}
}

// refreshQuarantines updates the quarantine errors in q to show whether each quarantine has started and, if not, why.
// q.RetryAfter follows them. It reports whether an inquiry of an old master has ended one of the quarantines.
func (l *Locker) refreshQuarantines(q *QuorumError, routingKey string) (ended bool) {
	if q.Nodes == nil {
		return false
	}
	for at, err := range q.Nodes.Errors {
		e, ok := errtype.As[*NodeError](err)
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
	if !q.isHeld() {
		q.RetryAfter = q.quarantineLeft()
	}
	return ended
}
