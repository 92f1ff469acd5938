package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/admin/change"
)

// commandAPI has methods of a Locker with the arguments and results that only the redlock command needs. The command
// gets it from nodeset.CommandAPIOf. An operation that needs nothing of this package does not belong here: the command
// passes nodeset.Of(l) to it.
type commandAPI struct{ l *Locker }

// Check is [Locker.Check] with a time limit for the scan of the nodes' keys; 0 means no limit.
func (c commandAPI) Check(ctx context.Context, scanLimit time.Duration) []NodeReport {
	return c.l.diagnose(ctx, scanLimit)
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
