package redlock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file handles a lost round: it finds out what blocks the lock, and decides whether to try again. acquire_splitvote.go
// resolves a split vote.

// explainLoss completes the error of a failed attempt for the caller, and records it in r.verdict.
func (r *request) explainLoss(ctx context.Context, a *attempt, err error) error {
	// If the context has ended before the round was decided, an earlier verdict tells the caller what it waited for.
	if ended, ok := errtype.As[*diag.Ended](err); ok {
		if ended.Verdict == nil {
			ended.Verdict = r.latestVerdict()
		}
		return err
	}

	r.lostToHolder = false
	r.blocker = a.firstBlocker()
	if q, ok := asQuorum(err); ok {
		// The details may cost a read. A waiter gets them from its next poll, and a Redeem from the ticket's record.
		if q.isHeld() && r.kind != kindRedeem && !r.limits.queues {
			r.explainRefusal(ctx, a, q)
		}
		if errors.Is(q, ErrQuarantined) {
			r.handleQuarantine(ctx, q)
		}
	}

	// A round that Close has cut short says nothing about the lock or the nodes.
	if r.l.isStopping() {
		return ErrClosed
	}
	r.verdict = err
	return err
}

// acquireNoWait runs a call that does not wait for a holder. After a split vote there is no holder yet, so it watches
// whether a rival acquires the lock, and tries again if none does.
func (r *request) acquireNoWait(ctx context.Context) (*Lease, error) {
	for {
		lease, err := r.attempt(ctx, r.firstTurn())
		q, ok := asQuorum(err)
		if !ok || !r.lostToRivals(q) {
			return lease, err
		}

		gaveUp, taken := r.last.awaitRivals(ctx, r.limits.settleBy)
		r.split = r.last.splitVote
		if taken != nil {
			r.describeHolder(taken, q)
		}
		if !gaveUp {
			return nil, err
		}
	}
}

// lostToRivals reports whether q may be the result of a split vote that the call has to see resolved.
func (r *request) lostToRivals(q *QuorumError) bool {
	return q.isHeld() && !r.lostToHolder && r.kind != kindShared
}

// explainRefusal adds details about the holder to q, the error of a refused attempt. If it has to read them from the nodes,
// it takes at most a node timeout plus one round trip, since the read may be queued behind the attempt's deletes.
func (r *request) explainRefusal(ctx context.Context, a *attempt, q *QuorumError) {
	l := r.l
	ctx, cancel := context.WithTimeout(ctx, l.settings.nodeTimeout+l.nodes.RoundTrip())
	defer cancel()

	s, notSplit := a.readRefusals(ctx)
	r.lostToHolder = notSplit
	if s == nil {
		return
	}

	r.lostToHolder = r.lostToHolder || s.Held(q.Need) > 0
	q.RetryAfter = s.UntilAllFree(q.Need - q.Granted)
	if swept := r.describeAndSweep(ctx, s, q); swept {
		r.obstacleGone = true
		r.lostToHolder = false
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
			q.Failed++
			q.Nodes = appendNode(q.Nodes, l.nodes.Names[i], "acquire", v.Err)
		default:
			q.Held++
		}
	}

	keys := slices.Clone(r.lockNames())
	for i := range keys {
		keys[i] = l.settings.prefix + keys[i]
	}
	s := report.Snapshot(keys)
	q.RetryAfter = s.UntilAllFree(q.Need)
	if r.kind == kindSemaphore {
		q.RetryAfter = s.UntilOneFree(q.Need)
	}

	// A waiter may never return its error, so only the log can report a key that will block it for ever.
	if endless := s.NoTTLError(); endless != nil && r.limits.queues {
		l.log.Warn(r.name, "redlock: the lock is blocked by a key that never expires", "name", r.name, "error", endless)
	}
	return q, r.describeAndSweep(ctx, s, q)
}

// describeAndSweep adds the holder's label and any foreign keys to q. It also deletes the keys of dead tickets, and
// reports whether there were any.
func (r *request) describeAndSweep(ctx context.Context, s *holders.Snapshot, q *QuorumError) (cleared bool) {
	for _, k := range s.Foreign {
		q.Nodes = appendNode(q.Nodes, r.l.nodes.Names[k.Node], "acquire", k.Err)
	}
	if r.kind != kindSemaphore { // a semaphore has no single holder
		r.describeHolder(s, q)
	}

	cleared = r.l.sweeper.Sweep(ctx, s, r.failedIn, r.opts.bucket)
	if cleared {
		q.RetryAfter = 0
	}
	return cleared
}

// describeHolder adds the holder's label to q, and which of several locks it holds.
func (r *request) describeHolder(s *holders.Snapshot, q *QuorumError) {
	q.Holder = s.Label(q.Need)
	if r.kind == kindMulti {
		q.heldName = strings.TrimPrefix(s.Obstacle(q.Need), r.l.settings.prefix)
	}
}

// handleQuarantine handles a round that was lost because nodes are in quarantine. A call that will not retry first
// waits until those nodes are sealed, because the seal starts the quarantine. If a seal cannot be written, the node's
// error in q gives the reason.
func (r *request) handleQuarantine(ctx context.Context, q *QuorumError) {
	if !r.limits.queues {
		r.l.nodes.AwaitSeals(ctx)
		hasEnded := r.l.refreshQuarantines(q, r.l.nodes.RoutingKey(r.name, r.failedIn))
		if hasEnded && !r.obstacleGone {
			r.obstacleGone = true
			return
		}
	}

	// If a quorum has voted, the obstacle is the holder, and RetryAfter is not the length of a quarantine.
	if q.isHeld() {
		return
	}
	r.logQuarantine(q)
}

// logQuarantine logs why the nodes of q grant no lock. One node stands for all, since they mostly have the same reason.
func (r *request) logQuarantine(q *QuorumError) {
	left := q.RetryAfter.Round(100 * time.Millisecond)
	errs := q.Nodes.WrappedErrors()

	// This is the first message that a newcomer reads, so it has none of the lock's terms.
	if slices.ContainsFunc(errs, diag.LooksNew) {
		r.l.log.Warn("new", "redlock: Redis is new or has lost its data, so it grants no lock yet; this ends by itself, and a call that waits then goes on",
			"name", r.name, "for", left, "do", r.l.nodes.Deployment.Reader.OwnMachine())
		return
	}

	i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrQuarantined) })
	if i < 0 {
		return
	}

	// On new servers, every process but the one that has sealed them gets this message.
	message := "redlock: no quorum while nodes are in quarantine"
	if diag.OnlyNeedsTime(errs[i]) {
		message += "; this ends by itself, and a call that waits then goes on"
	}
	r.l.log.Warn("quarantine", message, "name", r.name, "for", left, "error", errs[i])
}

// refreshQuarantines updates the quarantine errors in q to show whether each quarantine has started and, if not, why.
// q.RetryAfter follows them. It reports whether one of the quarantines has ended early, as it does when a new master is
// found to have every lock of the old one.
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
			} else if v.MayHaveCutQuarantine() {
				ended = true
			}
		}
	}

	if !q.isHeld() {
		q.RetryAfter = q.quarantineLeft()
	}
	return ended
}
