package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file tells the user of run or elect why a wait for the lock is taking long: who holds it, or which nodes do not
// vote.

// A wait that lasts longer than these times gets one notice each. nestedAfter applies if an enclosing redlock holds the
// same lock. Both are chosen for a human reader, and end no wait.
const (
	nestedAfter  = time.Second
	explainAfter = 3 * time.Second
)

// explainWait calls tell once with the lock's status if a wait lasts longer than explainAfter. stop cancels that, and
// returns when tell can no longer be called. label is the label with which this process asks for the lock. The status is
// that of [withVotes].
func (a *app) explainWait(l *redlock.Locker, name, label string, tell func(redlock.Status)) (stop func()) {
	ctx, cancel := context.WithCancel(a.ctx)
	done := make(chan struct{})
	begin := time.Now()

	go func() {
		defer close(done)

		// Wait for explainAfter in two steps, since a likely deadlock is reported sooner.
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

		status, ok := inspectOtherHolder(ctx, l, name, label, begin)
		if !ok {
			return
		}

		status = withVotes(ctx, l, status, name)
		if ctx.Err() == nil {
			tell(status)
		}
	}()

	return func() {
		cancel()
		<-done
		a.warnOfPrefix() // once the command runs, no notice may wait for that search
	}
}

// inspectOtherHolder returns the lock's status, unless ctx ends or the read fails. Slow nodes may show this process's
// own attempt as the holder. Other processes may have the same label, so such a holder counts only if a later read
// still finds it.
func inspectOtherHolder(ctx context.Context, l *redlock.Locker, name, label string, begin time.Time) (redlock.Status, bool) {
	var earlier redlock.Status
	for {
		s, err := l.Inspect(ctx, name)
		if err != nil || ctx.Err() != nil {
			return s, false
		}

		// An attempt of this process has its label, and did not begin before the wait. Since is rounded down to a
		// millisecond, so begin must be rounded down too. Rounding further costs at most a later notice.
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

// holderOf returns a clause that says who holds a lock, or why it is unavailable. It is "" if s shows neither.
func holderOf(s redlock.Status) string {
	looksNew := slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return diag.LooksNew(n.Err) })
	switch {
	case !s.Known && looksNew:
		return heldBy(s) + ": Redis is new or has lost its data; this ends by itself"
	case !s.Known:
		return heldBy(s) + ": too few nodes vote: " + votes(s.Nodes).String()
	}
	return heldBy(s)
}

// heldBy returns a clause that says who holds a lock, or "" if s shows no holder.
func heldBy(s redlock.Status) string {
	switch {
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
	return ""
}

// describeWait returns run's notice for the status from explainWait.
func (c *runCmd) describeWait(ctx context.Context, l *redlock.Locker, s redlock.Status) string {
	if c.Permits == nil {
		return c.waitingFor(s) + c.obstacleOf(ctx, l, s)
	}

	// On a Cluster, the permits may be on other masters than the lock that s is about.
	permits := make([]string, *c.Permits)
	for i := range permits {
		permits[i] = fmt.Sprint(c.Name, "#", i)
	}
	return c.waitingFor(withVotes(ctx, l, redlock.Status{}, permits...))
}

// obstacleOf returns a clause on the crash pause or the period that keeps this run from a lock that nobody holds, or "".
func (c *runCmd) obstacleOf(ctx context.Context, l *redlock.Locker, s redlock.Status) string {
	hasRecords := c.CrashPause != 0 || c.OncePer != 0
	if !hasRecords || s.Held || !s.Known {
		return ""
	}

	switch job, err := l.Job(ctx, c.Name); {
	case err != nil:
	case c.CrashPause != 0 && job.PauseLeft > 0:
		return fmt.Sprintf(": its last holder did not release it, so a crash pause runs for another %v", job.PauseLeft.Round(100*time.Millisecond))
	case c.OncePer != 0 && job.PeriodLeft > 0:
		return fmt.Sprintf(": the period of its last run ends in %s; if each start waits like this, run %s between two runs", rounded(job.PeriodLeft), resetLine(c.Name))
	}
	return ""
}
