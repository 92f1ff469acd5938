package redsync

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file counts the tries of Lock. A try is an attempt, however long it takes. While somebody holds the lock, Lock
// stays in the queue and counts its tries without sending them. The last try is always sent.

const (
	shortestDelay  = time.Millisecond
	quarantinePoll = 250 * time.Millisecond // a quorum may return before the quarantine ends
	quarantineLag  = time.Second            // by which a quarantine may outlast its first estimate
)

// tries is the state of one call of Lock. The lease keeps it, so a reference to the Mutex would keep that from being
// collected.
type tries struct {
	k          *link
	name       string
	limit      int
	delayAfter DelayFunc

	failed  int
	skipped bool          // the latest try was counted in the queue
	delay   time.Duration // after the latest failure
	due     time.Time     // of the next try

	unanswered error // of the latest try that reached no quorum

	quarantineEnd time.Time // zero until the call meets a quarantine
	tokens        []string  // that the servers showed at the latest check during the quarantine
}

// run calls try until it succeeds or the tries are used up. It tells try whether to wait in the queue.
func (t *tries) run(ctx context.Context, try func(queues bool) error) error {
	for {
		last := t.isAtLast()
		err := try(!last)
		if !isTransient(err) || ctx.Err() != nil {
			return err
		}
		if errors.Is(err, redlock.ErrNoQuorum) {
			t.unanswered = err
		}

		pause, err := t.planForQuarantine(ctx, err)
		switch {
		case pause > 0:
			t.due = time.Now().Add(pause)
		case !last:
			t.countFailure()
		case t.skipped && !errors.Is(err, redlock.ErrHeld):
			t.skipped = false // a try that was skipped would have replaced a dropped connection
		default:
			return err
		}

		if !t.awaitDue(ctx) {
			return err
		}
	}
}

// awaitDue waits until the next try is due, and returns false if ctx ends first.
func (t *tries) awaitDue(ctx context.Context) bool {
	if left := time.Until(t.due); left > 0 { // see clock.AfterFunc on timers that are already due
		select {
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// isAtLast reports whether the next try is the last.
func (t *tries) isAtLast() bool { return t.failed+1 >= t.limit }

// countFailure counts a try and plans the next, unless only the last is left.
func (t *tries) countFailure() {
	if t.isAtLast() {
		return
	}

	t.failed++
	t.delay = max(clock.Bound(t.delayAfter(t.failed)), shortestDelay)
	t.due = time.Now().Add(t.delay)
	t.skipped = false
}

// skip is the SkipTry of token.ByValue.
func (t *tries) skip() time.Time {
	t.countFailure()
	t.skipped = true
	return t.due
}

// backoff is the [redlock.Backoff] of a wait in the queue. It repeats the latest delay, since the program's function
// may count its calls.
func (t *tries) backoff(int) time.Duration { return t.delay }

// isTransient reports whether another try may cure err.
func isTransient(err error) bool {
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum) || isDroppedClient(err)
}

// isDroppedClient reports whether checkKeys failed because a client of the program has lost its connection.
func isDroppedClient(err error) bool {
	failure, ok := errtype.As[*RedisError](err)
	if !ok {
		return false
	}
	_, ofSocket := errtype.As[*net.OpError](failure.Err)
	return ofSocket || errors.Is(failure.Err, io.EOF)
}

// planForQuarantine returns a pause if only a quarantine has caused err. Such a try does not count, because redsync
// would have locked. It also returns the error to report, which is ErrHeld if the quarantine hides a holder.
func (t *tries) planForQuarantine(ctx context.Context, err error) (time.Duration, error) {
	left := quarantineLeft(err)
	if left <= 0 {
		return 0, err
	}

	end := time.Now().Add(left)
	if t.quarantineEnd.IsZero() {
		t.quarantineEnd = end
	}
	if end.After(t.quarantineEnd.Add(quarantineLag)) { // servers that keep restarting must not hold the call forever
		return 0, err
	}

	// Only a free lock is worth the wait, and servers in quarantine still show their keys.
	found, _ := t.k.locker.Inspect(ctx, t.name) // a server that does not answer shows no holder
	earlier := t.tokens
	t.tokens = tokensOf(found)
	switch {
	case found.Held:
		return 0, t.k.taken(redlock.ErrHeld)
	case slices.ContainsFunc(t.tokens, func(token string) bool { return slices.Contains(earlier, token) }):
		return 0, err // the key of a rival's attempt would be gone by now
	}

	return min(max(time.Until(end), 0)+shortestDelay, quarantinePoll), err
}

// tokensOf returns the values that the servers have for the lock.
func tokensOf(found redlock.Status) (tokens []string) {
	for _, n := range found.Nodes {
		if n.Token != "" {
			tokens = append(tokens, n.Token)
		}
	}
	return tokens
}

// quarantineLeft returns for how long an acquire will fail as with err because of a quarantine, and zero if that is
// not the cause or its end is unknown.
func quarantineLeft(err error) time.Duration {
	quorum, ok := errtype.As[*redlock.QuorumError](err)
	if !ok || !errors.Is(err, redlock.ErrNoQuorum) {
		return 0
	}
	if q, ok := errtype.As[*diag.Quarantined](err); !ok || q.Unsealed != nil || q.Evicted {
		return 0
	}
	return quorum.RetryAfter
}
