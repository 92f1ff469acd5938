package cli

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// renewals tracks the renewals of the lease under which a command runs. The command is stopped before the lease is
// lost, so at that point the lease has no error yet that says what the nodes answered.
type renewals struct {
	grace   time.Duration
	decided chan struct{}                       // signalled after every renewal, so that the watchdog is updated immediately
	failure atomic.Pointer[redlock.QuorumError] // the error of the last failed renewal; nil if a later one succeeded in time
	until   time.Time                           // the lease's expiry at that failure; used only by the hook
}

func newRenewals(grace time.Duration) *renewals {
	return &renewals{grace: grace, decided: make(chan struct{}, 1)}
}

// hook returns the Locker option that reports renewals to r.
func (r *renewals) hook() redlock.Option {
	return redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) {
		if failure, ok := errtype.As[*redlock.QuorumError](e.Err); ok {
			r.until = e.Until
			r.failure.Store(failure)
		} else if time.Until(r.until) > r.grace { // a success within the grace period is too late: the command is being stopped
			r.failure.Store(nil)
		}

		select {
		case r.decided <- struct{}{}:
		default: // a signal is already pending
		}
	}})
}

// begin clears the failure of an earlier lease, and returns the channel that signals renewals.
func (r *renewals) begin() chan struct{} {
	r.failure.Store(nil)
	return r.decided
}

// lossOf returns why a command was stopped, or nil if it exited by itself.
func (r *renewals) lossOf(lease *redlock.Lease, end *supervise.End) error {
	// Cut without Why means that the watchdog stopped the command because no renewal came in time. Only that case needs
	// an error to be built here.
	if !end.Cut || end.Why != nil {
		return end.Why
	}

	lost := &redlock.LostError{Names: lease.Names(), Reason: redlock.LostNoQuorum, Until: lease.Until()}
	if failure := r.failure.Load(); failure != nil {
		lost.Nodes = failure.Nodes
	}

	// If a late renewal has moved the expiry, that time no longer explains the kill.
	return unrenewedError{lost: lost, killed: end.Killed && time.Until(lost.Until) < r.grace}
}

// unrenewedError reports that a command was stopped because its lease was about to expire. It counts as a loss, but its
// text normally gives no expiry time: the lease may still be valid, and a late renewal may have extended it.
type unrenewedError struct {
	lost   *redlock.LostError
	killed bool // the command was killed at the original expiry, so the text gives that time
}

func (e unrenewedError) Error() string {
	answers := "no node refused a renewal, so this process or the nodes were slow"
	if e.lost.Nodes != nil {
		answers = e.lost.Nodes.Error()
	}
	if e.killed {
		answers += "; the command did not exit on TERM and was killed, with the lease valid until " + e.lost.Until.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("redlock: the command was stopped, since the lease of %q was about to expire (%v in time); %s; "+
		"the shorter of the TTL and the max TTL limits the outage that a lease survives",
		strings.Join(e.lost.Names, ", "), e.lost.Reason, answers)
}

func (e unrenewedError) Unwrap() error { return e.lost }
