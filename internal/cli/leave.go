package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// leave is shutDown for the last Locker of run or elect. It also waits for those that are being shut down in the background.
func (c *runCmd) leave(a *app, l *redlock.Locker) (isFreed bool) {
	defer a.leaving.Wait()
	return c.shutDown(a, l)
}

// shutDown closes a Locker whose lease has been released. With a TTL above the max TTL it first waits for deletes that an
// outage or a failover has held up, unless a further SIGINT or SIGTERM arrives. It reports whether the lock is then
// known to be free, even if its Release has failed.
func (c *runCmd) shutDown(a *app, l *redlock.Locker) (isFreed bool) {
	defer l.Close()
	if a.flags.TTL <= a.flags.MaxTTL {
		return false
	}
	ctx, stop := signal.NotifyContext(context.WithoutCancel(a.ctx), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(a.flags.MaxTTL))
	defer cancel()
	var left []string
	err := l.Shutdown(nodeset.WithLeftLocks(ctx, func(names []string) { left = names }))
	if len(left) > 0 && !c.Quiet && !a.flags.JSON {
		fmt.Fprintf(a.stderr, "redlock: notice: if the nodes missed the release, %q stays locked for up to %v; redlock break frees it sooner\n",
			left[0], time.Duration(a.flags.TTL))
	}
	return err == nil && len(left) == 0
}
