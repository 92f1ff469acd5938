package cli

import (
	"context"
	"fmt"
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
// returns when tell can no longer be called.
func (a *app) explainWait(l *redlock.Locker, name string, tell func(redlock.Status)) (stop func()) {
	ctx, cancel := context.WithCancel(a.ctx)
	done := make(chan struct{})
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
		if status, err := l.Inspect(ctx, name); err == nil && ctx.Err() == nil {
			tell(status)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// holderOf returns a clause that says who holds a lock, or why it is unavailable.
func holderOf(s redlock.Status) string {
	switch {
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
	return ": nobody holds it, but nodes are in quarantine, other waiters come first, or a crash pause is running; redlock check says more"
}
