package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file is how a call waits between its rounds: in the line of its process, in the queue on the
// nodes (WithFair), or by its Backoff alone. Package waiters decides what is next.

// waiter is a place in the line of a name.
type waiter = waiters.Waiter[*owner, *lockSettings]

// inLine does what the front of the line wants, until the wait is over.
func (r *request) inLine(ctx context.Context) (*Lease, error) {
	for {
		m, heir := r.l.lines.Step(r.name, r.waiter, r.backoff())
		switch {
		case heir != nil:
			if lease := r.take(ctx, heir.Lease); lease != nil {
				return lease, nil
			}
		case m.Kind == waiters.MoveRest:
			if over, err := r.rest(ctx, m.Wait); over {
				return nil, err
			}
			continue
		case m.Kind == waiters.MoveEnlist:
			bounded, cancel := r.bound(ctx)
			r.l.lines.Enlist(bounded, r.name, r.waiter, m.Node, r.backoff())
			cancel()
		case m.Kind == waiters.MoveLook:
			r.look(ctx)
		default:
			lease, err := r.attempt(ctx, m.Node)
			if err == nil || final(err) {
				return lease, err
			}
			r.lost(err)
		}
		if over, err := r.ended(ctx); over {
			return nil, err
		}
	}
}

// rest waits for something to happen, and at most for d; below zero it has no end.
func (r *request) rest(ctx context.Context, d time.Duration) (over bool, err error) {
	var expired <-chan time.Time
	if d >= 0 {
		t := r.l.getTimer(d)
		defer r.l.putTimer(t)
		expired = t.C
	}
	select {
	case <-r.waiter.Woken:
		return false, nil
	case <-expired:
		r.l.lines.Slept(r.name)
		return false, nil
	case <-ctx.Done():
		return true, r.gaveUp(ctx)
	case <-r.l.nodes.Closed:
		return true, ErrClosed
	case <-r.limit:
		return true, r.timedOut()
	}
}

// leave gives the place in the line up. Who leaves at the very moment at which it
// was handed the lease hands it on.
func (r *request) leave() {
	if heir := r.l.lines.Exit(r.name, r.waiter); heir != nil {
		r.l.decline(heir.Lease)
	}
}

// backoff is the pause that the caller wants after the last round, none before the first.
// Its function is asked once a round, and under no mutex: it may take its time, use the
// Locker, or panic.
func (r *request) backoff() time.Duration {
	if r.backoffAttempt != r.attempts {
		r.backoffAttempt, r.backoffDelay = r.attempts, r.opts.backoff(r.attempts)
	}
	return r.backoffDelay
}

// lost tells the line of a round that did not win.
func (r *request) lost(err error) {
	verdict := r.verdict
	if errors.Is(err, errRefusedFirst) {
		verdict = nil
	}
	r.l.lines.Lost(r.name, r.waiter, r.backoff(), verdict, r.oneHolder)
}

// errRefusedFirst ends a round, without a verdict, at the node that was asked first. No caller sees it.
var errRefusedFirst = errors.New("redlock: the designated node refused")

// askFirstNode asks the node that woke the caller, and returns whether the others are to be asked, too. A refusal
// ends the round at the cost of one call: a faster rival holds the lock, or gets it without a split vote.
func (o *owner) askFirstNode(ctx context.Context, firstNode int, c *node.Call) bool {
	o.mu.Lock()
	o.askedOneFirst = true
	o.mu.Unlock()
	v := o.l.nodes.Voters[firstNode]
	v.Submit(c, o.state.RoundStart, false)
	o.awaitFirstNode(ctx, v)
	o.mu.Lock()
	o.askedOneFirst = false
	refused := o.state.Round.Votes[firstNode] == vote.Held
	select {
	case <-o.decided: // the first node's, if it answered after the wait for it had ended
	default:
	}
	if o.state.Round.Verdict != vote.Undecided {
		o.signal()
	}
	if refused {
		o.state.Fail()
		o.dropSignal()
	}
	o.mu.Unlock()
	return !refused
}

// awaitFirstNode waits for the first node, for two of its usual round trips.
func (o *owner) awaitFirstNode(ctx context.Context, v *node.Voter) {
	t := o.l.getTimer(max(2*v.RoundTrip(), firstNodePatience))
	defer o.l.putTimer(t)
	select {
	case <-o.decided:
	case <-t.C:
	case <-ctx.Done():
	}
}

// firstNodePatience is what the machine's scheduling may add to two round trips.
const firstNodePatience = 500 * time.Microsecond

// queue is the wait of a fair call: it stands in the queue on the nodes, and each try
// refreshes its entry there. With WithWait(0) it is one round, and no entry.
func (r *request) queue(ctx context.Context) (*Lease, error) {
	l := r.l
	who := l.subscriptions.Fair.Enter(r.opts.label)
	defer l.subscriptions.Fair.Exit(who)
	r.queued = waiters.NewQueued(who, len(l.nodes.Voters), l.settings.places)
	defer func() { // also when the caller's Backoff panics
		if r.last != nil && r.queued.Ticket > 0 {
			l.leave(r.last)
		}
	}()
	return r.inQueue(ctx)
}

func (r *request) inQueue(ctx context.Context) (*Lease, error) {
	bounded, cancel := r.bound(ctx)
	defer cancel()
	for {
		lease, err := r.attempt(ctx, allAtOnce)
		if err == nil || r.opts.wait == 0 || final(err) {
			return lease, err
		}
		pause, err := r.missed()
		if err != nil {
			return nil, err
		}
		if r.l.subscriptions.Fair.Listen(bounded, r.queued, r.name, r.opts.bucket) {
			pause = 0 // what happened before was not heard
		}
		if pause > 0 {
			if over, err := r.stand(ctx, pause); over {
				return nil, err
			}
		}
		if over, err := r.ended(ctx); over {
			return nil, err
		}
	}
}

// missed takes what the last try heard of the queue.
func (r *request) missed() (pause time.Duration, err error) {
	o := r.last
	r.queued.RoundTrip = r.l.nodes.RoundTrip()
	backoff := r.opts.backoff(r.queued.Tries + 1) // under no mutex: see request.backoff
	o.mu.Lock()
	pause, full := r.queued.Lost(o.state.Queue, r.oneHolder, retryAfter(r.verdict), backoff)
	o.mu.Unlock()
	if full > 0 {
		return 0, &QueueFullError{Name: r.name, Places: r.queued.Places, N: len(r.l.nodes.Voters), Full: full, verdict: r.verdict}
	}
	return pause, nil
}

// queueWait is, of a try in a queue, when the next one may win.
func (o *owner) queueWait(q *QuorumError) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if q.held() {
		q.RetryAfter = o.state.Round.RetryAfter(o.state.Queue.Lefts())
	}
}

// stand waits for something to happen, and at most for d.
func (r *request) stand(ctx context.Context, d time.Duration) (over bool, err error) {
	l := r.l
	_, sig := l.subscriptions.Fair.Listens(r.queued.Who)
	t := l.getTimer(d)
	defer l.putTimer(t)
	select {
	case <-sig:
	case <-t.C:
	case <-ctx.Done():
		return true, r.gaveUp(ctx)
	case <-l.nodes.Closed:
		return true, ErrClosed
	case <-r.limit:
		return true, r.verdict
	}
	if woken, _ := l.subscriptions.Fair.News(r.queued.Who); woken >= 0 {
		r.queued.Woken(woken)
	}
	return false, nil
}

// leave takes the entry of a waiter off every node that was ever sent it, without
// waiting for them.
func (l *Locker) leave(o *owner) {
	now := clock.Quick(l.settings.clock)
	for i, v := range l.nodes.Voters {
		v.Submit(&node.Call{Op: backend.Leave, Node: int32(i), Token: &o.state.Token}, now, false)
	}
}

// byBackoff tries until one round wins.
func (r *request) byBackoff(ctx context.Context) (*Lease, error) {
	r.until = r.opts.deadline()
	for {
		lease, err := r.attempt(ctx, allAtOnce)
		if err == nil || final(err) {
			return lease, err
		}
		pause := max(r.opts.backoff(r.attempts), time.Millisecond)
		if !r.until.IsZero() {
			pause = min(pause, time.Until(r.until))
		}
		r.l.nodes.Pause(ctx, pause)
		if over, err := r.ended(ctx); over {
			return nil, err
		}
	}
}

// bound is ctx with the end of WithWait.
func (r *request) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.until.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, r.until)
}

// ended says whether the wait is over.
func (r *request) ended(ctx context.Context) (over bool, err error) {
	switch {
	case ctx.Err() != nil:
		return true, r.gaveUp(ctx)
	case r.l.nodes.IsClosed():
		return true, ErrClosed
	case !r.until.IsZero() && !time.Now().Before(r.until):
		return true, r.timedOut()
	}
	return false, nil
}

// timedOut is the last verdict, at the end of WithWait; that of whoever contends
// for the process, where this call never did.
func (r *request) timedOut() error {
	if r.verdict == nil {
		r.verdict = r.lineVerdict()
	}
	if r.verdict == nil {
		return errUnheard
	}
	return r.verdict
}

// errUnheard is the end of a wait in which nobody in the line has heard a verdict:
// one round gives it. No caller sees it.
var errUnheard = errors.New("redlock: no verdict yet")

// gaveUp is the error of a wait that ctx ended.
func (r *request) gaveUp(ctx context.Context) error {
	if r.verdict == nil && r.waiter != nil {
		r.verdict = r.lineVerdict()
	}
	return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: r.verdict}
}

// lineVerdict is what whoever contends for the name heard last.
func (r *request) lineVerdict() error {
	heldHere, verdict := r.l.lines.Verdict(r.name)
	if heldHere {
		return r.l.taken(r.name, 0)
	}
	return verdict
}
