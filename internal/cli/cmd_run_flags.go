package cli

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// This file implements run's -n and -w (as in flock), --holder-wait, --grace, --permits and --verbose.

// countWaitFlags returns how many flags on the command line limit the wait for a holder.
func (a *app) countWaitFlags() (given int) {
	for _, flag := range []string{"wait", "nonblock", "wait-seconds", "holder-wait"} {
		if a.given[flag] {
			given++
		}
	}
	return given
}

// checkWait leaves at most one of c.Wait and c.HolderWait set, and converts -n and -w to the former. A flag takes precedence
// over the variables of the others. Among the variables, REDLOCK_HOLDER_WAIT comes last.
func (c *runCmd) checkWait(a *app) error {
	switch given := a.countWaitFlags(); {
	case given > 1 && a.given["holder-wait"]:
		return &usageError{"--holder-wait cannot be used with --wait, -n or -w; to limit the wait for the servers too, add --quorum-wait"}
	case given > 1:
		return &usageError{"--wait, -n and -w cannot be used together"}
	case a.given["holder-wait"]:
		c.Wait = nil
	case a.given["wait"]: // c.Wait stays, whatever the variables of -n and -w say
	case c.Nonblock && !a.given["wait-seconds"]:
		c.Wait = new(duration)
	case c.WaitSeconds != nil:
		c.Wait = (*duration)(c.WaitSeconds)
	}

	if c.Wait != nil {
		c.HolderWait = nil
	}
	c.quorumWait = a.flags.QuorumWait
	return nil
}

// waitOption returns the option that limits the run's wait for a holder.
func (c *runCmd) waitOption() redlock.LockOption {
	switch {
	case c.Wait != nil:
		return redlock.WithWait(time.Duration(*c.Wait))
	case c.HolderWait != nil:
		return redlock.WithHolderWait(time.Duration(*c.HolderWait))
	}
	return redlock.WithWait(redlock.Forever)
}

// outlastsAnyOutage reports whether the run waits for a quorum without a limit.
func (c *runCmd) outlastsAnyOutage() bool {
	return c.Wait == nil && c.quorumWait == nil
}

// isValidGrace reports whether a value of --grace suits a lease of the given validity.
func isValidGrace(grace, validity time.Duration) bool {
	if grace < supervise.LeastGrace {
		return grace == 0 // the default
	}
	return validity <= 0 || grace <= validity/2 // New reports an invalid TTL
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
	c.granted = time.Now()
	if !c.Verbose {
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

	held := time.Since(c.granted)
	kept := ""
	if held < time.Duration(c.HoldAtLeast) {
		kept = " (the lock stays held for --hold-at-least)"
	}
	fmt.Fprintf(a.stderr, "redlock: released %q after %v%s; the job ended with %v\n", lease.Names()[0], held.Round(time.Millisecond), kept, end)
}
