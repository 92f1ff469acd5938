package cli

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// This file implements run's -n and -w (as in flock), --permits and --verbose.

// checkWait converts -n and -w to --wait. Both take precedence over REDLOCK_WAIT.
func (c *runCmd) checkWait(a *app) error {
	given := 0
	for _, flag := range []string{"wait", "nonblock", "wait-seconds"} {
		if a.given[flag] {
			given++
		}
	}
	switch {
	case given > 1:
		return &usageError{"--wait, -n and -w cannot be used together"}
	case a.given["wait"]:
	case c.Nonblock && !a.given["wait-seconds"]:
		c.Wait = new(duration)
	case c.WaitSeconds != nil:
		c.Wait = (*duration)(c.WaitSeconds)
	}
	return nil
}

// maxPermits is the limit of [redlock.NewSemaphore].
const maxPermits = 128

// checkPermits validates --permits, and rejects the flags that conflict with it.
func (c *runCmd) checkPermits() error {
	switch {
	case c.Permits == nil:
	case *c.Permits < 1 || *c.Permits > maxPermits:
		return &usageError{fmt.Sprintf("--permits %d must be from 1 to %d", *c.Permits, maxPermits)}
	case c.Shared || c.Fair || c.OncePer != 0 || c.Schedule != "" || c.CrashPause != 0:
		return &usageError{"--permits cannot be used with --shared, --fair, --schedule, --once-per or --crash-pause, which apply to a single lock"}
	}
	return nil
}

// waitingFor describes what a run waits for. With --permits, c.Name is not itself a lock, so s says only whether the
// nodes vote.
func (c *runCmd) waitingFor(s redlock.Status) string {
	if c.Permits != nil && s.Known {
		return fmt.Sprintf("waiting for a permit of %q (--permits %d)", c.Name, *c.Permits)
	}
	return fmt.Sprintf("waiting for %q%s", c.Name, holderOf(s))
}

// logGrant notes the time of the grant, and logs it with --verbose. begin is when the wait began.
func (c *runCmd) logGrant(a *app, lease *redlock.Lease, begin time.Time) {
	if c.granted = time.Now(); !c.Verbose {
		return
	}
	fence := ""
	if !c.Shared {
		fence = fmt.Sprint(", fencing token ", lease.Fence())
	}
	fmt.Fprintf(a.stderr, "redlock: acquired %q after %v%s\n", lease.Names()[0], c.granted.Sub(begin).Round(time.Millisecond), fence)
}

// logRelease logs the release with --verbose.
func (c *runCmd) logRelease(a *app, lease *redlock.Lease, end *supervise.End) {
	if !c.Verbose {
		return
	}
	held, kept := time.Since(c.granted), ""
	if held < time.Duration(c.HoldAtLeast) {
		kept = " (the lock stays held for --hold-at-least)"
	}
	fmt.Fprintf(a.stderr, "redlock: released %q after %v%s; the job ended with %v\n", lease.Names()[0], held.Round(time.Millisecond), kept, end)
}
