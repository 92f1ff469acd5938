package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// A wait that lasts longer than these times gets one notice each. nestedAfter applies if an enclosing redlock holds the
// same lock. Both are chosen for a human reader, and end no wait.
const (
	nestedAfter  = time.Second
	explainAfter = 3 * time.Second
)

// explainWait calls tell once with the lock's status if a wait lasts longer than explainAfter. stop cancels that, and
// returns when tell can no longer be called. label is the label with which this process asks for the lock.
func (a *app) explainWait(l *redlock.Locker, name, label string, tell func(redlock.Status)) (stop func()) {
	ctx, cancel := context.WithCancel(a.ctx)
	done, begin := make(chan struct{}), time.Now()
	go func() {
		defer close(done)
		for _, at := range []time.Duration{nestedAfter, explainAfter - nestedAfter} {
			select {
			case <-ctx.Done():
				return
			case <-time.After(at):
			}
			if at == nestedAfter && a.env["REDLOCK_NAME"] == name {
				fmt.Fprintf(a.stderr, "redlock: notice: still waiting for %q, which an enclosing redlock holds: unless that one uses other servers, this is a deadlock; acquire the lock only once\n", name)
			}
		}
		if status, ok := inspectRival(ctx, l, name, label, begin); ok {
			tell(status)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// inspectRival returns the lock's status, unless ctx ends or the read fails. Slow nodes may show this process's own
// attempt as the holder. Other processes may have the same label, so such a holder counts only if a later read still
// finds it.
func inspectRival(ctx context.Context, l *redlock.Locker, name, label string, begin time.Time) (redlock.Status, bool) {
	var earlier redlock.Status
	for {
		s, err := l.Inspect(ctx, name)
		if err != nil || ctx.Err() != nil {
			return s, false
		}
		mayBeOwn := s.Held && s.Label == label && !s.Since.Before(begin.Truncate(time.Second))
		isUnchanged := s.Token == earlier.Token && slices.Equal(s.Shared, earlier.Shared)
		if !mayBeOwn || isUnchanged {
			return s, true
		}
		earlier = s
		select {
		case <-ctx.Done():
			return s, false
		case <-time.After(explainAfter):
		}
	}
}

// holderOf returns a clause that says who holds a lock, or why it is unavailable.
func holderOf(s redlock.Status) string {
	switch {
	case !s.Known && slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Quarantined }):
		return ": too few nodes vote while some are in quarantine; redlock check says why, and for how long"
	case !s.Known:
		return ": too few nodes vote; redlock check says why"
	case s.Label != "":
		return ", held by " + s.Label
	case s.Foreign != "":
		return ", held by " + foreignHolder(s.Foreign)
	case len(s.Shared) == 1:
		return ", held by 1 reader"
	case len(s.Shared) > 1:
		return fmt.Sprintf(", held by %d readers", len(s.Shared))
	case s.Held:
		return ", held by a holder without a label"
	}
	return ": nobody holds it, but nodes are slow or in quarantine, other waiters come first, or a crash pause is running; redlock check says more"
}
