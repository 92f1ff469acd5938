package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file resolves a split vote, and reads what refused an attempt.
//
// Simultaneous callers may split the vote, so that none has a quorum. Each can read the others' tokens on the nodes.
// The attempt with the smallest token that has a vote continues: it keeps its votes, and asks again for those that the
// others give up. The others back off. They either wait in the queue, or watch the nodes until a rival has won or no
// live token is left. This applies to every kind of call, and a single deadline bounds the whole procedure.

// splitVote is the state of a call's effort to resolve a split vote.
type splitVote struct {
	dead  []string          // tokens that are still on nodes, although their callers have given up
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
func (a *attempt) retrySplitVote(ctx context.Context, settleBy time.Time) bool {
	a.mu.Lock()
	refused := a.state.SplitVote(a.noWait)
	a.mu.Unlock()
	if refused == nil {
		return false
	}

	if a.splitVote == nil {
		a.splitVote = &splitVote{}
	}
	split := a.splitVote
	split.begin(a.l, settleBy)

	// A refused SET does not say who has the key, so the rivals' tokens have to be read.
	split.reads++
	split.seen = inspect.ReadHolders(ctx, a.l.nodes, &a.state.Token, refused)
	if split.seen == nil {
		return false
	}

	a.mu.Lock() // votes may have arrived during the read
	goesOn := a.state.ShouldGoOn(split.seen, split.dead)
	a.mu.Unlock()
	if !goesOn || split.isOver(a.l) {
		return false
	}

	// The first retry needs no pause, since the read has given the rivals a round trip to back off.
	if split.reads > 1 && !a.l.nodes.Pause(ctx, splitVotePause(split.reads)) {
		return false
	}

	a.mu.Lock()
	refused = a.state.Reopen()
	a.drainSignal() // the refusal may have been signaled just as the wait for it timed out
	a.mu.Unlock()
	split.seen = nil // the new votes make that read outdated
	for _, i := range refused {
		a.l.nodes.Voters[i].Submit(&node.Call{Op: backend.Acquire, Node: int32(i), Token: &a.state.Token, TTL: a.state.TTL, Sink: a}, clock.Quick(a.l.settings.clock), false)
	}
	return true
}

// splitVotePause returns the pause before the n-th check of whether the rivals have given up their votes. The pause
// only limits the load on nearby nodes, since each check takes a round trip anyway.
func splitVotePause(n int) time.Duration {
	return min(time.Duration(n*n)*100*time.Microsecond, 20*time.Millisecond)
}

// firstBlocker returns the first lock of a multi-lock that a quorum of the nodes showed as taken, or "".
func (a *attempt) firstBlocker() string {
	a.mu.Lock()
	defer a.mu.Unlock()

	s := &a.state
	if s.Refusals == nil {
		return ""
	}
	if lock := s.Refusals.FirstHeld(s.Round.Need); lock >= 0 {
		return s.Names()[lock]
	}
	return ""
}

// awaitRivals watches the nodes after the call has backed off in a split vote. If all rivals have given up, gaveUp is
// true, and the call should try again. If the lock is taken, taken is the read that shows it. Neither is set if a read
// fails or the deadline passes.
func (a *attempt) awaitRivals(ctx context.Context, settleBy time.Time) (gaveUp bool, taken *holders.Snapshot) {
	l := a.l
	if a.splitVote == nil {
		a.splitVote = &splitVote{}
	}
	a.splitVote.begin(l, settleBy)

	begun := clock.Quick(l.settings.clock).Mono
	var lingering []string // rivals that every read found
	for reads := 1; !a.splitVote.isOver(l) && l.nodes.Pause(ctx, splitVotePause(reads)); reads++ {
		a.mu.Lock()
		voters := a.state.Round.Voters()
		a.mu.Unlock()
		s := inspect.ReadHolders(ctx, l.nodes, &a.state.Token, voters)
		if s == nil || len(s.Foreign) > 0 {
			return false, nil // another library's key is no rival that would back off
		}

		a.mu.Lock()
		shutOut := a.state.IsShutOut(s)
		a.mu.Unlock()
		if shutOut {
			return false, s
		}

		rivals := s.Attempts(a.splitVote.dead)
		if len(rivals) == 0 {
			return true, nil
		}

		if reads == 1 {
			lingering = rivals
		}
		lingering = slices.DeleteFunc(lingering, func(token string) bool { return !slices.Contains(rivals, token) })

		// Rivals count as dead only after the settle time. Otherwise two live callers could each take the other for dead.
		if clock.Quick(l.settings.clock).Mono-begun > l.settleTime() { //mutant:HastyBurial true
			a.splitVote.dead = append(a.splitVote.dead, lingering...)
		}
	}
	return false, nil
}

// readRefusals returns what refused the attempt, or nil if the nodes cannot be read. notSplit reports that the votes
// alone rule out a split vote.
func (a *attempt) readRefusals(ctx context.Context) (s *holders.Snapshot, notSplit bool) {
	a.mu.Lock()
	s = a.state.Refusals
	refusers := a.state.Round.Refusers()
	notSplit = a.state.IsBeaten()
	a.mu.Unlock()

	// The nodes are read only if neither the refusals nor a split vote has shown the holders.
	if a.splitVote != nil && a.splitVote.seen != nil {
		s = a.splitVote.seen
	}
	if s == nil {
		s = inspect.ReadHolders(ctx, a.l.nodes, &a.state.Token, refusers)
	}
	return s, notSplit
}
