package cli

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// renewals follows the renewals of the lease under which a command runs. The command is stopped before the lease
// is lost, so the lease itself cannot say yet what the nodes answered.
type renewals struct {
	grace   time.Duration
	decided chan struct{}                       // signalled for every renewal, so that the watchdog hears of it at once
	failure atomic.Pointer[redlock.QuorumError] // of the last renewal that failed, unless a later one came in time
	until   time.Time                           // the end of the validity at that failure; for the hook alone
}

func newRenewals(grace time.Duration) *renewals {
	return &renewals{grace: grace, decided: make(chan struct{}, 1)}
}

// hook is the option by which a Locker tells of its renewals.
func (r *renewals) hook() redlock.Option {
	return redlock.WithHooks(redlock.Hooks{Renewed: func(e redlock.RenewEvent) {
		if failure, ok := errors.AsType[*redlock.QuorumError](e.Err); ok {
			r.until = e.Until
			r.failure.Store(failure)
		} else if time.Until(r.until) > r.grace { // a later success does not undo the stop
			r.failure.Store(nil)
		}
		select {
		case r.decided <- struct{}{}:
		default: // it is still to be looked at, and this with it
		}
	}})
}

// begin forgets the failures of earlier leases, and returns the channel that tells of renewals.
func (r *renewals) begin() chan struct{} {
	r.failure.Store(nil)
	return r.decided
}

// lossOf is why a command was stopped, nil for one that ended by itself.
func (r *renewals) lossOf(lease *redlock.Lease, end *supervise.End) error {
	if !end.Cut || end.Why != nil {
		return end.Why
	}
	lost := &redlock.LostError{Names: lease.Names(), Reason: redlock.LostNoQuorum, Until: lease.Until()}
	if failure := r.failure.Load(); failure != nil {
		lost.Nodes = failure.Nodes
	}
	return unrenewedError{lost: lost, killed: end.Killed && time.Until(lost.Until) < r.grace}
}

// unrenewedError is a command that was stopped because its lease was about to expire. It counts as a loss, but
// names no end of the validity: the lease may still be valid, and a late renewal may have extended it.
type unrenewedError struct {
	lost   *redlock.LostError
	killed bool // at the end of the validity, which no renewal has moved: only then is that named
}

func (e unrenewedError) Error() string {
	answers := "no node refused a renewal, so this process or the nodes were slow"
	if e.lost.Nodes != nil {
		answers = e.lost.Nodes.Error()
	}
	if e.killed {
		answers += "; the command did not exit on TERM and was killed, with the lease valid until " + e.lost.Until.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("redlock: the command was stopped, since the lease of %q was about to expire (%v in time); %s; a longer --ttl outlasts a longer outage",
		strings.Join(e.lost.Names, ", "), e.lost.Reason, answers)
}

func (e unrenewedError) Unwrap() error { return e.lost }
