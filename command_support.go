package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/inspect"
)

// commandAPI has methods of a Locker with the arguments and results that only the redlock command needs. The command
// gets it from nodeset.CommandAPIOf. An operation that needs nothing of this package does not belong here: the command
// passes nodeset.Of(l) to it.
type commandAPI struct{ l *Locker }

// Check is [Locker.Check] with a time limit for the scan of the nodes' keys; 0 means no limit.
func (c commandAPI) Check(ctx context.Context, scanLimit time.Duration) []NodeReport {
	return c.l.diagnose(ctx, scanLimit)
}

// Busy is [Locker.Busy], and also returns the names of the locks that are in doubt, be they in all or not.
func (c commandAPI) Busy(ctx context.Context, pattern string) (all []Status, inDoubt []string, err error) {
	all, err = c.l.list(ctx, pattern, inspect.Busy, func(s Status) bool { return isBusy(s) || s.InDoubt })
	for _, s := range all {
		if s.InDoubt {
			inDoubt = append(inDoubt, s.Name)
		}
	}
	return slices.DeleteFunc(all, func(s Status) bool { return !isBusy(s) }), inDoubt, err
}

// Reconfigure is [Locker.Reconfigure], and also returns what it did.
func (c commandAPI) Reconfigure(ctx context.Context, from, gone []Node) (change.Outcome, error) {
	return c.l.changeList(ctx, change.Reconfigure, from, gone)
}

// UndoReconfigure is [Locker.UndoReconfigure], and also returns what it did.
func (c commandAPI) UndoReconfigure(ctx context.Context, to, gone []Node) (change.Outcome, error) {
	return c.l.changeList(ctx, change.UndoReconfigure, to, gone)
}

// Shutdown is [Locker.Shutdown], but returns the names of the long locks that stay blocked, and does not log them.
func (c commandAPI) Shutdown(ctx context.Context) (blocked []string, err error) {
	err = c.l.drainAndClose(ctx, func(names []string) { blocked = names })
	return blocked, err
}
